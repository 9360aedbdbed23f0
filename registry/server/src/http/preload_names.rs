//! The names under which nodes preload images. Pure.
//!
//! containerd sends credentials only after a challenge, which a public repository never gives. A name with [`PRELOAD_SUFFIX`] stands for
//! the same repository, and always needs a login.

use super::action::Action;
use roadstead_core::api_error::ApiError;
use roadstead_protocol::command::Refusal;
use roadstead_types::repository_name::{PRELOAD_SUFFIX, RepositoryName};

/// `None` if the name lacks the suffix.
pub fn without_suffix(name: &RepositoryName) -> Option<RepositoryName> {
    name.as_str().strip_suffix(PRELOAD_SUFFIX)?.parse().ok()
}

/// Removes the suffix from the repository of a pull. Returns whether it was there.
pub fn resolve(action: &mut Action) -> Result<bool, ApiError> {
    let is_pull = action.pulled_repository().is_some();
    let Some(repository) = action.repository_mut() else { return Ok(false) };
    let Some(plain) = without_suffix(repository) else { return Ok(false) };
    if !is_pull {
        return Err(Refusal::NameReserved.into());
    }
    *repository = plain;
    Ok(true)
}
