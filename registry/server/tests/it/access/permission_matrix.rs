//! Compares the result of every action, for every subject, repository and way to log in, with the result that a
//! separate model of the policy expects.

use http::Method;
use roadstead::http::action::Action;
use roadstead_protocol::access::policy::Verb;
use roadstead_types::digest::Digest;
use serde_json::json;

use super::{Team, bearer};
use crate::support::{Answer, Client, image};

const REPOSITORIES: [&str; 8] = [
    "team/app",
    "team/secret/app",
    "kept/app",
    "read/app",
    "home/bob/app",
    "home/carol/app",
    "public/app",
    "nowhere/granted",
];

/// The caller of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Who {
    Anonymous,
    Root,
    Bob,
    Carol,
    Robot,
}

/// The permissions by the team's policy, written independently of the registry's code.
fn may(who: Who, verb: Verb, repository: &str) -> bool {
    let verbs: &[Verb] = match (who, repository) {
        (Who::Root, _) => return true,
        (Who::Bob, "kept/app") => &[Verb::Pull, Verb::Push],
        (Who::Bob, "home/bob/app") | (Who::Carol, "home/carol/app") => {
            &[Verb::Pull, Verb::Push, Verb::Overwrite, Verb::Delete]
        }
        (Who::Bob | Who::Robot, "team/app") => &[Verb::Pull, Verb::Push, Verb::Overwrite],
        (Who::Bob | Who::Robot, "read/app") | (Who::Anonymous, "public/app") => &[Verb::Pull],
        // No one but root has permissions on team/secret/app.
        _ => &[],
    };
    verbs.contains(&verb)
}

/// The permission that an action needs, by the model. A new action must be added here to compile, and to [`requests`]
/// for the test to pass.
fn need(action: &Action) -> Option<Verb> {
    match action {
        Action::IssueToken { .. }
        | Action::Administer(_)
        | Action::OpenPage(_)
        | Action::CheckVersion
        | Action::ListRepositories { .. } => None,
        Action::GetBlob { .. }
        | Action::GetManifest { .. }
        | Action::ListTags { .. }
        | Action::TagHistory { .. }
        | Action::GetDelta { .. }
        | Action::ProbeLink { .. }
        | Action::ListReferrers { .. } => Some(Verb::Pull),
        Action::StartUpload { .. }
        | Action::UploadStatus { .. }
        | Action::AppendUpload { .. }
        | Action::FinishUpload { .. }
        | Action::CancelUpload { .. }
        | Action::PutManifest { .. } => Some(Verb::Push),
        Action::DeleteBlob { .. } | Action::DeleteManifest { .. } | Action::DeleteTag { .. } => Some(Verb::Delete),
    }
}

/// A request for each kind of action, and its status if the caller has the permission.
fn requests(layer: Digest, manifest: Digest) -> Vec<(&'static str, String, u16)> {
    let none = Digest::of(b"not there");
    vec![
        ("GET", format!("blobs/{layer}"), 200),
        ("HEAD", format!("blobs/{layer}"), 200),
        ("GET", "manifests/v1".into(), 200),
        ("HEAD", format!("manifests/{manifest}"), 200),
        ("GET", "tags/list".into(), 200),
        ("GET", "_roadstead/tags/history?tag=v1".into(), 200),
        ("GET", format!("_roadstead/blobs/delta?digest={layer}&base={layer}"), 200),
        ("GET", "_roadstead/blobs/probe?bytes=1".into(), 200),
        ("GET", format!("referrers/{manifest}"), 200),
        ("POST", "blobs/uploads/".into(), 202),
        ("POST", format!("blobs/uploads/?mount={none}&from=read/app"), 202),
        ("POST", format!("blobs/uploads/?digest={}", Digest::of(b"")), 201),
        ("GET", "blobs/uploads/00".into(), 404),
        ("PATCH", "blobs/uploads/00".into(), 404),
        ("PUT", format!("blobs/uploads/00?digest={layer}"), 404),
        ("DELETE", "blobs/uploads/00".into(), 404),
        ("PUT", "manifests/v1".into(), 201),
        ("DELETE", "manifests/not-there".into(), 404),
        ("DELETE", format!("manifests/{none}"), 404),
        ("DELETE", format!("blobs/{none}"), 404),
    ]
}

fn action(method: &str, path: &str) -> Action {
    let (path, query) = path.split_once('?').map_or((path, None), |(path, query)| (path, Some(query)));
    Action::parse(&Method::from_bytes(method.as_bytes()).unwrap(), path, query).unwrap()
}

async fn request(client: &Client, method: &str, path: &str) -> Answer {
    let request = client.request(method, path);
    let is_manifest = method == "PUT" && path.contains("/manifests/");
    if is_manifest {
        request
            .header("content-type", "application/vnd.oci.image.manifest.v1+json")
            .body(image("layer").to_string())
            .send()
            .await
    } else {
        request.send().await
    }
}

/// The expected status, and the code of an error.
fn expected(who: Who, verb: Verb, repository: &str, path: &str, allowed: u16) -> (u16, Option<&'static str>) {
    if may(who, verb, repository) {
        return (allowed, None);
    }
    match (who, verb) {
        (Who::Anonymous, _) => (401, Some("UNAUTHORIZED")),
        // The response for a repository that does not exist.
        (_, Verb::Pull) if path.contains("/referrers/") => (200, None),
        (_, Verb::Pull) => (404, Some("NAME_UNKNOWN")),
        _ => (403, Some("DENIED")),
    }
}

