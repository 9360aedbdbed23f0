//! Slows down password guessing. Each new wrong password doubles the delay of the next attempt by the same source for
//! the same account, and the rate of attempts of each source is limited.
//!
//! Once there is a delay, the attempts of a source for an account are handled one at a time: parallel ones would
//! otherwise wait no longer than a single one. No account is locked out. While one address guesses, the owner can log
//! in from another address, or with a token from any address.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use roadstead_fair::client_network;
use roadstead_memory_cache::Cache;

/// The number of wrong passwords without a delay, the delay after the next one, and the longest. Each wrong password
/// doubles it.
const UNDELAYED_WRONG_PASSWORDS: u32 = 3;
const FIRST_LOGIN_DELAY: Duration = Duration::from_millis(250);
const MAX_LOGIN_DELAY: Duration = Duration::from_secs(8);
/// How long wrong passwords are remembered, and for how many pairs of source and account.
pub(super) const WRONG_PASSWORD_TTL: Duration = Duration::from_mins(15);
const MAX_THROTTLED_PAIRS: u64 = 100_000;
/// How many wrong passwords of a pair are compared with the cache of accepted ones, until one is right.
const MAX_PASSWORD_CACHE_MISSES: u32 = 32;
/// How many attempts of a pair can be queued. More are rejected.
const MAX_QUEUED_ATTEMPTS: usize = 16;
/// The rate limit of a source: attempts at once, and attempts per second.
const LOGIN_ATTEMPT_BURST: f64 = 50.0;
const LOGIN_ATTEMPTS_PER_SECOND: f64 = 10.0;

/// The recent attempts of all sources.
#[derive(Debug)]
pub struct LoginThrottle {
    pairs: Cache<(IpAddr, String), Arc<Pair>>,
    sources: Cache<IpAddr, Arc<Mutex<Bucket>>>,
}

/// The recent attempts of a source for an account.
#[derive(Debug)]
struct Pair {
    wrong: AtomicU32,
    cache_misses: AtomicU32,
    queue_slots: Arc<Semaphore>,
    running: Arc<Semaphore>,
}

/// An attempt in progress. The next one of the same pair starts when this is dropped.
#[derive(Debug)]
#[must_use = "the next attempt starts when this is dropped"]
pub struct LoginAttempt(Option<QueueSlot>);

#[derive(Debug)]
struct QueueSlot {
    pair: Arc<Pair>,
    _queue: OwnedSemaphorePermit,
    _permit: OwnedSemaphorePermit,
}

impl LoginAttempt {
    /// Waits for the delay of this attempt.
    pub async fn wait(&self) {
        // Calculated only now, because an earlier attempt may have succeeded in the meantime.
        let delay = self.0.as_ref().map_or(Duration::ZERO, |slot| slot.pair.delay());
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }
}

/// Too many attempts of a pair are queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooManyAttempts;

impl Default for Pair {
    fn default() -> Self {
        let queue_slots = Arc::new(Semaphore::new(MAX_QUEUED_ATTEMPTS));
        let running = Arc::new(Semaphore::new(1));
        Self { wrong: AtomicU32::new(0), cache_misses: AtomicU32::new(0), queue_slots, running }
    }
}

impl Pair {
    /// The delay of the next attempt.
    fn delay(&self) -> Duration {
        match self.wrong.load(Ordering::Relaxed).checked_sub(UNDELAYED_WRONG_PASSWORDS) {
            None => Duration::ZERO,
            Some(more) => roadstead_types::backoff::backoff(FIRST_LOGIN_DELAY, MAX_LOGIN_DELAY, more),
        }
    }
}

#[derive(Debug)]
struct Bucket {
    left: f64,
    at: Instant,
}

impl Default for LoginThrottle {
    fn default() -> Self {
        Self {
            pairs: Cache::builder().max_capacity(MAX_THROTTLED_PAIRS).time_to_idle(WRONG_PASSWORD_TTL).build(),
            sources: Cache::builder().max_capacity(MAX_THROTTLED_PAIRS).time_to_idle(WRONG_PASSWORD_TTL).build(),
        }
    }
}

