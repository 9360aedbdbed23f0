//! The private keys that sign bearer tokens are encrypted in the index.

use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use tempfile::TempDir;

use crate::access::bearer;
use crate::support::archive::released_data;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

/// The beginning of each private Ed25519 key in the format PKCS#8 (RFC 8410, section 7), after the length and the version.
const PRIVATE_KEY: [u8; 11] = [0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];

fn contains_a_private_key(directory: &Path) -> bool {
    std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
        if path.is_dir() {
            return contains_a_private_key(&path);
        }
        // Some files are removed meanwhile.
        let content = std::fs::read(&path).unwrap_or_default();
        content.windows(PRIVATE_KEY.len()).any(|window| window == PRIVATE_KEY)
    })
}

/// A server with these encryption keys, each made of one byte.
async fn serve(data: &TempDir, keys: &[u8]) -> Server {
    let keys: Vec<_> = keys.iter().map(|key| BASE64_STANDARD.encode([*key; 32])).collect();
    let environment = vec![("ROADSTEAD_ACCESS_ENCRYPTION_KEYS".to_owned(), keys.join(","))];
    let environment = if keys.is_empty() { Vec::new() } else { environment };
    Server::with(Options { data: Some(data.path().to_owned()), environment, ..Options::default() }).await
}

async fn accepts(server: &Server, token: &str) -> bool {
    server.client().authorized(&format!("Bearer {token}")).get("/v2/").await.status == 200
}

#[tokio::test]
async fn private_keys_are_stored_encrypted() {
    for keys in [[].as_slice(), &[1]] {
        let data = tempfile::tempdir().unwrap();
        let server = serve(&data, keys).await;
        let token = bearer(server.client(), &["repository:a:pull"]).await;
        assert!(accepts(&server, &token).await);
        assert!(!contains_a_private_key(data.path()));
    }
}

#[tokio::test]
async fn tokens_stay_valid_when_the_encryption_key_is_replaced_or_lost() {
    let data = tempfile::tempdir().unwrap();
    let mut tokens = Vec::new();
    for keys in [[1].as_slice(), &[2, 1], &[2], &[]] {
        let mut server = serve(&data, keys).await;
        tokens.push(bearer(server.client(), &["repository:a:pull"]).await);
        for token in &tokens {
            assert!(accepts(&server, token).await, "with the keys {keys:?}");
        }
        server.terminate().await;
    }
}

#[tokio::test]
async fn listed_keys_replace_an_unencrypted_key_once_even_before_the_level_is_raised() {
    let directory = tempfile::tempdir().unwrap();
    let options = released_data("data-00444070", directory.path());
    // The header of a token names its key.
    let header = async |server: &Server| {
        bearer(server.client(), &["repository:a:pull"]).await.split_once('.').unwrap().0.to_owned()
    };
    let mut server = Server::with(options.clone()).await;
    let plain = header(&server).await;
    assert!(contains_a_private_key(server.data()));
    server.terminate().await;

    let environment = vec![("ROADSTEAD_ACCESS_ENCRYPTION_KEYS".to_owned(), BASE64_STANDARD.encode([1; 32]))];
    let mut server = Server::with(Options { environment, ..options }).await;
    eventually("the key is replaced", async || header(&server).await != plain).await;
    let encrypted = header(&server).await;
    server.terminate().await;
    server.restart().await;
    assert_eq!(header(&server).await, encrypted);
}
