//! Encrypts the secrets that webhooks got while the registry had no encryption key in use.

use std::time::Duration;

use super::secrets::Secrets;
use crate::features::encryption::agreement;
use roadstead_config::Config;
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_core::workers::{Job, repeat};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::command::{Command, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::webhook::ListWebhooks;
use roadstead_protocol::worker::{GetRevisions, WorkerCommand};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) async fn encrypt(index: &Index, config: &Config) {
    let cipher = SecretCipher::new(&config.access.encryption_keys);
    repeat(index, POLL_INTERVAL, PlainSecrets { cipher, done: 0 }).await;
}

struct PlainSecrets {
    cipher: SecretCipher,
    /// The revision of all webhooks at which none had plain secrets.
    done: u64,
}

impl Job for PlainSecrets {
    const NAME: &str = "encryption of webhooks";

    async fn run(&mut self, index: &Index) -> anyhow::Result<()> {
        let revisions = index.query_allow_stale(GetRevisions).await?.answer;
        if self.cipher.is_empty() || revisions.level < RELEASE_0_5_LEVEL || revisions.webhooks == self.done {
            return Ok(());
        }

        let mut plain = index.query(ListWebhooks).await?;
        plain.retain(|(_, record)| record.webhook.secrets.encrypted_with.is_none());
        if plain.is_empty() {
            self.done = revisions.webhooks;
            return Ok(());
        }

        // The next leader must be able to deliver, too. The status names a node that lacks the key.
        let statuses = index.node_statuses().await;
        let own = self.cipher.key_ids();
        if !agreement::keys_of_nodes(&statuses).all(|(_, keys)| agreement::agree(keys, &own)) {
            return Ok(());
        }

        for (name, record) in plain {
            let secrets = Secrets::load(&self.cipher, &name, &record.webhook.secrets).map_err(anyhow::Error::msg)?;
            let secrets = secrets.store(&self.cipher, revisions.level, &name)?;
            let command = WorkerCommand::EncryptWebhook { name, revision: record.revision, secrets };
            match index.submit(None, Command::from(command)).await {
                // The next run sees what a user has changed meanwhile.
                Ok(_) | Err(IndexError::Refused { refusal: Refusal::Outdated, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