/// The key of a source and an account. LDAP servers ignore case and repeated spaces in names, so the key does as well.
fn pair(from: IpAddr, account: &str) -> (IpAddr, String) {
    // No account has a longer name.
    let account: String = account.chars().take(255).collect();
    let account = account.split_whitespace().collect::<Vec<_>>().join(" ");
    (client_network(from), account.to_lowercase())
}

impl LoginThrottle {
    /// Starts an attempt for `account` when the earlier ones have finished. It must [wait](LoginAttempt::wait) before
    /// the password is checked.
    ///
    /// # Errors
    /// [`TooManyAttempts`] if too many attempts are queued.
    pub async fn start_attempt(&self, from: IpAddr, account: &str) -> Result<LoginAttempt, TooManyAttempts> {
        let Some(pair) = self.pairs.get(&pair(from, account)).filter(|pair| !pair.delay().is_zero()) else {
            return Ok(LoginAttempt(None));
        };
        let queue_slot = Arc::clone(&pair.queue_slots).try_acquire_owned().map_err(|_| TooManyAttempts)?;
        let permit = Arc::clone(&pair.running).acquire_owned().await.map_err(|_| TooManyAttempts)?;
        Ok(LoginAttempt(Some(QueueSlot { pair, _queue: queue_slot, _permit: permit })))
    }

    /// Whether a password can be compared with the cache of accepted ones. That is fast and does not count as an
    /// attempt. So it is not allowed after too many misses, or clients could guess without a delay.
    pub fn allows_cache_lookup(&self, from: IpAddr, account: &str) -> bool {
        self.pairs
            .get(&pair(from, account))
            .is_none_or(|pair| pair.cache_misses.load(Ordering::Relaxed) < MAX_PASSWORD_CACHE_MISSES)
    }

    pub fn record_cache_miss(&self, from: IpAddr, account: &str) {
        self.pairs.get_with(pair(from, account), Arc::default).cache_misses.fetch_add(1, Ordering::Relaxed);
    }

    pub fn record_failure(&self, from: IpAddr, account: &str) {
        let pair = self.pairs.get_with(pair(from, account), Arc::default);
        pair.wrong.fetch_add(1, Ordering::Relaxed);
    }

    /// Records a right password, which ends the delays of the pair.
    pub fn record_success(&self, from: IpAddr, account: &str) {
        self.refund_attempt(from);
        if let Some(pair) = self.pairs.remove(&pair(from, account)) {
            // Queued attempts still hold this pair.
            pair.wrong.store(0, Ordering::Relaxed);
        }
    }

    /// Counts an attempt. Returns whether the source is within its rate limit.
    pub fn take_attempt(&self, from: IpAddr) -> bool {
        let full = || Arc::new(Mutex::new(Bucket { left: LOGIN_ATTEMPT_BURST, at: Instant::now() }));
        let bucket = self.sources.get_with(client_network(from), full);
        let mut bucket = bucket.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        bucket.left = (bucket.left + now.duration_since(bucket.at).as_secs_f64() * LOGIN_ATTEMPTS_PER_SECOND)
            .min(LOGIN_ATTEMPT_BURST);
        bucket.at = now;
        if bucket.left < 1.0 {
            return false;
        }
        bucket.left -= 1.0;
        true
    }

