//! Finds a manifest at one upstream, with as few counted requests as possible.
//!
//! The first request is anonymous. If only the account finds the manifest, it is restricted. An anonymous caller never gets such a
//! manifest.

use std::sync::Arc;

use super::sources::Source;
use super::{MirrorError, MirroredRepository};
use roadstead_protocol::mirror::Vanished;
use roadstead_protocol::query::{GetManifest, Manifest};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_upstream::api::{DownloadedManifest, ManifestHead};
use roadstead_upstream::{Identity, Reason, UpstreamError};

#[derive(Clone, Debug)]
pub enum Located {
    /// The repository has this manifest already.
    Cached(Digest),
    Downloaded {
        manifest: Arc<DownloadedManifest>,
        visibility: Visibility,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    Public,
    /// Only the account gets it.
    Restricted,
    /// The anonymous request got 429.
    Unknown,
}

struct Locator<'l> {
    repository: &'l MirroredRepository,
    source: &'l Source,
    reference: &'l Reference,
    has_account: bool,
}

/// `is_renewal` tells that the tag is cached, so that callers can do without a download.
pub async fn locate(
    repository: &MirroredRepository,
    source: &Source,
    reference: &Reference,
    is_renewal: bool,
) -> Result<Located, MirrorError> {
    let path = repository.path();
    source.check_limit(path)?;
    let locator = Locator { repository, source, reference, has_account: source.upstream.has_account(path).await };

    let mut wanted = reference.clone();
    let (digest, mut visibility) = match reference {
        Reference::Digest(digest) if !locator.has_account || source.is_public => (Some(*digest), Visibility::Public),
        Reference::Digest(digest) => (Some(*digest), locator.find().await?.1),
        Reference::Tag(_) => match locator.find().await {
            Ok((head, visibility)) => {
                if let Some(digest) = head.digest.filter(|_| !head.is_digest_computed) {
                    wanted = Reference::Digest(digest);
                }
                (head.digest, visibility)
            }
            Err(error @ MirrorError::Upstream(UpstreamError::NotFound { is_certain: true })) => {
                Box::pin(locator.confirm_deletion()).await?;
                return Err(error);
            }
            Err(error) => return Err(error),
        },
    };
    repository.record_existence(reference);

    if let Some(digest) = digest
        && repository.cached(Reference::Digest(digest)).await?.is_some()
    {
        return Ok(Located::Cached(digest));
    }
    if is_renewal && locator.is_limit_low().await {
        return Err(MirrorError::LimitReserved);
    }

    let manifest = match locator.download(&wanted, visibility).await {
        // Some upstreams serve a manifest only by its tag, and answer a digest with any error, even 500.
        Err(
            UpstreamError::NotFound { .. }
            | UpstreamError::Rejected(_)
            | UpstreamError::Denied(_)
            | UpstreamError::Unavailable(..),
        ) if wanted != *reference => locator.download(reference, visibility).await,
        downloaded => downloaded,
    };
    let manifest = match manifest {
        // The tag exists, so this must not count as its deletion.
        Err(UpstreamError::NotFound { .. }) if matches!(reference, Reference::Tag(_)) => {
            return Err(UpstreamError::Invalid("it lacks the manifest that its tag points at".into()).into());
        }
        downloaded => downloaded?,
    };

    if visibility == Visibility::Unknown {
        visibility = Box::pin(locator.visibility_of_blobs(&manifest)).await?;
    }
    Ok(Located::Downloaded { manifest: Arc::new(manifest), visibility })
}

/// Where a tag points at the upstream, if that tells it. Unlike [`locate`], it stores nothing and does not count as a pull.
pub async fn peek(
    repository: &MirroredRepository,
    source: &Source,
    reference: &Reference,
) -> Result<Option<Digest>, MirrorError> {
    let path = repository.path();
    source.check_limit(path)?;
    let locator = Locator { repository, source, reference, has_account: source.upstream.has_account(path).await };
    Ok(locator.find().await?.0.digest)
}

