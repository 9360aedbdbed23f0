//! The certificates that the operator issues for a registry: peer certificates for its pods, and the certificate that
//! clients see. Each of the two has its own CA. A CA is rotated in steps, so that no peer ever meets a certificate that
//! it does not trust yet.
//!
//! [`ca_rotation`] decides the next step, [`issue`] creates keys and certificates, [`secrets`] builds the Secrets,
//! [`in_use`] checks the certificates in use, and [`copies`] the copies of the clients' CA.

pub mod ca_rotation;
pub mod copies;
pub mod in_use;
pub mod issue;
pub mod rotation;
pub mod secrets;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use crate::crd::Registry;
use crate::kubernetes::names::{Component, MAX_INDEX_NODES, Names};
use crate::registry::hostnames::{TakenHost, certified_hosts};

/// A certificate to issue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateRequest {
    /// The name of its files, without `.pem`.
    pub file: String,
    /// The host names and IP addresses that it is valid for.
    pub hosts: Vec<String>,
    pub addresses: Vec<IpAddr>,
    /// The role of its owner as a peer.
    pub role: Option<roadstead_protocol::rpc::Role>,
}

/// A Secret with certificates of one CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateSecret {
    pub secret: String,
    pub leaves: Vec<CertificateRequest>,
    /// Whether it is a server certificate for clients, in a Secret of type `kubernetes.io/tls`.
    pub is_web: bool,
}

/// The certificates for connections between peers. The only peer of a single pod is the operator.
pub fn peer_certificates(registry: &Registry) -> Vec<CertificateSecret> {
    use roadstead_protocol::rpc::Role;

    let names = Names::of(registry);
    let leaf = |file: String, host: String, role| CertificateRequest {
        file,
        hosts: vec![host],
        addresses: Vec::new(),
        role: Some(role),
    };

    if registry.spec.is_single() {
        let pod = leaf(names.pod(registry, 0), names.host(registry, 0), Role::Index);
        return vec![CertificateSecret { secret: names.peers(Component::All), leaves: vec![pod], is_web: false }];
    }

    let nodes = (0..MAX_INDEX_NODES)
        .map(|ordinal| leaf(names.pod(registry, ordinal), names.host(registry, ordinal), Role::Index))
        .collect();
    let processes = vec![leaf("registry".into(), "registry".into(), Role::Registry)];
    vec![
        CertificateSecret { secret: names.peers(Component::Index), leaves: nodes, is_web: false },
        CertificateSecret { secret: names.peers(Component::Registry), leaves: processes, is_web: false },
    ]
}

/// The certificate that clients see, if the operator issues it. It is valid for the host name, the names of the
/// Service, and the IP address of the Service: Kubernetes nodes connect to that address, since they cannot resolve the
/// cluster's names. It is also valid for localhost, where `kubectl port-forward` listens.
pub fn client_certificate(
    registry: &Registry,
    service: Option<IpAddr>,
    taken: &[TakenHost],
) -> Option<CertificateSecret> {
    if !registry.spec.issues_certificate() {
        return None;
    }
    let names = Names::of(registry);
    let mut hosts = certified_hosts(&registry.spec, taken);
    hosts.extend(names.service_hosts());
    hosts.push("localhost".into());
    hosts.dedup();
    let addresses = service.into_iter().chain([IpAddr::from([127, 0, 0, 1])]).collect();
    let leaf = CertificateRequest { file: "tls".into(), hosts, addresses, role: None };
    Some(CertificateSecret { secret: names.tls(), leaves: vec![leaf], is_web: true })
}
