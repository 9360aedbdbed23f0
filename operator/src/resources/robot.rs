//! Reconciles a RegistryRobot: a robot account with tokens, and the Secrets with which pods pull images.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Namespace, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::{Api, ResourceExt};
use roadstead_api::accounts::{ChangeAccountFields, NewAccount};
use roadstead_api::grants::{GrantBody, added_grants};
use roadstead_api::tokens::{CreateToken, DeleteToken, ListTokens, NewToken, Token};
use roadstead_protocol::access::messages::AccountKind::Robot;

use super::document::{check_patterns, refused};
use super::pull_secret::{self, DesiredPullSecret};
use super::reconcile::Reconciliation;
use super::token_rotation::{self, ROTATE_ANNOTATION, TokenAction, TokenState};
use super::{AccessResource, ReconcileError, Reconciled, shared_token, user};
use crate::crd::robot::{Grant, PullSecret, RobotToken, SecretLocation};
use crate::crd::{RegistryRobot, RegistryRobotStatus};
use crate::registry::admin_client::AdminClient;

impl AccessResource for RegistryRobot {
    type Status = RegistryRobotStatus;
    const KIND: &str = "robots";
    const SERVES_TEAMS: bool = true;

    fn registry(&self) -> &str {
        &self.spec.registry
    }

    fn status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn name_in_registry(&self) -> String {
        self.robot_name()
    }

    async fn apply(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let name = reconciliation.name();
        if reconciliation.is_of_team() {
            check_for_team(reconciliation.object).map_err(refused)?;
        }
        let fields = fields(reconciliation.object, &reconciliation.title()).map_err(refused)?;
        let existing = user::find_account(reconciliation, admin_client, Robot, &name, &fields).await?;

        let stored = existing.as_ref().map_or(&[][..], |existing| &existing.grants);
        check_patterns(admin_client, added_grants(fields.grants.as_deref().unwrap_or_default(), stored).as_slice())?;

        if let Some(existing) = existing {
            user::update_account(reconciliation, admin_client, Robot, &existing, &fields).await?;
        } else {
            let new = NewAccount { name: name.clone(), password: None, change: fields };
            user::create_account(reconciliation, admin_client, Robot, &new).await?;
        }
        TokenRotation { reconciliation, admin_client, name }.reconcile().await
    }

    async fn apply_without_registry(reconciliation: &mut Reconciliation<'_, Self>) -> Result<(), ReconcileError> {
        // Unwanted pull secrets are deleted, but no new ones are created.
        let Some(wanted) = reconciliation.object.spec.pull_secret.clone() else {
            return merge_errors(delete_pull_secrets(reconciliation, |_| true).await);
        };
        let secret = reconciliation.object.pull_secret_name(&wanted);
        target_namespaces(reconciliation, &wanted, &secret).await;
        Ok(())
    }

    async fn remove(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: Option<&AdminClient>,
    ) -> Result<(), ReconcileError> {
        merge_errors(delete_pull_secrets(reconciliation, |_| true).await)?;
        user::delete_account(reconciliation, admin_client, Robot).await
    }
}

/// The robot of a team keeps its Secrets to its own namespace. Pure.
fn check_for_team(robot: &RegistryRobot) -> Result<(), &'static str> {
    let mut namespaces = robot.spec.pull_secret.iter().flat_map(|wanted| &wanted.namespaces);
    if namespaces.any(|namespace| Some(namespace) != robot.metadata.namespace.as_ref()) {
        return Err(
            "spec.pullSecret.namespaces: the robot of a team has its Secret only in its own namespace; remove the field",
        );
    }
    if robot.spec.token_secret.is_some() {
        return Err(
            "spec.tokenSecret: only a robot in the namespace of the Registry can bring its own token; remove the field",
        );
    }
    if robot.spec.grants.is_empty() {
        return Err("spec.grants: the robot of a team needs a grant on the repositories of that team");
    }
    Ok(())
}

/// The desired settings of the account.
fn fields(robot: &RegistryRobot, title: &str) -> Result<ChangeAccountFields, String> {
    let grants: Vec<Grant> = robot.spec.grants.iter().flat_map(Grant::split).collect();
    let grants = serde_json::to_value(grants).map_err(|error| error.to_string())?;
    let grants: Vec<GrantBody> = serde_json::from_value(grants).map_err(|error| error.to_string())?;
    roadstead_api::grants::grants(&grants)?;
    Ok(ChangeAccountFields {
        description: Some(title.to_owned()),
        disabled: Some(robot.spec.disabled),
        expires: Some(None),
        grants: Some(grants),
        ..ChangeAccountFields::default()
    })
}

