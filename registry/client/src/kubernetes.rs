//! Reaches a Registry in Kubernetes with the access of kubectl.
//!
//! A connection is `kubectl exec` of `roadstead index tunnel`, which joins it to the socket for administrators in a Pod of the index.

use std::io;
use std::process::Stdio;
use std::str::FromStr;

use anyhow::{Context, bail, ensure};
use async_trait::async_trait;
use tokio::process::Command;

use roadstead_protocol::rpc::dial::{Dialer, PeerStream};

const NO_KUBECTL: &str = "could not run kubectl; install it, or name the registry with --url";
const TUNNEL: [&str; 2] = ["index", "tunnel"];

/// `[NAMESPACE/]NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubernetesRegistry {
    namespace: Option<String>,
    pub name: String,
}

impl FromStr for KubernetesRegistry {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (namespace, name) = text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
        let is_name = |text: &str| {
            text.starts_with(|first: char| first.is_ascii_alphanumeric())
                && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-.".contains(&b))
        };

        if !namespace.is_none_or(is_name) || !is_name(name) {
            return Err("this is not the name of a Registry; write NAME or NAMESPACE/NAME");
        }
        Ok(Self { namespace: namespace.map(str::to_owned), name: name.to_owned() })
    }
}

impl KubernetesRegistry {
    fn kubectl(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.args(self.namespace.iter().map(|namespace| format!("--namespace={namespace}"))).args(arguments);
        command
    }

    /// `target` is a Pod, or a Service of which kubectl chooses one.
    fn exec(&self, target: &str, arguments: &[&str]) -> Command {
        let exec = ["exec", target, "--stdin", "--pod-running-timeout=5s", "-c", "roadstead", "--", "roadstead"];
        self.kubectl(&[&exec, arguments].concat())
    }

    /// Fields of the Registry, by a JSONPath template.
    pub(crate) async fn read(&self, template: &str) -> anyhow::Result<String> {
        let object = format!("registries.roadstead.dev/{}", self.name);
        let command = self.kubectl(&["get", &object, "-o", &format!("jsonpath={template}")]);
        output(command).await.with_context(|| format!("could not read the Registry {}", self.name))
    }

    /// The certificates that the operator publishes for clients, if it has issued that of the Registry.
    pub(crate) async fn ca(&self) -> anyhow::Result<Option<String>> {
        let object = format!("configmap/{}-ca", self.name);
        let command = self.kubectl(&["get", &object, "--ignore-not-found", "-o", r"jsonpath={.data.ca\.crt}"]);
        let ca = output(command).await.with_context(|| format!("could not read {object}; give the CA with --ca"))?;
        Ok(Some(ca).filter(|ca| !ca.is_empty()))
    }

    /// Runs `roadstead` in a Pod, with the output of this process. Returns whether that has succeeded.
    pub async fn run_in(&self, target: &str, arguments: &[&str]) -> anyhow::Result<bool> {
        Ok(self.exec(target, arguments).stdin(Stdio::null()).status().await.context(NO_KUBECTL)?.success())
    }

    /// The Pods of the index. The first one has accepted a connection.
    pub async fn index_pods(&self) -> anyhow::Result<Vec<String>> {
        let name = &self.name;
        let selector = format!(
            "--selector=app.kubernetes.io/name=roadstead,app.kubernetes.io/instance={name},app.kubernetes.io/component in (index,all)"
        );
        let listed =
            output(self.kubectl(&["get", "pods", &selector, "-o", "jsonpath={.items[*].metadata.name}"])).await;
        let listed = listed.with_context(|| format!("could not list the Pods of the Registry {name}"))?;
        let mut pods: Vec<_> = listed.split_whitespace().map(str::to_owned).collect();

        let mut failure = None;
        for at in 0..pods.len() {
            let Err(error) = output(self.exec(&pods[at], &TUNNEL)).await else {
                pods.swap(0, at);
                return Ok(pods);
            };
            failure.get_or_insert(error);
        }

        let Some(failure) = failure else {
            bail!("there is no Pod of a Registry {name}; check its namespace and its name")
        };
        Err(failure.context(format!(
            "could not connect to the Registry {name}; that needs the permission to create pods/exec, and version 0.5 there"
        )))
    }
}

/// What kubectl prints, or else its error.
async fn output(mut command: Command) -> anyhow::Result<String> {
    let output = command.stdin(Stdio::null()).output().await.context(NO_KUBECTL)?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The Pod whose name the address of an index node begins with.
pub fn pod_of(address: &str) -> String {
    format!("pod/{}", address.split(['.', ':']).next().unwrap_or(address))
}

/// Connects to the Pod of an address.
#[derive(Debug)]
pub(crate) struct PodDialer(pub KubernetesRegistry);

#[async_trait]
impl Dialer for PodDialer {
    async fn dial(&self, address: &str) -> io::Result<Box<dyn PeerStream>> {
        let pod = pod_of(address);
        // kubectl ends when its input is closed.
        let mut tunnel = self.0.exec(&pod, &TUNNEL);
        let mut child = tunnel.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let (from, to) = child.stdout.take().zip(child.stdin.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(Box::new(tokio::io::join(from, to)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_become_an_option_or_a_selector_of_kubectl() {
        for (text, is_name) in
            [("images", true), ("prod/images", true), ("--all", false), ("a,b", false), ("/a", false), ("a/b/c", false)]
        {
            assert_eq!(text.parse::<KubernetesRegistry>().is_ok(), is_name, "{text}");
        }
    }
}
