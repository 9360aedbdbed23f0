//! Sends the list of used images to registries.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;
use kube::{Client, ResourceExt};
use roadstead_api::call;
use roadstead_api::endpoint::Endpoint;
use roadstead_api::uses::{ClusterReport, DeleteClusterImageUsage, PutClusterImageUsage};
use roadstead_config::input::certificates::reqwest_certificates;

use super::collect::collect;
use crate::crd::{Registry, RegistryTeam};
use crate::kubernetes::requests::{api, list_summaries, scopes};
use crate::resources::leader_lookup::{self, AdminClientCache, Unavailable};
use crate::resources::membership::RegistryRef;
use crate::runtime::operator::Operator;

/// How often the workloads are read. The image of a younger pod may not be reported yet.
const COLLECT_INTERVAL: Duration = Duration::from_mins(2);

/// How often an unchanged list is sent again, as a heartbeat.
const REPORT_INTERVAL: Duration = Duration::from_mins(15);

const REPORT_TIMEOUT: Duration = Duration::from_mins(1);

/// How often the operator looks for the first Registry to report to.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// The Registries that get reports.
#[derive(Clone, Copy, Debug)]
pub struct Audience<'a> {
    /// Empty means all.
    pub namespaces: &'a [String],
    /// Only those with a RegistryTeam, whose retention waits for reports.
    pub needs_teams: bool,
}

/// The last report to a Registry.
struct Sent {
    registry: Registry,
    report: ClusterReport,
    at: Instant,
}

struct Reporter<'a> {
    operator: &'a Operator,
    cluster: &'a str,
    admin_clients: AdminClientCache,
    /// By the UID of the Registry.
    sent: HashMap<String, Sent>,
}

/// Reports to the Registries of this cluster, as long as the operator runs.
pub async fn run(operator: &Operator, cluster: &str, audience: Audience<'_>, resources: &[String]) {
    let mut reporter = Reporter { operator, cluster, admin_clients: AdminClientCache::default(), sent: HashMap::new() };
    loop {
        let pause = match Box::pin(reporter.report(audience, resources)).await {
            Ok(0) => IDLE_INTERVAL,
            Ok(_) => COLLECT_INTERVAL,
            Err(error) => {
                tracing::warn!(error = format!("{error:#}"), "could not report the used images");
                COLLECT_INTERVAL
            }
        };
        tokio::time::sleep(pause).await;
    }
}

impl Audience<'_> {
    async fn registries(self, client: &Client) -> Result<Vec<Registry>, kube::Error> {
        let mut all = Vec::new();
        for namespace in scopes(self.namespaces) {
            let mut with_teams = Vec::new();
            if self.needs_teams {
                let registry_of = |team: RegistryTeam| {
                    let own = team.namespace()?;
                    let registry = RegistryRef::of(&own, &team.spec.registry);
                    (!registry.is_elsewhere()).then(|| (Some(own.clone()), registry.name.to_owned()))
                };
                with_teams = match list_summaries(&api(client, namespace.as_ref()), registry_of).await {
                    // Its custom resource definition need not be installed.
                    Err(kube::Error::Api(status)) if status.code == 404 => Vec::new(),
                    found => found?,
                };
                if with_teams.is_empty() {
                    continue;
                }
            }

            let is_wanted = |it: &Registry| !self.needs_teams || with_teams.contains(&(it.namespace(), it.name_any()));
            all.extend(list_summaries(&api(client, namespace.as_ref()), |it| Some(it).filter(is_wanted)).await?);
        }
        Ok(all)
    }
}

