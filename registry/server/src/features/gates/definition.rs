//! Checks the definition of a gate against the registry: whether it can do what it says here, and at this feature level.

use crate::api::{ApiContext, ApiResult, refuse_problems};
use roadstead_api::gates::{Gate, Signer};
use roadstead_core::admission::rules::CompiledGate;
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;

/// What the index takes below [`RELEASE_0_4_LEVEL`].
const RELEASE_0_3_MAX_BYTES: usize = 32 << 10;

/// Why `apply` refuses a gate that is valid.
pub async fn flaws(context: ApiContext<'_>, gate: &Gate) -> Vec<String> {
    let mut flaws = context.pattern_check().await.flaws(gate);
    flaws.extend(gate.flaws());
    if !gate.pulls && has_only_mirrors(context, gate).await {
        flaws.push(
            "repositories: they are all in mirrors, where a gate guards only pulls; set `pulls: true`".to_owned(),
        );
    }
    flaws
}

async fn has_only_mirrors(context: ApiContext<'_>, gate: &Gate) -> bool {
    for pattern in &gate.repositories {
        let example = pattern.split_once('/').and_then(|(first, _)| format!("{first}/any").parse().ok());
        let Some(example) = example else { return false };
        if context.mirror_of(&example).await.is_none() {
            return false;
        }
    }
    !gate.repositories.is_empty()
}

pub async fn refuse_flaws(context: ApiContext<'_>, gate: &Gate) -> ApiResult {
    refuse_problems(&flaws(context, gate).await)
}

/// Processes of 0.3 admit nothing while a gate is stored that they cannot read.
pub async fn check_level(context: ApiContext<'_>, gate: &CompiledGate) -> ApiResult {
    let is_new = gate.spec.signed_by.iter().any(Signer::has_source)
        || gate.spec.vulnerabilities.as_ref().is_some_and(|rule| rule.no_packages.is_some())
        || gate.verifier.as_ref().is_some_and(|verifier| verifier.roots() > 1)
        || serde_json::to_vec(&gate.spec).is_ok_and(|spec| spec.len() > RELEASE_0_3_MAX_BYTES);
    if is_new { context.check_level(RELEASE_0_4_LEVEL).await } else { Ok(()) }
}
