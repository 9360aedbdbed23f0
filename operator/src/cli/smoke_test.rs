//! `roadstead-operator probe`: pushes a small image to a registry and pulls it, for `helm test`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::runtime::wait::await_condition;
use reqwest::{Client, Response, StatusCode, header};
use serde_json::json;

use roadstead_config::input::certificates::reqwest_certificates;
use roadstead_types::digest::Digest;

use crate::resources::pull_secret;

const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
const SECRET_TIMEOUT: Duration = Duration::from_mins(1);
const MANIFEST_MEDIA_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";

#[derive(Clone, Debug, Args)]
pub struct ProbeArgs {
    /// The URL of the registry, `https://host`.
    #[arg(long)]
    url: String,
    /// A file with CA certificates to trust. It is ignored if it does not exist.
    #[arg(long)]
    ca: Option<PathBuf>,
    /// A ConfigMap with CA certificates to trust, as `namespace/name`. It is ignored if it does not exist.
    #[arg(long)]
    ca_config_map: Option<String>,
    /// A pull secret to log in with, as `namespace/name`. The probe waits a minute for it to appear.
    #[arg(long)]
    pull_secret: Option<String>,
    /// The repository to push to.
    #[arg(long, default_value = "roadstead/probe")]
    name: String,
}

/// Pushes and pulls.
pub async fn run(args: ProbeArgs) -> anyhow::Result<()> {
    let mut builder = Client::builder().timeout(PROBE_TIMEOUT);
    if let Some(path) = args.ca.as_ref().filter(|path| path.exists()) {
        let text = std::fs::read(path).with_context(|| format!("could not read {}", path.display()))?;
        let roots =
            reqwest_certificates(&text).with_context(|| format!("could not use the CAs in {}", path.display()))?;
        builder = builder.tls_certs_merge(roots);
    }
    if let Some(config_map) = &args.ca_config_map {
        let (namespace, name) =
            config_map.split_once('/').context("--ca-config-map must have the form namespace/name")?;
        let maps = kube::Api::<ConfigMap>::namespaced(kube::Client::try_default().await?, namespace);
        let map = maps.get_opt(name).await.with_context(|| format!("could not read the ConfigMap {config_map}"))?;
        if let Some(text) = map.and_then(|map| map.data?.remove("ca.crt")) {
            let roots = reqwest_certificates(text.as_bytes());
            builder = builder.tls_certs_merge(
                roots.with_context(|| format!("could not use the CAs in the ConfigMap {config_map}"))?,
            );
        }
    }
    if let Some(secret) = &args.pull_secret {
        builder =
            builder.default_headers([(header::AUTHORIZATION, authorization(secret).await?)].into_iter().collect());
    }
    let client = builder.build().context("could not set up the client")?;
    let base = format!("{}/v2/{}", args.url.trim_end_matches('/'), args.name);

    // Use new content, since a blob that the registry already has would prove nothing.
    let layer = ulid::Ulid::new().to_string().into_bytes();
    let layer_digest = push_blob(&client, &base, layer.clone()).await?;
    let config =
        json!({ "architecture": "amd64", "os": "linux", "rootfs": { "type": "layers", "diff_ids": [layer_digest] } });
    let config = config.to_string().into_bytes();
    let config_size = config.len();
    let config_digest = push_blob(&client, &base, config).await?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST_MEDIA_TYPE,
        "config": { "mediaType": "application/vnd.oci.image.config.v1+json", "digest": config_digest, "size": config_size },
        "layers": [{ "mediaType": "application/vnd.oci.image.layer.v1.tar", "digest": layer_digest, "size": layer.len() }],
    });
    let manifest = manifest.to_string();
    let digest = Digest::of(manifest.as_bytes()).to_string();
    let request = client
        .put(format!("{base}/manifests/probe"))
        .header(header::CONTENT_TYPE, MANIFEST_MEDIA_TYPE)
        .body(manifest.clone());
    expect(request.send().await.context("could not push the manifest")?, StatusCode::CREATED, "pushing the manifest")
        .await?;
    println!("pushed {}:probe, {digest}", args.name);

    for reference in ["probe", digest.as_str()] {
        let request = client.get(format!("{base}/manifests/{reference}")).header(header::ACCEPT, MANIFEST_MEDIA_TYPE);
        let response = request.send().await.with_context(|| format!("could not pull {reference}"))?;
        let text = expect(response, StatusCode::OK, "pulling the manifest").await?;
        ensure!(text == manifest.as_bytes(), "the manifest of {reference} differs from the one that was pushed");
    }
    let response =
        client.get(format!("{base}/blobs/{layer_digest}")).send().await.context("could not pull the layer")?;
    ensure!(
        expect(response, StatusCode::OK, "pulling the layer").await? == layer,
        "the layer differs from the one that was pushed"
    );
    println!("pulled the image again, by tag and by digest");
    Ok(())
}

/// The header that logs in with a pull secret.
async fn authorization(secret: &str) -> anyhow::Result<header::HeaderValue> {
    let (namespace, name) = secret.split_once('/').context("--pull-secret must have the form namespace/name")?;
    let secrets = kube::Api::<Secret>::namespaced(kube::Client::try_default().await?, namespace);
    let appears = await_condition(secrets, name, |secret: Option<&Secret>| secret.is_some());
    let found = tokio::time::timeout(SECRET_TIMEOUT, appears).await.with_context(|| {
        format!("there is no Secret {secret}; see why with kubectl -n {namespace} describe registryrobot {name}")
    })?;
    let found = found.with_context(|| format!("could not read the Secret {secret}"))?;

    let login =
        found.as_ref().and_then(pull_secret::login_in).with_context(|| format!("the Secret {secret} has no login"))?;
    let mut value = header::HeaderValue::try_from(format!("Basic {login}"))?;
    value.set_sensitive(true);
    Ok(value)
}

async fn push_blob(client: &Client, base: &str, blob: Vec<u8>) -> anyhow::Result<String> {
    let digest = Digest::of(&blob).to_string();
    let post = client.post(format!("{base}/blobs/uploads/?digest={digest}"));
    let post = post.header(header::CONTENT_TYPE, "application/octet-stream").body(blob);
    let response = post.send().await.context("could not push a blob")?;
    expect(response, StatusCode::CREATED, "pushing a blob").await?;
    Ok(digest)
}

async fn expect(response: Response, expected: StatusCode, what: &str) -> anyhow::Result<Vec<u8>> {
    let status = response.status();
    let body = response.bytes().await.with_context(|| format!("{what}: could not read the response"))?;
    ensure!(status == expected, "{what}: {status}: {}", String::from_utf8_lossy(&body));
    Ok(body.to_vec())
}
