//! Times and durations on the command line.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use roadstead_config::input::quantities;
use roadstead_types::time::Time;

pub(crate) fn now() -> Time {
    Time(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}

/// Parses a duration such as 90s, 30m, 12h or 7d.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let duration = quantities::parse_milliseconds(text).filter(|time| *time > 0).map(Duration::from_millis);
    duration.ok_or_else(|| format!("{text:?} is not a duration: write it as 90s, 30m, 12h or 7d"))
}
