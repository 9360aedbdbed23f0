//! What a registry acknowledges can be pulled, whatever happens to its index and its store between the pushes.
//!
//! Each seed is a history of pushes and faults. The model is the list of images that must be complete. `SEEDS=500` tries more of them.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use roadstead_types::digest::Digest;
use tempfile::TempDir;

use super::damaged_index::{damage, files, index_files, start_or_restore};
use crate::support::archive::{run_advice, succeed, wait_until_archived};
use crate::support::image;
use crate::support::server::{Options, Server, faulty_binary};
use crate::support::wait::eventually;

/// The time in which a registry must notice that its store is lost or taken.
const NOTICE_TIME: Duration = Duration::from_secs(10);
/// Few, so that pushes often have a layer that the registry knows.
const LAYERS: usize = 4;

#[derive(Clone, Copy, Debug)]
enum Fault {
    DamagedIndex,
    EmptiedStore,
    TakeOver,
    UnreadableObject,
}

/// An `Err` describes a violation.
type Checked = Result<(), String>;

struct History {
    random: SmallRng,
    root: TempDir,
    options: Options,
    server: Server,
    pushes: usize,
    /// The layer of each acknowledged image whose objects no fault has destroyed, by its repository and tag.
    complete: BTreeMap<(String, String), String>,
}

impl History {
    async fn start(seed: u64, base: Options) -> Self {
        let root = tempfile::tempdir().unwrap();
        let store = format!("storage.directory={}", root.path().join("store").display());
        let set = [&store, "archive.seconds=1", "blobs.inline_limit=16"].map(str::to_owned).to_vec();
        let options = Options { set, data: Some(root.path().join("data")), ..base };
        let server = Server::with(options.clone()).await;
        Self { random: SmallRng::seed_from_u64(seed), root, options, server, pushes: 0, complete: BTreeMap::new() }
    }

    fn layer(number: usize) -> String {
        format!("layer {number}, ").repeat(100)
    }

    /// Pushes a new tag as clients do: a blob is uploaded unless the registry confirms or mounts it. Returns whether that was
    /// acknowledged.
    async fn push(&mut self, layer: String) -> bool {
        self.pushes += 1;
        let tag = format!("v{}", self.pushes);
        let repository = *["a", "b"].choose(&mut self.random).unwrap();
        let client = self.server.client();
        for content in ["{}", &layer] {
            let digest = Digest::of(content.as_bytes());
            if client.head(&format!("/v2/{repository}/blobs/{digest}")).await.status == 200 {
                continue;
            }
            let uploads = format!("/v2/{repository}/blobs/uploads/");
            let mount = client.request("POST", &format!("{uploads}?mount={digest}&from=a"));
            if self.random.random() && mount.send().await.status == 201 {
                continue;
            }
            client.request("POST", &format!("{uploads}?digest={digest}")).body(content.to_owned()).send().await;
        }

        let is_acknowledged = client.put_manifest(repository, &tag, &image(&layer)).await.status == 201;
        if is_acknowledged {
            self.complete.insert((repository.to_owned(), tag), layer);
        }
        is_acknowledged
    }

    async fn push_any(&mut self) -> bool {
        let layer = Self::layer(self.random.random_range(0..LAYERS));
        self.push(layer).await
    }

    async fn check_pulls(&self) -> Checked {
        for ((repository, tag), layer) in &self.complete {
            let client = self.server.client();
            let manifest = client.get(&format!("/v2/{repository}/manifests/{tag}")).await;
            let blob = client.get(&format!("/v2/{repository}/blobs/{}", Digest::of(layer.as_bytes()))).await;
            if manifest.status != 200 || blob.body != layer.as_bytes() {
                return Err(format!("{repository}:{tag} gets {} and {}", manifest.status, blob.status));
            }
        }
        Ok(())
    }

