//! Rotates the CAs and certificates of a registry: takes the next step of a rotation when it is due, and returns the
//! desired Secrets. Pure except for the keys, which are random.

use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use roadstead_protocol::rpc::Role;
use roadstead_protocol::rpc::identity::{IdentityPem, TlsIdentity};
use roadstead_types::digest::sha256_hex;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::crd::Registry;
use crate::kubernetes::names::{Component, Names};
use crate::kubernetes::object::Object;
use crate::nodes::objects::ReportResult;
use crate::registry::build::outliving;
use crate::registry::certificates::ca_rotation::{
    CLIENTS_CA_LIFETIME_DAYS, CertificateAuthority, MAX_CLOCK_SKEW_SECONDS, PEERS_CA_LIFETIME_DAYS,
    REQUESTED_CLIENT_TRUST_SECONDS, RotationFacts, RotationStep, SECONDS_PER_DAY,
};
use crate::registry::certificates::secrets::{self, text};
use crate::registry::certificates::{
    CertificateRequest, CertificateSecret, client_certificate, copies, in_use, issue, peer_certificates,
};
use crate::registry::observe::Observed;

/// The annotation on a Registry that requests new CAs, once for each value.
pub const ROTATE_CA_ANNOTATION: &str = "roadstead.dev/rotate";

/// How many seconds before the expiry of a CA its renewal no longer waits for anything.
const URGENT_RENEWAL_SECONDS: i64 = 7 * SECONDS_PER_DAY;

/// The certificates of a registry.
#[derive(Clone, Debug, Default)]
pub struct Certificates {
    pub objects: Vec<Object>,
    /// The CA certificates for clients, as PEM. `None` means the public CAs.
    pub clients_trust: Option<String>,
    /// Until when the copies of the clients' current CA work, in seconds since the Unix epoch. `None` means that the CA is not the
    /// operator's.
    pub copies_valid_until: Option<i64>,
    /// The identity of the operator for calls to the index nodes.
    pub identity: Option<Arc<TlsIdentity>>,
    /// What a rotation waits for.
    pub waiting: Option<String>,
    /// The messages of the events.
    pub events: Vec<String>,
    /// Errors of one CA. The Secrets of the other one are still built: peers and clients have separate CAs.
    pub failed: Option<String>,
    /// Why the CA certificates of the user are not published: clients keep the previous ones.
    pub unusable_trust: Option<String>,
}

impl Certificates {
    /// Records an error.
    fn record_error<T>(&mut self, result: Result<T, String>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(why) => {
                let before = self.failed.take().map(|before| format!("{before}; ")).unwrap_or_default();
                self.failed = Some(before + &why);
                None
            }
        }
    }
}

/// Takes the next step of each rotation, and issues missing certificates. `service` is the IP address of the Service,
/// which the certificate for clients must include.
pub fn rotate(registry: &Registry, observed: &Observed, service: Option<IpAddr>, now: i64) -> Certificates {
    let names = Names::of(registry);
    let mut certificates = Certificates::default();

    let peers = peer_certificates(registry);
    let authority = rotate_ca(&mut certificates, registry, observed, &names.peers_ca(), "roadstead peers", &peers, now);
    let identity = authority.and_then(|authority| own_identity(&authority, now));
    certificates.identity = certificates.record_error(identity).map(Arc::new);

    if let Some(wanted) = client_certificate(registry, service, &observed.taken_hosts) {
        let authority =
            rotate_ca(&mut certificates, registry, observed, &names.clients_ca(), "roadstead", &[wanted], now);
        if let Some(authority) = certificates.record_error(authority) {
            certificates.clients_trust = Some(authority.trusted_certificates());
            // A paused or invalid Registry does not publish a newer CA.
            let published = published_trust(&names, observed).and_then(|trust| in_use::read(trust.as_bytes()).ok());
            let until = copies::valid_until(&authority, now);
            certificates.copies_valid_until = Some(published.map_or(until, |published| until.min(published.until)));
        }
    } else {
        let trust = observed.secrets.get(&names.tls_of(registry)).map_or(Ok(None), user_trust);
        certificates.clients_trust = trust.unwrap_or_else(|why| {
            certificates.unusable_trust = Some(why);
            published_trust(&names, observed)
        });
    }

    certificates
}

/// The CA certificates in a Secret of a user. `None` means that it has none. Container runtimes would reject the whole
/// configuration of the host if the file contained anything else.
fn user_trust(secret: &Secret) -> Result<Option<String>, String> {
    let Some(trust) = text(secret, "ca.crt").filter(|trust| !trust.trim().is_empty()) else { return Ok(None) };
    let is_valid = |certificate: CertificateDer<'_>| webpki::anchor_from_trusted_cert(&certificate).is_ok();
    let all = CertificateDer::pem_slice_iter(trust.as_bytes()).map(|certificate| certificate.is_ok_and(is_valid));
    let all: Vec<bool> = all.collect();
    if !all.is_empty() && all.iter().all(|is_valid| *is_valid) {
        return Ok(Some(trust));
    }
    let name = secret.name_any();
    Err(format!("could not read ca.crt of the Secret {name}: write certificates in PEM to it, or remove the key"))
}