/// Merges all errors into one, with the reason of the first.
pub(super) fn merge_errors(errors: Vec<ReconcileError>) -> Result<(), ReconcileError> {
    let Some(reason) = errors.first().map(|error| error.reason) else { return Ok(()) };
    let messages: Vec<String> = errors.into_iter().map(|error| error.message).collect();
    Err(ReconcileError::new(reason, messages.join("; ")))
}

/// Deletes unwanted pull secrets. A failure does not prevent the deletion of the others.
async fn delete_pull_secrets(
    reconciliation: &mut Reconciliation<'_, RegistryRobot>,
    is_unwanted: impl Fn(&SecretLocation) -> bool,
) -> Vec<ReconcileError> {
    let owner = owner_id(reconciliation.object);
    let mut errors = Vec::new();
    for location in reconciliation.status.secrets.clone().into_iter().filter(is_unwanted) {
        match pull_secret::remove(&reconciliation.operator.client, &location.namespace, &location.name, &owner).await {
            Ok(was_there) => {
                if was_there {
                    report_write(reconciliation, "Deleted", &location.namespace, &location.name).await;
                }
                reconciliation.status.secrets.retain(|recorded| *recorded != location);
                // Its readers know the token. Without a record, all tokens of pull secrets are replaced or deleted.
                if reconciliation.object.spec.token_secret.is_none() {
                    reconciliation.status.token = None;
                }
            }
            Err(error) => errors.push(error),
        }
    }
    errors
}

/// The value of the annotation that marks the pull secrets of this robot.
fn owner_id(robot: &RegistryRobot) -> String {
    format!("{}/{}/{}", robot.namespace().unwrap_or_default(), robot.name_any(), robot.uid().unwrap_or_default())
}

/// Counts a change of a pull secret, and publishes an event.
async fn report_write(reconciliation: &Reconciliation<'_, RegistryRobot>, reason: &str, namespace: &str, name: &str) {
    reconciliation.operator.metrics.writes.with_label_values(&["Secret"]).inc();
    reconciliation.publish_change(reason, &format!("the Secret {name} in {namespace}")).await;
}

/// A namespace that should and may have the pull secret, and the Secret that it has now.
type TargetNamespace = (String, Option<Secret>);

/// Finds the namespaces that should and may have the pull secret, and the problems of the others. Deletes the Secret
/// from namespaces that have withdrawn their consent.
async fn target_namespaces(
    reconciliation: &mut Reconciliation<'_, RegistryRobot>,
    wanted: &PullSecret,
    secret: &str,
) -> (Vec<TargetNamespace>, Vec<ReconcileError>) {
    let own = reconciliation.namespace();
    let namespaces = if wanted.namespaces.is_empty() || reconciliation.is_of_team() {
        vec![own.clone()]
    } else {
        wanted.namespaces.clone()
    };

    let mut targets = Vec::new();
    let mut errors = Vec::new();
    let mut refused = Vec::new();
    for namespace in &namespaces {
        match existing_secret(reconciliation, &own, namespace, secret).await {
            Ok(live) => targets.push((namespace.clone(), live)),
            Err(error) => {
                refused.extend(["NoConsent", "NamespaceMissing"].contains(&error.reason).then(|| namespace.clone()));
                errors.push(error);
            }
        }
    }

    let is_unwanted = |location: &SecretLocation| {
        location.name != secret || !namespaces.contains(&location.namespace) || refused.contains(&location.namespace)
    };
    errors.extend(delete_pull_secrets(reconciliation, is_unwanted).await);
    (targets, errors)
}

/// Records the locations of the pull secret, so that it can be deleted with the robot.
async fn record_locations(
    reconciliation: &mut Reconciliation<'_, RegistryRobot>,
    targets: &[TargetNamespace],
    secret: &str,
) -> Result<(), ReconcileError> {
    for (namespace, _) in targets {
        let location = SecretLocation { namespace: namespace.clone(), name: secret.to_owned() };
        if !reconciliation.status.secrets.contains(&location) {
            reconciliation.status.secrets.push(location);
        }
    }
    reconciliation.status.secrets.sort();
    reconciliation.save_status().await
}

