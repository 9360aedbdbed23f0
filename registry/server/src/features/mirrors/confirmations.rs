//! Checks each tag of a mirror with [`Vanished::Recent`] when its image is no longer recent, unless a pull has done so.
//!
//! Only a check at that age shows that a tag was not withdrawn early. Without it, a tag that nodes rarely pull would be deleted whenever
//! the upstream cleans it up.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;

use super::definitions::ActiveMirror;
use super::locate::peek;
use super::{MirrorError, MirroredRepository, Mirrors};
use roadstead_index::IndexError;
use roadstead_protocol::mirror::{ListUnconfirmedTags, Vanished};
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::time::Time;
use roadstead_upstream::UpstreamError;

/// How long after the start of a process the first round begins, and the pause between rounds.
const FIRST_ROUND_DELAY: Duration = Duration::from_mins(10);
const ROUND_INTERVAL: Duration = Duration::from_hours(6);

impl Mirrors {
    /// Runs forever.
    pub(super) async fn keep_confirming_tags(self: &Arc<Self>) {
        tokio::time::sleep(FIRST_ROUND_DELAY).await;
        loop {
            if let Err(error) = self.confirm_tags(self.app.index.time()).await {
                tracing::warn!(%error, "could not list the mirrored tags that need a check");
            }
            tokio::time::sleep(ROUND_INTERVAL).await;
        }
    }

    /// Checks the tags that are due at `now`. Those that fail are due in the next round, too.
    pub async fn confirm_tags(self: &Arc<Self>, now: Time) -> Result<(), IndexError> {
        let mirrors = self.definitions.current().await;
        for mirror in &mirrors.all {
            if mirror.defined.is_fetching() && mirror.defined.mirror.vanished == Vanished::Recent {
                self.confirm_tags_of(mirror, now).await?;
            }
        }
        Ok(())
    }

    async fn confirm_tags_of(self: &Arc<Self>, mirror: &Arc<ActiveMirror>, now: Time) -> Result<(), IndexError> {
        let caller = format!("mirror:{}", mirror.defined.name);
        let mut last = None;
        loop {
            let page =
                self.app.index.query(ListUnconfirmedTags { mirror: mirror.defined.name.clone(), last, now }).await?;
            for (name, tag) in page.tags {
                let repository =
                    MirroredRepository::new(Arc::clone(self), Arc::clone(mirror), name, Some(caller.clone()));
                if let Err(error) = Box::pin(repository.confirm(&tag)).await {
                    tracing::debug!(repository = %repository.name, %tag, %error, "could not check a mirrored tag");
                }
            }

            last = page.next;
            if last.is_none() {
                return Ok(());
            }
        }
    }
}

impl MirroredRepository {
    /// Records that the upstream has a tag or has deleted it. A tag that has moved is left to the next pull: nothing needs its new image.
    async fn confirm(&self, tag: &Tag) -> Result<(), MirrorError> {
        let is_never_checked = self.mirror.defined.mirror.freshness(self.path(), tag.as_str()).is_none();
        if is_never_checked {
            return Ok(());
        }

        let reference = &Reference::Tag(tag.clone());
        let Some(cached) = self.cached(reference.clone()).await? else { return Ok(()) };
        match self.mirror.sources.first(self.path(), None, |source| peek(self, source, reference).boxed()).await {
            Ok(digest) if digest != Some(cached.digest) => Ok(()),
            Ok(_) | Err(MirrorError::Upstream(UpstreamError::NotFound { is_certain: true })) => {
                self.fetch_once(reference, Some(&cached)).await.map(drop)
            }
            Err(error) => Err(error),
        }
    }
}
