//! The command line of the operator.

mod copy_program;
mod smoke_test;
mod support_bundle;

use std::net::SocketAddr;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use kube::Client;
use kube::client::ClientBuilder;
use kube::runtime::events::Reporter;
use roadstead_config::{Log, LogFormat};
use roadstead_protocol::version::version_line;

use crate::controllers;
use crate::crd::{reference, schema};
use crate::kubernetes::names::FIELD_MANAGER;
use crate::kubernetes::rbac;
use crate::nodes::agent::{self, AgentArgs};
use crate::nodes::objects;
use crate::nodes::snippet::{self, SnippetArgs};
use crate::preloads;
use crate::registry::build::OperatorConfig;
use crate::registry::controller::Reconciler;
use crate::runtime::leader_election::LeaseHolder;
use crate::runtime::metrics::Metrics;
use crate::runtime::operator::Operator;
use crate::runtime::{health, shutdown, watch_errors};
use crate::uses::report::{self, ReportUsesArgs};
use smoke_test::ProbeArgs;
use support_bundle::ReportArgs;

/// How often the installed optional APIs are checked.
const API_CHECK_INTERVAL: std::time::Duration = std::time::Duration::from_mins(1);

#[derive(Debug, Parser)]
#[command(name = "roadstead-operator", about = "Runs Roadstead registries in Kubernetes")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the operator.
    Run(RunArgs),
    /// Print the custom resource definitions.
    Crd(CrdArgs),
    /// Print the RBAC rules of the operator as a template of the chart, with the reason for each.
    Rights,
    /// Print the node configuration for systems where a DaemonSet cannot write it, such as Talos or OpenShift.
    Snippet(SnippetArgs),
    /// Collect objects, events, logs and metrics of a registry into a zip file, without secrets.
    Report(ReportArgs),
    /// Push a small image to a registry and pull it again.
    Probe(ProbeArgs),
    /// Report the images that the workloads of this cluster use to a registry in another cluster.
    ReportUses(ReportUsesArgs),
    /// Run the agent that configures the container runtime of a node for a registry.
    NodeTrust(AgentArgs),
    /// Copy the program roadstead with its libraries into a directory, so that it runs in the image of a scanner.
    CopyProgram {
        /// The directory, which must exist.
        directory: std::path::PathBuf,
    },
}

#[derive(Debug, Args)]
struct RunArgs {
    /// The default container image of registries: the one of this release.
    #[arg(long, env = "ROADSTEAD_IMAGE")]
    image: String,
    /// The namespace of the operator and its lease.
    #[arg(long, env = "POD_NAMESPACE")]
    namespace: String,
    /// The unique name of this operator, for the leader election.
    #[arg(long, env = "POD_NAME")]
    identity: String,
    /// The UID of the operator's pod, which owns the lease.
    #[arg(long, env = "POD_UID")]
    pod: Option<String>,
    /// The IP address of the operator's pod, which shows whether the cluster uses IPv6.
    #[arg(long, env = "POD_IP", default_value = "127.0.0.1")]
    address: String,
    /// The namespace for the agents that configure Kubernetes nodes. Without it, nodes are not configured.
    #[arg(long, env = "NODES_NAMESPACE")]
    nodes: Option<String>,
    /// Host names that registries may configure on Kubernetes nodes. `.example.com` allows all subdomains; with a
    /// prefix `namespace/`, only registries in that namespace may use it.
    #[arg(long, env = "NODES_HOSTNAMES", value_delimiter = ',')]
    nodes_hostnames: Vec<String>,
    /// Upstreams for which registries may answer Kubernetes nodes, in the format of `--nodes-hostnames`.
    #[arg(long, env = "NODES_MIRRORS", value_delimiter = ',')]
    nodes_mirrors: Vec<String>,
    /// Directories on Kubernetes nodes that registries may configure.
    #[arg(long, env = "NODES_CERTS_DIRECTORIES", value_delimiter = ',', default_value = "/etc/containerd/certs.d")]
    nodes_certs_directories: Vec<String>,
    /// Report the images that the workloads of this cluster use to its Registries, under this name. Without it, nothing
    /// is reported.
    #[arg(long, env = "USES_CLUSTER")]
    uses_cluster: Option<String>,
    /// Report only to the Registries that have a RegistryTeam.
    #[arg(long, env = "USES_ONLY_FOR_TEAMS")]
    uses_only_for_teams: bool,
    /// Further resources whose objects name images that are in use, such as `virtualmachines.kubevirt.io`.
    #[arg(long, env = "USES_RESOURCES", value_delimiter = ',')]
    uses_resources: Vec<String>,
    /// The namespace for the Pods of preloads and who may use which nodes, as JSON that the chart writes. Without it, nothing is
    /// preloaded.
    #[arg(long, env = "PRELOADS")]
    preloads: Option<String>,
    /// Leave the user and group IDs of Pods to OpenShift, which assigns them from the range of each namespace.
    #[arg(long, env = "OPENSHIFT")]
    openshift: bool,
    /// Namespaces that the operator watches; by default all.
    #[arg(long, env = "WATCH_NAMESPACES", value_delimiter = ',')]
    watch: Vec<String>,
    /// The address for health checks and metrics.
    #[arg(long, env = "LISTEN", default_value = "[::]:8080")]
    listen: SocketAddr,
    /// The log filter, such as `info,roadstead_operator=debug`.
    #[arg(long, env = "LOG_FILTER", default_value = "info")]
    log: String,
}

