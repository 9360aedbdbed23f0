//! The API operation that collects findings from the other features.

use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};

use super::running;
use crate::api::open_registry::{CLOSING_SETTING, has_administrator};
use crate::api::{AccountPages, ApiContext, ApiResult, Handler, ResourceHandler};
use crate::features::{gates, scans, teams};
use roadstead_api::gates::Gate;
use roadstead_api::mirrors::{CheckMirror, NamedMirror};
use roadstead_api::overview::{Finding, FindingKind as Kind, GetOverview, Overview, STORAGE};
use roadstead_api::policies::Policies;
use roadstead_api::quotas::Quotas;
use roadstead_api::replications::{NamedReplication, Replications};
use roadstead_api::retention::Retentions;
use roadstead_api::status::GetStatus;
use roadstead_api::stored::Stored;
use roadstead_api::webhooks::Webhooks;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::messages::{AccountKind, AccountView, ListTokens};
use roadstead_protocol::access::team::LeftByTeam;
use roadstead_protocol::feature_level::INITIAL_LEVEL;
use roadstead_protocol::retention::DAY_MS;
use roadstead_protocol::scan::queries::GetScanStatus;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::{self, rfc3339};

/// How long before and after its end a robot is named.
const EXPIRY_NOTICE_MS: u64 = 14 * DAY_MS;
/// A weekly backup is enough.
const MAX_BACKUP_AGE_MS: u64 = 8 * DAY_MS;
const MAX_NAMED_LACKS: usize = 20;
const FULL_PERCENT: u64 = 90;
const CONCURRENT_QUERIES: usize = 16;

fn finding(kind: Kind, name: &str, detail: impl Into<Message>) -> Finding {
    Finding { kind, name: name.to_owned(), detail: detail.into(), critical: false }
}

impl Handler for GetOverview {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Overview> {
        let status = context.call(GetStatus {}, ()).await?;
        let partial = !context.serves_clients();

        let backups = status.backups.iter().filter(|backup| backup.complete);
        let last_backup = backups.filter_map(|backup| time::parse(&backup.created)).max();
        let general = [
            (Kind::IndexNode, status.storage.damaged_blobs > 0, "roadstead backup verify"),
            (
                Kind::NoAdministrator,
                !has_administrator(context.index).await?,
                "roadstead user create NAME --administrator",
            ),
            (Kind::OpenAccess, !partial && context.everyone >= AnonymousAccess::Push, CLOSING_SETTING),
            (Kind::NoImage, status.storage.manifests == 0, ""),
            (
                Kind::NoBackup,
                last_backup < Some(context.index.time().before(MAX_BACKUP_AGE_MS)),
                "roadstead backup now",
            ),
            (Kind::LowFeatureLevel, status.level < INITIAL_LEVEL, "roadstead index raise"),
        ];
        let mut findings: Vec<_> = general
            .iter()
            .filter(|(_, applies, _)| *applies)
            .map(|(kind, _, help)| finding(*kind, "", *help))
            .collect();

        findings.extend(
            status.nodes.iter().filter_map(|node| Some(finding(Kind::IndexNode, &node.name, node.problem.as_ref()?))),
        );

        findings.extend(status.storage.problem.as_ref().map(|problem| finding(Kind::IndexNode, STORAGE, problem)));

        let patterns = context.pattern_check().await;
        for named in Policies::all(context).await? {
            findings
                .extend(patterns.flaws(&named.policy).iter().map(|flaw| finding(Kind::OpenAccess, &named.name, flaw)));
        }

        for quota in Quotas::all(context).await? {
            let fullest = quota.shares.iter().filter_map(|share| Some((quota.percent(share)?, share.title()))).max();
            let full = fullest.filter(|(percent, _)| *percent >= FULL_PERCENT);
            findings.extend(
                full.map(|(percent, share)| finding(Kind::FullQuota, &quota.name, format!("{share}: {percent} %"))),
            );
        }

        for webhook in Webhooks::all(context).await? {
            findings.extend(
                webhook.status.problem_or_failures().map(|why| finding(Kind::FailingWebhook, &webhook.name, why)),
            );
        }
        for retention in Retentions::all(context).await? {
            findings.extend(retention.problem().map(|why| finding(Kind::WaitingRetention, &retention.name, why)));
        }

        for gate in Stored::<Gate>::all(context).await? {
            let flaws = gates::definition::flaws(context, &gate.spec).await;
            findings.extend(flaws.iter().map(|flaw| finding(Kind::Scanning, &gate.name, flaw)));
        }

