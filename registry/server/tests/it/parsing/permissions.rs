//! The permission that each request to `/v2/` needs.

use http::Method;
use roadstead::http::action::Action;
use roadstead::http::permission::{RequiredPermission, required_permission};
use roadstead_protocol::access::policy::Verb;

/// Has every kind of action. A new one does not compile until [`required_permission`] has it; add it here, too.
#[test]
fn each_action_needs_its_permission() {
    let digest = format!("sha256:{}", "a".repeat(64));
    for (method, target, verb) in [
        (Method::GET, format!("/v2/a/blobs/{digest}"), Verb::Pull),
        (Method::HEAD, format!("/v2/a/blobs/{digest}"), Verb::Pull),
        (Method::GET, "/v2/a/manifests/latest".to_owned(), Verb::Pull),
        (Method::HEAD, "/v2/a/manifests/latest".to_owned(), Verb::Pull),
        (Method::GET, "/v2/a/tags/list".to_owned(), Verb::Pull),
        (Method::GET, "/v2/a/_roadstead/tags/history?tag=latest".to_owned(), Verb::Pull),
        (Method::GET, format!("/v2/a/referrers/{digest}"), Verb::Pull),
        (Method::POST, "/v2/a/blobs/uploads/".to_owned(), Verb::Push),
        (Method::POST, format!("/v2/a/blobs/uploads/?mount={digest}&from=b"), Verb::Push),
        (Method::POST, format!("/v2/a/blobs/uploads/?digest={digest}"), Verb::Push),
        (Method::GET, "/v2/a/blobs/uploads/id".to_owned(), Verb::Push),
        (Method::PATCH, "/v2/a/blobs/uploads/id".to_owned(), Verb::Push),
        (Method::PUT, format!("/v2/a/blobs/uploads/id?digest={digest}"), Verb::Push),
        (Method::DELETE, "/v2/a/blobs/uploads/id".to_owned(), Verb::Push),
        (Method::PUT, "/v2/a/manifests/latest".to_owned(), Verb::Push),
        (Method::DELETE, "/v2/a/manifests/latest".to_owned(), Verb::Delete),
        (Method::DELETE, format!("/v2/a/manifests/{digest}"), Verb::Delete),
        (Method::DELETE, format!("/v2/a/blobs/{digest}"), Verb::Delete),
    ] {
        let (path, query) = target.split_once('?').map_or((target.as_str(), None), |(path, query)| (path, Some(query)));
        let action = Action::parse(&method, path, query).unwrap();
        assert_eq!(
            required_permission(&action),
            RequiredPermission::On(verb, &"a".parse().unwrap()),
            "{method} {target}"
        );
    }
    let get = |path| Action::parse(&Method::GET, path, None).unwrap();
    assert_eq!(required_permission(&get("/v2/")), RequiredPermission::Identity);
    assert_eq!(required_permission(&get("/v2/_catalog")), RequiredPermission::Filter);
    assert_eq!(required_permission(&get("/token")), RequiredPermission::Nothing);
}
