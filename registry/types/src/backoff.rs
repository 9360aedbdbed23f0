//! The pause between two attempts. Pure.

use std::time::Duration;

/// Doubles `first` for each earlier pause, up to `longest`.
pub fn backoff(first: Duration, longest: Duration, earlier: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(earlier)).min(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_doubles_up_to_the_longest() {
        let seconds = |earlier| backoff(Duration::from_secs(1), Duration::from_secs(5), earlier).as_secs();
        assert_eq!([0, 1, 2, 3, u32::MAX].map(seconds), [1, 2, 4, 5, 5]);
    }
}
