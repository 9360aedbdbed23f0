//! Reconciles a RegistryUser: a user account with a password from a Secret.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use roadstead_api::accounts::{
    Account, ChangeAccount, ChangeAccountFields, CreateAccount, DeleteAccount, GetAccount, NewAccount, NewPassword,
    SetPassword,
};
use roadstead_api::grants::grants;
use roadstead_config::input::secret::strip_line_end;
use roadstead_protocol::access::messages::AccountKind;

use super::reconcile::Reconciliation;
use super::{AccessResource, Ownership, ReconcileError, Reconciled};
use crate::crd::access::Applied;
use crate::crd::user::PasswordSecret;
use crate::crd::{RegistryUser, RegistryUserStatus};
use crate::kubernetes::names::{REGISTRY_LABEL, ROBOT_LABEL};
use crate::registry::admin_client::AdminClient;
use crate::registry::validate::{FORBIDDEN_SECRET_TYPES, TLS_SECRET_TYPE};

impl AccessResource for RegistryUser {
    type Status = RegistryUserStatus;
    const KIND: &str = "users";

    fn registry(&self) -> &str {
        &self.spec.registry
    }

    fn status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn name_in_registry(&self) -> String {
        self.username()
    }

    fn forget_secrets(status: &mut Self::Status) {
        status.password = None;
    }

    async fn apply(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let name = reconciliation.object.username();
        let fields = fields(reconciliation.object, &reconciliation.title());
        let password = password(reconciliation).await;

        let found = find_account(reconciliation, admin_client, AccountKind::User, &name, &fields).await?;
        let reconciled = Reconciled::new(format!("the user {name} matches this object"));

        let Some(found) = found else {
            let (password, version) = password?;
            let new = NewAccount { name, password: Some(password), change: fields };
            create_account(reconciliation, admin_client, AccountKind::User, &new).await?;
            reconciliation.status.password = Some(version);
            return Ok(reconciled);
        };

        // Permissions do not depend on the password: an account can be disabled even if its Secret is missing.
        update_account(reconciliation, admin_client, AccountKind::User, &found, &fields).await?;

        let (password, version) = password?;
        if reconciliation.status.password.as_ref() != Some(&version) || !found.has_password {
            admin_client.send(SetPassword { name: name.clone() }, &NewPassword { password }).await?;
            reconciliation.status.password = Some(version);
            reconciliation.publish_change("PasswordSet", &format!("the password of the user {name}")).await;
        }

        Ok(reconciled)
    }

    async fn remove(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: Option<&AdminClient>,
    ) -> Result<(), ReconcileError> {
        delete_account(reconciliation, admin_client, AccountKind::User).await
    }
}

/// The desired settings of the account.
fn fields(user: &RegistryUser, title: &str) -> ChangeAccountFields {
    ChangeAccountFields {
        description: Some(title.to_owned()),
        disabled: Some(user.spec.disabled),
        administrator: Some(user.spec.administrator),
        expires: Some(None),
        groups: Some(user.spec.groups.iter().cloned().collect()),
        grants: None,
        scanner: None,
        second_site: None,
    }
}

/// Reads the password and the version of its Secret. The status records the version, since a checksum of a password
/// must not be public.
async fn password(reconciliation: &Reconciliation<'_, RegistryUser>) -> Result<(String, String), ReconcileError> {
    let wanted = &reconciliation.object.spec.password_secret;
    let secret = reconciliation.secret(wanted.secret()).await?;
    let version = secret.as_ref().map(|secret| {
        format!("{}/{}/{}", secret.uid().unwrap_or_default(), wanted.key, secret.resource_version().unwrap_or_default())
    });
    Ok((read(wanted, secret.as_ref())?, version.unwrap_or_default()))
}

