//! Prints the node configuration for systems that ignore or overwrite the files that a DaemonSet writes, such as Talos
//! and OpenShift.

use clap::{Args, ValueEnum};

use super::hosts_toml::HostsToml;
use super::{NodeMirror, registries_conf};

/// The supported systems.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum System {
    /// k3s and RKE2.
    K3s,
    Talos,
    Gke,
    Bottlerocket,
    Openshift,
    /// CRI-O on nodes without another configuration system.
    Crio,
    /// Any containerd with `config_path`.
    Containerd,
}

#[derive(Clone, Debug, Args)]
pub struct SnippetArgs {
    /// The system of the nodes.
    #[arg(long = "for", value_enum)]
    system: System,
    /// The host name of the registry (`spec.hostname`).
    #[arg(long)]
    host: String,
    /// A file with the CA certificates to trust (`kubectl get configmap NAME-ca -o jsonpath='{.data.ca\.crt}'`); not
    /// needed if the certificate is publicly trusted.
    #[arg(long)]
    ca: Option<std::path::PathBuf>,
    /// An upstream to pull through the registry, such as docker.io, or `HOST=NAME` if its mirror has another name; for containerd and crio.
    #[arg(long = "mirror")]
    mirrors: Vec<NodeMirror>,
}

/// The configuration, with comments that say how to apply it.
pub fn text(args: &SnippetArgs) -> anyhow::Result<String> {
    let ca = args.ca.as_ref().map(std::fs::read_to_string).transpose()?;
    Ok(write(args.system, &args.host, ca.as_deref().map(str::trim_end)) + &mirrors(args)?)
}

fn hosts_toml(host: &str, has_ca: bool) -> HostsToml {
    let ca = has_ca.then(|| format!("/etc/containerd/certs.d/{host}/ca.crt"));
    HostsToml { registry: "of this cluster".into(), host: host.to_owned(), targets: Vec::new(), ca, peer: None }
}

fn mirrors(args: &SnippetArgs) -> anyhow::Result<String> {
    let hosts = hosts_toml(&args.host, args.ca.is_some());
    let file = |mirror: &NodeMirror| {
        format!(
            "\n# /etc/containerd/certs.d/{}/hosts.toml on each node. It hides certs.d/_default: copy the entries of that.\n{}",
            mirror.upstream,
            hosts.mirror_text(mirror)
        )
    };
    Ok(match args.system {
        _ if args.mirrors.is_empty() => String::new(),
        System::Containerd => args.mirrors.iter().map(file).collect(),
        System::Crio if args.host.starts_with('[') || args.host.matches(':').count() > 1 => {
            anyhow::bail!("CRI-O cannot use an IPv6 address as a mirror; use a host name for --host")
        }
        System::Crio => format!(
            "\n# {}/50-roadstead.conf on each node; then reload CRI-O.\n\
             # It replaces the node's entries for these upstreams: copy their settings, such as `blocked`.\n{}",
            registries_conf::DROP_IN_DIRECTORY,
            registries_conf::text(&hosts, &args.mirrors)
        ),
        System::K3s | System::Talos | System::Gke | System::Bottlerocket | System::Openshift => anyhow::bail!(
            "--mirror only works for containerd and crio; on other systems, add https://{} as a mirror of the upstream",
            args.host
        ),
    })
}

