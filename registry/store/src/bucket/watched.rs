//! A service whose calls go through a [`HangWatch`]. It wraps S3, Azure Blob Storage and Cloud Storage alike.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};

use super::hang_watch::HangWatch;
use super::{Completion, Download, ListEntry, Operation, Service, Upload};
use crate::{BoxError, StoreError};
use roadstead_types::object_key::ObjectKey;

type Body = BoxStream<'static, Result<Bytes, BoxError>>;

#[derive(Debug)]
pub(super) struct Watched {
    pub service: Arc<dyn Service>,
    pub watch: Arc<HangWatch>,
}

impl Watched {
    async fn call<T>(
        &self,
        operation: Operation,
        key: &ObjectKey,
        call: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        self.watch.wait_for(call).await.map_err(|hang| operation.failed(key, hang))?
    }

    fn body(&self, body: Body) -> Body {
        let pieces = stream::unfold((body, Arc::clone(&self.watch)), |(mut body, watch)| async move {
            let piece = watch.wait_for(async { body.next().await.transpose() }).await;
            let piece = piece.unwrap_or_else(|hang| Err(hang.into())).transpose()?;
            Some((piece, (body, watch)))
        });
        pieces.boxed()
    }
}

#[async_trait]
impl Service for Watched {
    fn max_parts(&self) -> u32 {
        self.service.max_parts()
    }

    async fn get(&self, key: &ObjectKey, range: &Range<u64>) -> Result<Download, StoreError> {
        let download = self.call(Operation::Read, key, self.service.get(key, range)).await?;
        Ok(Download { body: self.body(download.body), ..download })
    }

    async fn size(&self, key: &ObjectKey) -> Result<Option<u64>, StoreError> {
        self.call(Operation::Read, key, self.service.size(key)).await
    }

    async fn put(&self, key: &ObjectKey, pieces: &[Bytes]) -> Result<(), StoreError> {
        self.call(Operation::Write, key, self.service.put(key, pieces)).await
    }

    async fn create_upload(&self, key: &ObjectKey) -> Result<String, StoreError> {
        self.call(Operation::Write, key, self.service.create_upload(key)).await
    }

    async fn put_part(&self, upload: &Upload, index: u32, pieces: &[Bytes]) -> Result<String, StoreError> {
        self.call(Operation::Write, &upload.key, self.service.put_part(upload, index, pieces)).await
    }

    async fn complete_upload(&self, upload: &Upload, parts: Vec<String>) -> Result<Completion, StoreError> {
        self.call(Operation::Write, &upload.key, self.service.complete_upload(upload, parts)).await
    }

    async fn abort_upload(&self, upload: &Upload) -> Result<(), StoreError> {
        self.call(Operation::Abort, &upload.key, self.service.abort_upload(upload)).await
    }

    async fn unfinished_uploads(&self, prefix: &ObjectKey) -> Result<Vec<(Upload, i64)>, StoreError> {
        self.call(Operation::List, prefix, self.service.unfinished_uploads(prefix)).await
    }

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError> {
        self.call(Operation::Delete, key, self.service.delete(key)).await
    }

    async fn list_page(
        &self,
        prefix: &ObjectKey,
        token: Option<String>,
    ) -> Result<(Vec<ListEntry>, Option<String>), StoreError> {
        self.call(Operation::List, prefix, self.service.list_page(prefix, token)).await
    }

    /// A signature is made here or by another service, so it says nothing about the bucket.
    async fn presign(&self, key: &ObjectKey, valid: Duration) -> Result<Option<String>, StoreError> {
        self.service.presign(key, valid).await
    }
}
