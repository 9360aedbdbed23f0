//! Generates the drop-in file that directs CRI-O to the mirrors of a registry. Pure. Source: containers-registries.conf(5).

use std::fmt::Write;

use super::NodeMirror;
use super::hosts_toml::HostsToml;

/// CRI-O, podman and skopeo read CA certificates from this directory: containers-certs.d(5).
pub const CERTS_DIRECTORY: &str = "/etc/containers/certs.d";
pub const DROP_IN_DIRECTORY: &str = "/etc/containers/registries.conf.d";

/// The runtime tries the mirrors in order, and `location` last.
pub fn text(hosts: &HostsToml, mirrors: &[NodeMirror]) -> String {
    let mut text = format!("# Written by Roadstead for the Registry {}, which overwrites changes.\n", hosts.registry);
    for NodeMirror { upstream, name } in mirrors {
        let _ = write!(text, "\n[[registry]]\nlocation = {upstream:?}\n");
        for url in hosts.urls() {
            let _ =
                write!(text, "\n[[registry.mirror]]\nlocation = \"{}/{name}\"\n", url.trim_start_matches("https://"));
        }
    }
    text
}
