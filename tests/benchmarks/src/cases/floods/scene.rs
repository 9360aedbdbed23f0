//! What the floods and the quiet client find in a registry: its content, their accounts, and the upstream of its mirror.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use http::StatusCode;

use crate::bucket::Bucket;
use crate::cases::{Plan, fill, rights};
use crate::content::{Content, Variants, digest};
use crate::http::Connection;
use crate::oci_client::{Blob, Manifest};
use crate::server::{BUCKET_PREFIX, MIRROR, Product, Programs, Server, ServerSettings};
use crate::upstream::Upstream;

pub const NOISY_USER: &str = "noisy";
/// The repository with the most tags.
pub const BIG: &str = "noisy/big";
/// The repository that gets the new tags of a flood.
pub const TAGGED: &str = "noisy/tagged";
pub const LAYERS: &str = "noisy/layers";
pub const LISTED: &str = "quiet/listed";
pub const PULLED: &str = "quiet/pulled";
pub const SMALL_LAYER_BYTES: u64 = 200_000;

const LISTED_TAGS: usize = 1000;
const TAGS_PER_IMAGE: usize = 10;
const LARGE_LAYER_BYTES: u64 = 64 << 20;
/// With one size, all pushes would end at the same time.
const LARGE_PUSH_MEBIBYTES: [u64; 4] = [16, 32, 48, 64];
const CONFIG: &[u8] = b"{}";
const CONTROL_PREFIX: &str = "control";

#[derive(Clone, Copy)]
pub struct Size {
    repositories: usize,
    /// The images of [`BIG`].
    images: Option<usize>,
}

impl Size {
    pub const FULL: Self = Self { repositories: 10_000, images: Some(100_000 / TAGS_PER_IMAGE) };
    /// zot rewrites the list of a repository's tags for each new one, so a large repository would take hours to fill.
    pub const FOR_PEERS: Self = Self { repositories: 1000, images: None };
}

/// The image that the quiet client pulls.
pub struct SmallImage {
    manifest: Manifest,
    config: Blob,
    layer: (String, Content),
}

impl SmallImage {
    fn new() -> Self {
        let content = Content::unique(SMALL_LAYER_BYTES);
        let config = Blob { digest: digest(CONFIG), size: CONFIG.len() as u64 };
        let layer = Blob { digest: content.digest(), size: content.size };
        let manifest = Manifest::of(&config, std::slice::from_ref(&layer), PULLED, 600);
        Self { manifest, config, layer: (layer.digest, content) }
    }

    async fn push(&self, connection: &mut Connection) -> Result<()> {
        connection.push_bytes(PULLED, Bytes::from_static(CONFIG)).await?;
        connection.push(PULLED, self.layer.1, &self.layer.0).await?;
        connection.put_manifest(PULLED, "v1", &self.manifest).await
    }

    pub async fn pull(&self, connection: &mut Connection) -> Result<()> {
        connection.get_manifest(&format!("/v2/{PULLED}/manifests/v1"), &self.manifest).await?;
        let config = connection.get(&format!("/v2/{PULLED}/blobs/{}", self.config.digest)).await?;
        ensure!(config.expect(StatusCode::OK)?.body == CONFIG, "the bytes of the config differ");
        connection.get_blob(PULLED, &self.layer.0, self.layer.1).await
    }
}

/// What is the same for all registries of a case.
pub struct Scene {
    pub plan: Plan,
    /// The manifest of most tags.
    pub filler: Manifest,
    pub small_image: SmallImage,
    pub large_layer: (String, Content),
    pub large_pushes: [Variants; 4],
    size: Size,
    upstream: Upstream,
}

impl Scene {
    pub fn new(plan: &Plan, size: Size) -> Result<Self> {
        let large = Content::unique(plan.size(LARGE_LAYER_BYTES));
        Ok(Self {
            plan: *plan,
            filler: fill::only_manifest(),
            small_image: SmallImage::new(),
            large_layer: (large.digest(), large),
            large_pushes: LARGE_PUSH_MEBIBYTES.map(|mebibytes| Variants::new(plan.size(mebibytes << 20))),
            size,
            upstream: Upstream::start()?,
        })
    }

    pub fn listed_tags(&self) -> usize {
        self.plan.count(LISTED_TAGS)
    }

