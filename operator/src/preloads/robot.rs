//! The robot of a preload, its token, and the pull secret with that token.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, PartialObjectMeta, Patch, PatchParams};
use kube::{Api, ResourceExt};
use roadstead_api::accounts::{
    ChangeAccount, ChangeAccountFields, CreateAccount, DeleteAccount, GetAccount, NewAccount,
};
use roadstead_api::grants::GrantBody;
use roadstead_api::tokens::{CreateToken, ListTokens, NewToken};
use roadstead_protocol::access::messages::AccountKind::Robot;
use roadstead_protocol::access::policy::Role;
use roadstead_protocol::access::secret::TokenSecret;
use roadstead_types::digest::sha256_hex;
use serde_json::json;

use super::pod::secret_name;
use crate::crd::RegistryPreload;
use crate::kubernetes::error_text::error_text;
use crate::kubernetes::names::{FIELD_MANAGER, PRELOAD_LABEL};
use crate::registry::admin_client::AdminClient;
use crate::resources::leader_lookup::{self, AdminClientCache, Unavailable};
use crate::resources::membership::RegistryRef;
use crate::resources::pull_secret::{DOCKER_CONFIG_KEY, DOCKER_CONFIG_TYPE, docker_config, token_in};
use crate::runtime::operator::{BLOCKED_RETRY, Operator};
use crate::runtime::reconcile_error::ReconcileError;

/// The operator recognizes its robots by this text, which the UID of the preload follows. Never change it.
const DESCRIPTION: &str = "RegistryPreload ";

/// The annotation of a pull secret with `NAMESPACE/REGISTRY/ROBOT`. It leads to the robot when the preload is gone.
const ROBOT_ANNOTATION: &str = "roadstead.dev/robot";
/// After this many attempts, a robot stays, and only its token is deleted with the pull secret.
const DELETION_ATTEMPTS: u32 = 120;

/// Two namespaces of one team can have preloads of the same name.
pub fn robot_name(admin_client: &AdminClient, object: &RegistryPreload) -> String {
    if admin_client.team().is_none() {
        return format!("roadstead-preload-{}", object.name_any());
    }
    let namespace = sha256_hex(object.namespace().unwrap_or_default().as_bytes());
    admin_client.full_name(&format!("preload-{}-{namespace:.8}", object.name_any()))
}

fn description(object: &RegistryPreload) -> String {
    format!("{DESCRIPTION}{}", object.uid().unwrap_or_default())
}

/// Creates or corrects the robot and the pull secret. Returns the UID of the Secret.
pub async fn pull_secret(
    secrets: &Api<Secret>,
    admin_client: &AdminClient,
    object: &RegistryPreload,
) -> Result<String, ReconcileError> {
    let uid = object.uid().unwrap_or_default();
    let name = secret_name(&uid);

    let live = secrets.get_opt(&name).await.map_err(|error| ReconcileError::api("read the pull secret", &error))?;
    let stored = live.as_ref().and_then(token_in);
    let token = valid_token(admin_client, object, stored).await?;
    let config =
        ByteString(docker_config(&admin_client.hostname, &robot_name(admin_client, object), &token).into_bytes());

    if let Some(live) = live
        && live.data.as_ref().and_then(|data| data.get(DOCKER_CONFIG_KEY)) == Some(&config)
    {
        return Ok(live.uid().unwrap_or_default());
    }

    let own = object.namespace().unwrap_or_default();
    let registry = RegistryRef::of(&own, &object.spec.registry);
    let robot = format!("{}/{}/{}", registry.namespace, registry.name, robot_name(admin_client, object));
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {
            "name": name,
            "labels": { "app.kubernetes.io/managed-by": FIELD_MANAGER, PRELOAD_LABEL: uid },
            "annotations": { ROBOT_ANNOTATION: robot },
        },
        "type": DOCKER_CONFIG_TYPE,
        "data": { DOCKER_CONFIG_KEY: config },
    });

    let applied = secrets.patch(&name, &PatchParams::apply(FIELD_MANAGER).force(), &Patch::Apply(secret)).await;
    Ok(applied.map_err(|error| ReconcileError::api("write the pull secret", &error))?.uid().unwrap_or_default())
}

