//! A repository of this registry as the target of the copier. Content takes the path of a push.

use std::sync::Arc;

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use tokio::sync::Mutex;

use super::uploads::{CHUNK_BYTES, chunk_bytes};
use super::{ReplicatedRepository, is_mutant};
use roadstead_core::push::mount::has_intact_blob;
use roadstead_core::push::receive::RequestBody;
use roadstead_core::push::upload;
use roadstead_core::push::upload_id::SignedUploadId;
use roadstead_core::push::{PushError, manifest_command};
use roadstead_core::request_context::RequestContext;
use roadstead_protocol::command::{Command, MountBlob, PutManifest};
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::query::{BlobRepositories, FindParts, GetManifest};
use roadstead_protocol::replication::{CheckRoom, CopyState, GetCopies, IsWithheld};
use roadstead_types::digest::Digest;
use roadstead_types::manifest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::api::DownloadedManifest;
use roadstead_upstream::copy::copier::{BlobStream, Source, Target};

const MAX_MOUNT_CANDIDATES: usize = 16;

#[derive(Clone, Copy)]
pub struct IndexTarget<'t> {
    pub repository: &'t ReplicatedRepository,
    /// Fails where it would write.
    pub is_dry: bool,
}

pub async fn stored_manifest(
    context: &RequestContext,
    name: &RepositoryName,
    reference: Reference,
) -> CopyResult<Option<DownloadedManifest>> {
    let query =
        GetManifest { repository: name.clone(), reference, bytes: true, cached_digest: None, allow_stale: false };
    let Some(stored) = context.query(query).await?.into_option() else { return Ok(None) };
    let bytes = stored.bytes.unwrap_or_default();
    let parsed =
        manifest::parse(Some(&stored.media_type), &bytes).map_err(|error| CopyError::Unusable(error.to_string()))?;
    Ok(Some(DownloadedManifest { digest: stored.digest, bytes, parsed, limit: None }))
}

fn body(content: BlobStream) -> RequestBody {
    RequestBody::new(StreamBody::new(content.map_ok(Frame::data).err_into()))
}

impl IndexTarget<'_> {
    fn context(&self) -> &RequestContext {
        &self.repository.active.context
    }

    pub async fn state(&self, reference: Reference) -> CopyResult<CopyState> {
        let query = GetCopies { repository: self.repository.name.clone(), references: vec![reference] };
        Ok(self.context().query(query).await?.states.pop().unwrap_or(CopyState::Absent))
    }

    /// Another repository of the replication that has the blob.
    async fn mount_source(&self, digest: Digest) -> CopyResult<Option<RepositoryName>> {
        let active = &self.repository.active;
        let all = active.index().query(BlobRepositories { digest, limit: MAX_MOUNT_CANDIDATES }).await?;
        let Some(name) = all.into_iter().find(|name| active.replication.source_name(name).is_some()) else {
            return Ok(None);
        };
        if has_intact_blob(self.context(), &name, digest).await? {
            return Ok(Some(name));
        }

        // Without an answer, it is downloaded.
        let is_withheld = active.index().query(IsWithheld { repository: name.clone(), digest }).await;
        Ok(matches!(is_withheld, Ok(true)).then_some(name))
    }

    /// The upload that an earlier attempt has left, or a new one. Also returns its offset.
    async fn open_upload(&self, digest: Digest) -> CopyResult<(SignedUploadId, u64)> {
        let context = self.context();
        let ReplicatedRepository { active, name, .. } = self.repository;
        let earlier = active.recorded_upload(name, digest).await?;
        if let Some(Ok(id)) = earlier.map(|id| upload::verify_upload_id(context, name, &id)) {
            match upload::offset(context, name, &id).await {
                Err(PushError::UploadUnknown) => {}
                offset => return Ok((id, offset?)),
            }
        }
        let id = upload::begin(context, name, digest.algorithm())?;
        active.record_upload(name, digest, Some(id.text.clone())).await?;
        Ok((id, 0))
    }

    async fn receive(&self, source: &dyn Source, digest: Digest, size: Option<u64>) -> CopyResult {
        if let Some(size) = size.filter(|size| *size > CHUNK_BYTES) {
            return Box::pin(self.receive_in_chunks(source, digest, size)).await;
        }
        let content = body(source.blob(digest, size, 0).await?);
        Ok(Box::pin(upload::upload_whole(self.context(), &self.repository.name, digest, content)).await?)
    }

    async fn receive_in_chunks(&self, source: &dyn Source, digest: Digest, size: u64) -> CopyResult {
        let context = self.context();
        let ReplicatedRepository { active, name, .. } = self.repository;
        let chunk_bytes = chunk_bytes(size);
        let (id, mut offset) = self.open_upload(digest).await?;
        let content = Arc::new(Mutex::new(source.blob(digest, Some(size), offset).await?));

        loop {
            let chunk = stream::try_unfold((Arc::clone(&content), 0), move |(content, taken)| async move {
                let bytes = if taken < chunk_bytes { content.lock().await.try_next().await? } else { None };
                Ok(bytes.map(|bytes| (bytes.clone(), (content, taken + bytes.len() as u64))))
            });
            let before =
                std::mem::replace(&mut offset, upload::append(context, name, &id, None, body(chunk.boxed())).await?);
            if offset < before + chunk_bytes {
                break;
            }
        }

        let finished = upload::finish(context, name, &id, digest, None, RequestBody::default()).await;
        if matches!(finished, Err(PushError::Digest { .. })) {
            upload::cancel(context, name, &id).await?;
        }
        finished?;
        active.record_upload(name, digest, None).await
    }
}

