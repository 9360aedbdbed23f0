//! Rebuilds the newest archived state of an epoch in a scratch directory, to find out which objects a restore of it needs. Nothing is
//! written to the store.

use super::{Restore, RestoreError};
use crate::archive::{layout, object_io};
use crate::raft::restore::{VolumeError, remove_interrupted_restore};
use crate::state::mirrors::restore::NeededObjects;
use roadstead_types::object_key::ObjectKey;

impl Restore {
    /// The objects that the restored state would need, with their lengths. It leaves a scratch state in its directory.
    pub(in crate::archive) async fn needed_objects(
        &self,
        cluster: &str,
    ) -> Result<Vec<(ObjectKey, u64)>, RestoreError> {
        let unreadable = |source| RestoreError::ReadDirectory { directory: self.directory.clone(), source };
        remove_interrupted_restore(&self.directory).map_err(unreadable)?;

        let keys = object_io::list(self.store.as_ref(), &layout::cluster_prefix(cluster)).await?;
        let source = self.source(cluster.to_owned(), None, &keys)?;
        let (volume, ..) = self.state(&source).await?;
        Ok(NeededObjects::of_state(&volume.view()).map_err(VolumeError::from)?)
    }
}
