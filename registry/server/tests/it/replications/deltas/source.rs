//! What a source answers to requests for deltas, and to whom.

use super::*;

fn path(repository: &str, target: &[u8], base: &[u8]) -> String {
    format!("/v2/{repository}/_roadstead/blobs/delta?digest={}&base={}", Digest::of(target), Digest::of(base))
}

#[tokio::test(flavor = "multi_thread")]
async fn many_sites_cost_one_computation() {
    let source = site(&[]).await;
    let [first, second] = [1, 2].map(|build| layer(1, build));
    push(&source, "app:1", &[&first, &second]).await;

    let path = path("app", &second, &first);
    let deltas = futures::future::join_all((0..20).map(|_| source.client().get(&path))).await;
    assert!(deltas.iter().all(|delta| (1000..LAYER_BYTES / 25).contains(&(delta.body.len() as u64))));
    assert_eq!(pieces(&source, "cached").await, 19 * pieces(&source, "computed").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cached_delta_needs_the_permission_to_pull_and_a_hidden_base_answers_like_a_missing_one() {
    let source = site(&["access.anonymous=nothing"]).await;
    let robot = |name: &str, grant: &str| {
        let created = cli(&source, &format!("robot create {name} --allow {grant} --json"), "").unwrap();
        source.client().as_user(name, serde_json::from_str::<Value>(&created).unwrap()["token"].as_str().unwrap())
    };
    let owner = robot("owner", "**=push");
    let guest = robot("guest", "open=pull");

    let [secret, public] = [1, 2].map(|build| layer(1, build));
    for (repository, blob) in [("closed", &secret), ("closed", &public), ("open", &public)] {
        owner.push_blob(repository, blob).await;
    }
    assert!(owner.get(&path("closed", &public, &secret)).await.expect(200).body.len() > 1000);

    source.client().get(&path("closed", &public, &secret)).await.expect(401);
    guest.get(&path("closed", &public, &secret)).await.expect(404);
    guest.get("/v2/closed/_roadstead/blobs/probe?bytes=1").await.expect(404);
    for (target, base) in [(&public, &secret), (&public, &b"missing".to_vec()), (&secret, &public)] {
        assert_eq!(guest.get(&path("open", target, base)).await.expect(200).body, b"");
    }
}

#[tokio::test]
async fn a_request_beyond_the_limits_is_refused_with_them() {
    let source = site(&[]).await;
    let delta = path("app", b"a", b"b");
    let base = format!("&base={}", Digest::of(b"c"));

    for request in [delta.clone() + &base.repeat(4), delta + "&offset=-1", "/v2/app/_roadstead/blobs/delta".into()] {
        assert_has(&source.client().get(&request).await.expect(400).json().to_string(), &["one to four times"]);
    }
    source.client().get("/v2/app/_roadstead/blobs/probe?bytes=4194305").await.expect(400);
    assert_eq!(source.client().get("/v2/app/_roadstead/blobs/probe?bytes=20000").await.body.len(), 20_000);
}