impl Reporter<'_> {
    /// Returns the number of Registries that have the current report.
    async fn report(&mut self, audience: Audience<'_>, resources: &[String]) -> anyhow::Result<usize> {
        let client = &self.operator.client;
        let registries = audience.registries(client).await.context("could not list the Registries")?;

        // Without its last team, a Registry would wait for further reports.
        let is_former =
            |uid: &String, _: &mut Sent| registries.iter().all(|registry| registry.uid().as_ref() != Some(uid));
        for (_, Sent { registry, .. }) in self.sent.extract_if(is_former).collect::<Vec<_>>() {
            if audience.needs_teams {
                self.send(&registry, DeleteClusterImageUsage { cluster: self.cluster.to_owned() }, &()).await;
            }
        }
        if registries.is_empty() {
            return Ok(0);
        }

        let report =
            collect(client, resources).await.context("could not read the workloads of the cluster")?.to_report();
        for registry in registries {
            let uid = registry.uid().unwrap_or_default();
            let is_current =
                self.sent.get(&uid).is_some_and(|last| last.report == report && last.at.elapsed() < REPORT_INTERVAL);
            if !is_current
                && self.send(&registry, PutClusterImageUsage { cluster: self.cluster.to_owned() }, &report).await
            {
                self.sent.insert(uid, Sent { registry, report: report.clone(), at: Instant::now() });
            }
        }
        Ok(self.sent.len())
    }

    /// Returns whether the registry has taken it.
    async fn send<E: Endpoint>(&self, registry: &Registry, request: E, body: &E::Body) -> bool {
        let namespace = registry.namespace().unwrap_or_default();
        let name = registry.name_any();
        let result = match leader_lookup::connect(self.operator, &self.admin_clients, &namespace, &name).await {
            Ok(admin_client) => admin_client.send(request, body).await,
            Err(Unavailable::Gone(_)) => return false,
            Err(Unavailable::Temporary(error)) => Err(error),
        };
        result
            .inspect_err(|error| {
                tracing::warn!(namespace, name, error = error.message, "could not report the used images");
            })
            .is_ok()
    }
}

#[derive(Clone, Debug, Args)]
pub struct ReportUsesArgs {
    /// The URL of the registry, `https://host`.
    #[arg(long, env = "REGISTRY_URL")]
    url: String,
    /// The name of this cluster in the registry. Lower-case letters, digits and single separators.
    #[arg(long, env = "CLUSTER_NAME")]
    cluster: String,
    /// A file with the token of a robot of the registry. It is read again for each report.
    #[arg(long, env = "TOKEN_FILE")]
    token_file: PathBuf,
    /// A file with CA certificates to trust. It is ignored if it does not exist.
    #[arg(long, env = "CA_FILE")]
    ca: Option<PathBuf>,
    /// Further resources whose objects name images, such as `virtualmachines.kubevirt.io`.
    #[arg(long, env = "USES_RESOURCES", value_delimiter = ',')]
    resources: Vec<String>,
    /// Prefixes under which a second site or a proxy serves the registry's repositories. Such images are also reported without them.
    #[arg(long, env = "USES_PREFIXES", value_delimiter = ',')]
    prefixes: Vec<String>,
}

/// Reports to a registry in another cluster.
pub async fn run_remote(args: ReportUsesArgs) -> anyhow::Result<()> {
    let client = Client::try_default().await.context("could not connect to the API server")?;
    let mut last: Option<(ClusterReport, Instant)> = None;

    loop {
        let result = async {
            let mut images =
                collect(&client, &args.resources).await.context("could not read the workloads of the cluster")?;
            images.add_without_prefixes(&args.prefixes);
            let report = images.to_report();
            if last.as_ref().is_some_and(|(last, at)| *last == report && at.elapsed() < REPORT_INTERVAL) {
                return Ok(());
            }

            send(&args, &report).await?;
            tracing::info!(images = report.images.len(), "reported the used images");
            last = Some((report, Instant::now()));
            anyhow::Ok(())
        };

        if let Err(error) = result.await {
            tracing::warn!(error = format!("{error:#}"), "could not report the used images; trying again");
        }
        tokio::time::sleep(COLLECT_INTERVAL).await;
    }
}

async fn send(args: &ReportUsesArgs, report: &ClusterReport) -> anyhow::Result<()> {
    let mut builder = reqwest::Client::builder().timeout(REPORT_TIMEOUT);
    if let Some(path) = args.ca.as_ref().filter(|path| path.exists()) {
        let text = std::fs::read(path).with_context(|| format!("could not read {}", path.display()))?;
        let roots =
            reqwest_certificates(&text).with_context(|| format!("could not use the CAs in {}", path.display()))?;
        builder = builder.tls_certs_merge(roots);
    }

    let token = roadstead_config::input::text::read(&args.token_file).context("could not read the token")?;

    let call = call::encode(&PutClusterImageUsage { cluster: args.cluster.clone() }, report)?;
    let client = builder.build().context("could not set up the client")?;
    let request = client.request(call.method.parse()?, call::url(&args.url, &call)).bearer_auth(token.trim());
    let answer = request
        .header(reqwest::header::CONTENT_TYPE, "application/json")
        .body(call.body)
        .send()
        .await
        .with_context(|| format!("could not reach {}", args.url))?;

    let status = answer.status();
    let text = answer.text().await.unwrap_or_default();
    ensure!(status.is_success(), "the registry answered {status}: {text}");
    Ok(())
}
