//! Describes a change of accounts or policies for the reader of the audit log. The log stores the change itself, and the description is
//! made when the log is read. Pure.

use crate::grants::GrantBody;
use crate::mirrors::MirrorBody;
use crate::quotas::QuotaBody;
use crate::replications::ReplicationBody;
use crate::retention::RetentionBody;
use crate::teams::TeamBody;
use crate::webhooks::WebhookBody;
use roadstead_protocol::access::issuer::Issuer;
use roadstead_protocol::access::messages::{AccessChange, AccountExpiry, PutAccount, PutToken};
use roadstead_protocol::access::policy::Grant;
use roadstead_protocol::resource::{ReplicationChange, ResourceChange};
use roadstead_types::time;
use roadstead_types::time::Time;

/// Describes what a change did. `None` if the action and the subject of the record already say everything.
pub fn describe_change(change: &AccessChange) -> Option<String> {
    let details: Vec<String> = match change {
        AccessChange::PutAccount(put) => account(put),
        AccessChange::PutToken(put) => token(put),
        AccessChange::SetPassword { password, .. } => {
            vec![if password.is_some() { "new password" } else { "password removed" }.to_owned()]
        }
        AccessChange::DeleteToken { id, .. } => vec![format!("token {id}")],
        AccessChange::ChangeGroup { add, remove, .. } => [("added", add), ("removed", remove)]
            .into_iter()
            .filter(|(_, names)| !names.is_empty())
            .map(|(what, names)| format!("{what} {}", names.join(", ")))
            .collect(),
        AccessChange::PutPolicy { policy, .. } => vec![json(policy)],
        AccessChange::EditPolicy(edit) => edit.after.iter().map(json).collect(),
        AccessChange::PutQuota { quota, .. } => {
            let repositories = quota.repositories.as_str().to_owned();
            vec![json(&QuotaBody { repositories, bytes: quota.bytes, tags: quota.tags })]
        }
        AccessChange::PutIssuer { issuer, .. } => {
            // Not confidential, since `/api/v1/login` returns it, but readers would take it for a leaked secret.
            let client_secret = issuer.client_secret.as_ref().map(|_| "(hidden)".to_owned());
            vec![json(&Issuer { client_secret, ..issuer.clone() })]
        }
        AccessChange::SetManagedBy(set) => {
            vec![format!("{}: {}", set.kind, set.by.as_ref().map_or("no object", |by| &by.object))]
        }
        AccessChange::PutMirror { mirror, managed_by, .. } => {
            vec![format!("by {managed_by}"), json(&MirrorBody::of(mirror))]
        }
        AccessChange::DeleteMirror { managed_by, .. } => vec![format!("by {managed_by}")],
        AccessChange::PutTeam { team, .. } => vec![json(&TeamBody::of(team))],
        AccessChange::Resource(change) => resource(change).into_iter().collect(),
        AccessChange::CreateSetupToken { expires, .. } => vec![format!("expires {}", time::rfc3339(*expires))],
        AccessChange::DeleteAccount { .. }
        | AccessChange::RecordTokenUse { .. }
        | AccessChange::DeletePolicy { .. }
        | AccessChange::DeleteQuota { .. }
        | AccessChange::DeleteIssuer { .. }
        | AccessChange::DeleteTeam { .. }
        | AccessChange::PutKey { .. }
        | AccessChange::CreateFirstAdmin { .. }
        | AccessChange::PutSession(_)
        | AccessChange::RenewSession { .. }
        | AccessChange::DeleteSession { .. }
        | AccessChange::SuspendExternalUser { .. }
        | AccessChange::DeleteExternalUser { .. } => Vec::new(),
    };

    (!details.is_empty()).then(|| details.join("; "))
}

fn resource(change: &ResourceChange) -> Option<String> {
    match change {
        ResourceChange::PutRetention { retention, .. } => Some(json(&RetentionBody::of(retention))),
        ResourceChange::ConfirmRetention { repository, .. } => repository.as_ref().map(|name| format!("only {name}")),
        ResourceChange::PutWebhook { webhook, .. } => {
            Some(format!("to {}; {}", webhook.receiver, json(&WebhookBody::of(webhook))))
        }
        ResourceChange::Describe { text, .. } => Some(format!("{text:?}")),
        ResourceChange::Deprecate { tags, text, .. } => Some(format!("{tags}: {text:?}")),
        ResourceChange::PutResource { resource, .. } => Some(resource.spec.clone()),
        ResourceChange::Replication { change, .. } => match change {
            ReplicationChange::Put(replication) => Some(json(&ReplicationBody::of(replication))),
            ReplicationChange::Request { task, accepts_missing: true } => Some(format!("{task} --accept-missing")),
            ReplicationChange::Request { task, .. } => Some(task.to_string()),
            ReplicationChange::AcceptSource => Some("sync --accept-source".into()),
            ReplicationChange::Detach => Some("finish --force".into()),
            ReplicationChange::Delete => None,
        },
        ResourceChange::DeleteRetention { .. }
        | ResourceChange::DeleteResource { .. }
        | ResourceChange::DeleteWebhook { .. }
        | ResourceChange::ResendWebhook { .. } => None,
    }
}

