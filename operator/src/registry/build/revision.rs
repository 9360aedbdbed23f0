//! The forms of the pod template in the releases of the operator. Existing pods keep their form as long as the Registry
//! and the image stay the same, so an upgrade of the operator restarts no pods. The next change that restarts pods
//! anyway applies the current form.

/// A form of the pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Revision {
    /// The form of the first release.
    First,
    /// Pods of the same template avoid each other's nodes, are evicted soon from unreachable nodes, and have their
    /// public URLs.
    Second,
    /// Pods that serve clients have a disk for the cache, and registry pods serve longer after their deletion.
    Third,
    /// A single pod has a port for the operator. Scanners request their disk, and know several sources of their databases.
    Fourth,
    /// Pods have the generated encryption key.
    Current,
}

impl Revision {
    /// Earlier forms that existing pods may still have.
    pub const EARLIER: [Self; 4] = [Self::First, Self::Second, Self::Third, Self::Fourth];
}
