//! Runs Trivy, and keeps the inventory of packages and their findings.
//!
//! [`trivy`] reads the layers of an image once, and makes an SBOM. [`sbom`] lists its packages. The [`inventory`] holds
//! the distinct packages of all images, and [`matching`] asks Trivy which advisories apply to them.

// The unit tests share `tests/support/fleet.rs` with other crates, so it needs the same paths here.
#[cfg(test)]
extern crate self as roadstead_scanner;

mod coverage;
pub mod inventory;
pub mod matching;
mod names;
mod package;
pub mod sbom;
pub mod synthetic;
pub mod trivy;

pub use names::PackageQuery;
pub use package::Package;
