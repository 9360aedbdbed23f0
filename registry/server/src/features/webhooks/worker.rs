//! Delivers events to webhooks while this node leads: at least once, and in order for each repository.
//!
//! Each webhook has a task of its own (`delivery`), so one that hangs delays no other. The task keeps its cursor, its status and its
//! failures in the index. `outbox` decides what is attempted next, and when.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

use super::delivery;
use super::metrics::Metrics;
use super::sender::{Dispatcher, Receiver};
use roadstead_config::Config;
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_core::workers::{Job, WORKER_POLL_INTERVAL, repeat};
use roadstead_index::Index;
use roadstead_protocol::webhook::{ListWebhooks, WebhookRecord};
use roadstead_protocol::worker::GetRevisions;
use roadstead_upstream::transport::Network;

pub(crate) async fn run(index: &Index, metrics: &Metrics, config: &Config) {
    let dispatcher = Arc::new(Dispatcher {
        index: index.clone(),
        metrics: metrics.clone(),
        config: config.webhooks.clone(),
        network: Arc::new(Network::for_webhooks(&config.webhooks)),
        cipher: SecretCipher::new(&config.access.encryption_keys),
        reading: Mutex::default(),
    });
    repeat(index, WORKER_POLL_INTERVAL, Tasks { dispatcher, running: BTreeMap::new(), revision: 0 }).await;
}

struct Tasks {
    dispatcher: Arc<Dispatcher>,
    /// By the name and the revision of the webhook.
    running: BTreeMap<(String, u64), AbortOnDropHandle<()>>,
    /// The revision of all webhooks that the tasks were started for.
    revision: u64,
}

impl Job for Tasks {
    const NAME: &str = delivery::WORK;

    async fn run(&mut self, index: &Index) -> anyhow::Result<()> {
        let latest = index.query_allow_stale(GetRevisions).await?.answer.webhooks;
        if latest == self.revision {
            return Ok(());
        }

        let all = index.query(ListWebhooks).await?;
        self.running.retain(|running, _| all.iter().any(|(name, it)| *name == running.0 && it.revision == running.1));
        for (name, WebhookRecord { webhook, revision, state, .. }) in all {
            self.running.entry((name.clone(), revision)).or_insert_with(|| {
                let receiver = Receiver::new(&self.dispatcher, &name, webhook);
                AbortOnDropHandle::new(tokio::spawn(delivery::run(index.clone(), name, revision, state, receiver)))
            });
        }

        self.revision = latest;
        Ok(())
    }

    fn stand_by(&mut self) {
        (self.running, self.revision) = (BTreeMap::new(), 0);
    }
}