/// The Secret of this name in a namespace, if the robot may use the name there.
async fn existing_secret(
    reconciliation: &Reconciliation<'_, RegistryRobot>,
    robot_namespace: &str,
    namespace: &str,
    secret: &str,
) -> Result<Option<Secret>, ReconcileError> {
    let client = &reconciliation.operator.client;
    if namespace != robot_namespace {
        let found = Api::<Namespace>::all(client.clone()).get_opt(namespace).await;
        let found = found.map_err(|error| {
            let unreadable =
                ReconcileError::api(&format!("read the namespace {namespace} to check its consent"), &error);
            ReconcileError {
                message: format!("{} (this needs rbac.clusterReads in the chart)", unreadable.message),
                ..unreadable
            }
        })?;
        pull_secret::check_consent(robot_namespace, namespace, found.as_ref())?;
    }

    let live = pull_secret::read(client, namespace, secret).await?;
    if live.as_ref().is_some_and(|live| !pull_secret::belongs_to(live, &owner_id(reconciliation.object))) {
        let message = format!(
            "the Secret {secret} in {namespace} does not belong to this robot: delete it, or set another spec.pullSecret.name"
        );
        return Err(ReconcileError::new("SecretTaken", message));
    }

    Ok(live)
}

/// The tokens of a robot and their Secrets.
struct TokenRotation<'a, 'w> {
    reconciliation: &'a mut Reconciliation<'w, RegistryRobot>,
    admin_client: &'a AdminClient,
    /// The name of the account.
    name: String,
}

impl TokenRotation<'_, '_> {
    async fn reconcile(mut self) -> Result<Reconciled, ReconcileError> {
        let Some(wanted) = self.reconciliation.object.spec.pull_secret.clone() else {
            merge_errors(delete_pull_secrets(self.reconciliation, |_| true).await)?;
            // Only delete the tokens for pull secrets. Users may have issued other tokens.
            if self.shared_token().await?.is_none() {
                self.reconciliation.status.token = None;
                self.delete_other_tokens(&self.tokens().await?, &[]).await?;
            }
            return Ok(Reconciled::new(format!("the robot {} matches this object", self.name)));
        };

        let period = token_rotation::parse_period(&wanted.rotate).ok_or_else(|| {
            refused(format!(
                "spec.pullSecret.rotate: {:?} is not a duration from 10m to 365d; write it as 12h or 7d",
                wanted.rotate
            ))
        })?;

        let secret = self.reconciliation.object.pull_secret_name(&wanted);
        let (targets, mut errors) = target_namespaces(self.reconciliation, &wanted, &secret).await;
        record_locations(self.reconciliation, &targets, &secret).await?;

        let mut requeue_after = super::MAX_RESYNC_INTERVAL;
        if let Some(token) = self.shared_token().await? {
            errors.extend(self.write_pull_secrets(&targets, &secret, &token, Timestamp::MAX).await.1);
        } else if !targets.is_empty() {
            let failures = self.refresh_token(&targets, &secret, period).await?;
            errors.extend(failures);
            if let Some(token) = &self.reconciliation.status.token {
                let seconds_left =
                    token_rotation::rotation_time(token.issued.0, period).as_second() - Timestamp::now().as_second();
                requeue_after = requeue_after.min(Duration::from_secs(seconds_left.max(1).unsigned_abs()));
            }
        } else if self.reconciliation.status.token.is_none() || self.reconciliation.status.secrets.is_empty() {
            self.reconciliation.status.token = None;
            self.delete_other_tokens(&self.tokens().await?, &[]).await?;
        }
        merge_errors(errors)?;

        let namespaces: Vec<&str> = targets.iter().map(|(namespace, _)| namespace.as_str()).collect();
        let message =
            format!("the robot {} matches this object, and its pull secret is in {}", self.name, namespaces.join(", "));
        Ok(Reconciled { message, requeue_after })
    }

    /// Makes the token of `spec.tokenSecret` valid. The one before it stays so, since two sites do not change at the same moment.
    async fn shared_token(&mut self) -> Result<Option<String>, ReconcileError> {
        let Some(name) = &self.reconciliation.object.spec.token_secret else { return Ok(None) };
        let secret = self.reconciliation.secret(name).await?;
        let token = shared_token::read(&self.name, name, secret.as_ref())?;
        let valid = self.admin_client.call(ListTokens { kind: Robot, name: self.name.clone() }).await?;
        if valid.is_none_or(|valid| valid.tokens.iter().all(|known| known.id != token.id)) {
            let new =
                NewToken { description: self.reconciliation.title(), token: Some(token.text()), ..NewToken::default() };
            self.admin_client.send(CreateToken { kind: Robot, name: self.name.clone() }, &new).await?;
        }

        let previous = self.reconciliation.status.token.as_ref().map(|recorded| recorded.id.clone());
        if previous.as_ref() != Some(&token.id) {
            let issued = Time(Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default());
            let sum = token_rotation::token_checksum(&token.text());
            self.reconciliation.status.token =
                Some(RobotToken { id: token.id.clone(), issued, sum, previous, asked: None });
        }

        // Also without a change: a restored index may have older tokens.
        let previous = self.reconciliation.status.token.as_ref().and_then(|recorded| recorded.previous.clone());
        let kept: Vec<_> = previous.into_iter().chain([token.id.clone()]).collect();
        self.delete_other_tokens(&self.tokens().await?, &kept).await?;
        Ok(Some(token.text()))
    }

