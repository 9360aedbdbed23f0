//! The namespaces of a team: which are members, and the pull secret of each.
//!
//! A member gets a RegistryRobot that may pull the team's repositories. Like any other, that rotates its Secret, and ends when the
//! namespace leaves.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{LocalObjectReference, Namespace, ServiceAccount};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use roadstead_api::teams::TeamBody;
use roadstead_types::digest::sha256_hex;
use serde_json::{Value, json};

use crate::crd::{API_VERSION, RegistryRobot, RegistryTeam};
use crate::kubernetes::names::FIELD_MANAGER;
use crate::kubernetes::object::includes;
use crate::registry::admin_client::AdminClient;
use crate::resources::membership::{RegistryRef, consent_label};
use crate::resources::reconcile::Reconciliation;
use crate::resources::robot::merge_errors;
use crate::resources::{ReconcileError, orphans};

type Team<'a> = Reconciliation<'a, RegistryTeam>;

/// The ServiceAccount of Pods that name none.
const DEFAULT_SERVICE_ACCOUNT: &str = "default";
/// With `pull-` before it, the name of a namespace must fit into that of a robot.
const MAX_PLAIN_NAMESPACE_BYTES: usize = 59;

/// Takes in the namespaces that the team names and that consent, and lets the others go. A problem of one does not hold up the rest.
pub(super) async fn reconcile(
    team: &mut Team<'_>,
    admin_client: &AdminClient,
    definition: &TeamBody,
) -> Result<(), ReconcileError> {
    let (members, mut errors) = members(team, definition).await?;

    for left in team.status.namespaces.clone().iter().filter(|known| !members.contains(*known)) {
        orphans::end_objects_from(admin_client, &team.name(), left).await?;
        match release(team, left).await {
            Ok(()) => {
                team.publish_change("NamespaceLeft", &format!("the namespace {left} has lost its credentials")).await;
            }
            Err(error) => errors.push(error),
        }
    }

    // The objects of a namespace count from here on.
    team.status.namespaces = members.iter().cloned().collect();
    team.save_status().await?;

    for namespace in &members {
        errors.extend(serve(team, namespace, definition).await.err());
    }
    merge_errors(errors)
}

pub(super) async fn release_all(team: &Team<'_>) -> Result<(), ReconcileError> {
    for namespace in &team.status.namespaces {
        release(team, namespace).await?;
    }
    Ok(())
}

/// The members, and why a namespace that the team names is none.
async fn members(
    team: &Team<'_>,
    definition: &TeamBody,
) -> Result<(BTreeSet<String>, Vec<ReconcileError>), ReconcileError> {
    let api = Api::<Namespace>::all(team.operator.client.clone());
    let unreadable = |error| ReconcileError::api("read namespaces (this needs rbac.clusterReads in the chart)", &error);
    let own = team.namespace();
    let label = consent_label(&own);
    let name = team.name();

    let mut consenting = Vec::new();
    if !definition.namespaces.is_empty() || !definition.namespace_selector.is_empty() {
        let selector = ListParams::default().labels(&format!("{label}={name}"));
        consenting = api.list_metadata(&selector).await.map_err(unreadable)?.items;
    }

    let mut members = BTreeSet::new();
    for namespace in consenting {
        let has_label = |(key, value)| namespace.labels().get(key) == Some(value);
        let is_selected =
            !definition.namespace_selector.is_empty() && definition.namespace_selector.iter().all(has_label);
        if is_selected || definition.namespaces.contains(&namespace.name_any()) {
            members.insert(namespace.name_any());
        }
    }
    members.remove(&own);

    let problem = |namespace: &String| {
        if *namespace == own {
            return ReconcileError::new(
                "Refused",
                format!("{own} has the Registry, and its objects can do everything: give the team another namespace"),
            );
        }
        let message = format!(
            "the namespace {namespace} does not exist or does not consent; to consent: kubectl label namespace {namespace} {label}={name}"
        );
        ReconcileError::new("NoConsent", message)
    };
    let errors = definition.namespaces.iter().filter(|named| !members.contains(*named)).map(problem).collect();
    Ok((members, errors))
}

/// The name of the RegistryRobot of a member, and of its Secret.
fn pull_secret_name(team: &Team<'_>) -> String {
    let namespace = team.namespace();
    let registry = RegistryRef::of(&namespace, &team.object.spec.registry);
    shortened(&format!("{}-{}-pull", team.name(), registry.name), 63)
}

/// A name of at most `most` bytes. A hash keeps long ones apart.
fn shortened(name: &str, most: usize) -> String {
    if name.len() <= most {
        return name.to_owned();
    }
    format!("{}-{:.8}", name[..most - 9].trim_end_matches(['-', '.']), sha256_hex(name.as_bytes()))
}

