//! P6, P7, P21 and P47: pushes of large blobs, whole, in chunks, and concurrent.

use anyhow::Result;
use async_trait::async_trait;

use super::{Case, Needs, Plan, Work, Workload, figures};
use crate::content::Content;
use crate::figure::{Baseline, Better, Figures, Target};
use crate::load::{Timings, Until, run};
use crate::server::{Product, Server};

const REPOSITORY: &str = "bench/pushes";
const SIZE: u64 = 1 << 30;
const CHUNK: u64 = 10 << 20;

pub const WHOLE: Case = Case {
    id: "P6",
    title: "Push of 1 GiB",
    description: "one client pushes a new blob with POST and PUT; the finish is the time from the last byte to the \
                  response",
    needs: Needs { waits_for_disk: true, ..Needs::NONE },
    products: &Product::REGISTRIES,
    figures: &["GB/s", "finish, ms"],
    targets: &[
        Target { figure: "GB/s", better: Better::Higher, baseline: Baseline::Distribution, ratio: 1.5 },
        Target { figure: "GB/s", better: Better::Higher, baseline: Baseline::ZotCommit, ratio: 2.0 },
    ],
    limit: Some(("GB/s", "file write and sync, GB/s")),
    work: Work::Registries(|| Box::new(Push { size: SIZE, chunk: None })),
};

pub const IN_CHUNKS: Case = Case {
    id: "P7",
    title: "Push of 1 GiB in chunks of 10 MiB",
    description: "one client pushes a new blob with a PATCH for each chunk; the finish is the duration of the final PUT",
    needs: Needs { waits_for_disk: true, ..Needs::NONE },
    products: &Product::REGISTRIES,
    figures: &["GB/s", "finish, ms"],
    targets: &[Target { figure: "GB/s", better: Better::Higher, baseline: Baseline::BestOther, ratio: 2.0 }],
    limit: Some(("GB/s", "file write and sync, GB/s")),
    work: Work::Registries(|| Box::new(Push { size: SIZE, chunk: Some(CHUNK) })),
};

const PROCESSOR_TIME: &str = "processor, s/GB";

pub const PROCESSOR: Case = Case {
    id: "P47",
    title: "CPU time of a push of 512 MiB over TLS",
    description: "a push as in P6, over TLS 1.3 with AES-128-GCM. The minimal server only receives, decrypts, hashes and writes the \
                  blob, with `O_DIRECT`. The CPU time is that of the process, in the kernel too",
    needs: Needs { tls: true, ..Needs::NONE },
    products: &[Product::Roadstead, Product::Minimal],
    figures: &[PROCESSOR_TIME, "GB/s"],
    targets: &[Target { figure: PROCESSOR_TIME, better: Better::Lower, baseline: Baseline::Minimal, ratio: 1.5 }],
    limit: None,
    work: Work::Registries(|| Box::new(Push { size: SIZE / 2, chunk: None })),
};

/// The steps of P21: figure, number of clients, and size of each blob.
const MEMORY_STEPS: [(&str, usize, u64); 4] = [
    ("memory at most, MiB · 1 of 16 MiB", 1, 16 << 20),
    ("memory at most, MiB · 1 of 1 GiB", 1, 1 << 30),
    ("memory at most, MiB · 8 of 16 MiB", 8, 16 << 20),
    ("memory at most, MiB · 64 of 16 MiB", 64, 16 << 20),
];

pub const MEMORY: Case = Case {
    id: "P21",
    title: "Memory during pushes",
    description: "clients push new blobs at the same time, with POST and PUT. All runs use the same process, so from the \
                  second run on it also holds the memory that it retained after the 64 pushes",
    needs: Needs::NONE,
    products: &Product::REGISTRIES,
    figures: &[MEMORY_STEPS[0].0, MEMORY_STEPS[1].0, MEMORY_STEPS[2].0, MEMORY_STEPS[3].0],
    targets: &[Target {
        figure: MEMORY_STEPS[1].0,
        better: Better::Lower,
        baseline: Baseline::OwnFigure(MEMORY_STEPS[0].0),
        ratio: 1.2,
    }],
    limit: None,
    work: Work::Registries(|| Box::new(ConcurrentPushes)),
};

struct Push {
    size: u64,
    chunk: Option<u64>,
}

#[async_trait(?Send)]
impl Workload for Push {
    async fn prepare(&mut self, server: &mut Server, _: &Plan) -> Result<Option<String>> {
        warm_up(server).await
    }

    async fn measure(&mut self, server: &mut Server, plan: &Plan, _: usize) -> Result<Figures> {
        let content = Content::unique(plan.size(self.size));
        let digest = content.digest();
        let mut connection = server.endpoint.connect().await?;
        let cpu_before = server.process.cpu_time()?;
        let pushed = match self.chunk {
            None => connection.push(REPOSITORY, content, &digest).await?,
            Some(chunk) => connection.push_in_chunks(REPOSITORY, content, &digest, chunk).await?,
        };
        let cpu = server.process.cpu_time()?.saturating_sub(cpu_before);

        let gigabytes = content.size as f64 / 1e9;
        Ok(figures([
            (PROCESSOR_TIME, cpu.as_secs_f64() / gigabytes),
            ("GB/s", gigabytes / pushed.took.as_secs_f64()),
            ("finish, ms", pushed.finish.as_secs_f64() * 1e3),
        ]))
    }
}

struct ConcurrentPushes;

#[async_trait(?Send)]
impl Workload for ConcurrentPushes {
    async fn prepare(&mut self, server: &mut Server, _: &Plan) -> Result<Option<String>> {
        warm_up(server).await
    }

    async fn measure(&mut self, server: &mut Server, plan: &Plan, _: usize) -> Result<Figures> {
        let mut seen = Figures::new();
        for (figure, count, size) in MEMORY_STEPS {
            server.process.reset_peak_memory()?;
            push_concurrently(server, REPOSITORY, count, plan.size(size)).await?;
            seen.insert(figure.to_owned(), server.process.peak_memory()? as f64 / f64::from(1 << 20));
        }
        Ok(seen)
    }
}

/// `count` clients each push a blob of `size` bytes at the same time.
pub async fn push_concurrently(server: &Server, repository: &str, count: usize, size: u64) -> Result<Timings> {
    let contents: Vec<_> = (0..count).map(|_| Content::unique(size)).collect();
    let contents: Vec<_> = contents.into_iter().map(|content| (content, content.digest())).collect();
    let mut connections = server.endpoint.connect_many(count).await?;
    run(&mut connections, Until::Started(count), async |it, number| {
        let (content, digest) = &contents[number];
        it.push(repository, *content, digest).await.map(drop)
    })
    .await
}

/// Pushes a small blob first, so that the measured pushes do not include one-time work.
async fn warm_up(server: &Server) -> Result<Option<String>> {
    let small = Content::unique(1 << 20);
    server.endpoint.connect().await?.push(REPOSITORY, small, &small.digest()).await?;
    Ok(None)
}
