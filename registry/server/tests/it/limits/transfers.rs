//! Bytes beyond a limit are slowed, and the transfers of a disabled account end.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{StreamExt, stream};
use roadstead_types::digest::Digest;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{exhaust, limit, robot};
use crate::access::{Team, api};
use crate::support::wait::WAIT_TIMEOUT;
use crate::support::{Client, content, noise};

const MIB: usize = 1 << 20;
/// A stalled upload would end anyway after a minute.
const BEFORE_IDLE_TIMEOUT: Duration = Duration::from_secs(40);

/// Limits the bytes of the robot `ci`, and waits until that is in force. Only a limit of requests shows that.
async fn slow_down(team: &Team, bandwidth: &str) {
    let probe = robot(team, &format!("probe-{}", bandwidth.to_lowercase())).await;
    limit(&team.root, json!({ "subjects": ["robot:ci"], "bandwidth": bandwidth })).await;
    let requests = json!({ "subjects": [format!("robot:probe-{}", bandwidth.to_lowercase())], "requestsPerSecond": 1 });
    api(&team.root, "PUT", "limits/probe", &requests).await.expect(200);
    exhaust(&probe).await;
}

async fn open_download(client: &Client, digest: Digest) -> reqwest::Response {
    let mut response = client.request("GET", &format!("/v2/team/app/blobs/{digest}")).open().await.unwrap();
    assert_eq!(response.status(), 200);
    assert!(response.chunk().await.unwrap().is_some());
    response
}

async fn set_disabled(team: &Team, disabled: bool) {
    api(&team.root, "PATCH", "robots/ci", &json!({ "disabled": disabled })).await.expect(200);
}

#[tokio::test]
async fn pulls_and_pushes_of_an_account_together_keep_to_its_bandwidth_and_arrive_whole() {
    let team = Team::start().await;
    let ci = robot(&team, "ci").await;
    let small = team.root.push_blob("team/app", &content(MIB / 4)).await;
    let large = team.root.push_blob("team/app", &content(MIB)).await;
    slow_down(&team, "1Mi").await;

    let began = Instant::now();
    let pull = async |digest, length| {
        assert!(ci.get(&format!("/v2/team/app/blobs/{digest}")).await.expect(200).body == content(length));
    };
    let small_pulls = futures::future::join_all((0..4).map(|_| pull(small, MIB / 4)));
    let pushed = noise(1, MIB);
    tokio::join!(small_pulls, pull(large, MIB), ci.push_blob("team/app", &pushed));

    // The first second is allowed at once.
    assert!(began.elapsed() >= Duration::from_secs(2), "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_running_download_gets_its_speed_back_when_its_limit_is_deleted() {
    let team = Team::start().await;
    let ci = robot(&team, "ci").await;
    // That would take more than eight minutes.
    let digest = team.root.push_blob("team/app", &content(32 * MIB)).await;
    slow_down(&team, "64Ki").await;
    let download = open_download(&ci, digest).await;

    api(&team.root, "DELETE", "limits/test", &Value::Null).await.expect(204);
    timeout(WAIT_TIMEOUT, download.bytes()).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_new_limit_slows_a_running_download() {
    let team = Team::start().await;
    let ci = robot(&team, "ci").await;
    // More than the sockets buffer while the client does not read.
    let digest = team.root.push_blob("team/app", &content(48 * MIB)).await;
    let download = open_download(&ci, digest).await;

    slow_down(&team, "64Ki").await;
    assert!(timeout(Duration::from_secs(3), download.bytes()).await.is_err());
}

#[tokio::test]
async fn an_account_with_a_bandwidth_is_not_redirected_to_the_store() {
    let team = Team::with(|config| {
        config.blobs.redirect = true;
        config.blobs.redirect_min_bytes = 0;
    });
    let team = team.await;
    let ci = robot(&team, "ci").await;
    let path = format!("/v2/team/app/blobs/{}", ci.push_blob("team/app", &content(100_000)).await);
    *team.registry.store.0.public.lock().unwrap() = Some("https://objects.example".into());
    ci.get(&path).await.expect(307);

    slow_down(&team, "1Mi").await;
    ci.get(&path).await.expect(200);
}

#[tokio::test]
async fn disabling_an_account_ends_its_download_and_enabling_it_allows_a_new_one() {
    let team = Team::start().await;
    let ci = robot(&team, "ci").await;
    let large = team.root.push_blob("team/app", &content(32 * MIB)).await;
    slow_down(&team, "64Ki").await;
    let download = open_download(&ci, large).await;
    let of_other = open_download(&team.bob, large).await;

    set_disabled(&team, true).await;
    assert!(timeout(WAIT_TIMEOUT, download.bytes()).await.unwrap().is_err());
    assert!(of_other.bytes().await.is_ok());

    set_disabled(&team, false).await;
    api(&team.root, "DELETE", "limits/test", &Value::Null).await.expect(204);
    assert_eq!(ci.get(&format!("/v2/team/app/blobs/{large}")).await.expect(200).body.len(), 32 * MIB);
}

#[tokio::test]
async fn disabling_an_account_ends_its_upload_also_if_that_has_stalled() {
    tokio::join!(disable_during_upload(usize::MAX), disable_during_upload(21));
}

/// The client sends so many pieces, and then nothing.
async fn disable_during_upload(pieces: usize) {
    let team = Team::start().await;
    let ci = robot(&team, "ci").await;
    let upload = ci.start_upload("team/app").await;

    let (has_begun, mut begun) = tokio::sync::watch::channel(false);
    let endless = stream::repeat(Bytes::from(content(10_000))).take(pieces).chain(stream::pending()).enumerate().then(
        move |(number, piece)| {
            has_begun.send_replace(number >= 20);
            async move {
                tokio::time::sleep(Duration::from_millis(20)).await;
                std::io::Result::Ok(piece)
            }
        },
    );
    let sending = ci.request("PATCH", &upload).body(reqwest::Body::wrap_stream(endless)).try_send();
    let disabling = async {
        begun.wait_for(|has_begun| *has_begun).await.unwrap();
        set_disabled(&team, true).await;
    };

    // The client may see the closed connection before it sees the response.
    let (answer, ()) = tokio::join!(timeout(BEFORE_IDLE_TIMEOUT, sending), disabling);
    assert!(answer.unwrap().ok().is_none_or(|answer| answer.status == 401));
}