/// The `stored` token if it is still right, or else a new one that replaces all others. A robot that was disabled stays so.
async fn valid_token(
    admin_client: &AdminClient,
    object: &RegistryPreload,
    stored: Option<String>,
) -> Result<String, ReconcileError> {
    let name = robot_name(admin_client, object);
    let mut grants = Vec::new();
    for pattern in &object.spec.repositories {
        grants.push(GrantBody { repositories: pattern.clone(), role: Some(Role::Pull), verbs: Vec::new() });
    }
    let change = ChangeAccountFields {
        description: Some(description(object)),
        grants: Some(grants.clone()),
        ..ChangeAccountFields::default()
    };

    match admin_client.call(GetAccount { kind: Robot, name: name.clone() }).await? {
        None => {
            let new = NewAccount { name: name.clone(), password: None, change };
            admin_client.send(CreateAccount { kind: Robot }, &new).await?;
        }
        Some(robot) if !robot.description.starts_with(DESCRIPTION) => {
            let message = format!(
                "the registry has a robot {name} that is not that of a preload: delete it with roadstead robot delete {name}"
            );
            return Err(ReconcileError::new("Exists", message));
        }
        Some(robot) if robot.grants != grants || robot.description != description(object) => {
            admin_client.send(ChangeAccount { kind: Robot, name: name.clone() }, &change).await?;
        }
        Some(_) => {}
    }

    // Without limits, the token would also get what policies allow to all accounts.
    let limits = Some(grants);
    if let Some(stored) = stored.as_deref().and_then(TokenSecret::parse) {
        let valid = admin_client.send(ListTokens { kind: Robot, name: name.clone() }, &()).await?;
        if valid.tokens.iter().any(|token| token.id == stored.id && token.limits == limits) {
            return Ok(stored.text());
        }
    }

    let new =
        NewToken { description: description(object), limits, keep: Some(0), preload: true, ..NewToken::default() };
    Ok(admin_client.send(CreateToken { kind: Robot, name }, &new).await?.token)
}

/// Deletes the robot of a preload that is gone, and then its pull secret. A restarted operator finds the Secret, and begins again.
pub async fn delete_with_secret(
    operator: Operator,
    admin_clients: AdminClientCache,
    secret: PartialObjectMeta<Secret>,
) {
    let name = secret.name_any();
    for _ in 0..DELETION_ATTEMPTS {
        let Err(error) = Box::pin(delete_robot(&operator, &admin_clients, &secret)).await else { break };
        tracing::warn!(secret = name, error = error.message, "could not delete the robot of a preload");
        tokio::time::sleep(BLOCKED_RETRY).await;
    }

    let secrets = Api::<Secret>::namespaced(operator.client.clone(), &secret.namespace().unwrap_or_default());
    loop {
        match secrets.delete(&name, &DeleteParams::default()).await {
            Ok(_) => return,
            Err(kube::Error::Api(status)) if status.code == 404 => return,
            Err(error) => tracing::warn!(secret = name, error = error_text(&error), "could not delete a pull secret"),
        }
        tokio::time::sleep(BLOCKED_RETRY).await;
    }
}

/// Leaves a robot that a new preload of the same name has taken over.
async fn delete_robot(
    operator: &Operator,
    admin_clients: &AdminClientCache,
    secret: &PartialObjectMeta<Secret>,
) -> Result<(), ReconcileError> {
    let path: Vec<&str> =
        secret.annotations().get(ROBOT_ANNOTATION).into_iter().flat_map(|path| path.split('/')).collect();
    let (&[namespace, registry, name], Some(uid)) = (path.as_slice(), secret.labels().get(PRELOAD_LABEL)) else {
        return Ok(());
    };

    let admin_client = match leader_lookup::connect(operator, admin_clients, namespace, registry).await {
        Ok(admin_client) => admin_client,
        Err(Unavailable::Gone(_)) => return Ok(()),
        Err(Unavailable::Temporary(error)) => return Err(error),
    };

    let robot = admin_client.call(GetAccount { kind: Robot, name: name.to_owned() }).await?;
    if robot.is_some_and(|robot| robot.description.strip_prefix(DESCRIPTION) == Some(uid.as_str())) {
        admin_client.call(DeleteAccount { kind: Robot, name: name.to_owned() }).await?;
    }
    Ok(())
}
