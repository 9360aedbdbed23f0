//! Reports the result of a reconciliation as status, events, metrics and logs, and schedules the next one.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::controller::Action;

use super::applied::Outcome;
use super::desired::Desired;
use crate::crd::Registry;
use crate::crd::status::RegistryStatus;
use crate::kubernetes::redact::Redact;
use crate::registry::certificates::in_use;
use crate::registry::controller::{EVENT_ACTION, Reconciler};
use crate::registry::history::LastReconciliation;
use crate::registry::observe::Observed;
use crate::registry::quick_check::{MIN_CHECK_INTERVAL, fingerprint, spec_fingerprint};
use crate::registry::status::problems::problems;
use crate::registry::status::spread::spread;
use crate::registry::status::{Findings, conditions, scanning, status};
use crate::registry::{plan, requeue, secret_refs};
use crate::runtime::clock::now;
use crate::runtime::metrics::Expiry;
use crate::runtime::operator::ControllerError;

impl Desired {
    /// The input for the status, without the problems. Pure.
    fn findings(&self, registry: &Registry, outcome: Outcome) -> Findings<'_> {
        let validated = &self.validated;
        let constraints = &self.constraints;
        let certificates = &validated.certificates;

        let mut plan = self.plan.clone();
        plan.waiting.extend(outcome.step_postponed);

        Findings {
            validation_errors: &validated.problems,
            view: (!registry.spec.is_single()).then_some(&self.view),
            plan,
            failed: outcome.failed,
            step_failed: outcome.step_failed,
            certificates: certificates.failed.clone().map_or_else(|| Ok(certificates.waiting.clone()), Err),
            unusable_trust: certificates.unusable_trust.clone(),
            copies_valid_until: certificates.copies_valid_until,
            certificates_in_use: in_use::in_use(registry, &validated.observed.secrets),
            has_trust: certificates.clients_trust.is_some(),
            may_configure_nodes: constraints.may_configure_nodes(),
            missing_kinds: constraints.missing_kinds.clone(),
            problems: Vec::new(),
            recent_problems: Vec::new(),
            is_changed: outcome.is_changed,
            waits_for_turn: constraints.waits_for_turn.clone(),
            hold: constraints.hold.clone(),
            is_frozen: constraints.is_frozen,
            scanners: outcome.scanners,
            are_mirrors_closed: outcome.are_mirrors_closed,
        }
    }
}

impl Reconciler {
    pub(super) async fn report(
        &self,
        registry: &Registry,
        desired: &Desired,
        outcome: Outcome,
    ) -> Result<Action, ControllerError> {
        let uid = registry.uid().unwrap_or_default();
        let observed = &desired.validated.observed;
        let redact = Redact::with_secrets(observed.secrets.values());
        let found = desired.findings(registry, outcome);
        let problems =
            problems(registry, observed, &found).into_iter().map(|problem| problem.redacted(&redact)).collect();
        let was_degraded = registry.is_condition_true("Degraded");
        let (problems, recent_problems) = self.history.split_by_grace_period(&uid, problems, was_degraded, now());
        let found = Findings { problems, recent_problems, ..found };
        self.send_warnings(registry, observed, &found).await;
        if let Some(error) = found.failed.as_ref().or(found.certificates.as_ref().err()) {
            self.operator.metrics.steps.with_label_values(&["Apply", "failed"]).inc();
            tracing::warn!(
                registry = registry.name_any(),
                namespace = registry.namespace(),
                error = redact.text(error),
                "could not apply the objects of a Registry"
            );
        }

        let status = status(registry, observed, &found, &Time(Timestamp::now())).redacted(&redact);
        let is_ready = is(&status, "Ready");
        if is_ready && !is(&status, "Progressing") && has_current_pods(&found) {
            self.rollouts.finish(&uid);
        }
        self.update_metrics(registry, &found, is_ready);
        let requeue::Delay { min, max, cause } =
            requeue::delay(&found, is_ready).with_unwatched_pods(&status.conditions);
        let written_version = if registry.status.as_ref() == Some(&status) {
            None
        } else {
            self.operator.write_status(registry, &status.without_bootstrap_facts()).await?
        };

        let delay = self.operator.backoff.delay(&uid, cause, min, max, now());
        let secrets: Vec<String> =
            secret_refs::references(&registry.spec).into_iter().map(|reference| reference.name.clone()).collect();
        let last = LastReconciliation {
            next_due: now() + delay,
            checked: now(),
            spec: spec_fingerprint(registry),
            observed: fingerprint(observed, &secrets),
            secrets,
            is_backing_off: !is_ready && delay >= MIN_CHECK_INTERVAL,
            written_version,
        };
        self.history.note_reconciliation(&uid, last, now());
        Ok(Action::requeue(delay))
    }

    /// Sends an event for each problem that was not reported yet.
    async fn send_warnings(&self, registry: &Registry, observed: &Observed, found: &Findings<'_>) {
        let mut problems = found.problems.clone();
        let others = spread(registry, observed).into_iter().chain(scanning::condition(registry, observed, found));
        let others = others.chain(conditions::ca_copies(registry, found, observed.at.as_second()));
        let redact = Redact::with_secrets(observed.secrets.values());
        problems.extend(others.filter(|condition| condition.is("False")).map(|it| it.into_problem().redacted(&redact)));
        self.operator.warn_once(registry, EVENT_ACTION, &problems).await;
    }

    fn update_metrics(&self, registry: &Registry, found: &Findings<'_>, is_ready: bool) {
        let metrics = &self.operator.metrics;
        let namespace = registry.namespace().unwrap_or_default();
        let name = registry.name_any();
        let labels = [namespace.as_str(), name.as_str()];

        metrics.ready.with_label_values(&labels).set(i64::from(is_ready));
        if let Some(view) = found.view {
            let healthy = (0..view.wanted).filter(|ordinal| view.is_healthy_voter(*ordinal)).count();
            metrics.index_wanted.with_label_values(&labels).set(i64::from(view.wanted));
            metrics.index_well.with_label_values(&labels).set(healthy as i64);
            metrics.index_led.with_label_values(&labels).set(i64::from(view.leader().is_some()));
        }

        match found.copies_valid_until {
            Some(until) => metrics.ca_copies_expire.with_label_values(&labels).set(until),
            None => drop(metrics.ca_copies_expire.remove_label_values(&labels)),
        }

        let periods = in_use::validity_by_secret(&found.certificates_in_use).into_iter();
        let expiries = periods
            .map(|(secret, validity)| (secret, Expiry { expires: validity.until, late: validity.renewal_overdue_at() }))
            .collect();
        metrics.certificates(&namespace, &name, &expiries);
    }
}

fn is(status: &RegistryStatus, kind: &str) -> bool {
    status.conditions.iter().any(|condition| condition.type_ == kind && condition.status == "True")
}

/// Whether all pods of the index are ready and have the current template.
fn has_current_pods(found: &Findings<'_>) -> bool {
    let Some(view) = found.view else { return true };
    let is_current = |pod: &plan::Pod| pod.ready && pod.template.as_ref() == Some(&view.template);
    view.pods.iter().all(is_current)
}
