//! Reads the inventory of the source and its changes. The answers have the names that the repositories have here.

use super::super::ActiveReplication;
use roadstead_api::endpoint::Endpoint;
use roadstead_api::inventory::{ListInventory, ListInventoryChanges};
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::replication::{Checkpoint, InventoryChanges, InventoryItem, InventoryPage, ItemKey};
use roadstead_upstream::{UpstreamError, if_offered};

impl ActiveReplication {
    pub(in super::super) async fn call<E: Endpoint<Body = ()>>(
        &self,
        request: E,
    ) -> Result<E::Response, UpstreamError> {
        // Credentials can be those of a path.
        let path = self.replication.repositories.first().map_or("", |pattern| pattern.as_str());
        self.limits.patiently(|| self.remote.call(&request, path)).await
    }

    fn unreadable(&self, error: &UpstreamError) -> CopyError {
        CopyError::Stopped(format!("could not follow {}: {error}", self.replication.remote.url))
    }

    fn rename(&self, items: &mut [InventoryItem]) -> CopyResult {
        for item in items {
            let name = self.replication.target_name(item.repository.as_str());
            item.repository = name.parse().map_err(|error| CopyError::Stopped(format!("{name}: {error}")))?;
            item.admitted_by.take_if(|_| !self.replication.follows_definitions);
        }
        Ok(())
    }

    async fn request_page(&self, last: Option<ItemKey>) -> Result<InventoryPage, UpstreamError> {
        self.call(ListInventory { repository: self.replication.repositories.iter().cloned().collect(), last }).await
    }

    /// The state of the source, if it is a Roadstead that can be followed.
    pub(super) async fn source_checkpoint(&self) -> CopyResult<Option<Checkpoint>> {
        if self.remote.has_prefix() {
            return Ok(None);
        }
        let page = if_offered(self.request_page(None).await).map_err(|error| self.unreadable(&error))?;
        Ok(page.map(|page| page.checkpoint))
    }

    pub(super) async fn source_page(&self, last: Option<&ItemKey>) -> CopyResult<InventoryPage> {
        let at_source = last.and_then(|ItemKey(name, item)| {
            Some(ItemKey(self.replication.source_name(name)?.parse().ok()?, item.clone()))
        });
        let mut page = self.request_page(at_source).await.map_err(|error| self.unreadable(&error))?;

        let own = self.index().cluster();
        let Checkpoint { registry, epoch, .. } = &page.checkpoint;
        if (registry, *epoch) == (&own.id, own.epoch) {
            return Err(CopyError::Stopped(
                "the source is this registry itself; give it a host name of its own".into(),
            ));
        }

        self.rename(&mut page.items)?;
        if page.more && page.end().as_ref() <= last {
            return Err(CopyError::Stopped("the source repeats a page of its inventory".into()));
        }
        Ok(page)
    }

    pub(super) async fn source_changes(&self, after: &Checkpoint, wait_seconds: u64) -> CopyResult<InventoryChanges> {
        let request = ListInventoryChanges {
            repository: self.replication.repositories.iter().cloned().collect(),
            after: after.clone(),
            wait: Some(wait_seconds),
        };
        let mut changes = self.call(request).await.map_err(|error| self.unreadable(&error))?;
        if let InventoryChanges::Entries { entries, .. } = &mut changes {
            entries.iter_mut().try_for_each(|entry| self.rename(&mut entry.items))?;
        }
        Ok(changes)
    }
}