/// Reads the password from a Secret, unless the Secret serves another purpose. Pure.
fn read(wanted: &PasswordSecret, secret: Option<&Secret>) -> Result<String, ReconcileError> {
    let name = wanted.secret();
    let key = &wanted.key;
    let missing = |what: &str| ReconcileError::new("SecretMissing", format!("spec.passwordSecret: {what}"));
    let secret = secret.ok_or_else(|| missing(&format!("there is no Secret {name} in this namespace")))?;

    let kind = secret.type_.as_deref().unwrap_or_default();
    let is_ours = [REGISTRY_LABEL, ROBOT_LABEL].iter().any(|label| secret.labels().contains_key(*label));
    if is_ours || FORBIDDEN_SECRET_TYPES.contains(&kind) || kind == TLS_SECRET_TYPE {
        let purpose = if is_ours { "the operator" } else { kind };
        let message = format!(
            "spec.passwordSecret: the Secret {name} has another purpose ({purpose}): create a separate Secret for the password"
        );
        return Err(ReconcileError::new("ForeignSecret", message));
    }

    let bytes = secret.data.as_ref().and_then(|data| data.get(key));
    let bytes = bytes.ok_or_else(|| missing(&format!("the Secret {name} has no key {key}")))?;
    let password =
        strip_line_end(&bytes.0).map_err(|error| missing(&format!("{key} of the Secret {name}: {error}")))?;
    if password.is_empty() { Err(missing(&format!("{key} of the Secret {name} is empty"))) } else { Ok(password) }
}

/// The account of this kind and name, if it exists and this object manages it. `None` means that it may be created.
pub(super) async fn find_account<K: AccessResource>(
    reconciliation: &mut Reconciliation<'_, K>,
    admin_client: &AdminClient,
    kind: AccountKind,
    name: &str,
    fields: &ChangeAccountFields,
) -> Result<Option<Account>, ReconcileError> {
    let found = admin_client.call(GetAccount { kind, name: name.to_owned() }).await?;
    let looks_ours = found.as_ref().is_some_and(|found| Some(&found.description) == fields.description.as_ref());
    match reconciliation.ownership(name, found.is_some(), looks_ours) {
        Ownership::Managed => {
            reconciliation.record_name(name).await?;
            Ok(found)
        }
        Ownership::Unmanaged => Err(reconciliation.already_exists(kind.into_str(), name)),
        Ownership::Absent if admin_client.team().is_some() => Ok(None),
        Ownership::Absent => {
            // Users and robots share one namespace for names.
            let other = if kind == AccountKind::User { AccountKind::Robot } else { AccountKind::User };
            match admin_client.call(GetAccount { kind: other, name: name.to_owned() }).await? {
                None => Ok(None),
                Some(_) => Err(ReconcileError::new(
                    "Exists",
                    format!(
                        "the registry already has a {} {name}: choose another name for this {}",
                        other.into_str(),
                        kind.into_str()
                    ),
                )),
            }
        }
    }
}

pub(super) async fn create_account<K: AccessResource>(
    reconciliation: &mut Reconciliation<'_, K>,
    admin_client: &AdminClient,
    kind: AccountKind,
    new: &NewAccount,
) -> Result<(), ReconcileError> {
    reconciliation.record_name(&new.name).await?;
    admin_client.send(CreateAccount { kind }, new).await?;
    reconciliation.record_applied(&new.name, &new.change);
    reconciliation.publish_about("Created", kind.into_str(), &new.name).await;
    Ok(())
}

/// Updates an existing account to match the object.
pub(super) async fn update_account<K: AccessResource>(
    reconciliation: &mut Reconciliation<'_, K>,
    admin_client: &AdminClient,
    kind: AccountKind,
    found: &Account,
    wanted: &ChangeAccountFields,
) -> Result<(), ReconcileError> {
    let name = found.name.clone();
    if !matches_settings(found, wanted) {
        admin_client.send(ChangeAccount { kind, name: name.clone() }, wanted).await?;
        reconciliation.record_updated(kind.into_str(), &name, wanted).await;
    }
    reconciliation.record_applied(&name, wanted);
    Ok(())
}

/// Whether an account matches the desired settings. Pure.
fn matches_settings(found: &Account, wanted: &ChangeAccountFields) -> bool {
    wanted.description.as_ref().is_none_or(|text| *text == found.description)
        && wanted.disabled.is_none_or(|wanted| wanted == found.disabled)
        && wanted.administrator.is_none_or(|wanted| wanted == found.administrator)
        && wanted.expires.as_ref().is_none_or(|expires| *expires == found.expires)
        && wanted.groups.as_ref().is_none_or(|groups| *groups == found.groups)
        && wanted.grants.as_deref().is_none_or(|wanted| grants(wanted) == grants(&found.grants))
}

