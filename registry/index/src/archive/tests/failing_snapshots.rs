//! A store that accepts segments and refuses snapshots.

use std::ops::Range;

use async_trait::async_trait;
use futures::stream::BoxStream;

use super::*;
use roadstead_store::{ObjectWriter, StoreError};
use roadstead_types::object_key::ObjectKey;

#[derive(Debug)]
struct TooFullForSnapshots {
    store: Arc<dyn Store>,
    prefix: String,
}

#[async_trait]
impl Store for TooFullForSnapshots {
    async fn create(&self, key: &ObjectKey) -> Result<Box<dyn ObjectWriter>, StoreError> {
        if key.0.starts_with(&self.prefix) { Err(StoreError::Full) } else { self.store.create(key).await }
    }

    async fn read(
        &self,
        key: &ObjectKey,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
        self.store.read(key, range).await
    }

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError> {
        self.store.delete(key).await
    }

    async fn list(&self, prefix: &str) -> Result<BoxStream<'static, Result<ObjectKey, StoreError>>, StoreError> {
        self.store.list(prefix).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_archived_while_a_due_snapshot_keeps_failing() {
    let directory = tempfile::tempdir().unwrap();
    let mut world = start(directory.path(), options()).await;
    world.wait_until_archived().await;
    world.stop.cancel();
    (&mut world.task).await.unwrap();

    let cluster = world.index.cluster();
    let prefix = snapshots_prefix(&cluster.id, cluster.epoch);
    let store = Arc::new(TooFullForSnapshots { store: Arc::clone(&world.store), prefix });
    let options = ArchiveOptions { close_after: Duration::from_hours(1), snapshot_entries: 1, ..options() };
    let archiver = Archiver::new(world.index.clone(), store, options, world.metrics.clone());
    (world.archived, world.stop) = (archiver.archived(), CancellationToken::new());
    world.task = archiver.start(&world.stop);
    world.push(1).await;
    world.wait_until_archived().await;
    assert_eq!(world.listing().await.plan(None, 0).unwrap().position, world.applied());
    assert_eq!(world.metrics.snapshots.get(), 1);
    world.end().await;
}
