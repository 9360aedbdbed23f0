//! An upstream on a slow line. It sees which downloads another process takes over, and whether the first one still runs then.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, stream};
use http::{HeaderMap, Method};
use rand::rngs::SmallRng;
use rand::{RngCore, SeedableRng};
use reqwest::{Body, Url};
use roadstead_types::digest::Digest;
use serde_json::json;

use super::client::MANIFEST_TYPE;

const CHUNK_BYTES: usize = 8 << 10;
/// A layer takes 7 to 11 s, so it has two or three segments.
const CHUNK_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Counts {
    pub downloads: u64,
    /// Downloads that began at a recorded offset.
    pub resumed: u64,
    /// Downloads that went on after another had resumed them.
    pub late: u64,
}

#[derive(Default)]
pub struct State {
    pub counts: Counts,
    pub is_down: bool,
    /// The number of the last download that has resumed a layer.
    resumed_by: BTreeMap<usize, u64>,
}

/// The image `n` has the tag `n` and one layer.
#[derive(Clone)]
pub struct Upstream {
    pub layers: Arc<Vec<Bytes>>,
    pub state: Arc<Mutex<State>>,
}

impl Upstream {
    pub fn start(seed: u64, images: usize) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let layer = |_| {
            let mut bytes = vec![0; 28 * CHUNK_BYTES + random.next_u32() as usize % (16 * CHUNK_BYTES)];
            random.fill_bytes(&mut bytes);
            Bytes::from(bytes)
        };
        let upstream = Self { layers: Arc::new((0..images).map(layer).collect()), state: Arc::default() };
        let answering = upstream.clone();
        roadstead_upstream::simulated::answer_with(Box::new(move |method, url, headers| {
            let response = answering.answer(method, url, headers).into();
            tokio::time::sleep(Duration::from_millis(20)).map(|()| response).boxed()
        }));
        upstream
    }

    pub fn manifest(&self, image: usize) -> Bytes {
        let describe = |bytes: &[u8]| json!({ "mediaType": "application/octet-stream", "digest": Digest::of(bytes).to_string(), "size": bytes.len() });
        let (config, layer) = (describe(b"{}"), describe(&self.layers[image]));
        json!({ "schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config, "layers": [layer] })
            .to_string()
            .into()
    }

    fn answer(&self, method: &Method, url: &Url, headers: &HeaderMap) -> http::Response<Body> {
        let (response, name) = (http::Response::builder(), url.path().rsplit('/').next().unwrap());
        if self.state.lock().unwrap().is_down {
            return response.status(503).body(Body::from("")).unwrap();
        }
        if url.path().contains("/_roadstead/") {
            return response.status(404).body(Body::from("")).unwrap();
        }
        if url.path().contains("/blobs/") {
            let image = self.layers.iter().position(|layer| Digest::of(layer).to_string() == name).unwrap();
            let start =
                headers.get("range").map(|range| range.to_str().unwrap().trim_matches(|c: char| !c.is_numeric()));
            return self.download(image, start.map_or(0, |start| start.parse().unwrap()));
        }
        let by_digest = || (0..self.layers.len()).find(|image| Digest::of(&self.manifest(*image)).to_string() == name);
        let manifest = self.manifest(name.parse().ok().or_else(by_digest).unwrap());
        let response = response.header("content-type", MANIFEST_TYPE).header("content-length", manifest.len());
        let response = response.header("docker-content-digest", Digest::of(&manifest).to_string());
        response.body(if method == Method::HEAD { Body::from("") } else { manifest.into() }).unwrap()
    }

    fn download(&self, image: usize, start: usize) -> http::Response<Body> {
        let (layer, mut state) = (&self.layers[image], self.state.lock().unwrap());
        state.counts.downloads += 1;
        let number = state.counts.downloads;
        let mut response = http::Response::builder().header("content-length", layer.len() - start);
        if start > 0 {
            state.counts.resumed += 1;
            state.resumed_by.insert(image, number);
            response = response
                .status(206)
                .header("content-range", format!("bytes {start}-{}/{}", layer.len() - 1, layer.len()));
        }
        let begin = (layer.slice(start..), Arc::clone(&self.state), false);
        let chunks = stream::unfold(begin, move |(mut rest, state, was_late)| async move {
            tokio::time::sleep(CHUNK_INTERVAL).await;
            let is_late = state.lock().unwrap().resumed_by.get(&image).is_some_and(|other| *other > number);
            state.lock().unwrap().counts.late += u64::from(is_late && !was_late);
            let chunk = rest.split_to(CHUNK_BYTES.min(rest.len()));
            (!chunk.is_empty()).then_some((Ok::<_, std::io::Error>(chunk), (rest, state, is_late)))
        });
        response.body(Body::wrap_stream(chunks)).unwrap()
    }
}