#[async_trait]
impl Target for IndexTarget<'_> {
    async fn stored(&self, digest: Digest) -> CopyResult<Option<DownloadedManifest>> {
        match stored_manifest(self.context(), &self.repository.name, Reference::Digest(digest)).await? {
            None if self.is_dry => {
                if self.may_be_sparse() {
                    self.repository.source_digest(&Reference::Digest(digest)).await?;
                }
                Err(CopyError::Unusable(format!("the manifest {digest} is not here")))
            }
            stored => Ok(stored),
        }
    }

    fn may_be_sparse(&self) -> bool {
        self.context().app.config.manifests.sparse
    }

    async fn was_deleted(&self, digest: Digest) -> CopyResult<bool> {
        Ok(self.state(Reference::Digest(digest)).await?.is_deleted())
    }

    async fn put_blob(&self, source: &dyn Source, digest: Digest, size: Option<u64>) -> CopyResult {
        let context = self.context();
        let limits = &self.repository.active.limits;
        let name = &self.repository.name;
        if is_mutant!(HollowImage) || has_intact_blob(context, name, digest).await? {
            return Ok(());
        }

        if self.is_dry {
            source.confirm_blob(digest).await?;
            return Err(CopyError::Unusable(format!("the blob {digest} is missing or damaged here")));
        }

        let _in_repository = limits.lock(format!("{name}@{digest}")).await;
        if has_intact_blob(context, name, digest).await? {
            return Ok(());
        }

        let everywhere = limits.lock(digest.to_string()).await;
        if let Some(from) = self.mount_source(digest).await? {
            drop(everywhere);
            // A digest in a manifest gives no access to the blob of another repository.
            source.confirm_blob(digest).await?;
            let mount = MountBlob { repository: name.clone(), digest, from: vec![from] };
            return Ok(context.submit(Command::MountBlob(mount)).await.map(drop)?);
        }

        let active = &self.repository.active;
        // Each retry would download it again. Without an answer, the upload decides.
        if let Some(size) = size
            && let Ok(Some(refusal)) = active.index().query(CheckRoom { repository: name.clone(), digest, size }).await
        {
            return Err(refusal.into());
        }

        let _transfer = limits.transfer(size).await;
        let saved_before = active.savings.total();
        let mut received = self.receive(source, digest, size).await;
        // A delta may have given other bytes.
        if matches!(received, Err(CopyError::Unusable(_))) && !active.savings.total().since(saved_before).is_empty() {
            active.remote.link.distrust(digest);
            received = self.receive(source, digest, size).await;
        }
        active.report_savings().await;
        received
    }

    async fn put_manifest(&self, manifest: DownloadedManifest) -> CopyResult {
        let DownloadedManifest { digest, bytes, mut parsed, .. } = manifest;
        let (name, digests): (_, Vec<_>) = (&self.repository.name, parsed.parts.digests().collect());
        // As for a push, the entry has the real sizes.
        let sizes = self.context().query(FindParts { repository: name.clone(), digests: digests.clone() }).await?;
        parsed.correct(&digests.into_iter().zip(sizes).collect());
        let sparse = self.may_be_sparse() || is_mutant!(HollowImage);
        let put = PutManifest { sparse, ..manifest_command(name, digest, &bytes, &parsed) };
        Ok(self.context().submit(Command::PutManifest(Box::new(put))).await.map(drop)?)
    }
}
