//! Receives layers as deltas against layers that are here. [`link`] finds out whether that saves time, [`download`] gets one from another
//! Roadstead, and [`restore`] turns it into the layer. `roadstead_delta` has the format.

pub mod download;
pub mod link;
pub mod restore;

use std::fmt::Write;
use std::time::Duration;

use roadstead_delta::KEEPALIVE;
use roadstead_types::digest::Digest;

pub const DELTA_MEDIA_TYPE: &str = "application/vnd.roadstead.delta";
/// The largest answer to a probe of the link.
pub const MAX_PROBE_BYTES: u64 = 4 << 20;

/// How often a source that is computing shows that it is there.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(500);

/// Whether bytes between frames only keep the connection open.
pub fn is_keepalive(bytes: &[u8]) -> bool {
    bytes.chunks(KEEPALIVE.len()).all(|chunk| chunk == KEEPALIVE)
}

/// Asks for a blob of a repository from an offset on, as a delta against other blobs of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeltaRequest {
    pub digest: Digest,
    pub bases: Vec<Digest>,
    pub offset: u64,
}

impl DeltaRequest {
    /// What follows `/v2/<name>/`.
    pub fn resource(&self) -> String {
        let mut resource = format!("_roadstead/blobs/delta?digest={}&offset={}", self.digest, self.offset);
        for base in &self.bases {
            let _ = write!(resource, "&base={base}"); // a String takes all
        }
        resource
    }
}
