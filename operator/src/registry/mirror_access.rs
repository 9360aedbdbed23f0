//! Checks that Kubernetes nodes may pull from the mirrors that they are directed to. They send no login there, and after a refusal they
//! silently ask the upstream.

use std::collections::BTreeSet;

use roadstead_api::policies::Policies;
use roadstead_api::resource::Resource;
use roadstead_protocol::access::policy::{Rule, Verb};

use super::admin_client::AdminClient;
use crate::crd::Registry;
use crate::crd::registry::Anonymous;
use crate::runtime::reconcile_error::ReconcileError;

/// Whether nodes are directed to mirrors, although clients without an account can pull nothing at all.
pub(super) async fn is_closed_to_nodes(
    registry: &Registry,
    anonymous: Anonymous,
    admin_client: &AdminClient,
) -> Result<bool, ReconcileError> {
    let has_mirrors = registry.spec.nodes.as_ref().is_some_and(|nodes| !nodes.mirrors.is_empty());
    if !has_mirrors || anonymous != Anonymous::Nothing {
        return Ok(false);
    }

    let policies = admin_client.call(Policies::list()).await?.into_iter().flat_map(|listed| listed.0);
    Ok(!policies.flat_map(|named| named.policy.rules).any(|rule| lets_anonymous_pull(&rule)))
}

fn lets_anonymous_pull(rule: &Rule) -> bool {
    rule.allows().iter().any(|verb| verb == Verb::Pull)
        && rule.subjects.iter().any(|subject| subject.matches(None, &BTreeSet::new()))
}
