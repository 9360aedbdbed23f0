//! A repository of this registry as the receiver of deltas: it chooses and reads the bases, and counts what they save.

use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use prometheus::{IntCounter, IntCounterVec};

use super::read_range;
use roadstead_core::app::App;
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::delta::{FindBases, Layer, Savings};
use roadstead_protocol::query::GetBlob;
use roadstead_types::digest::Digest;
use roadstead_types::image_document::ImageDocument;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::copy::limits::Limits;
use roadstead_upstream::deltas::download::Receiver;
use roadstead_upstream::deltas::restore::BaseReader;

/// What deltas have saved for one replication or mirror in this process. Clones share it.
#[derive(Clone, Debug)]
pub struct SavingsCounter {
    sent: IntCounter,
    restored: IntCounter,
    /// What the index does not have yet.
    unreported: Arc<Mutex<Savings>>,
}

impl SavingsCounter {
    /// The metric has two labels: this name, and `sent` or `restored`.
    pub fn new(metric: &IntCounterVec, name: &str) -> Self {
        Self {
            sent: metric.with_label_values(&[name, "sent"]),
            restored: metric.with_label_values(&[name, "restored"]),
            unreported: Arc::default(),
        }
    }

    pub fn total(&self) -> Savings {
        Savings { sent_bytes: self.sent.get(), restored_bytes: self.restored.get() }
    }

    /// What was counted since the last call that returned something.
    pub fn take_unreported(&self) -> Option<Savings> {
        let mut unreported = self.unreported.lock().unwrap_or_else(PoisonError::into_inner);
        (!unreported.is_empty()).then(|| std::mem::take(&mut *unreported))
    }

    fn add(&self, savings: Savings) {
        self.sent.inc_by(savings.sent_bytes);
        self.restored.inc_by(savings.restored_bytes);
        self.unreported.lock().unwrap_or_else(PoisonError::into_inner).add(savings);
    }
}

/// What is known about the image that a layer comes with.
#[derive(Clone, Debug, Default)]
pub struct NewImage {
    pub manifest: Bytes,
    pub tag: Option<Tag>,
}

#[derive(Debug)]
pub struct LocalReceiver {
    pub app: Arc<App>,
    pub repository: RepositoryName,
    pub image: NewImage,
    pub savings: SavingsCounter,
    /// Counts all bytes from the other registry.
    pub downloaded: IntCounter,
    pub limits: Option<Arc<Limits>>,
}

#[async_trait]
impl BaseReader for LocalReceiver {
    async fn read(&self, base: Digest, range: Range<u64>) -> CopyResult<Vec<u8>> {
        let query = GetBlob { repository: self.repository.clone(), digest: base, linearizable: false, for_push: false };
        let blob = self.app.index.query(query).await?.into_option();
        let blob = blob.ok_or_else(|| CopyError::Unusable(format!("{base} was deleted here")))?;
        read_range(&self.app, &blob, range).await.map_err(|error| CopyError::Failed(error.to_string()))
    }
}

#[async_trait]
impl Receiver for LocalReceiver {
    async fn bases(&self, layer: Layer) -> Vec<Layer> {
        let image = Layer::all_of(&ImageDocument::read(&self.image.manifest));
        let query = FindBases { repository: self.repository.clone(), layer, image, tag: self.image.tag.clone() };
        self.app.index.query(query).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "could not look for the bases of a delta");
            Vec::new()
        })
    }

    async fn count_sent(&self, bytes: usize) {
        self.downloaded.inc_by(bytes as u64);
        self.savings.add(Savings { sent_bytes: bytes as u64, restored_bytes: 0 });
        if let Some(limits) = &self.limits {
            limits.throttle(bytes).await;
        }
    }

    fn count_restored(&self, bytes: usize) {
        self.savings.add(Savings { sent_bytes: 0, restored_bytes: bytes as u64 });
    }
}
