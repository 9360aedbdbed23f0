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
        | Action::GetDelta { repository, .. }
        | Action::ProbeLink { repository, .. }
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
