//! The permission that each request needs, so that an endpoint without one does not compile. Pure.

use super::action::Action;
use roadstead_protocol::access::policy::Verb;
use roadstead_types::repository_name::RepositoryName;

/// The permission that an action needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredPermission<'a> {
    /// No login: the action helps clients to log in, or checks permissions itself.
    Nothing,
    /// An authenticated caller, unless everyone is allowed everything.
    Identity,
    /// No permission in particular: the list shows only repositories that the caller can pull.
    Filter,
    On(Verb, &'a RepositoryName),
}

/// The permission that each action needs.
///
/// All requests to an upload need `push`, even reading its status. A push that moves a tag also needs
/// [`Verb::Overwrite`], and a mount needs `pull` on its source. The index checks these two when it applies the change,
/// because only then the tag and the source are known.
pub const fn required_permission(action: &Action) -> RequiredPermission<'_> {
    match action {
        // Each endpoint of `/api/v1/` declares its permission, and the web UI calls those endpoints.
        Action::IssueToken { .. } | Action::Administer(_) | Action::OpenPage(_) => RequiredPermission::Nothing,
        Action::CheckVersion => RequiredPermission::Identity,
        Action::ListRepositories { .. } => RequiredPermission::Filter,
        Action::GetBlob { repository, .. }
        | Action::GetManifest { repository, .. }
        | Action::ListTags { repository, .. }
        | Action::TagHistory { repository, .. }
        | Action::ListReferrers { repository, .. } => RequiredPermission::On(Verb::Pull, repository),
        Action::StartUpload { repository, .. }
        | Action::UploadStatus { repository, .. }
        | Action::AppendUpload { repository, .. }
        | Action::FinishUpload { repository, .. }
        | Action::CancelUpload { repository, .. }
        | Action::PutManifest { repository, .. } => RequiredPermission::On(Verb::Push, repository),
        Action::DeleteBlob { repository, .. }
        | Action::DeleteManifest { repository, .. }
        | Action::DeleteTag { repository, .. } => RequiredPermission::On(Verb::Delete, repository),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use http::Method;

    use super::*;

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
            let (path, query) =
                target.split_once('?').map_or((target.as_str(), None), |(path, query)| (path, Some(query)));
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
}