        for replication in Replications::all(context).await? {
            let problems = replication.problem().into_iter().chain(lacks_of(&replication));
            findings.extend(problems.map(|why| finding(Kind::IncompleteReplication, &replication.name, why)));
        }

        let scan_status = context.index.query(GetScanStatus).await?;
        let warnings = scans::api::warnings(&scan_status, context.index.time());
        findings.extend(warnings.iter().map(|warning| finding(Kind::Scanning, "", warning)));

        let (critical, unchecked) = running::check(context, scan_status.is_enabled).await;

        let mirrors = status.mirrors.into_iter().filter(|mirror| !mirror.deleted && !partial);
        let checks: Vec<_> = mirrors.map(|mirror| failing_upstreams(context, mirror)).collect();
        findings.extend(try_join_all(checks).await?.into_iter().flatten());
        findings.extend(expiring_robots(context).await?);
        findings.extend(teams::api::left_by_teams(context).await?.iter().map(without_team));
        let stopped = teams::api::stopped(context, None).await?;
        findings.extend(stopped.iter().map(|stopped| finding(Kind::StoppedInTeam, &stopped.team, stopped.advice())));

        findings.sort();
        // They are more urgent than the rest of their kind.
        let place = findings.partition_point(|finding| finding.kind <= Kind::OpenAccess);
        let rest = findings.split_off(place);
        findings.extend(critical.into_iter().chain(rest));
        Ok(Overview { findings, partial, read_only: context.config.storage.read_only, unchecked })
    }
}

fn without_team(LeftByTeam { team, pattern, repositories }: &LeftByTeam) -> Finding {
    let names = repositories.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let detail = message!(
        "{team} had repositories such as {names}; give them to a team or a policy, or delete them",
        "{team} 曾擁有 {names} 等儲存庫；請將它們交給團隊或原則，或刪除它們"
    );
    finding(Kind::WithoutTeam, pattern.as_str(), detail)
}

async fn failing_upstreams(context: ApiContext<'_>, mirror: NamedMirror) -> ApiResult<Vec<Finding>> {
    let errors = match (CheckMirror { name: mirror.name.clone() }).handle(context, mirror.definition).await {
        Ok(check) => check.problems(),
        Err(error) if error.status.is_client_error() => vec![error.message.clone()],
        Err(error) => return Err(error),
    };
    Ok(errors.iter().map(|error| finding(Kind::FailingMirror, &mirror.name, error)).collect())
}

async fn expiring_robots(context: ApiContext<'_>) -> ApiResult<Vec<Finding>> {
    let mut findings = Vec::new();
    let mut pages = AccountPages::default();
    while let Some(accounts) = pages.next(context.index).await? {
        let robots = accounts.into_iter().filter(|account| account.kind == AccountKind::Robot && !account.is_disabled);
        let checks: Vec<_> = robots.map(|robot| expiry(context, robot)).collect();
        findings.extend(
            stream::iter(checks).buffered(CONCURRENT_QUERIES).try_collect::<Vec<_>>().await?.into_iter().flatten(),
        );
    }
    Ok(findings)
}

/// A robot stops working with its account, or with the last of its tokens.
async fn expiry(context: ApiContext<'_>, robot: AccountView) -> ApiResult<Option<Finding>> {
    let tokens = context.index.query(ListTokens { account: robot.name.clone() }).await?;
    let now = context.index.time();
    let ends: Option<Vec<_>> = tokens.iter().flatten().map(|token| token.expires).collect();
    let end = ends.into_iter().flatten().max().into_iter().chain(robot.expires).min();
    let near = end.filter(|end| end.0.abs_diff(now.0) < EXPIRY_NOTICE_MS);
    Ok(near.map(|end| finding(Kind::ExpiringRobot, &robot.name, rfc3339(end))))
}

/// What a second site lacks, beside the conflict that is its problem. Its page has the rest.
fn lacks_of(replication: &NamedReplication) -> Vec<Message> {
    let is_named = replication.cause.is_none() && replication.holding_back().is_some();
    let lacks = &replication.lacks[usize::from(is_named)..];
    let mut named: Vec<Message> = lacks.iter().take(MAX_NAMED_LACKS).map(|lack| lack.to_string().into()).collect();

    let rest = lacks.len() - named.len();
    named.extend((rest > 0).then(|| {
        message!(
            "{rest} more definitions are lacking; see `roadstead replication diff {name}`",
            "另外缺少 {rest} 個定義；請參閱 `roadstead replication diff {name}`",
            rest = rest.to_string(),
            name = replication.name.clone()
        )
    }));
    named
}
