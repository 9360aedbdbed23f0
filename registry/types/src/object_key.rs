//! Object keys: `blobs/<cluster id>/<epoch>/<yyyymmdd>/<ulid>`, and the days in them. No other code builds or parses keys. Pure.
//!
//! The day is that of the index time when the object was begun. So the objects of a day can be listed, and after a day is closed, the index
//! accepts no more objects of it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::time::Time;

/// The key of an object: `blobs/<cluster id>/<epoch>/<yyyymmdd>/<ulid>`, or a fixed name such as `OWNER`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ObjectKey(pub String);

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The number of milliseconds in a day.
pub const DAY_MILLIS: u64 = 24 * 3_600_000;

impl ObjectKey {
    /// The key of an object that begins at `time`. `random` makes it unique.
    pub fn new(cluster: &str, epoch: u64, time: Time, random: u128) -> Self {
        let ulid = ulid::Ulid::from_parts(time.0, random);
        Self(format!("{}{ulid}", day_prefix(cluster, epoch, utc_day(time))))
    }

    /// The day in the key as `yyyymmdd`. `None` means that the key has another form.
    pub fn day(&self) -> Option<u32> {
        let mut parts = self.0.rsplit('/').skip(1);
        let text = parts.next()?;
        if text.len() == 8 && text.bytes().all(|b| b.is_ascii_digit()) { text.parse().ok() } else { None }
    }
}

/// The common prefix of all keys of a cluster.
pub fn blobs_prefix(cluster: &str) -> String {
    format!("blobs/{cluster}/")
}

/// The common prefix of all keys of an epoch.
pub fn epoch_prefix(cluster: &str, epoch: u64) -> String {
    format!("{}{epoch}/", blobs_prefix(cluster))
}

/// The common prefix of all keys of a day.
pub fn day_prefix(cluster: &str, epoch: u64, day: u32) -> String {
    format!("{}{day:08}/", epoch_prefix(cluster, epoch))
}

/// The UTC day of a time as `yyyymmdd`.
pub fn utc_day(time: Time) -> u32 {
    let (year, month, day) = civil((time.0 / DAY_MILLIS) as i64);
    (year * 10_000 + month * 100 + day) as u32
}

/// The first instant of a day. `None` means that there is no such day.
pub fn start_of_day(yyyymmdd: u32) -> Option<Time> {
    let days =
        days_since_epoch(i64::from(yyyymmdd / 10_000), i64::from(yyyymmdd / 100 % 100), i64::from(yyyymmdd % 100));
    let time = Time(u64::try_from(days).ok()?.checked_mul(DAY_MILLIS)?);
    (utc_day(time) == yyyymmdd).then_some(time)
}

/// Converts days since 1970-01-01 to year, month and day in the proleptic Gregorian calendar. The year begins in March here: then the leap
/// day is the last day of the year, and a linear formula gives the months.
fn civil(days: i64) -> (i64, i64, i64) {
    let shifted = days + 719_468;
    let era = shifted.div_euclid(146_097);
    let day_of_era = shifted.rem_euclid(146_097);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let march_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * march_month + 2) / 5 + 1;
    let month = if march_month < 10 { march_month + 3 } else { march_month - 9 };
    (year_of_era + era * 400 + i64::from(month <= 2), month, day)
}

fn days_since_epoch(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    let march_month = if month > 2 { month - 3 } else { month + 9 };
    let day_of_year = (153 * march_month + 2) / 5 + day - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * 146_097 + day_of_era - 719_468
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_are_in_utc() {
        for (time, expected) in [
            (0, 19_700_101),
            (DAY_MILLIS - 1, 19_700_101),
            (951_782_400_000, 20_000_229),
            (1_709_164_800_000, 20_240_229),
            (1_709_251_200_000, 20_240_301),
            (4_107_542_400_000, 21_000_301),
        ] {
            assert_eq!(utc_day(Time(time)), expected);
        }
    }

    #[test]
    fn each_day_of_five_centuries_begins_where_the_last_one_ended() {
        let mut last = 0;
        for number in 0..182_621 {
            let time = Time(number * DAY_MILLIS);
            let today = utc_day(time);
            assert!(today > last);
            assert_eq!(start_of_day(today), Some(time));
            last = today;
        }
    }

    #[test]
    fn a_key_contains_its_day_and_other_names_do_not() {
        let key = ObjectKey::new("c", 3, Time(1_709_164_800_000), 7);
        assert_eq!(key.day(), Some(20_240_229));
        assert!(key.0.starts_with("blobs/c/3/20240229/"));
        for other in ["OWNER", "blobs/c/3/2024022/x", "blobs/c/3/2024-2-2/x", ""] {
            assert_eq!(ObjectKey(other.into()).day(), None, "{other}");
        }
        assert_eq!(start_of_day(20_230_229), None);
    }
}
