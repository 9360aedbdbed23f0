//! [`Share`]: the client for which work is done. A task carries it, so each layer can queue fairly without knowing about accounts.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv6Addr};

use tokio::task::futures::TaskLocalFuture;

/// A transfer up to this size is small. It does not wait behind the large ones of its own client.
pub const SMALL_BYTES: u64 = 1 << 20;

tokio::task_local! {
    static CURRENT: Share;
}

/// Identifies one of the parties among which a resource is divided. It is a hash, and the same in all processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Share(pub u64);

impl Share {
    /// The work of the registry itself, such as retention and replications.
    pub const BACKGROUND: Self = Self(0);

    pub fn of(name: &(impl Hash + ?Sized)) -> Self {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        Self(hasher.finish())
    }

    /// The share of the clients at an address.
    pub fn of_address(address: IpAddr) -> Self {
        Self::of(&client_network(address))
    }

    /// A separate share for one part of this client's work, such as its downloads from one upstream.
    #[must_use]
    pub fn within(self, part: &str) -> Self {
        Self::of(&(self, part))
    }

    /// The share of this client's small requests.
    #[must_use]
    pub const fn small(self) -> Self {
        Self(!self.0)
    }

    /// The share in which this client transfers so many bytes.
    #[must_use]
    pub const fn for_bytes(self, bytes: u64) -> Self {
        if bytes <= SMALL_BYTES { self.small() } else { self }
    }

    /// The share in which the calling code runs.
    pub fn current() -> Self {
        CURRENT.try_with(|share| *share).unwrap_or(Self::BACKGROUND)
    }

    /// Runs a future in this share.
    pub fn scope<F: Future>(self, work: F) -> TaskLocalFuture<Self, F> {
        CURRENT.scope(self, work)
    }

    /// Runs a function in this share.
    pub fn enter<T>(self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, work)
    }
}

/// Keeps a future in the share of the calling code. A spawned task would otherwise count as background work.
pub fn in_current_share<F: Future>(work: F) -> TaskLocalFuture<Share, F> {
    Share::current().scope(work)
}

/// Returns the network by which clients are distinguished. An IPv6 client usually has a /64, so the lower half of its
/// address is ignored.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
        }
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn one_network_is_one_share() {
        let share = |text: &str| Share::of_address(text.parse().unwrap());
        assert_eq!(share("2001:db8::1"), share("2001:db8::ffff:1"));
        assert_ne!(share("2001:db8::1"), share("2001:db8:0:1::1"));
        assert_eq!(share("::ffff:192.0.2.1"), share("192.0.2.1"));
    }

    #[tokio::test]
    async fn a_spawned_task_has_the_share_that_it_is_given() {
        let share = Share::of("robot:ci");
        let given = share.enter(|| tokio::spawn(in_current_share(async { Share::current() })));
        let not_given = share.enter(|| tokio::spawn(async { Share::current() }));
        assert_eq!(given.await.unwrap(), share);
        assert_eq!(not_given.await.unwrap(), Share::BACKGROUND);
    }
}