#[derive(Debug, Args)]
struct CrdArgs {
    /// Write one file for each definition into this directory, instead of all to stdout.
    #[arg(long)]
    dir: Option<std::path::PathBuf>,
    /// Print the reference of all fields in Markdown instead.
    #[arg(long, conflicts_with = "dir")]
    reference: bool,
}

/// Runs the command. `commit` is the one that the program was built from.
pub fn run(commit: &str) -> ExitCode {
    let matches = Cli::command().version(&*version_line(commit).leak()).get_matches();
    let result = match Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()).command {
        Command::Run(args) => start(args),
        Command::Crd(args) => print_crds(&args),
        Command::Rights => {
            print!("{}", rbac::template());
            Ok(())
        }
        Command::Snippet(args) => snippet::print(&args),
        Command::Report(args) => run_single_threaded(support_bundle::run(args)),
        Command::Probe(args) => run_single_threaded(smoke_test::run(args)),
        Command::ReportUses(args) => run_reporter(args),
        Command::NodeTrust(args) => run_agent(args),
        Command::CopyProgram { directory } => copy_program::run(&directory),
    };

    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("roadstead-operator: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn print_crds(args: &CrdArgs) -> anyhow::Result<()> {
    if args.reference {
        print!("{}", reference::page().context("could not generate the reference")?);
        return Ok(());
    }

    for (name, text) in schema::files().context("could not generate the custom resource definitions")? {
        match &args.dir {
            Some(dir) => {
                let path = dir.join(name);
                std::fs::write(&path, text).with_context(|| format!("could not write {}", path.display()))?;
            }
            None => print!("---\n{text}"),
        }
    }

    Ok(())
}

fn run_agent(args: AgentArgs) -> anyhow::Result<()> {
    roadstead_config::telemetry::init_logging(&Log {
        format: LogFormat::Json,
        filter: "info".into(),
        ..Log::default()
    })?;
    run_single_threaded(agent::run(args, shutdown::requested()))
}

fn run_reporter(args: ReportUsesArgs) -> anyhow::Result<()> {
    roadstead_config::telemetry::init_logging(&Log {
        format: LogFormat::Json,
        filter: "info".into(),
        ..Log::default()
    })?;
    run_single_threaded(async {
        tokio::select! {
            result = report::run_remote(args) => result,
            () = shutdown::requested() => Ok(()),
        }
    })
}

/// Runs a command on a single thread.
fn run_single_threaded(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default(); // fails if it is already installed
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("could not start the runtime")?;
    runtime.block_on(command)
}