#[tokio::test]
async fn every_request_gets_the_result_that_the_model_expects() {
    let team = Team::start().await;
    for repository in REPOSITORIES {
        team.root.push_image(repository, "v1", "layer").await;
    }
    let token = team.robot("ci", &[("team/app", "push"), ("read/**", "pull")]).await;
    let robot = team.registry.as_user("ci", &token);
    let (layer, manifest) = (Digest::of(b"layer"), crate::support::digest_of(&image("layer")));
    let all = requests(layer, manifest);
    let kinds: std::collections::BTreeSet<_> =
        all.iter().map(|(method, rest, _)| action(method, &format!("/v2/a/{rest}")).name()).collect();
    assert_eq!(kinds.len(), 18, "a request for each kind of action on a repository: {kinds:?}");

    let mut asked = 0;
    for (who, client) in [
        (Who::Anonymous, (*team.registry).clone()),
        (Who::Root, team.root.clone()),
        (Who::Bob, team.bob.clone()),
        (Who::Carol, team.carol.clone()),
        (Who::Robot, robot),
    ] {
        for repository in REPOSITORIES {
            // With a bearer token with all scopes, and with one without scopes.
            let scoped = bearer(&client, &[&format!("repository:{repository}:pull,push,delete")]).await;
            let scoped = team.registry.authorized(&format!("Bearer {scoped}"));
            let unscoped = team.registry.authorized(&format!("Bearer {}", bearer(&client, &[]).await));
            for (method, rest, allowed) in &all {
                let path = format!("/v2/{repository}/{rest}");
                let verb = need(&action(method, &path)).unwrap();
                let (status, code) = expected(who, verb, repository, &path, *allowed);
                for (way, client) in [("itself", &client), ("a token", &scoped)] {
                    let answer = request(client, method, &path).await;
                    assert_eq!(answer.status.as_u16(), status, "{who:?} by {way}: {method} {path}");
                    if let (Some(code), true) = (code, *method != "HEAD") {
                        assert_eq!(answer.code(), code, "{who:?} by {way}: {method} {path}");
                    }
                    asked += 1;
                }
                let answer = request(&unscoped, method, &path).await;
                let status = if may(who, verb, repository) { 401 } else { status };
                assert_eq!(answer.status.as_u16(), status, "{who:?} by a token without scopes: {method} {path}");
            }
            // Paths with other spellings get an error or a redirect.
            for alias in ["//v2/", "/V2/", "/v2//", "/v2%2f"] {
                let answer = client.get(&format!("{alias}{repository}/manifests/v1")).await;
                assert!(answer.status.as_u16() > 300, "{who:?} {alias}{repository}");
                let right = format!("/v2/{repository}/manifests/v1");
                assert!(["", &right].contains(&answer.header("location")), "{who:?} {alias}{repository}");
            }
            // An equivalent path gets the same response.
            let plain = client.get(&format!("/v2/{repository}/manifests/v1")).await;
            let encoded = client.get(&format!("/v2/{}/manifests/v1", repository.replace('/', "%2F"))).await;
            assert_eq!(encoded.status, plain.status, "{who:?} {repository}");
        }
        // None of these requests has changed anything, so the list is the same for each caller.
        let seen = client.get("/v2/_catalog").await;
        let visible: Vec<_> = REPOSITORIES.into_iter().filter(|repository| may(who, Verb::Pull, repository)).collect();
        let mut visible = visible;
        visible.sort_unstable();
        if who == Who::Anonymous {
            seen.expect_error(401, "UNAUTHORIZED");
        } else {
            assert_eq!(seen.expect(200).json(), json!({ "repositories": visible }), "{who:?}");
        }
    }
    assert_eq!(asked, 5 * 8 * 20 * 2);
}

/// All combinations of callers with and without `pull` on the source and `push` on the target.
#[tokio::test]
async fn a_mount_needs_permissions_on_both_repositories() {
    let team = Team::start().await;
    let digest = team.root.push_blob("seed", b"shared").await;
    for repository in REPOSITORIES {
        team.root.push_blob(repository, b"shared").await;
    }
    let token = team.robot("ci", &[("team/**", "push"), ("read/**", "pull")]).await;
    let robot = team.registry.as_user("ci", &token);
    let mut number = 0;
    for (who, client) in
        [(Who::Root, &team.root), (Who::Bob, &team.bob), (Who::Carol, &team.carol), (Who::Robot, &robot)]
    {
        for target in REPOSITORIES {
            for source in REPOSITORIES {
                let status = match (may(who, Verb::Push, target), may(who, Verb::Pull, source)) {
                    (false, _) => 403,
                    (true, false) => 202,
                    (true, true) => 201,
                };
                // A new repository under the same rules, which does not have the blob yet.
                number += 1;
                let fresh = target.replace("app", &format!("fresh{number}"));
                let path = format!("/v2/{fresh}/blobs/uploads/?mount={digest}&from={source}");
                let answer = client.request("POST", &path).send().await;
                assert_eq!(answer.status.as_u16(), status, "{who:?} from {source} to {target}");
            }
        }
    }
}