    /// Takes back an attempt that was not a guess.
    pub fn refund_attempt(&self, from: IpAddr) {
        if let Some(bucket) = self.sources.get(&client_network(from)) {
            let mut bucket = bucket.lock().unwrap_or_else(PoisonError::into_inner);
            bucket.left = (bucket.left + 1.0).min(LOGIN_ATTEMPT_BURST);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    impl LoginThrottle {
        fn delay(&self, from: IpAddr, account: &str) -> Duration {
            self.pairs.get(&pair(from, account)).map_or(Duration::ZERO, |pair| pair.delay())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn parallel_attempts_are_queued_after_wrong_passwords() {
        let throttle = Arc::new(LoginThrottle::default());
        let source: IpAddr = "192.0.2.1".parse().unwrap();
        (0..UNDELAYED_WRONG_PASSWORDS).for_each(|_| throttle.record_failure(source, "alice"));
        let first = throttle.start_attempt(source, "alice").await.unwrap();
        let waiting: Vec<_> = (0..MAX_QUEUED_ATTEMPTS + 5)
            .map(|_| {
                let throttle = Arc::clone(&throttle);
                tokio::spawn(async move {
                    throttle.start_attempt(source, "alice").await?.wait().await;
                    Ok(())
                })
            })
            .collect();
        let mut refused = 0;
        let mut later = Vec::new();
        for task in waiting {
            // Rejections are immediate; the other attempts wait for the first.
            tokio::task::yield_now().await;
            if task.is_finished() {
                refused += usize::from(task.await.unwrap() == Err(TooManyAttempts));
            } else {
                later.push(task);
            }
        }
        assert_eq!((refused, later.len()), (6, MAX_QUEUED_ATTEMPTS - 1));
        // The password was right, so the delays end.
        throttle.record_success(source, "alice");
        drop(first);
        for task in later {
            assert_eq!(task.await.unwrap(), Ok(()));
        }
    }

    #[test]
    fn wrong_passwords_increase_the_delay_and_a_right_one_resets_it() {
        let throttle = LoginThrottle::default();
        let source: IpAddr = "192.0.2.1".parse().unwrap();
        let delays: Vec<_> = (0..12)
            .map(|_| {
                let delay = throttle.delay(source, "alice");
                throttle.record_failure(source, "alice");
                delay
            })
            .collect();
        assert!(delays[..3].iter().all(Duration::is_zero));
        assert!(delays[3..].windows(2).all(|pair| pair[0] < pair[1] || pair[1] == MAX_LOGIN_DELAY));
        assert_eq!(delays.last(), Some(&MAX_LOGIN_DELAY));
        assert!(throttle.delay("192.0.2.2".parse().unwrap(), "alice").is_zero(), "other sources are not delayed");
        assert!(throttle.delay(source, "bob").is_zero());
        assert_eq!(throttle.delay(source, " ALICE"), MAX_LOGIN_DELAY, "all spellings of a name count together");
        throttle.record_success(source, "alice");
        assert!(throttle.delay(source, "alice").is_zero());
    }

    #[test]
    fn the_cache_cannot_be_used_to_guess_faster() {
        let throttle = LoginThrottle::default();
        let (source, other_source) = ("192.0.2.1".parse().unwrap(), "192.0.2.2".parse().unwrap());
        let cache_misses = (0..1000)
            .take_while(|_| throttle.allows_cache_lookup(source, "alice"))
            .map(|_| throttle.record_cache_miss(source, "alice"));
        assert_eq!(cache_misses.count(), 32);
        assert!(throttle.allows_cache_lookup(source, "bob") && throttle.allows_cache_lookup(other_source, "alice"));
        throttle.record_success(source, "alice");
        assert!(throttle.allows_cache_lookup(source, "alice"));
    }

    #[test]
    fn the_rate_of_a_source_is_limited_and_an_ipv6_network_is_one_source() {
        let throttle = LoginThrottle::default();
        let tries = (0..200).filter(|n| throttle.take_attempt(format!("2001:db8::{n:x}").parse().unwrap())).count();
        assert!((50..60).contains(&tries), "{tries}");
        let source = "2001:db8::1".parse().unwrap();
        assert!(!throttle.take_attempt(source));
        throttle.refund_attempt(source);
        assert!(
            throttle.take_attempt(source) && !throttle.take_attempt(source),
            "an attempt that was taken back does not count"
        );
        assert!(throttle.take_attempt("2001:db8:0:1::1".parse().unwrap()));
    }
}
