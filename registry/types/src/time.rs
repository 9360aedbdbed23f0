//! The time of the index, and times as people and other programs write them: RFC 3339, in UTC.

use jiff::SignedDuration;
use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use serde::{Deserialize, Serialize};

/// Times are converted as civil ones, since jiff's `Timestamp` ends before 9999-12-31, which people write for "never".
const EPOCH: DateTime = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// A time of the index clock, in milliseconds since the Unix epoch. The leader puts it into each entry, and it never goes back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Time(pub u64);

impl Time {
    /// This time, `milliseconds` later.
    #[must_use]
    pub const fn after(self, milliseconds: u64) -> Self {
        Self(self.0.saturating_add(milliseconds))
    }

    /// This time, `milliseconds` earlier.
    #[must_use]
    pub const fn before(self, milliseconds: u64) -> Self {
        Self(self.0.saturating_sub(milliseconds))
    }

    /// The date and the time in UTC. `None` after the year 9999.
    pub(crate) fn to_utc(self) -> Option<DateTime> {
        EPOCH.checked_add(SignedDuration::from_millis(self.0.try_into().ok()?)).ok()
    }

    /// `None` before 1970.
    pub(crate) fn from_local(local: DateTime, offset: SignedDuration) -> Option<Self> {
        (local.duration_since(EPOCH) - offset).as_millis().try_into().ok().map(Self)
    }
}

/// Formats a time, such as `2026-01-31T23:59:59Z`.
pub fn rfc3339(time: Time) -> String {
    time.to_utc().map_or_else(|| "never".into(), |utc| format!("{utc:.0}Z"))
}

/// Parses a time. Times before 1970 are invalid.
pub fn parse(text: &str) -> Option<Time> {
    // jiff also reads ISO 8601, which has times without seconds and a comma before their fraction.
    let pieces = Pieces::parse(text).ok().filter(|_| text.get(16..17) == Some(":") && !text.contains(','))?;
    let offset = SignedDuration::from_secs(pieces.to_numeric_offset()?.seconds().into());
    Time::from_local(pieces.date().to_datetime(pieces.time()?), offset)
}

/// Like [`parse`], for the end of a period. Times are printed in whole seconds, so such a time includes all of its second.
pub fn parse_end(text: &str) -> Option<Time> {
    parse(text).map(|time| if text.contains('.') { time } else { time.after(999) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_as_it_is_written() {
        let time = Time(1_767_225_599_000);
        assert_eq!(rfc3339(time), "2025-12-31T23:59:59Z");
        assert_eq!(parse("2025-12-31T23:59:59Z"), Some(time));
        assert_eq!(parse("2026-01-01T00:59:59+01:00"), Some(time));
        assert_eq!((parse("tomorrow"), parse("1969-01-01T00:00:00Z")), (None, None));
        assert_eq!(rfc3339(Time(u64::MAX)), "never");
        assert_eq!(rfc3339(time.after(999)), "2025-12-31T23:59:59Z");
        assert_eq!(parse("2025-12-31t23:59:59.25z"), Some(time.after(250)));
        assert_eq!(parse("2025-12-31 23:59:59Z"), Some(time));
        for other in [
            "2025-12-31T23:59:59",
            "2025-12-31",
            "2025-12-31T23:59Z",
            "2025-12-31T23:59+01:00",
            "2025-12-31T23:59:59,5Z",
        ] {
            assert_eq!(parse(other), None, "{other}");
        }
        assert_eq!(parse("9999-12-31T23:59:59Z").map(rfc3339).as_deref(), Some("9999-12-31T23:59:59Z"));
    }
}
