//! Administrators add and remove members one by one.

use super::{push, tag};
use crate::support::cluster::{Cluster, text};
use crate::support::wait::{WAIT_TIMEOUT, within};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn members_are_removed_and_added_one_by_one() {
    let cluster = Cluster::up(3, 1, &["cluster.snapshot_entries=50"]);
    let client = cluster.client(0);
    for number in 0..40 {
        push(&client, "a/b", &format!("t{number}"), &format!("{number}")).await;
    }
    // Bootstrapping again with the same cluster changes nothing; with another one it fails.
    let again = cluster.admin_ok(&["init"]);
    assert!(again.contains("bootstrapped cluster"), "{again}");
    let output = cluster.admin(&["init", "--cluster", "another"]);
    assert!(!output.status.success() && text(&output).contains("belong to cluster"), "{}", text(&output));

    cluster.admin_ok(&["remove", "index-3"]);
    let status = cluster.status();
    let names = |status: &serde_json::Value| -> Vec<String> {
        let members = status["members"].as_array().unwrap().iter().filter(|member| member["role"] == "voter");
        members.map(|member| member["name"].as_str().unwrap().split(':').next().unwrap().to_owned()).collect()
    };
    let mut voters = names(&status);
    voters.sort();
    assert_eq!(voters, ["index-1", "index-2"]);
    push(&client, "a/b", "with-two", "two").await;

    // The removed node learns of its removal from a member. It cannot join again with its old data.
    let removed = cluster.address("index-3");
    let output = cluster.admin(&["add", &removed]);
    assert!(!output.status.success(), "{}", text(&output));
    within(WAIT_TIMEOUT, "the removed node exits and logs the reason", async || {
        cluster.log("index-3").contains("was removed from the cluster. To make it a member again")
    })
    .await;
    cluster.wipe("index-3");
    cluster.start("index-3");
    cluster.wait_until_empty("index-3").await;
    cluster.admin_ok(&["add", &removed]);
    let status = cluster.status();
    let learner = status["members"].as_array().unwrap().iter().find(|member| member["role"] == "learner").cloned();
    assert_eq!(learner.unwrap()["name"], removed.as_str());
    let output = cluster.admin(&["transfer", "index-3"]);
    assert!(!output.status.success() && text(&output).contains("is not a voter"), "{}", text(&output));
    push(&client, "a/b", "beside-a-learner", "learner").await;
    let promoted: serde_json::Value =
        serde_json::from_str(&cluster.admin_ok(&["promote", "index-3", "--json"])).unwrap();
    assert_eq!((&promoted["name"], &promoted["role"]), (&removed.as_str().into(), &"voter".into()));
    cluster.wait_until_caught_up("index-3").await;
    let leader = cluster.leader().await;
    cluster.transfer(&["index-3"]).await;
    let now = cluster.leader().await;
    assert!(leader == "index-3" || now == "index-3", "{leader} {now}");
    let output = cluster.admin_ok(&["transfer", "index-3"]);
    assert!(output.contains("index-3"), "a transfer to the current leader succeeds: {output}");
    let output = cluster.admin_ok(&["add", &removed]);
    assert!(output.contains("is a voter already"), "{output}");
    let output = cluster.admin(&["add", &removed, "--replace", "index-9"]);
    assert!(output.status.success(), "the address is a member already: {}", text(&output));
    for number in 0..40 {
        assert!(tag(&client, "a/b", &format!("t{number}")).await.is_some());
    }
    let outputs = ["init", "status", "snapshot", "raise"].map(|verb| cluster.admin_ok(&[verb, "--json"]));
    for output in outputs.into_iter().chain([cluster.transfer(&["--json"]).await]) {
        assert!(serde_json::from_str::<serde_json::Value>(&output).is_ok_and(|json| json.is_object()), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn an_idle_leader_does_not_transfer_to_a_voter_that_is_down() {
    let cluster = Cluster::up(3, 1, &[]);
    for down in ["index-2", "index-3"] {
        cluster.transfer(&["index-1"]).await;
        push(&cluster.client(0), "a", "latest", down).await;
        cluster.wait_until_caught_up(down).await;
        let status = cluster.status();
        let member =
            status["members"].as_array().unwrap().iter().find(|member| member["name"] == cluster.address(down));
        let id = member.unwrap()["id"].to_string();
        cluster.kill(down);
        // A read needs a heartbeat that the other voter answers.
        tag(&cluster.client(0), "a", "latest").await;
        let output = text(&cluster.admin(&["transfer"]));
        assert!(!output.contains(&format!("node {id} did not take over")), "{output}");
        cluster.start(down);
        cluster.wait_until_caught_up(down).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_of_another_cluster_at_the_address_of_a_member_is_ignored() {
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    push(&client, "a/b", "before", "one").await;
    let leader = cluster.leader().await;
    let stranger = cluster.index.iter().find(|name| **name != leader).unwrap().clone();
    cluster.kill(&stranger);
    cluster.wipe(&stranger);
    // It needs its own store, since the leader of another cluster exits when it finds the owner of this one.
    let store = cluster.path().join("store-of-the-stranger");
    cluster.start_with(&stranger, &[("ROADSTEAD_STORAGE_DIRECTORY", store.to_str().unwrap())]);
    let alone = format!("cluster.index={}", cluster.address(&stranger));
    within(WAIT_TIMEOUT, "another cluster is bootstrapped at this address", async || {
        let output = cluster.admin(&["init", "--set", &alone]);
        eprintln!("{}", text(&output));
        output.status.success()
    })
    .await;
    within(WAIT_TIMEOUT, "a member logs that the node belongs to another cluster", async || {
        cluster.index.iter().any(|name| cluster.log(name).contains("a node of another cluster answers"))
    })
    .await;
    for number in 0..20 {
        push(&client, "a/b", &format!("t{number}"), "one").await;
    }
    for name in &cluster.index {
        assert!(cluster.is_running(name), "{name} exited: {}", cluster.log(name));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_registry_certificate_cannot_change_the_membership() {
    let cluster = Cluster::up(1, 1, &[]);
    let text = std::fs::read_to_string(cluster.path().join("admin.toml")).unwrap();
    let (admin, registry) = (cluster.path().join("admin"), cluster.path().join("registry"));
    let forged = text.replace(admin.to_str().unwrap(), registry.to_str().unwrap());
    let config = cluster.path().join("forged.toml");
    std::fs::write(&config, forged).unwrap();
    let mut command = crate::support::server::roadstead();
    let output = command.args(["index", "remove", "index-1", "--config"]).arg(&config).output().unwrap();
    let message = crate::support::cluster::text(&output);
    assert!(!output.status.success() && message.contains("roadstead://admin"), "{message}");
}
