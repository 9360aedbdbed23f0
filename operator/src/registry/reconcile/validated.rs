//! Validates the spec, and determines the desired certificates. Pure except for the keys of new certificates.

use k8s_openapi::jiff::Timestamp;

use crate::crd::Registry;
use crate::kubernetes::names::Names;
use crate::registry::certificates::rotation::{self, Certificates};
use crate::registry::encryption_key::EncryptionKey;
use crate::registry::observe::Observed;
use crate::registry::validate::{ValidationError, shared_volume, validate};

/// The observed state, the problems of the spec, and the desired certificates.
pub(super) struct Validated {
    pub observed: Observed,
    pub problems: Vec<ValidationError>,
    pub certificates: Certificates,
    /// `None` if it is one of the problems.
    pub encryption_key: Option<EncryptionKey>,
}

impl Validated {
    pub fn new(registry: &Registry, observed: Observed, now: Timestamp) -> Self {
        let mut problems = validate(registry, &observed.secrets);
        problems.extend(observed.shared_claim.as_deref().and_then(shared_volume::validate_claim));

        let encryption_key = EncryptionKey::of(registry, &observed.secrets)
            .map_err(|message| problems.push(ValidationError { reason: "SecretMissing", message }))
            .ok();

        let service = observed.service_address(&Names::of(registry));
        let certificates = rotation::rotate(registry, &observed, service, now.as_second());
        Self { observed, problems, certificates, encryption_key }
    }

    /// Whether the objects may be applied. Otherwise, only the certificates are renewed.
    pub fn is_valid(&self) -> bool {
        self.problems.is_empty() && self.certificates.failed.is_none()
    }
}