/// Describes only the fields that the request set.
fn account(put: &PutAccount) -> Vec<String> {
    let is = |what: &str, is: bool| if is { what.to_owned() } else { format!("not {what}") };
    let first = put.is_new.then(|| format!("new {}", put.kind.into_str()));
    let rest = [
        put.password.as_ref().filter(|_| put.is_new).map(|_| "with a password".to_owned()),
        put.is_administrator.map(|value| is("administrator", value)),
        put.is_scanner.map(|value| is("scanner", value)),
        put.is_second_site.map(|value| is("second site", value)),
        put.is_disabled.map(|value| is("disabled", value)),
        put.expires.map(|ends| match ends {
            AccountExpiry::Never => "does not expire".to_owned(),
            AccountExpiry::At(time) => expiry(time),
        }),
        put.groups.as_ref().map(|groups| match groups.len() {
            0 => "in no group".to_owned(),
            _ => format!("groups {}", groups.iter().cloned().collect::<Vec<_>>().join(", ")),
        }),
        put.grants.as_deref().map(|grants| format!("may {}", describe_grants(grants))),
        put.description.as_ref().map(|text| format!("description {text:?}")),
    ];

    first.into_iter().chain(rest.into_iter().flatten()).collect()
}

fn token(put: &PutToken) -> Vec<String> {
    let first = format!("token {}", put.id);
    let rest = [
        put.expires.map(expiry),
        put.limits.as_deref().map(|limits| format!("limited to {}", describe_grants(limits))),
        put.keep.map(|keep| format!("older tokens kept: {keep}")),
        (!put.description.is_empty()).then(|| format!("description {:?}", put.description)),
    ];
    std::iter::once(first).chain(rest.into_iter().flatten()).collect()
}

fn expiry(time: Time) -> String {
    format!("expires {}", time::rfc3339(time))
}

fn describe_grants(grants: &[Grant]) -> String {
    let grant = |grant: &Grant| {
        let body = GrantBody::of(grant);
        format!("{} {}", body.role_or_verbs("+"), body.repositories)
    };
    if grants.is_empty() { "nothing".to_owned() } else { grants.iter().map(grant).collect::<Vec<_>>().join(", ") }
}

/// The document as `roadstead policy apply`, `issuer apply` and the API accept it.
fn json(document: &impl serde::Serialize) -> String {
    serde_json::to_string(document).unwrap_or_default() // cannot fail: the document was read from JSON
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use roadstead_protocol::access::messages::AccountKind;
    use roadstead_protocol::access::policy::{Role, Verb, Verbs};

    fn grant(verbs: Verbs) -> Grant {
        Grant { repositories: "team/**".parse().unwrap(), verbs }
    }

    #[test]
    fn an_account_change_lists_only_the_fields_that_were_set() {
        let nothing = PutAccount::of("ci", AccountKind::Robot, false);
        let describe = |put| describe_change(&AccessChange::PutAccount(put));
        assert_eq!(describe(nothing.clone()), None);
        assert_eq!(describe(PutAccount { is_administrator: Some(true), ..nothing.clone() }).unwrap(), "administrator");
        let new = PutAccount {
            is_new: true,
            is_disabled: Some(false),
            expires: Some(AccountExpiry::At(Time(0))),
            grants: Some(vec![grant(Role::Push.verbs()), grant(Verbs::of([Verb::Pull, Verb::Delete]))]),
            description: Some("a \"build\"".into()),
            ..nothing
        };
        assert_eq!(
            describe(new).unwrap(),
            "new robot; not disabled; expires 1970-01-01T00:00:00Z; may push team/**, pull+delete team/**; description \"a \\\"build\\\"\""
        );
    }

    #[test]
    fn a_token_change_names_the_token_and_a_group_change_the_members() {
        let token = PutToken {
            id: "0123".into(),
            account: "ci".into(),
            hash: Bytes::new(),
            description: String::new(),
            expires: None,
            limits: Some(vec![]),
            keep: Some(1),
        };
        assert_eq!(
            describe_change(&AccessChange::PutToken(token)).unwrap(),
            "token 0123; limited to nothing; older tokens kept: 1"
        );
        let group = |add: &[&str], remove: &[&str]| {
            let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
            describe_change(&AccessChange::ChangeGroup { group: "dev".into(), add: names(add), remove: names(remove) })
                .unwrap()
        };
        assert_eq!(group(&["a", "b"], &[]), "added a, b");
        assert_eq!(group(&["a"], &["b"]), "added a; removed b");
    }
}