    /// Pulls a new image of the upstream through the mirror.
    pub async fn pull_a_miss(&self, connection: &mut Connection, repository: &str, bytes: u64) -> Result<()> {
        let image = self.upstream.add_image(1, bytes);
        let repository = format!("{MIRROR}/{repository}");
        let path = format!("/v2/{repository}/manifests/{}", image.manifest.digest);
        connection.get_manifest(&path, &image.manifest).await?;
        let (digest, content) = &image.layers[0];
        connection.get_blob(&repository, digest, *content).await
    }

    async fn fill(&self, server: &Server) -> Result<()> {
        let plan = &self.plan;
        let name = |number: usize| match [BIG, TAGGED, LISTED].get(number) {
            Some(name) => (*name).to_owned(),
            None => format!("team-{:02}/app-{number:05}", number / 100),
        };
        whole(fill::repositories(server, plan, name, 0..plan.count(self.size.repositories)).await?)?;
        // Each repository has one tag already.
        whole(fill::tags(server, plan, LISTED, &self.filler, 1..self.listed_tags()).await?)?;
        if let Some(images) = self.size.images {
            whole(fill::images_with_tags(server, plan, BIG, 0..plan.count(images), TAGS_PER_IMAGE).await?)?;
        }

        let mut connection = server.endpoint.connect().await?;
        connection.push(LAYERS, self.large_layer.1, &self.large_layer.0).await?;
        self.small_image.push(&mut connection).await
    }
}

/// Figures of a smaller registry could not be compared.
fn whole((_, note): (usize, Option<String>)) -> Result<()> {
    note.map_or(Ok(()), |note| bail!(note))
}

/// A filled registry. Only roadstead has accounts.
pub struct Registry {
    pub server: Server,
    pub noisy_authorization: Option<String>,
    pub quiet_authorization: Option<String>,
    settings: ServerSettings,
}

impl Registry {
    pub async fn start(
        product: Product,
        programs: &Programs,
        scene: &Scene,
        bucket: Option<&Bucket>,
        directory: &Path,
    ) -> Result<Self> {
        let mut settings = ServerSettings {
            bucket: bucket.map(|bucket| bucket.access.clone()),
            shared_data: Some(directory.join(product.name())),
            ..ServerSettings::default()
        };
        let mut server = Server::start(product, programs, &settings, directory).await?;
        scene.fill(&server).await?;
        if product != Product::Roadstead {
            return Ok(Self { server, noisy_authorization: None, quiet_authorization: None, settings });
        }

        let noisy = rights::user(&server, NOISY_USER, &["--group=noisy"]).await?;
        let policy = r#"{rules: [{subjects: ["group:noisy"], repositories: ["**"], role: push}]}"#;
        server.administer(&["policy", "apply", "noisy", "-"], policy).await?;
        let quiet =
            format!("Bearer {}", server.administer(&["robot", "create", "quiet", "--allow", "**=push"], "").await?);

        super::settle(&server, &scene.plan).await?;
        server.process.kill().await?;
        settings.needs_accounts = true;
        settings.upstream = Some(scene.upstream.endpoint.address);
        let server = server.another_with(&settings).await?;
        Ok(Self { server, noisy_authorization: Some(noisy), quiet_authorization: Some(quiet), settings })
    }

    /// Starts a second roadstead on a copy of the data. Both use one model of a bucket, so that its load slows both alike.
    pub async fn copy(&mut self, bucket: Option<&Bucket>) -> Result<Self> {
        self.server.process.kill().await?;
        let data = self.server.data().with_file_name("control");
        let mut copy = tokio::process::Command::new("cp");
        ensure!(copy.arg("-a").arg(self.server.data()).arg(&data).status().await?.success(), "could not copy the data");
        let mut settings = ServerSettings { shared_data: Some(data), ..self.settings.clone() };
        if let Some(bucket) = bucket {
            bucket.copy_prefix(BUCKET_PREFIX, CONTROL_PREFIX);
            settings.more.push(format!("storage.s3.prefix={CONTROL_PREFIX}"));
        }

        self.server = self.server.another_with(&self.settings).await?;
        Ok(Self {
            server: self.server.another_with(&settings).await?,
            noisy_authorization: None,
            quiet_authorization: self.quiet_authorization.clone(),
            settings,
        })
    }
}
