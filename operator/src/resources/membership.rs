//! Which team an object acts for if its Registry is in another namespace: the one that has taken its namespace in, with that one's consent.

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt};
use roadstead_api::teams::CONSENT_LABEL_PREFIX;

use super::ReconcileError;
use super::leader_lookup::{self, AdminClientCache, Unavailable};
use crate::crd::RegistryTeam;
use crate::registry::admin_client::AdminClient;
use crate::runtime::operator::Operator;

/// The reason of an object whose namespace belongs to no team of its Registry.
pub const NOT_IN_TEAM: &str = "NotInTeam";

/// The Registry of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegistryRef<'r> {
    pub namespace: &'r str,
    pub name: &'r str,
    /// That of the object.
    pub from: &'r str,
}

impl<'r> RegistryRef<'r> {
    /// `registry` is the field of the spec: `NAME` or `NAMESPACE/NAME`.
    pub fn of(from: &'r str, registry: &'r str) -> Self {
        let (namespace, name) = registry.split_once('/').unwrap_or((from, registry));
        Self { namespace, name, from }
    }

    pub fn is_elsewhere(&self) -> bool {
        self.namespace != self.from
    }

    /// The names become parts of a path of the API server.
    fn check(&self) -> Result<(), ReconcileError> {
        let is_name = |name: &str| {
            name.starts_with(|first: char| first.is_ascii_alphanumeric())
                && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-.".contains(&b))
        };
        if is_name(self.namespace) && is_name(self.name) {
            return Ok(());
        }
        Err(ReconcileError::new("Refused", "spec.registry: write the name of a Registry, or NAMESPACE/NAME"))
    }
}

/// The label by which a Namespace consents to a team of the Registries in `namespace`. Its value is the team.
pub fn consent_label(namespace: &str) -> String {
    format!("{CONSENT_LABEL_PREFIX}{namespace}")
}

/// Connects to the Registry of an object. `serves_teams` says whether the namespace of a team can have objects of its kind.
pub async fn connect(
    operator: &Operator,
    admin_clients: &AdminClientCache,
    registry: RegistryRef<'_>,
    serves_teams: bool,
) -> Result<AdminClient, Unavailable> {
    registry.check().map_err(Unavailable::Gone)?;
    if registry.is_elsewhere() && !serves_teams {
        let message =
            format!("this kind counts only in the namespace of its Registry; apply it in {}", registry.namespace);
        return Err(Unavailable::Gone(ReconcileError::new("Refused", message)));
    }

    let team = if registry.is_elsewhere() { Some(team_of(operator, registry).await?) } else { None };
    Ok(leader_lookup::connect(operator, admin_clients, registry.namespace, registry.name).await?.for_team(team))
}

/// The error does not tell which teams and Registries exist.
pub(super) async fn team_of(operator: &Operator, registry: RegistryRef<'_>) -> Result<String, Unavailable> {
    let RegistryRef { namespace, name, from } = registry;
    let unreadable = |what: &str, error| Unavailable::Temporary(ReconcileError::api(what, &error));
    let label = consent_label(namespace);
    let outside = || {
        let message = format!(
            "the namespace {from} is in no team of the Registry {namespace}/{name}: a RegistryTeam there must name it, and it needs the \
             label {label}=TEAM"
        );
        Unavailable::Gone(ReconcileError::new(NOT_IN_TEAM, message))
    };

    let own = Api::<Namespace>::all(operator.client.clone()).get_opt(from).await;
    let own =
        own.map_err(|error| unreadable("read this namespace (this needs rbac.clusterReads in the chart)", error))?;
    let team =
        own.and_then(|own| own.labels().get(&label).cloned()).filter(|team| !team.is_empty()).ok_or_else(outside)?;

    let found = Api::<RegistryTeam>::namespaced(operator.client.clone(), namespace).get_opt(&team).await;
    let found = found.map_err(|error| unreadable("read the RegistryTeam", error))?;
    let has_member = |found: &RegistryTeam| {
        RegistryRef::of(namespace, &found.spec.registry) == RegistryRef::of(namespace, name)
            && found.status.as_ref().is_some_and(|status| status.namespaces.iter().any(|member| member == from))
    };
    if found.as_ref().is_some_and(has_member) { Ok(team) } else { Err(outside()) }
}