    /// Makes sure that all pull secrets have a fresh token. Returns the failures of individual namespaces.
    async fn refresh_token(
        &mut self,
        targets: &[TargetNamespace],
        secret: &str,
        period: Duration,
    ) -> Result<Vec<ReconcileError>, ReconcileError> {
        let tokens = self.tokens().await?;
        let valid: Vec<String> = tokens.iter().map(|token| token.id.clone()).collect();
        let in_secrets: Vec<String> =
            targets.iter().filter_map(|(_, live)| live.as_ref().and_then(pull_secret::token_in)).collect();

        let requested = self.reconciliation.object.annotations().get(ROTATE_ANNOTATION).cloned();
        let recorded = self.reconciliation.status.token.clone();
        // In full seconds, as the API server stores it.
        let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default();
        let state = TokenState {
            recorded: recorded.as_ref(),
            valid: &valid,
            in_secrets: &in_secrets,
            period,
            requested: requested.as_deref(),
            now,
        };

        match state.next() {
            TokenAction::Keep { token, until } => {
                let (_, errors) = self.write_pull_secrets(targets, secret, &token, until).await;
                let kept = recorded.map(|token| [Some(token.id), token.previous]).unwrap_or_default();
                self.delete_other_tokens(&tokens, &kept.into_iter().flatten().collect::<Vec<_>>()).await?;
                Ok(errors)
            }
            TokenAction::Issue(why) => {
                let request = CreateToken { kind: Robot, name: self.name.clone() };
                let new = NewToken { description: self.reconciliation.title(), ..NewToken::default() };
                let issued = self.admin_client.send(request, &new).await?;

                let (written, errors) = self
                    .write_pull_secrets(targets, secret, &issued.token, token_rotation::rotation_time(now, period))
                    .await;
                if written == 0 {
                    // No Secret has the token, so the previous one must stay valid.
                    self.admin_client.call(DeleteToken { kind: Robot, name: self.name.clone(), id: issued.id }).await?;
                    return Ok(errors);
                }

                let previous = recorded.map(|token| token.id).filter(|id| valid.contains(id));
                let kept: Vec<String> = previous.iter().cloned().collect();
                let sum = token_rotation::token_checksum(&issued.token);
                self.reconciliation.status.token =
                    Some(RobotToken { id: issued.id, issued: Time(now), sum, previous, asked: requested });
                self.reconciliation.save_status().await?;
                self.reconciliation
                    .publish_change("TokenIssued", &format!("a token of the robot {}: {why}", self.name))
                    .await;

                // All older tokens become invalid now.
                self.delete_other_tokens(&tokens, &kept).await?;
                Ok(errors)
            }
        }
    }

    /// Writes a token into all pull secrets. Returns how many were written.
    async fn write_pull_secrets(
        &self,
        targets: &[TargetNamespace],
        secret: &str,
        token: &str,
        until: Timestamp,
    ) -> (usize, Vec<ReconcileError>) {
        let wanted = DesiredPullSecret {
            name: secret.to_owned(),
            robot: self.reconciliation.object.name_any(),
            owner: owner_id(self.reconciliation.object),
            config: pull_secret::docker_config(&self.admin_client.hostname, &self.name, token),
            until,
        };

        let mut written = 0;
        let mut errors = Vec::new();
        for (namespace, live) in targets {
            match wanted.apply(&self.reconciliation.operator.client, namespace, live.as_ref()).await {
                Ok(change) => {
                    written += 1;
                    if let Some(reason) = change {
                        report_write(self.reconciliation, reason, namespace, secret).await;
                    }
                }
                Err(error) => errors.push(error),
            }
        }

        (written, errors)
    }

    /// The tokens that were issued for pull secrets.
    async fn tokens(&self) -> Result<Vec<Token>, ReconcileError> {
        let tokens = self.admin_client.call(ListTokens { kind: Robot, name: self.name.clone() }).await?;
        let mut tokens = tokens.map(|tokens| tokens.tokens).unwrap_or_default();
        tokens.retain(|token| token.description == self.reconciliation.title());
        Ok(tokens)
    }

    /// Deletes all other tokens.
    async fn delete_other_tokens(&self, tokens: &[Token], kept: &[String]) -> Result<(), ReconcileError> {
        for token in tokens.iter().filter(|token| !kept.contains(&token.id)) {
            self.admin_client.call(DeleteToken { kind: Robot, name: self.name.clone(), id: token.id.clone() }).await?;
        }
        Ok(())
    }
}
