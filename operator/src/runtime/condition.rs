//! A condition of any kind of object. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::problem::Problem;
use crate::kubernetes::redact::Redact;
use crate::kubernetes::stable_text::stable_text;

/// A condition without its transition time.
#[derive(Clone, Debug)]
pub struct ConditionDraft {
    pub kind: &'static str,
    pub status: &'static str,
    pub reason: String,
    pub message: String,
}

impl ConditionDraft {
    pub fn new(kind: &'static str, status: &'static str, reason: &str, message: impl Into<String>) -> Self {
        Self { kind, status, reason: reason.into(), message: condition_text(&message.into()) }
    }

    pub fn is(&self, status: &str) -> bool {
        self.status == status
    }

    /// The condition as a problem, for an event.
    pub fn into_problem(self) -> Problem {
        Problem::new(&self.reason, self.message)
    }

    /// Adds the transition time: it only changes with the status.
    pub fn since(self, before: &[Condition], generation: Option<i64>, now: &Time) -> Condition {
        let before = before.iter().find(|condition| condition.type_ == self.kind && condition.status == self.status);
        Condition {
            type_: self.kind.into(),
            status: self.status.into(),
            reason: self.reason,
            message: self.message,
            observed_generation: generation,
            last_transition_time: before
                .map_or_else(|| now.clone(), |condition| condition.last_transition_time.clone()),
        }
    }
}

/// Prepares a message for a condition: removes secrets and volatile parts, and limits its length.
pub fn condition_text(text: &str) -> String {
    let text = stable_text(&Redact::default().text(text));
    if text.len() <= 1024 { text } else { text.chars().take(1000).collect::<String>() + "…" }
}
