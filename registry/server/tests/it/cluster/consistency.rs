//! All processes of a cluster behave as one registry.

use futures::future::join_all;

use super::{push, tag};
use crate::support::cluster::Cluster;
use crate::support::{OCI_IMAGE, image};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn every_process_serves_acknowledged_pushes_while_one_node_is_killed_paused_or_wiped() {
    let cluster = Cluster::up(3, 2, &[]);
    let clients = cluster.clients();
    let mut expected = Vec::new();
    let mut number = 0;
    let mut check = async |what: &str| {
        for client in &clients {
            number += 1;
            let name = format!("t{number}");
            push(client, "a/b", &name, &format!("{what} {number}")).await;
            expected.push((
                name,
                roadstead_types::digest::Digest::of(&serde_json::to_vec(&image(&format!("{what} {number}"))).unwrap()),
            ));
        }
        for (name, digest) in &expected {
            for client in &clients {
                assert_eq!(tag(client, "a/b", name).await, Some(digest.to_string()), "{what}: {name}");
            }
        }
    };
    check("all nodes run").await;

    let leader = cluster.leader().await;
    cluster.kill(&leader);
    check("the leader is killed").await;
    cluster.start(&leader);
    cluster.wait_until_caught_up(&leader).await;

    let leader = cluster.leader().await;
    cluster.pause(&leader);
    check("the leader is paused").await;
    cluster.resume(&leader);
    cluster.wait_until_caught_up(&leader).await;
    check("the old leader is resumed").await;

    let victim = cluster.leader().await;
    cluster.kill(&victim);
    cluster.wipe(&victim);
    cluster.start(&victim);
    check("the leader is wiped").await;
    cluster.wait_until_empty(&victim).await;
    let address = cluster.address(&victim);
    cluster.admin_ok(&["add", &address, "--replace", &victim]);
    cluster.wait_until_caught_up(&victim).await;
    // The new node votes: together with one other node it is a quorum.
    let other = cluster.index.iter().find(|name| **name != victim).unwrap();
    cluster.kill(other);
    check("the wiped node is back and another is killed").await;
    cluster.start(other);
    cluster.wait_until_caught_up(other).await;

    let leader = cluster.leader().await;
    cluster.stop(&leader);
    check("the leader is stopped").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn tags_pushed_through_two_processes_are_listed_once_and_in_order() {
    let cluster = Cluster::up(3, 2, &[]);
    let clients = cluster.clients();
    for client in &clients {
        client.push_blob("a/b", b"{}").await;
        client.push_blob("a/b", b"one").await;
    }
    let count = if std::env::var_os("TORTURE").is_some() { 1000 } else { 100 };
    // Names that are prefixes of each other, which a faulty list by prefix would lose.
    let names: Vec<String> =
        (0..count).flat_map(|n| [format!("0.{n}"), format!("0.{n}.{n}"), format!("0.{n}-{n}")]).collect();
    let bytes = serde_json::to_vec(&image("one")).unwrap();
    let pushes = names.chunks(names.len() / 8).enumerate().map(|(number, chunk)| {
        let (client, bytes) = (clients[number % 2].clone(), bytes.clone());
        async move {
            for name in chunk {
                client.put_bytes("a/b", name, OCI_IMAGE, bytes.clone()).await.expect(201);
            }
        }
    });
    join_all(pushes).await;
    let mut sorted = names.clone();
    sorted.sort();
    for client in &clients {
        let mut found = Vec::new();
        let mut last = String::new();
        loop {
            let page = client.get(&format!("/v2/a/b/tags/list?n=37&last={last}")).await.expect(200).json();
            let tags: Vec<String> =
                page["tags"].as_array().unwrap().iter().map(|tag| tag.as_str().unwrap().to_owned()).collect();
            let Some(end) = tags.last() else { break };
            last.clone_from(end);
            found.extend(tags);
        }
        assert_eq!(found, sorted);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn only_one_conditional_write_succeeds_across_all_processes() {
    let cluster = Cluster::up(3, 2, &[]);
    let clients = cluster.clients();
    for client in &clients {
        client.push_blob("a/b", b"{}").await;
        for number in 0..8 {
            client.push_blob("a/b", format!("{number}").as_bytes()).await;
        }
    }
    for round in 0..20 {
        let puts = (0..8).map(|number| {
            let client = clients[number % 2].clone();
            async move {
                let bytes = serde_json::to_vec(&image(&format!("{number}"))).unwrap();
                let path = format!("/v2/a/b/manifests/r{round}");
                let put = client.request("PUT", &path).header("content-type", OCI_IMAGE).header("if-none-match", "*");
                put.body(bytes).send().await.status.as_u16()
            }
        });
        let mut answers = join_all(puts).await;
        answers.sort_unstable();
        assert_eq!(answers, [201, 412, 412, 412, 412, 412, 412, 412]);
    }
}
