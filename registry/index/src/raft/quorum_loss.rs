//! Decides when a leader without a quorum sends nothing. Pure.
//!
//! A follower votes for no other node while it hears its leader. So a leader that can send but receives nothing, or that reaches only a
//! minority, would prevent elections. It pauses for long enough that the others can elect a leader, and tries again between the pauses.
//!
//! openraft's `quorum_loss_probe_interval` pauses after one lease, 200 ms by default. A busy machine would then cause elections.

use std::time::Duration;

use tokio::time::Instant;

/// A shorter time without a quorum is more likely a slow disk or a busy machine, and an election would not help.
const MIN_TIME_WITHOUT_QUORUM: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct QuorumLoss {
    election_timeout: Duration,
    /// The latest term in which this node has sent as the leader, and since when.
    leading: Option<(u64, Instant)>,
}

impl QuorumLoss {
    pub fn new(election_timeout: Duration) -> Self {
        Self { election_timeout, leading: None }
    }

    /// Whether the leader of `term` pauses now. `quorum_age` is the time since a majority last answered it; `None` means never.
    pub fn is_quiet(&mut self, term: u64, now: Instant, quorum_age: Option<Duration>) -> bool {
        let leading = self.leading.filter(|(latest, _)| *latest >= term).unwrap_or((term, now));
        self.leading = Some(leading);
        let without_quorum = quorum_age.unwrap_or(now - leading.1);
        // A follower becomes a candidate within 4/3 of the timeout.
        let pause = 2 * self.election_timeout;
        let period = (pause + self.election_timeout).as_millis().max(1);
        without_quorum
            .checked_sub(pause.max(MIN_TIME_WITHOUT_QUORUM))
            .is_some_and(|since| since.as_millis() % period < pause.as_millis())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_leader_without_a_quorum_pauses_for_two_election_timeouts_and_tries_again_for_one() {
        let (mut loss, now) = (QuorumLoss::new(ms(300)), Instant::now());
        let quiet = [0, 1999, 2000, 2599, 2600, 2899, 2900].map(|age| loss.is_quiet(1, now, Some(ms(age))));
        assert_eq!(quiet, [false, false, true, true, false, false, true]);
    }

    #[test]
    fn a_leader_that_was_never_answered_counts_from_the_start_of_its_term() {
        let (mut loss, start) = (QuorumLoss::new(ms(300)), Instant::now());
        assert!(!loss.is_quiet(1, start, None));
        assert!(loss.is_quiet(1, start + ms(2000), None));
        assert!(!loss.is_quiet(3, start + ms(2100), None));
        assert!(loss.is_quiet(3, start + ms(4100), None));
    }
}
