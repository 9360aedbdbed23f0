//! A source that runs the previous release, whose binary is in `RELEASED`.

use super::second_site::FOLLOW;
use super::*;
use crate::support::archive::unpack;
use crate::support::cluster::{Cluster, released};

/// Only a registry below level 12 can make such a repository.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release: make test-system ONLY=upgrades"]
async fn an_old_repository_with_a_name_for_preloads_holds_back_no_other() {
    let recording = tempfile::tempdir().unwrap();
    unpack("crashed-00444070", recording.path());
    let primary = Cluster::on_volumes(&released(), &recording.path().join("cluster")).await;
    let second = site(&[]).await;

    let one = primary.client(0).push_image("reserved", "1", "one").await;
    primary.administer(&["promote", "reserved:1", "reserved__roadstead-preload:1"]);
    primary.admin_ok(&["raise"]);
    apply(&second, &primary.urls[0], &format!("{FOLLOW}, repositories: ['reserved*']")).unwrap();
    shows(&second, "Following").await;
    assert_eq!(digest(&second, "reserved", "1").await, Some(one));

    let two = primary.client(0).push_image("reserved", "2", "two").await;
    arrives(&second, "reserved", "2", Some(two)).await;
    assert_has(&task(&second, "diff").unwrap_err(), &["reserved__roadstead-preload", "reserved for preloads"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release: make test-system ONLY=upgrades"]
async fn a_site_of_the_previous_release_follows_this_one_and_is_followed_with_whole_layers() {
    for is_source_old in [true, false] {
        let options = Options::set(&["mirrors.private=127.0.0.1"]);
        let old = Server::with(Options { binary: Some(released()), ..options }).await;
        let new = site(&[]).await;
        let (source, second, deltas) = if is_source_old { (&old, &new, "deltas: always") } else { (&new, &old, "") };
        let definition = format!("{{from: {{url: '{}'}}, {FOLLOW}, {deltas}}}", source.url());
        let mut apply =
            std::process::Command::new(if is_source_old { env!("CARGO_BIN_EXE_roadstead").into() } else { released() });
        apply.args(["replication", "apply", "old", "-", "--data"]).arg(second.data());
        assert_eq!(crate::support::cli::finish(apply, definition.as_bytes()).code, Some(0));

        for build in ["1", "2"] {
            let content = hex::encode(crate::support::content(100_000)) + build;
            let image = source.client().push_image("app", "1", &content).await;
            arrives(second, "app", "1", Some(image)).await;
        }
    }
}
