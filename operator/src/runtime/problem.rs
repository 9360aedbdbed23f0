//! Problems with objects. Decides when two problems are the same, so that each is reported once. Pure.

use std::time::Duration;

use crate::kubernetes::redact::Redact;
use crate::kubernetes::stable_text::stable_text;

/// A problem with an object, as a condition and an event report it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The reason of a condition or event: one CamelCase word.
    pub reason: String,
    pub message: String,
    /// Problems with the same identity are the same problem. It leaves out numbers that change all the time.
    pub(crate) identity: String,
    /// The problem is reported only after it has lasted this long, since some problems resolve themselves.
    pub(crate) grace_period: Duration,
}

impl Problem {
    /// A problem that is identified by its reason and message.
    pub fn new(reason: &str, message: impl Into<String>) -> Self {
        let message = stable_text(&message.into());
        Self { reason: reason.into(), identity: format!("{reason} {message}"), message, grace_period: Duration::ZERO }
    }

    /// A problem that is identified by its reason alone.
    pub fn of_reason(reason: &str, message: impl Into<String>) -> Self {
        Self { identity: reason.into(), ..Self::new(reason, message) }
    }

    /// A problem that is identified by its reason, and by its message without numbers.
    pub fn of_error(reason: &str, message: &str) -> Self {
        Self::without_numbers(reason, "", message, message)
    }

    /// A problem that is identified by its reason, `what`, and `why` without its numbers.
    pub fn without_numbers(reason: &str, what: &str, why: &str, message: impl Into<String>) -> Self {
        let identity = format!("{reason} {what} {}", without_numbers(&stable_text(why)));
        Self { identity, ..Self::new(reason, message) }
    }

    /// The problem without secrets in its message.
    #[must_use]
    pub fn redacted(self, redact: &Redact) -> Self {
        Self { message: redact.text(&self.message), ..self }
    }

    #[must_use]
    pub fn with_grace_period(self, grace_period: Duration) -> Self {
        Self { grace_period, ..self }
    }
}

pub(super) fn without_numbers(text: &str) -> String {
    text.split(|char: char| char.is_ascii_digit()).filter(|part| !part.is_empty()).collect::<Vec<_>>().join("#")
}
