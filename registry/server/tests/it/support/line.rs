//! A TCP proxy that stands for a slow line, and counts what the server sends over it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[derive(Default)]
struct Shared {
    carried: AtomicU64,
    /// In bytes a second for each connection. 0 is no limit.
    rate: AtomicU64,
}

pub struct Line {
    pub url: String,
    shared: Arc<Shared>,
}

impl Line {
    pub async fn to(address: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let line = Self { url: format!("http://{}", listener.local_addr().unwrap()), shared: Arc::default() };

        let shared = Arc::clone(&line.shared);
        let address = address.to_owned();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(carry(client, address.clone(), Arc::clone(&shared)));
            }
        });
        line
    }

    pub fn limit(&self, bytes_per_second: u64) {
        self.shared.rate.store(bytes_per_second, Ordering::Relaxed);
    }

    /// The bytes since the last call.
    pub fn take_carried(&self) -> u64 {
        self.shared.carried.swap(0, Ordering::Relaxed)
    }
}

async fn carry(mut client: TcpStream, address: String, shared: Arc<Shared>) -> std::io::Result<()> {
    let mut server = TcpStream::connect(address).await?;
    client.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();

    let responses = async {
        let mut buffer = vec![0; 16 << 10];
        loop {
            let length = from_server.read(&mut buffer).await?;
            if length == 0 {
                return Ok(());
            }
            if let Some(micros) = (length as u64 * 1_000_000).checked_div(shared.rate.load(Ordering::Relaxed)) {
                tokio::time::sleep(Duration::from_micros(micros)).await;
            }
            shared.carried.fetch_add(length as u64, Ordering::Relaxed);
            to_client.write_all(&buffer[..length]).await?;
        }
    };

    tokio::select! {
        result = tokio::io::copy(&mut from_client, &mut to_server) => result.map(drop),
        result = responses => result,
    }
}
