//! The quiet client: small pulls, pushes and lists, each on a new connection.
//!
//! Operations begin at random times, and several of a kind can run at once. A client that waited for each answer would meet a stall of the
//! registry only once, and its p99 would hide that stall.

use std::cell::RefCell;
use std::fmt;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use futures::future::join_all;
use tokio::time::{Instant, sleep_until, timeout};

use super::Flood;
use super::scene::{LISTED, PULLED, Registry, SMALL_LAYER_BYTES, Scene};
use crate::cases::images;
use crate::load::quantile_micros;
use crate::oci_client::items;

/// The flood comes from 127.0.0.1.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// Operations of one kind that can run at once. Each lane begins one every [`MEAN_INTERVAL`], unless it is still busy.
const LANES: usize = 6;
const MEAN_INTERVAL: Duration = Duration::from_millis(90);
const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub enum Operation {
    Pull,
    Push,
    List,
}

impl Operation {
    pub const ALL: [Self; 3] = [Self::Pull, Self::Push, Self::List];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Pull => "pull",
            Self::Push => "push",
            Self::List => "list",
        }
    }

    async fn perform(self, scene: &Scene, registry: &Registry, flood: Flood) -> Result<()> {
        let mut connection = registry.server.endpoint.connect_from(ADDRESS).await?;
        connection.authorization.clone_from(&registry.quiet_authorization);
        match self {
            // Only a miss needs a download, which is what this flood takes.
            Self::Pull if flood == Flood::SlowUpstream => {
                scene.pull_a_miss(&mut connection, PULLED, SMALL_LAYER_BYTES).await
            }
            Self::Pull => scene.small_image.pull(&mut connection).await,
            Self::Push => {
                // A repository for each flood, so that no registry is slowed by what earlier measurements have pushed.
                let repository = format!("quiet/beside-{}", flood.name());
                let tag = rand::random::<u64>().to_string();
                images::push_of_size(&mut connection, &repository, &tag, SMALL_LAYER_BYTES).await
            }
            Self::List => {
                let (page, _) = connection.page(&format!("/v2/{LISTED}/tags/list?n=1000")).await?;
                let tags = items(&page, "tags")?.len();
                ensure!(tags == scene.listed_tags(), "got {tags} of {} tags", scene.listed_tags());
                Ok(())
            }
        }
    }
}

#[derive(Debug, Default)]
pub struct Samples {
    /// In the order of [`Operation::ALL`].
    latencies: [Vec<Duration>; 3],
    pub failures: Vec<String>,
}

impl Samples {
    /// A failure counts as the timeout, so that a fast refusal is no good result.
    fn record(&mut self, operation: Operation, result: Result<Duration>) {
        let latency = result.unwrap_or_else(|error| {
            self.failures.push(format!("{}: {error:#}", operation.name()));
            TIMEOUT
        });
        self.latencies[operation as usize].push(latency);
    }

    pub fn extend(&mut self, more: Self) {
        for (latencies, more) in self.latencies.iter_mut().zip(more.latencies) {
            latencies.extend(more);
        }
        self.failures.extend(more.failures);
    }

    /// The number of samples of the rarest operation.
    pub fn fewest(&self) -> usize {
        self.latencies.iter().map(Vec::len).min().unwrap_or_default()
    }

    pub fn quantile_millis(&self, operation: Operation, share: f64) -> f64 {
        quantile_micros(&self.latencies[operation as usize], share) / 1e3
    }
}

impl fmt::Display for Samples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p50/p90/p99, ms:")?;
        for operation in Operation::ALL {
            let [p50, p90, p99] = [0.5, 0.9, 0.99].map(|share| self.quantile_millis(operation, share));
            write!(f, " {} {:<22}", operation.name(), format!("{p50:.1}/{p90:.1}/{p99:.1}"))?;
        }
        write!(f, " {} samples, {} failures", self.fewest(), self.failures.len())
    }
}

/// Begins operations for some time, at least one in each lane, and waits for their ends.
pub async fn run(scene: &Scene, registry: &Registry, flood: Flood, time: Duration) -> Samples {
    let samples = RefCell::new(Samples::default());
    let start = Instant::now();
    let lane = async |operation: Operation| {
        let mut next = start + MEAN_INTERVAL.mul_f64(rand::random());
        loop {
            sleep_until(next).await;
            let began = Instant::now();
            let result = timeout(TIMEOUT, operation.perform(scene, registry, flood)).await;
            let result = result.unwrap_or_else(|_| Err(anyhow!("no answer within {TIMEOUT:?}")));
            samples.borrow_mut().record(operation, result.map(|()| began.elapsed()));

            next = Instant::now().max(began + MEAN_INTERVAL.mul_f64(rand::random_range(0.5..1.5)));
            if next >= start + time {
                break;
            }
        }
    };
    join_all(Operation::ALL.repeat(LANES).into_iter().map(lane)).await;
    samples.into_inner()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_counts_as_the_timeout() {
        let mut samples = Samples::default();
        samples.record(Operation::Push, Ok(Duration::from_millis(1)));
        samples.record(Operation::Push, Err(anyhow!("refused")));
        assert!((samples.quantile_millis(Operation::Push, 0.99) - 5000.0).abs() < 1e-9);
        assert_eq!(samples.failures, ["push: refused"]);
    }
}
