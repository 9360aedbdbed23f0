//! P8: pushes of small images, by one client and by many.

use anyhow::Result;
use async_trait::async_trait;
use bytes::Bytes;

use super::{Case, Needs, Plan, Work, Workload, figures};
use crate::content::Content;
use crate::figure::{Baseline, Better, Figures, Target};
use crate::http::Connection;
use crate::load::{Until, run};
use crate::oci_client::Manifest;
use crate::server::{Product, Server};

const LAYER: u64 = 64 << 10;
const CLIENTS: usize = 32;

pub const SMALL: Case = Case {
    id: "P8",
    title: "Small images",
    description: "one client, then 32 clients push new images, each with a layer of 64 KiB and a config of 1 KiB",
    needs: Needs { waits_for_disk: true, ..Needs::NONE },
    products: &Product::REGISTRIES,
    figures: &["32 clients, images/s", "one client, images/s", "one client, p50 ms"],
    targets: &[
        Target { figure: "one client, images/s", better: Better::Higher, baseline: Baseline::Distribution, ratio: 4.0 },
        Target { figure: "32 clients, images/s", better: Better::Higher, baseline: Baseline::Distribution, ratio: 8.0 },
        Target { figure: "32 clients, images/s", better: Better::Higher, baseline: Baseline::ZotCommit, ratio: 2.0 },
    ],
    limit: None,
    work: Work::Registries(|| Box::new(Images)),
};

struct Images;

pub async fn push(connection: &mut Connection, repository: &str, tag: &str) -> Result<()> {
    push_of_size(connection, repository, tag, LAYER).await
}

/// Pushes a new image with one layer of this size.
pub async fn push_of_size(connection: &mut Connection, repository: &str, tag: &str, size: u64) -> Result<()> {
    let bytes = Content::unique(size).all().collect::<Vec<_>>().concat();
    let layer = connection.push_bytes(repository, bytes.into()).await?;
    let config = format!("{{\"of\":\"{}\",\"fill\":\"{}\"}}", layer.digest, "x".repeat(900));
    let config = connection.push_bytes(repository, Bytes::from(config)).await?;
    let manifest = Manifest::of(&config, &[layer], tag, 0);
    connection.put_manifest(repository, tag, &manifest).await
}

#[async_trait(?Send)]
impl Workload for Images {
    async fn prepare(&mut self, server: &mut Server, _: &Plan) -> Result<Option<String>> {
        push(&mut server.endpoint.connect().await?, "bench/images-0", "first").await?;
        Ok(None)
    }

    async fn measure(&mut self, server: &mut Server, plan: &Plan, turn: usize) -> Result<Figures> {
        let mut connections = server.endpoint.connect_many(CLIENTS).await?;
        let until = Until::Elapsed(plan.time);
        // Clients push to several repositories, as teams do.
        let work = async |clients: &str, connection: &mut Connection, number: usize| {
            push(connection, &format!("bench/images-{}", number % 8), &format!("{clients}-{turn}-{number}")).await
        };
        let one = run(&mut connections[..1], until, async |it, number| work("one", it, number).await).await?;
        let many = run(&mut connections, until, async |it, number| work("many", it, number).await).await?;
        Ok(figures([
            ("32 clients, images/s", many.per_second()),
            ("one client, images/s", one.per_second()),
            ("one client, p50 ms", one.quantile_micros(0.5) / 1e3),
        ]))
    }
}
