//! What a restore says about secrets whose encryption key its configuration lacks.

use roadstead_config::Config;
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_index::archive::restore::EncryptedRecords;

pub(super) fn print(encrypted: &EncryptedRecords, config: &Config) {
    let cipher = SecretCipher::new(&config.access.encryption_keys);
    let without_key = |records: &[(String, String)]| -> Vec<String> {
        records.iter().filter(|(_, key)| !cipher.has_key(key)).map(|(name, _)| name.clone()).collect()
    };
    let webhooks = without_key(&encrypted.webhooks);
    let people = without_key(&encrypted.logins);
    if webhooks.is_empty() && people.is_empty() {
        return;
    }

    println!(
        "the key of these secrets is missing; put the encryption key of the original into {} before the start, or set them again:",
        config.encryption_key_file().display()
    );
    for name in webhooks {
        println!("  webhook {name}: apply it with its url and its secrets");
    }
    for subject in people {
        println!("  person {subject}: must log in to the web UI within a day, or the tokens stop until then");
    }
}