/// Deletes the account that this object manages.
pub(super) async fn delete_account<K: AccessResource>(
    reconciliation: &mut Reconciliation<'_, K>,
    admin_client: Option<&AdminClient>,
    kind: AccountKind,
) -> Result<(), ReconcileError> {
    let recorded: Option<Applied> = super::AccessStatus::applied(&reconciliation.status).cloned();
    let (Some(admin_client), Some(Applied { name, sum })) = (admin_client, recorded) else { return Ok(()) };

    if sum.is_none() {
        // The creation was never confirmed: the existing account may not belong to this object.
        let found = admin_client.call(GetAccount { kind, name: name.clone() }).await?;
        if found.is_none_or(|found| found.description != reconciliation.title()) {
            return Ok(());
        }
    }

    if admin_client.call(DeleteAccount { kind, name: name.clone() }).await?.is_some() {
        reconciliation.publish_about("Deleted", kind.into_str(), &name).await;
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_with_another_purpose_are_not_read() {
        let wanted = PasswordSecret { name: None, secret_name: Some("alice".into()), key: "password".into() };
        let secret = |kind: &str, labels: serde_json::Value, data: serde_json::Value| -> Secret {
            serde_json::from_value(
                json!({ "type": kind, "metadata": { "name": "alice", "labels": labels }, "data": data }),
            )
            .unwrap()
        };
        let good = json!({ "password": "c2VjcmV0Cg==" });
        for (secret, expected) in [
            (Some(secret("Opaque", json!({}), good.clone())), Ok("secret")),
            (Some(secret("kubernetes.io/basic-auth", json!({}), good.clone())), Ok("secret")),
            // With a byte-order mark and Windows line endings, and in UTF-16, as PowerShell writes it.
            (Some(secret("Opaque", json!({}), json!({ "password": "77u/c2VjcmV0DQo=" }))), Ok("secret")),
            (Some(secret("Opaque", json!({}), json!({ "password": "//5zAGUAYwByAGUAdAANAAoA" }))), Ok("secret")),
            (None, Err("SecretMissing")),
            (Some(secret("Opaque", json!({}), json!({ "other": "eA==" }))), Err("SecretMissing")),
            (Some(secret("Opaque", json!({}), json!({ "password": "Cg==" }))), Err("SecretMissing")),
            (Some(secret("Opaque", json!({}), json!({ "password": "//8=" }))), Err("SecretMissing")),
            (Some(secret("kubernetes.io/service-account-token", json!({}), good.clone())), Err("ForeignSecret")),
            (Some(secret("kubernetes.io/dockerconfigjson", json!({}), good.clone())), Err("ForeignSecret")),
            (Some(secret("kubernetes.io/tls", json!({}), good.clone())), Err("ForeignSecret")),
            (Some(secret("Opaque", json!({ REGISTRY_LABEL: "images" }), good.clone())), Err("ForeignSecret")),
            (Some(secret("Opaque", json!({ ROBOT_LABEL: "nodes" }), good.clone())), Err("ForeignSecret")),
        ] {
            let found = read(&wanted, secret.as_ref());
            assert_eq!(found.as_deref().map_err(|error| error.reason), expected, "{secret:?}");
        }
    }

    #[test]
    fn only_fields_of_the_object_are_compared() {
        let found: Account = serde_json::from_value(json!({
            "name": "ci", "kind": "robot", "description": "ours", "created": "2026-11-28T12:00:00Z", "disabled": false,
            "administrator": false, "groups": ["dev"], "grants": [{ "repositories": "team/**", "role": "pull" }], "hasPassword": false,
        }))
        .unwrap();
        for (change, is_same) in [
            (json!({}), true),
            (json!({ "description": "ours", "disabled": false, "administrator": false, "expires": null }), true),
            (json!({ "groups": ["dev"] }), true),
            (json!({ "grants": [{ "repositories": "team/**", "verbs": ["pull"] }] }), true),
            (json!({ "grants": [{ "repositories": "team/**", "role": "push" }] }), false),
            (json!({ "groups": ["dev", "ops"] }), false),
            (json!({ "disabled": true }), false),
            (json!({ "description": "somebody's" }), false),
            (json!({ "expires": "2027-11-28T12:00:00Z" }), false),
        ] {
            let wanted: ChangeAccountFields = serde_json::from_value(change.clone()).unwrap();
            assert_eq!(matches_settings(&found, &wanted), is_same, "{change}");
        }
    }
}