/// The CA certificates that are currently published for clients.
fn published_trust(names: &Names, observed: &Observed) -> Option<String> {
    let map = observed.json("ConfigMap", &names.ca_config_map())?;
    Some(map.pointer("/data/ca.crt")?.as_str()?.to_owned())
}

/// The Secrets that may be written even if the spec is invalid: those that belong to this Registry and whose CA exists.
pub fn renewable(registry: &Registry, observed: &Observed, objects: &[Object]) -> Vec<Object> {
    let names = Names::of(registry);
    let is_owned = |secret: &Secret| match secret.owner_references() {
        [] => secret.name_any() == names.clients_ca(),
        owners => owners.iter().any(|owner| registry.uid().is_some_and(|uid| owner.uid == uid)),
    };
    let is_renewable = |name: &str| {
        let authority = if [names.clients_ca(), names.tls()].iter().any(|client_secret| client_secret == name) {
            names.clients_ca()
        } else {
            names.peers_ca()
        };
        observed.secrets.get(&authority).is_some_and(is_owned) && observed.secrets.get(name).is_none_or(is_owned)
    };

    objects.iter().filter(|object| is_renewable(&object.name)).cloned().collect()
}

/// The identity with which the operator calls the index nodes of an existing registry.
pub fn identity(registry: &Registry, observed: &Observed, now: i64) -> Result<Arc<TlsIdentity>, String> {
    let name = Names::of(registry).peers_ca();
    let authority = secrets::read_ca(observed.secrets.get(&name))?;
    let authority = authority.ok_or_else(|| format!("the Secret {name} does not exist yet"))?;
    own_identity(&authority, now).map(Arc::new)
}

/// Rotates one CA, and builds the Secrets with its certificates.
fn rotate_ca(
    certificates: &mut Certificates,
    registry: &Registry,
    observed: &Observed,
    name: &str,
    purpose: &str,
    wanted: &[CertificateSecret],
    now: i64,
) -> Result<CertificateAuthority, String> {
    let requested = registry.annotations().get(ROTATE_CA_ANNOTATION).cloned();
    let sign = |error: issue::IssueError| format!("{error:?}");
    let purpose = format!("{purpose} {}/{}", registry.namespace().unwrap_or_default(), registry.name_any());
    let is_for_clients = wanted.iter().any(|wanted| wanted.is_web);
    let days = if is_for_clients { CLIENTS_CA_LIFETIME_DAYS } else { PEERS_CA_LIFETIME_DAYS };

    let mut authority = if let Some(authority) = secrets::read_ca(observed.secrets.get(name))? {
        authority
    } else {
        certificates.events.push(format!("created a CA in the Secret {name}"));
        CertificateAuthority::new(issue::create_ca(&purpose, now, days).map_err(sign)?, requested.clone())
    };

    if is_for_clients && let Some(extended) = copies::extend(&authority, now).map_err(sign)? {
        certificates.events.push(format!("extended the CA in the Secret {name} by ten years, with the same key"));
        authority = extended;
    }

    // After the expiry of the CA, no pod would trust another, so an urgent renewal does not wait for unresponsive pods.
    let latest = authority.current.until - URGENT_RENEWAL_SECONDS;
    let is_urgent = now > latest || now + MAX_CLOCK_SKEW_SECONDS < authority.current.from;
    if is_urgent {
        authority.switch_after = None;
    }

    let wait_for = |is_trust: bool| {
        if is_urgent { Ok(()) } else { all_loaded(registry, observed, wanted, &authority, is_trust) }
    };
    let facts =
        RotationFacts { now, requested: requested.as_deref(), all_trust: wait_for(true), all_show: wait_for(false) };

    match authority.next(&facts) {
        RotationStep::Nothing => {}
        RotationStep::Start => {
            certificates.events.push(format!("created a new CA in the Secret {name}; it signs once all pods trust it"));
            let is_requested = requested.is_some() && requested != authority.asked;
            authority = authority.start_rotation(issue::create_ca(&purpose, now, days).map_err(sign)?, requested);
            if is_for_clients && !is_urgent {
                // Delay the switch, so that clients that do not report to the operator can learn to trust the new CA.
                let switch = if is_requested {
                    now + REQUESTED_CLIENT_TRUST_SECONDS
                } else {
                    copies::switch_time(&authority, now)
                };
                authority.switch_after = Some(switch.min(latest));
            }
        }
        RotationStep::Switch => {
            certificates.events.push(format!("the new CA in the Secret {name} signs now: all pods trust it"));
            authority = authority.switch_signer();
        }
        RotationStep::Finish => {
            certificates
                .events
                .push(format!("removed the old CA from the Secret {name}: its certificates are no longer in use"));
            authority = authority.finish_rotation();
        }
        RotationStep::Wait(why) => certificates.waiting = Some(format!("{name}: {why}")),
    }

    // Clients have copies of their CA, which must also work with a Registry that is created again.
    let secret = secrets::ca_secret(registry, name, &authority).map_err(|error| error.to_string())?;
    certificates.objects.push(if is_for_clients { outliving(secret) } else { secret });
    for wanted in wanted {
        let live = observed.secrets.get(&wanted.secret);
        certificates.objects.push(secrets::certificate_secret(registry, wanted, &authority, live, now).map_err(sign)?);
    }

    Ok(authority)
}