fn write(system: System, host: &str, ca: Option<&str>) -> String {
    let indented = |ca: &str, by: usize| {
        let lines: Vec<String> = ca.lines().map(|line| " ".repeat(by) + line).collect();
        lines.join("\n") + "\n"
    };
    match system {
        System::K3s => {
            let tls = ca.map_or(String::new(), |_| {
                format!("configs:\n  \"{host}\":\n    tls:\n      ca_file: /etc/rancher/k3s/{host}.crt\n")
            });
            let file = ca.map_or(String::new(), |ca| {
                format!("# /etc/rancher/k3s/{host}.crt on each node:\n{}", indented(ca, 0))
            });
            format!(
                "# /etc/rancher/k3s/registries.yaml on each node (RKE2: /etc/rancher/rke2); then restart k3s.\nmirrors:\n  \"{host}\":\n    endpoint:\n      - \
                 \"https://{host}\"\n{tls}{file}"
            )
        }
        System::Talos => {
            let tls = ca.map_or(String::new(), |ca| {
                format!(
                    "---\napiVersion: v1alpha1\nkind: TrustedRootsConfig\nname: {host}\ncertificates: |-\n{}",
                    indented(ca, 2)
                )
            });
            format!(
                "# A machine configuration patch: talosctl patch machineconfig --patch @FILE\nmachine:\n  registries:\n    mirrors:\n      {host}:\n        \
                 endpoints:\n          - https://{host}\n{tls}"
            )
        }
        System::Gke => {
            let body = if ca.is_some() {
                format!(
                    "# First upload the CA certificate: gcloud secrets create roadstead-ca --data-file=ca.crt\nprivateRegistryAccessConfig:\n  enabled: true\n  \
                     certificateAuthorityDomainConfig:\n  - gcpSecretManagerCertificateConfig:\n      secretURI: \
                     projects/PROJECT/secrets/roadstead-ca/versions/1\n    fqdns:\n    - {host}\n"
                )
            } else {
                format!("# The certificate of {host} is publicly trusted: no configuration is needed.\n")
            };
            format!(
                "# gcloud container node-pools update POOL --cluster CLUSTER --containerd-config-from-file FILE\n{body}"
            )
        }
        System::Bottlerocket => {
            let trust = ca.map_or(String::new(), |ca| {
                format!(
                    "\n[settings.pki.roadstead]\ntrusted = true\n# The CA certificate, in base64:\ndata = \"{}\"\n",
                    base64(format!("{ca}\n").as_bytes())
                )
            });
            format!(
                "# User data of the nodes, or: apiclient apply\n[[settings.container-registry.mirrors]]\nregistry = \"{host}\"\nendpoint = [\"https://{host}\"]\n{trust}"
            )
        }
        System::Openshift => {
            let key = host.replace(':', "..");
            let map = ca.map_or(String::new(), |ca| {
                format!(
                    "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: roadstead-ca\n  namespace: openshift-config\ndata:\n  {key}: |\n{}---\n# Then: oc patch \
                     image.config.openshift.io/cluster --type merge -p \
                     '{{\"spec\":{{\"additionalTrustedCA\":{{\"name\":\"roadstead-ca\"}}}}}}'\n",
                    indented(ca, 4)
                )
            });
            format!("# oc apply -f FILE. The nodes must be able to resolve the host name.\n{map}")
        }
        System::Crio => {
            // containers-certs.d(5), which is read at each pull. CRI-O can only be directed to another address with a
            // mirror, which would lose the name of the registry.
            let file = ca.map_or_else(
                || "# The certificate is publicly trusted: no other configuration is needed.\n".to_owned(),
                |ca| {
                    format!(
                        "# /etc/containers/certs.d/{host}/ca.crt on each node, read at each pull:\n{}",
                        indented(ca, 0)
                    )
                },
            );
            format!("# The nodes must be able to resolve {host}, with DNS or with an entry in /etc/hosts.\n{file}")
        }
        System::Containerd => {
            let path = format!("/etc/containerd/certs.d/{host}");
            let file = ca.map_or(String::new(), |ca| format!("\n# {path}/ca.crt on each node:\n{}", indented(ca, 0)));
            format!(
                "# {path}/hosts.toml on each node; config_path of containerd must be /etc/containerd/certs.d.\n\
                 # Before you set it, remove registry.mirrors and registry.configs.*.tls from config.toml: with both, containerd runs no Pods.\n{}{file}",
                hosts_toml(host, ca.is_some()).text()
            )
        }
    }
}

fn base64(bytes: &[u8]) -> String {
    // Use the encoding of Kubernetes objects.
    let text = serde_json::to_string(&k8s_openapi::ByteString(bytes.to_vec())).unwrap_or_default();
    text.trim_matches('"').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_snippet_has_the_host_and_the_ca() {
        let ca = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----";
        for system in System::value_variants() {
            let text = write(*system, "registry.example.com", Some(ca));
            assert!(text.contains("registry.example.com"), "{system:?}: {text}");
            let has_ca = ["MIIB", "TUlJQg", "LS0tLS1CRUdJ", "secretURI"].iter().any(|part| text.contains(part));
            assert!(has_ca, "{system:?}: {text}");
        }
    }
}