fn desired_robot(team: &Team<'_>, namespace: &str, definition: &TeamBody) -> Value {
    let own = team.namespace();
    let registry = RegistryRef::of(&own, &team.object.spec.registry);
    json!({
        "apiVersion": API_VERSION,
        "kind": "RegistryRobot",
        "metadata": { "name": pull_secret_name(team), "labels": { "app.kubernetes.io/managed-by": FIELD_MANAGER } },
        "spec": {
            "registry": format!("{own}/{}", registry.name),
            "robotName": format!("pull-{}", shortened(namespace, MAX_PLAIN_NAMESPACE_BYTES)),
            "grants": [{ "repositoryList": definition.repositories, "role": "pull" }],
            "pullSecret": {},
        },
    })
}

/// Gives a member its pull secret, and attaches that once it exists.
async fn serve(team: &Team<'_>, namespace: &str, definition: &TeamBody) -> Result<(), ReconcileError> {
    let client = &team.operator.client;
    let name = pull_secret_name(team);
    let robots = Api::<RegistryRobot>::namespaced(client.clone(), namespace);
    let failed = |error| ReconcileError::api(&format!("apply the RegistryRobot {name} in {namespace}"), &error);

    let wanted = desired_robot(team, namespace, definition);
    let live = robots.get_opt(&name).await.map_err(failed)?;
    let is_current = |live: &RegistryRobot| includes(&json!(live.spec), &wanted["spec"]);
    let robot = match live.filter(is_current) {
        Some(live) => live,
        None => robots
            .patch(&name, &PatchParams::apply(FIELD_MANAGER).force(), &Patch::Apply(&wanted))
            .await
            .map_err(failed)?,
    };

    let conditions = robot.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let current = |kind: &str| {
        conditions.iter().find(|it| it.type_ == kind && it.observed_generation == robot.metadata.generation)
    };
    match current("Ready") {
        Some(ready) if ready.status == "True" => set_attached(client, namespace, &name, true).await,
        Some(ready) if current("Stalled").is_some_and(|stalled| stalled.status == "True") => Err(ReconcileError::new(
            "PullSecretFails",
            format!("the RegistryRobot {name} in {namespace}: {}", ready.message),
        )),
        _ => Err(ReconcileError::new("Working", format!("the pull secret {name} is being written in {namespace}"))),
    }
}

/// Takes the pull secret from a namespace. Its robot deletes the Secret.
async fn release(team: &Team<'_>, namespace: &str) -> Result<(), ReconcileError> {
    let client = &team.operator.client;
    let name = pull_secret_name(team);
    match Api::<RegistryRobot>::namespaced(client.clone(), namespace).delete(&name, &DeleteParams::default()).await {
        Ok(_) => {}
        // The operator has never been able to write to a namespace that it does not watch.
        Err(kube::Error::Api(status)) if status.code == 403 => return Ok(()),
        Err(kube::Error::Api(status)) if status.code == 404 => {}
        Err(error) => {
            return Err(ReconcileError::api(&format!("delete the RegistryRobot {name} in {namespace}"), &error));
        }
    }
    set_attached(client, namespace, &name, false).await
}

/// Adds a Secret to the `imagePullSecrets` of the default ServiceAccount, or removes it. The others stay.
async fn set_attached(client: &Client, namespace: &str, secret: &str, is_wanted: bool) -> Result<(), ReconcileError> {
    let accounts = Api::<ServiceAccount>::namespaced(client.clone(), namespace);
    let failed = |error| ReconcileError::api(&format!("change the default ServiceAccount of {namespace}"), &error);
    let Some(account) = accounts.get_opt(DEFAULT_SERVICE_ACCOUNT).await.map_err(failed)? else {
        let waiting = ReconcileError::new("Working", format!("{namespace} has no default ServiceAccount yet"));
        return if is_wanted { Err(waiting) } else { Ok(()) };
    };

    let mut secrets = account.image_pull_secrets.clone().unwrap_or_default();
    if secrets.iter().any(|known| known.name == secret) == is_wanted {
        return Ok(());
    }
    secrets.retain(|known| known.name != secret);
    secrets.extend(is_wanted.then(|| LocalObjectReference { name: secret.to_owned() }));

    // The list is replaced as a whole, so the patch only applies to the version that was read.
    let patch = json!({ "metadata": { "resourceVersion": account.resource_version() }, "imagePullSecrets": secrets });
    accounts
        .patch(DEFAULT_SERVICE_ACCOUNT, &PatchParams::default(), &Patch::Merge(patch))
        .await
        .map(drop)
        .map_err(failed)
}