/// Checks that the Secrets are up to date, and that every pod has loaded them: the trusted CA certificates if
/// `is_trust`, else its own certificate.
fn all_loaded(
    registry: &Registry,
    observed: &Observed,
    wanted: &[CertificateSecret],
    authority: &CertificateAuthority,
    is_trust: bool,
) -> Result<(), String> {
    let names = Names::of(registry);
    for wanted in wanted {
        let live = observed.secrets.get(&wanted.secret);
        let live = live.ok_or_else(|| format!("the Secret {} does not exist", wanted.secret))?;

        let trust_file = if wanted.is_web { "ca.crt" } else { "ca.pem" };
        if text(live, trust_file).as_deref() != Some(&authority.trusted_certificates()) {
            return Err(format!("the Secret {} is being written", wanted.secret));
        }
        if !is_trust && secrets::issuer(live).as_ref() != Some(&authority.current.name) {
            return Err(format!("the certificates in {} are being issued", wanted.secret));
        }

        let component = if wanted.secret == names.peers(Component::Index) {
            Component::Index
        } else {
            Component::for_clients(registry)
        };
        if wanted.is_web && is_trust {
            nodes_trust(registry, observed, authority)?;
        }

        for pod in observed.pods_of(&names, component).filter(|pod| is_running(pod)) {
            let pod_name = pod.name_any();
            let file = match (is_trust, wanted.is_web, component) {
                // Clients do not report which CAs they trust. The nodes were checked above.
                (true, true, _) => continue,
                (true, false, _) => ("ca", "ca.pem".to_owned()),
                (false, true, _) => ("tls", "tls.crt".to_owned()),
                (false, false, Component::Index | Component::All) => ("peer", format!("{pod_name}.pem")),
                (false, false, _) => ("peer", "registry.pem".to_owned()),
            };

            let files = observed.loaded.get(&pod_name);
            let expected = text(live, &file.1).map(|text| sha256_hex(text.as_bytes()));
            let loaded = files.and_then(|files| files.get(file.0));
            if expected.is_none() || loaded != expected.as_ref() {
                return Err(format!("the pod {pod_name} has not loaded it"));
            }
        }
    }

    Ok(())
}

/// A pod that does not run yet loads the Secrets when it starts.
fn is_running(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    phase == Some("Running") && pod.metadata.deletion_timestamp.is_none()
}

/// Checks that every configured node trusts the CA.
fn nodes_trust(registry: &Registry, observed: &Observed, authority: &CertificateAuthority) -> Result<(), String> {
    if !registry.spec.configures_nodes() {
        return Ok(());
    }
    let wanted = sha256_hex(authority.trusted_certificates().as_bytes());
    let trusts = |report: &ReportResult| report.as_ref().is_ok_and(|report| !report.ok || report.trust == wanted);
    match observed.reports.iter().find(|(_, report)| !trusts(report)) {
        Some((node, _)) => Err(format!("the node {node} does not trust it")),
        None => Ok(()),
    }
}

/// Issues a certificate to the operator itself. It is not stored.
fn own_identity(authority: &CertificateAuthority, now: i64) -> Result<TlsIdentity, String> {
    let leaf = CertificateRequest {
        file: String::new(),
        hosts: vec!["operator".into()],
        addresses: Vec::new(),
        role: Some(Role::Admin),
    };
    let (issued, _) = issue::issue_certificate(&authority.current, &leaf, now).map_err(|error| format!("{error:?}"))?;

    let pem = IdentityPem {
        certificate: issued.certificate.into_bytes(),
        key: issued.key.into_bytes(),
        ca: authority.trusted_certificates().into_bytes(),
    };
    TlsIdentity::in_memory(&pem).map_err(|error| error.to_string())
}