impl Locator<'_> {
    /// The limit that matters is that of the identity that downloads manifests.
    const fn is_counted(&self, identity: Identity) -> bool {
        !self.has_account || matches!(identity, Identity::Account)
    }

    async fn head(&self, identity: Identity) -> Result<ManifestHead, UpstreamError> {
        let head = self.source.upstream.head_manifest(self.repository.path(), self.reference, identity).await;
        if identity == Identity::Anonymous {
            self.source.record_shown(self.repository.path(), &head);
        }
        if self.is_counted(identity) {
            self.source.observe_limit(self.repository.path(), head.as_ref().map(|head| head.limit)).await;
        }
        head
    }

    async fn get(&self, reference: &Reference, identity: Identity) -> Result<DownloadedManifest, UpstreamError> {
        let repository = self.repository;
        let limit = self.repository.app().config.manifests.max_bytes;
        let _permits =
            repository.mirrors.manifest_downloads.acquire(&repository.mirror.defined.name, repository.share).await;
        let identity = if self.has_account { identity } else { Identity::Anonymous };
        let manifest = self.source.upstream.get_manifest(repository.path(), reference, identity, limit).await;
        if self.is_counted(identity) {
            self.source.observe_limit(repository.path(), manifest.as_ref().map(|manifest| manifest.limit)).await;
        }
        manifest.inspect(|manifest| repository.mirror.counters.upstream_bytes.inc_by(manifest.bytes.len() as u64))
    }

    /// Downloads with the account. A wrong password must not stop the pulls of public images.
    async fn download(
        &self,
        reference: &Reference,
        visibility: Visibility,
    ) -> Result<DownloadedManifest, UpstreamError> {
        match self.get(reference, Identity::Account).await {
            Err(error @ (UpstreamError::Login(_) | UpstreamError::Denied(_)))
                if self.has_account && visibility == Visibility::Public =>
            {
                self.source.warn(self.repository.path(), &error);
                self.get(reference, Identity::Anonymous).await.map_err(|_| error)
            }
            downloaded => downloaded,
        }
    }

    /// Finds the manifest by HEAD.
    async fn find(&self) -> Result<(ManifestHead, Visibility), MirrorError> {
        let identity = if self.has_account { self.source.identity(true) } else { Identity::Anonymous };
        let refusal = match self.head(identity).await {
            Ok(head) => return Ok((head, Visibility::Public)),
            Err(error) if !self.has_account || self.source.is_public => return Err(error.into()),
            // Others behind the same address have used up the anonymous limit. At Docker Hub, it applies to neither lists nor blobs
            // (<https://docs.docker.com/docker-hub/download-rate-limit/>).
            Err(UpstreamError::Limited { .. }) => {
                match self.source.upstream.check_visible(self.repository.path(), Identity::Anonymous).await {
                    Ok(()) => return Ok((self.head(Identity::Account).await?, Visibility::Unknown)),
                    Err(error) => {
                        self.source.record_shown::<()>(self.repository.path(), &Err(error.clone()));
                        error
                    }
                }
            }
            Err(error) => error,
        };

        match refusal {
            UpstreamError::Denied(reason) if self.repository.is_anonymous() => Err(MirrorError::NeedsLogin(reason)),
            UpstreamError::Denied(_) | UpstreamError::NotFound { .. } | UpstreamError::Invalid(_)
                if !self.repository.is_anonymous() =>
            {
                Ok((self.head(Identity::Account).await?, Visibility::Restricted))
            }
            error => Err(error.into()),
        }
    }

    /// Requests a blob of the manifest, or of one of its platforms, anonymously. For an anonymous caller, a refusal is an error.
    async fn visibility_of_blobs(&self, manifest: &DownloadedManifest) -> Result<Visibility, MirrorError> {
        let path = self.repository.path();
        let shown = async {
            let platform = match manifest.parsed.parts.children.keys().next() {
                Some(digest) => Some(self.get(&Reference::Digest(*digest), Identity::Account).await?),
                None => None,
            };
            self.source.upstream.check_blobs_open(path, &platform.as_ref().unwrap_or(manifest).parsed).await
        };
        let shown = shown.await;
        self.source.record_shown(path, &shown);

        match (shown, self.repository.is_anonymous()) {
            (Ok(()), _) => Ok(Visibility::Public),
            (Err(UpstreamError::Denied(reason)), true) => Err(MirrorError::NeedsLogin(reason)),
            // The 404 for a blob must not count as the deletion of a tag.
            (Err(_), true) => Err(UpstreamError::Limited { retry_after: None, is_used_up: false }.into()),
            // Even a denial can be that of a CDN, for a public image.
            (Err(_), false) => Ok(Visibility::Unknown),
        }
    }

    /// Fails if a 404 would delete a cached tag that may exist. Some upstreams answer 404 to those who may not see a repository, and
    /// only a body shows that it is not the answer of a gateway.
    async fn confirm_deletion(&self) -> Result<(), MirrorError> {
        let repository = self.repository;
        if repository.mirror.defined.mirror.vanished == Vanished::Keep
            || repository.cached(self.reference.clone()).await?.is_none()
        {
            return Ok(());
        }

        let hidden = Err(UpstreamError::Denied(Reason::default()).into());
        // Unlike GET, this does not count as a pull if the tag exists. For other callers, `find` has tried the account.
        if self.has_account && repository.is_anonymous() && self.head(Identity::Account).await.is_ok() {
            return hidden;
        }
        match self.get(self.reference, Identity::Account).await {
            Err(UpstreamError::NotFound { is_certain: true }) => {}
            Err(error) => return Err(error.into()),
            Ok(_) => return hidden,
        }

        // The files of credentials can change between two requests.
        let has_changed = self.has_account != self.source.upstream.has_account(repository.path()).await;
        let lacks_account = !repository.mirror.sources.have_account(repository.path()).await;
        if has_changed || (lacks_account && repository.restriction().await?.is_some()) { hidden } else { Ok(()) }
    }

    async fn is_limit_low(&self) -> bool {
        if self.source.is_limit_low() && self.has_account {
            // The anonymous request has not updated the numbers of the account.
            drop(self.head(Identity::Account).await);
        }
        self.source.is_limit_low()
    }
}

impl MirroredRepository {
    /// What the index has now, without its bytes.
    pub(super) async fn cached(&self, reference: Reference) -> Result<Option<Manifest>, MirrorError> {
        self.query_manifest(reference, false).await
    }

    pub(super) async fn query_manifest(
        &self,
        reference: Reference,
        bytes: bool,
    ) -> Result<Option<Manifest>, MirrorError> {
        let repository = self.name.clone();
        let query = GetManifest { repository, reference, bytes, cached_digest: None, allow_stale: false };
        Ok(self.app().index.query(query).await?.into_option())
    }
}