fn start(args: RunArgs) -> anyhow::Result<()> {
    roadstead_config::telemetry::init_logging(&Log {
        format: LogFormat::Json,
        filter: args.log.clone(),
        ..Log::default()
    })?;
    let runtime = tokio::runtime::Runtime::new().context("could not start the runtime")?;
    runtime.block_on(run_operator(args))
}

async fn run_operator(args: RunArgs) -> anyhow::Result<()> {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default(); // fails if it is already installed
    let preload_settings = args.preloads.as_deref().filter(|text| !text.is_empty());
    let preload_settings = preload_settings.map(serde_json::from_str::<preloads::Settings>).transpose();
    let preload_settings = preload_settings.context("could not read --preloads")?;

    let registry = roadstead_config::telemetry::metrics_registry()?;
    let metrics = Metrics::register(&registry).context("could not set up the metrics")?;
    let client = client(&metrics).await.context("could not connect to the API server")?;
    let health = tokio::spawn(health::serve(args.listen, registry));

    let holder = LeaseHolder::new(client.clone(), &args.namespace, args.identity.clone(), args.pod.clone());
    tracing::info!(identity = args.identity, "waiting for the lease");
    tokio::select! {
        () = holder.acquire() => {}
        ended = health => return ended.context("the server for health checks failed")?,
        () = shutdown::requested() => return Ok(()),
    }
    metrics.leads.set(1);
    tracing::info!(identity = args.identity, "acquired the lease");

    let nodes = args.nodes.filter(|namespace| !namespace.is_empty());
    let reporter = Reporter { controller: FIELD_MANAGER.into(), instance: Some(args.identity) };
    let operator = Operator::new(client.clone(), metrics, reporter);
    let installed_apis = operator.installed_apis.clone();
    installed_apis.refresh(&client).await;

    let watch: Vec<String> = args.watch.into_iter().filter(|namespace| !namespace.is_empty()).collect();
    let operator_config = OperatorConfig {
        image: args.image,
        namespace: args.namespace,
        watched: watch.clone(),
        nodes: nodes.clone(),
        hostnames: args.nodes_hostnames,
        mirrors: args.nodes_mirrors,
        certs_directories: args.nodes_certs_directories,
        is_ipv6: args.address.contains(':'),
        is_openshift: args.openshift,
    };

    let uses_cluster = args.uses_cluster.filter(|cluster| !cluster.is_empty());
    let reporting_operator = operator.clone();
    let reporting = async {
        match &uses_cluster {
            Some(cluster) => {
                let audience = report::Audience { namespaces: &watch, needs_teams: args.uses_only_for_teams };
                Box::pin(report::run(&reporting_operator, cluster, audience, &args.uses_resources)).await;
            }
            None => std::future::pending().await,
        }
    };

    let preloading = Box::pin(preloads::run(operator.clone(), preload_settings, &watch));
    let registries = Reconciler::new(operator, operator_config);

    let housekeeping = async {
        loop {
            if let Some(nodes) = &nodes
                && let Err(error) = objects::remove_orphans(&client, nodes).await
            {
                tracing::warn!(%error, "could not remove the node configuration of deleted registries");
            }
            tokio::time::sleep(API_CHECK_INTERVAL).await;
            installed_apis.refresh(&client).await;
        }
    };

    let running = async {
        tokio::select! {
            () = watch_errors::wait_for_crds(&client) => tokio::select! {
                () = controllers::run(registries, &watch) => {}
                () = preloading => {}
            },
            () = shutdown::requested() => {}
        }
    };

    tokio::select! {
        () = running => {
            holder.release().await;
            Ok(())
        }
        () = holder.renew_until_lost() => anyhow::bail!("lost the lease: another operator takes over"),
        () = housekeeping => Ok(()),
        () = reporting => Ok(()),
    }
}

/// A client of the API server that counts its requests.
async fn client(metrics: &Metrics) -> anyhow::Result<Client> {
    let config = kube::Config::infer().await?;
    let metrics = metrics.clone();
    let count = tower::util::MapRequestLayer::new(move |request: http::Request<_>| {
        metrics.request(&request);
        request
    });
    Ok(ClientBuilder::try_from(config)?.with_layer(&count).build())
}
