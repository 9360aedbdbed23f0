//! No copy loses an image or a signature, or makes a private image public.

use super::air_gaps::run;
use super::pushing::push_to;
use super::second_site::{FOLLOW, pair};
use super::*;
use crate::support::archive;
use crate::support::upstream::{FixedAnswer, Login};

/// Restores the backup `before` of a server into a directory.
async fn restore(original: &Server, flags: &[&str], data: &std::path::Path) -> Server {
    let set = vec![format!("storage.directory={}", original.data().display()), "mirrors.private=127.0.0.1".into()];
    archive::succeed(&[&["restore", "--backup", "before"], flags].concat(), &set, data).await;
    archive::serve(set, data).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_registry_replaces_a_tag_at_its_target_only_after_it_has_changed_again() {
    let ((mut here, there), data) = (tokio::join!(site(&[]), site(&[])), tempfile::tempdir().unwrap());
    push_to(&here, there.url(), FOLLOW);
    for (tag, content) in [("moved", "good"), ("moved", "withdrawn"), ("deleted", "good")] {
        here.client().push_image("app", tag, content).await;
    }
    here.client().delete("/v2/app/manifests/deleted").await.expect(202);
    cli(&here, "backup now --name before", "").unwrap();
    for tag in ["moved", "deleted"] {
        here.client().push_image("app", tag, "good").await;
    }
    task(&here, "sync").unwrap();
    here.kill();
    let (before, restored) = (inventory(&there).await, restore(&here, &["--take-over", "--force"], data.path()).await);
    assert_has(&task(&restored, "sync").unwrap(), &["2 in conflict", "was restored"]);
    task(&restored, "delete").unwrap();
    push_to(&restored, there.url(), FOLLOW);
    assert_has(&task(&restored, "sync").unwrap(), &["2 in conflict"]);
    assert_eq!(inventory(&there).await, before);
    arrives(&there, "app", "moved", Some(restored.client().push_image("app", "moved", "next").await)).await;
}

#[tokio::test]
async fn a_deletion_from_before_the_replication_followed_it_is_not_pushed() {
    let (here, there) = tokio::join!(site(&[]), site(&[]));
    push_to(&here, there.url(), "deletions: keep");
    arrives(&there, "app", "1", Some(here.client().push_image("app", "1", "one").await)).await;
    here.client().delete("/v2/app/manifests/1").await.expect(202);
    push_to(&here, there.url(), FOLLOW);
    assert_has(&task(&here, "sync").unwrap(), &["app:1", "before the replication was last changed"]);
    assert!(digest(&there, "app", "1").await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_copy_of_a_second_site_deletes_nothing_until_it_is_told_to_follow() {
    let ((primary, second), data) = (pair().await, tempfile::tempdir().unwrap());
    cli(&second, "backup now --name before", "").unwrap();
    primary.client().delete("/v2/app/manifests/1").await.expect(202);
    let copy = restore(&second, &[], data.path()).await;
    shows(&copy, "a restored copy").await;
    assert_has(&task(&copy, "sync").unwrap_err(), &["a restored copy"]);
    assert!(digest(&copy, "app", "1").await.is_some());
    apply(&copy, primary.url(), FOLLOW).unwrap();
    arrives(&copy, "app", "1", None).await;
}

#[tokio::test]
async fn a_second_site_prunes_nothing() {
    let (primary, second) = pair().await;
    // No client pulls this image at the site, since that would keep it anyway.
    primary.client().push_image("app", "2", "two").await;
    primary.client().delete("/v2/app/manifests/2").await.expect(202);
    eventually("the site follows", async || inventory(&second).await == inventory(&primary).await).await;

    let prune = || cli(&second, "image prune app --older-than 1s", "");
    eventually("the untagged image is old enough", async || prune().is_err()).await;
    assert_has(&prune().unwrap_err(), &["at its source"]);
    assert_eq!(inventory(&second).await, inventory(&primary).await);
}

#[tokio::test]
async fn an_image_that_stays_after_its_source_deleted_it_keeps_the_signatures_that_were_not_revoked() {
    let ((primary, second), polling, importing, target) = tokio::join!(pair(), site(&[]), site(&[]), site(&[]));
    let (root, subject) = (tempfile::tempdir().unwrap(), digest(&primary, "app", "1").await.unwrap());
    let [signature, revoked] = ["sig", "att"].map(|suffix| format!("sha256-{}.{suffix}", subject.hex()));
    for tag in ["2", &signature, &revoked] {
        primary.client().push_image("app", tag, tag).await;
    }
    let referrer = sign(&primary, "app", "one").await.to_string();
    apply(&polling, primary.url(), "deletions: follow, pushes: allow").unwrap();
    let copy_all = |export: &str| {
        for server in [&primary, &second, &polling] {
            task(server, "sync").unwrap();
        }
        run(&primary, root.path(), &format!("export {export}")).unwrap();
        run(&importing, root.path(), &format!("import {export} --deletions follow")).unwrap();
    };
    push_to(&primary, target.url(), FOLLOW);
    copy_all("first");
    cli(&polling, "tag move app:own app:1", "").unwrap();
    cli(&importing, "policy apply once -", "writeOnce: [{repositories: [app], tags: ['1']}]").unwrap();
    for tag in ["1", &revoked] {
        primary.client().delete(&format!("/v2/app/manifests/{tag}")).await.expect(202);
    }
    copy_all("second");
    cli(&second, "tag restore app:1", "").unwrap();
    cli(&primary, &format!("image delete app@{subject} --yes"), "").unwrap();
    copy_all("third");
    for (way, server) in [("events", &second), ("polling", &polling), ("import", &importing), ("pushing", &target)] {
        for (reference, stays) in [(&signature, true), (&referrer, true), (&revoked, false)] {
            assert_eq!(digest(server, "app", reference).await.is_some(), stays, "{way}: {reference}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_repository_of_a_mirror_is_named_and_not_copied() {
    let (root, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    let credentials = format!("mirrors.credentials={}", file.path().display());
    let settings = [credentials.as_str(), "access.anonymous=nothing"];
    let ((primary, upstream), second, target) = tokio::join!(start(&settings), site(&settings[..1]), site(&[]));
    upstream.change(|habits| {
        (habits.login, habits.password) = (Login::Bearer, "correct horse".into());
        habits.private.insert("private".into());
    });
    let login = serde_json::json!({ "username": "mirror", "password": "correct horse" });
    let logins = serde_json::json!({ "auths": { primary.address(): login, &upstream.host: login } });
    std::fs::write(&file, logins.to_string()).unwrap();
    cli(&primary, "user create mirror --administrator", "correct horse").unwrap();
    cli(&primary, "mirror apply up -", &format!("from: {}", upstream.url())).unwrap();
    let (image, user) = (add(&upstream, "private:1", "private"), primary.client().as_user("mirror", "correct horse"));
    eventually("it is fetched", async || user.get("/v2/up/private/manifests/1").await.status == 200).await;
    cli(&primary, "mirror apply up -", "from: []").unwrap();
    user.push_image("up/private", "1", "private").await;
    apply(&second, primary.url(), "deletions: follow, onMiss: fetch").unwrap();
    push_to(&primary, target.url(), "");
    for server in [&primary, &second] {
        assert_has(&task(server, "sync").unwrap(), &["up/private", "with its account"]);
        assert_has(&task(server, "finish").unwrap_err(), &["up/private", "1 missing"]);
    }
    let blob = format!("blobs/{}", Digest::of(b"private"));
    for (method, path) in [("GET", "manifests/1"), ("HEAD", "manifests/1"), ("GET", "tags/list"), ("GET", &blob)] {
        second.client().request(method, &format!("/v2/up/private/{path}")).send().await.expect(404);
    }
    user.push_image("up/private", "2", "later").await;
    let public = user.push_image("up/public", "1", "public").await;
    for server in [&target, &second] {
        arrives(server, "up/public", "1", Some(public)).await;
        assert!(!inventory(server).await.to_string().contains("up/private"));
    }

    let export = ["export", root.path().to_str().unwrap(), "--url", primary.url()];
    let output = crate::support::cli::run(
        &export,
        b"",
        &[("ROADSTEAD_USER", "mirror"), ("ROADSTEAD_PASSWORD", "correct horse")],
    );
    assert_eq!(output.code, Some(0), "{}", output.text);
    assert_has(&run(&target, root.path(), "import . --force").unwrap_err(), &["up/private", "--allow-private"]);
    assert_eq!(digest(&target, "up/private", image.digest).await, None);
    run(&target, root.path(), "import . --allow-private").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_stays_anyway_is_named_and_does_not_count_toward_the_limit_of_deletions() {
    let (primary, polling) = tokio::join!(site(&[]), site(&[]));
    let subject = primary.client().push_image("app", "release", "one").await;
    for number in 0..11 {
        primary.client().push_image("app", &format!("sha256-{}.sig{number}", subject.hex()), "signature").await;
    }
    for tag in ["old", "new"] {
        primary.client().push_image("app", tag, tag).await;
    }
    cli(&polling, "policy apply once -", "writeOnce: [{repositories: [app], tags: [release]}]").unwrap();
    copy(&polling, primary.url(), "deletions: follow, pushes: allow").await;
    for tag in ["release", "old"] {
        cli(&primary, &format!("image delete app:{tag} --yes"), "").unwrap();
    }
    assert_has(&task(&polling, "sync").unwrap(), &["12 in conflict", "an image that stays"]);
    assert_eq!(digest(&polling, "app", "old").await, None);
}

#[tokio::test]
async fn retention_takes_only_what_a_sync_has_seen_at_the_target_and_nothing_while_that_is_down() {
    let (here, mut there) = tokio::join!(site(&[]), site(&[]));
    let rules = "{repositories: [app], remove: [{tags: ['*'], beyondNewest: 1}]}";
    let waiting = || cli(&here, "retention try - --all", rules).unwrap().matches("may lack it").count();
    push_to(&here, there.url(), "");
    task(&here, "sync").unwrap();
    for tag in ["1", "2"] {
        here.client().push_image("app", tag, tag).await;
    }
    assert!(waiting() > 0);
    task(&here, "sync").unwrap();
    assert_eq!(waiting(), 0);
    there.kill();
    sign(&here, "app", "1").await;
    shows(&here, "Blocked").await;
    assert!(waiting() > 0);
}

#[tokio::test]
async fn a_refused_referrer_is_missing_and_sent_again_if_only_the_target_has_a_tag_of_its_image() {
    let ((here, there), content) = (tokio::join!(site(&[]), site(&[])), "x".repeat(2000));
    push_to(&here, there.url(), "");
    arrives(&there, "app", "1", Some(here.client().push_image("app", "1", &content).await)).await;
    here.client().delete("/v2/app/manifests/1").await.expect(202);
    restrict(&there, "app").await;
    let (referrer, untagged) = (sign(&here, "app", &content).await, sign(&here, "app", "not there").await);
    for command in ["sync", "diff"] {
        assert_has(&task(&here, command).unwrap_err(), &["1 missing", &referrer.to_string()]);
    }
    cli(&there, "quota delete small", "").unwrap();
    task(&here, "sync").unwrap();
    assert_eq!([digest(&there, "app", referrer).await, digest(&there, "app", untagged).await], [Some(referrer), None]);
}

#[tokio::test]
async fn a_tag_that_is_the_digest_of_its_own_image_is_pushed_and_deleted_like_any_other() {
    let (here, there) = tokio::join!(site(&[]), site(&[]));
    let tag = format!("sha256-{}", crate::support::digest_of(&image("one")).hex());
    let one = here.client().push_image("app", &tag, "one").await;
    push_to(&here, there.url(), "deletions: follow");
    task(&here, "sync").unwrap();
    assert_eq!(digest(&there, "app", &tag).await, Some(one));
    here.client().delete(&format!("/v2/app/manifests/{tag}")).await.expect(202);
    arrives(&there, "app", &tag, None).await;
}

#[tokio::test]
async fn signatures_in_a_repository_of_their_own_are_copied_unless_their_image_is_nowhere() {
    let (here, pushed, polled) = tokio::join!(site(&[]), site(&[]), site(&[]));
    let tag = format!("sha256-{}.sig", here.client().push_image("app", "v1", "one").await.hex());
    let signature = here.client().push_image("signatures", &tag, "sig").await;
    let (bundle, orphan) = (sign(&here, "signatures", "one").await, sign(&here, "signatures", "none").await);
    push_to(&here, pushed.url(), "tags: ['v*']");
    task(&here, "sync").unwrap();
    copy(&polled, here.url(), "tags: ['v*']").await;
    task(&polled, "sync").unwrap();
    for target in [&pushed, &polled] {
        assert_eq!(digest(target, "signatures", &tag).await, Some(signature));
    }
    assert_eq!(digest(&pushed, "signatures", bundle).await, Some(bundle));
    assert_eq!(digest(&pushed, "signatures", orphan).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_list_of_referrers_is_missing_and_does_not_hold_back_its_image() {
    let (server, source) = start(&[]).await;
    source.change(|habits| habits.has_referrers_api = true);
    let image = add(&source, "app:v1", "one");
    let signature = attach(&source, &image.manifest, "signature");
    source.answer([FixedAnswer::new("/referrers/", 403).header("content-type", "text/html")]);
    apply(&server, &source.url(), "").unwrap();
    assert_has(&task(&server, "sync").unwrap_err(), &["missing", "referrers of"]);
    pull(&server, "app", "v1", &image).await;
    source.answer([]);
    task(&server, "sync").unwrap();
    assert_eq!(digest(&server, "app", signature).await, Some(signature));
}
