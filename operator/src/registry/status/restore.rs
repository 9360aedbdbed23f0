//! Says whether `spec.bootstrap` has taken effect. Pure.

use super::{ConditionDraft, Findings};
use crate::crd::Registry;
use crate::kubernetes::names::REGISTRY_LABEL;

/// Why the registry runs without the restore that its spec asks for.
pub(super) fn why_skipped(registry: &Registry, found: &Findings<'_>) -> Option<String> {
    found.view.filter(|view| view.is_bootstrapped && view.skips_backup)?;
    let name = registry.metadata.name.as_deref().unwrap_or_default();
    Some(format!(
        "nothing was restored: the index uses the volumes of an earlier Registry of this name; to keep their data, remove spec.bootstrap; \
         to restore, delete the Registry and the PersistentVolumeClaims with the labels {REGISTRY_LABEL}={name},\
         app.kubernetes.io/component=index, and create it again"
    ))
}

/// The condition `Restored`, once the outcome is known. `has_ready_pods` refers to the pods that serve clients.
pub(super) fn condition(registry: &Registry, found: &Findings<'_>, has_ready_pods: bool) -> Option<ConditionDraft> {
    let bootstrap = registry.spec.bootstrap.as_ref()?;
    if let Some(why) = why_skipped(registry, found) {
        return Some(ConditionDraft::new("Restored", "False", "NothingRestored", why));
    }

    let is_restored = match found.view {
        Some(view) => view.is_bootstrapped,
        None => registry.restore_id().is_some() && (has_ready_pods || registry.is_condition_true("Restored")),
    };
    let source = bootstrap.backup.as_ref().map_or("the archive".into(), |name| format!("the backup {name}"));
    let message = format!("the index was restored from {source}; you can remove spec.bootstrap");
    is_restored.then(|| ConditionDraft::new("Restored", "True", "Restored", message))
}
