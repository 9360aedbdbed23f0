//! The time of the index, and times as people and other programs write them: RFC 3339, in UTC.

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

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
}

/// Formats a time, such as `2026-01-31T23:59:59Z`.
pub fn rfc3339(time: Time) -> String {
    let seconds = i64::try_from(time.0 / 1000).unwrap_or(i64::MAX);
    let date = OffsetDateTime::from_unix_timestamp(seconds).ok().and_then(|date| date.format(&Rfc3339).ok());
    date.unwrap_or_else(|| "never".into())
}

/// Parses a time. Times before 1970 are invalid.
pub fn parse(text: &str) -> Option<Time> {
    let date = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    u64::try_from(date.unix_timestamp_nanos() / 1_000_000).ok().map(Time)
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
    }
}