    /// Pushes until the registry refuses. What it acknowledges until then may be lost.
    async fn expect_notice(&mut self) -> Checked {
        let began = Instant::now();
        let before = self.complete.clone();
        loop {
            let is_late = began.elapsed() > NOTICE_TIME;
            if !self.push_any().await {
                break;
            }
            if is_late {
                return Err(format!("a push is acknowledged {:?} after the store was lost", began.elapsed()));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }

        self.complete = before;
        if self.push_any().await { Err("a push is acknowledged after one was refused".into()) } else { Ok(()) }
    }

    async fn damage_index(&mut self) -> Checked {
        wait_until_archived(&self.server).await;
        self.server.kill();
        let file = index_files(self.server.data()).choose(&mut self.random).unwrap().clone();
        let fault = damage(&file, &mut self.random);

        let paths = self.complete.keys().map(|(repository, tag)| format!("/v2/{repository}/manifests/{tag}"));
        let started = start_or_restore(&self.options, &paths.collect::<Vec<_>>()).await;
        self.server = started.map_err(|error| format!("{fault}: {error}"))?;
        self.check_pulls().await.map_err(|error| format!("{fault}: {error}"))
    }

    async fn empty_store(&mut self) -> Checked {
        let store = self.root.path().join("store");
        fs::rename(&store, self.root.path().join(format!("lost-{}", self.pushes))).unwrap();
        fs::create_dir_all(&store).unwrap();
        self.complete.clear();
        self.expect_notice().await?;

        // Some administrators restart first, and others read the report of the running process.
        let restarts = self.random.random();
        let message = if restarts {
            self.server.kill();
            Server::try_start(self.options.clone()).err().ok_or("a registry starts without its store")?
        } else {
            let report: serde_json::Value = serde_json::from_str(&self.server.admin("/readyz").await.1).unwrap();
            report["store"].as_str().unwrap().to_owned()
        };
        fs::write(store.join("OWNER"), run_advice(&message, "printf").await?).unwrap();
        if restarts {
            self.server.restart().await;
        }
        eventually("pushes are taken again", async || self.push_any().await).await;
        Ok(())
    }

    async fn take_over(&mut self) -> Checked {
        wait_until_archived(&self.server).await;
        let data = self.root.path().join(format!("data-{}", self.pushes));
        succeed(&["restore", "--take-over"], &self.options.set, &data).await;
        self.expect_notice().await?;

        self.options.data = Some(data);
        self.server = Server::with(self.options.clone()).await;
        Ok(())
    }

    async fn spoil_object(&mut self) -> Checked {
        let images: Vec<_> = self.complete.clone().into_iter().collect();
        let ((repository, _), layer) = images.choose(&mut self.random).unwrap().clone();
        let is_of_layer = |file: &_| fs::read(file).unwrap() == layer.as_bytes();
        let makes_directory = self.random.random();
        for file in files(&self.root.path().join("store/blobs")).into_iter().filter(is_of_layer) {
            if makes_directory {
                fs::remove_file(&file).unwrap();
                fs::create_dir(&file).unwrap();
            } else {
                damage(&file, &mut self.random);
            }
        }

        let path = format!("/v2/{repository}/blobs/{}", Digest::of(layer.as_bytes()));
        let first_read = self.server.client().get(&path).await;
        if first_read.status == 200 && first_read.body != layer.as_bytes() {
            return Err("wrong bytes are served".into());
        }
        // This also repairs the other images with that layer.
        if self.push(layer).await { Ok(()) } else { Err("the push that repairs a layer is refused".into()) }
    }

    /// Each kind of fault happens once, in a random order.
    async fn run(&mut self) -> Checked {
        let mut faults = [Fault::DamagedIndex, Fault::EmptiedStore, Fault::TakeOver, Fault::UnreadableObject];
        faults.shuffle(&mut self.random);
        for fault in faults {
            for _ in 0..self.random.random_range(1..5) {
                if !self.push_any().await {
                    return Err(format!("a push before {fault:?} is refused"));
                }
            }

            let survived = match fault {
                Fault::DamagedIndex => self.damage_index().await,
                Fault::EmptiedStore => self.empty_store().await,
                Fault::TakeOver => self.take_over().await,
                Fault::UnreadableObject => self.spoil_object().await,
            };
            survived.map_err(|error| format!("{fault:?} of {faults:?}: {error}"))?;
            self.check_pulls().await.map_err(|error| format!("after {fault:?} of {faults:?}: {error}"))?;
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acknowledged_push_can_be_pulled_whatever_happens_to_the_index_and_the_store() {
    let usual = if std::env::var_os("TORTURE").is_some() { 50 } else { 3 };
    let seeds = std::env::var("SEEDS").map_or(usual, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        History::start(seed, Options::default())
            .await
            .run()
            .await
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs deliberate bugs: make test-system ONLY=faults"]
async fn the_histories_catch_a_registry_that_does_not_watch_its_store() {
    let environment = vec![("MUTANT".to_owned(), "unwatched_store".to_owned())];
    let buggy = Options { binary: Some(faulty_binary()), environment, ..Options::default() };
    let violation = History::start(0, buggy).await.run().await.unwrap_err();
    assert!(violation.contains("after the store was lost"), "{violation}");
}
