//! Sends events to the receivers of webhooks: at least once, and in order for each repository.
//!
//! Each webhook has a task of its own (`sender`), so a receiver that hangs delays no other. `outbox` decides what is sent next,
//! `message` has the formats, and `receiver` signs and sends.

mod message;
mod outbox;
mod receiver;
pub mod secrets;
mod sender;

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio_util::task::AbortOnDropHandle;

use crate::login::secret_encryption::SecretCipher;
use crate::upstream::transport::Network;
use crate::workers::{WORKER_POLL_INTERVAL, WorkerContext, log_failure};
use roadstead_config::Config;
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::webhook::ListWebhooks;

/// What all senders share.
#[derive(Debug)]
struct Dispatcher {
    context: WorkerContext,
    config: roadstead_config::Webhooks,
    network: Arc<Network>,
    cipher: SecretCipher,
}

/// Runs a sender for each webhook while this node leads.
pub(crate) async fn run(context: &WorkerContext, config: &Config) {
    let dispatcher = Arc::new(Dispatcher {
        context: context.clone(),
        config: config.webhooks.clone(),
        network: Arc::new(Network::for_webhooks(&config.webhooks)),
        cipher: SecretCipher::new(&config.access.encryption_keys),
    });
    // By the name and the revision of the webhook.
    let mut senders: BTreeMap<(String, u64), AbortOnDropHandle<()>> = BTreeMap::new();
    let (mut started, log) = (0, LogDedup::new());
    loop {
        tokio::time::sleep(WORKER_POLL_INTERVAL).await;
        let Some(revisions) = context.revisions().await else {
            (senders, started) = (BTreeMap::new(), 0);
            continue;
        };
        if revisions.webhooks == started {
            continue;
        }
        match context.index.query(ListWebhooks).await {
            Ok(webhooks) => {
                senders.retain(|(known, revision), _| {
                    webhooks.iter().any(|(name, record)| name == known && record.revision == *revision)
                });
                for (name, record) in webhooks {
                    let start = |key: &(String, u64)| {
                        tokio::spawn(sender::run(Arc::clone(&dispatcher), key.0.clone(), record.clone()))
                    };
                    senders.entry((name, record.revision)).or_insert_with_key(|key| AbortOnDropHandle::new(start(key)));
                }
                started = revisions.webhooks;
            }
            Err(error) => log_failure(&log, "webhooks", error),
        }
    }
}
