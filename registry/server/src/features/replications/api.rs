//! API operations on replications, and the last step of an import.

use std::sync::Arc;
use std::time::Duration;

use super::{CHANGED, REFRESH_INTERVAL, followed, source};
use crate::api::{ApiContext, ApiResult, Handler, ResourceHandler, check_name, parse};
use roadstead_api::replications::{
    CheckReplication, ImportTags, ImportedTag, ImportedTags, NamedReplication, PushTag, PushedTag, ReplicationBody,
    Replications, RunReplication, TagImport, TaskRequest,
};
use roadstead_api::resource::ConnectionTest;
use roadstead_core::api_error::bad_request;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::command::{Command, Outcome};
use roadstead_protocol::replication::{
    CopiedTag, Difference, GetCopies, ListDifferences, ListReplications, Replication, ReplicationCommand, Task,
};
use roadstead_protocol::resource::{ReplicationChange, ResourceChange};
use roadstead_store::s3::sign_for_aws;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Reference;
use roadstead_types::time::Time;
use roadstead_upstream::copy::tally::unmatched;
use roadstead_upstream::transport::Network;
use roadstead_upstream::{Identity, UpstreamError};

/// How long a change of a replication waits for the check of its repositories. A catalog can take minutes, but a refusal comes at once.
const APPLY_CHECK_TIME: Duration = Duration::from_secs(3);
/// The same for a test of the connection, which has nothing else to do.
const TEST_CHECK_TIME: Duration = Duration::from_secs(10);

async fn change(context: ApiContext<'_>, name: String, change: ReplicationChange) -> ApiResult {
    context.change_resource(ResourceChange::Replication { name, change }).await?;
    CHANGED.notify_waiters();
    Ok(())
}

/// An index node has neither the credentials nor the network of registry processes, so it checks only the form of the address. Returns a
/// warning for each pattern without a match, and for what it could not check within `time`.
async fn check(context: ApiContext<'_>, replication: &Replication, time: Duration) -> Result<Vec<Message>, Message> {
    let network = Arc::new(Network::new(&context.config.mirrors, sign_for_aws));
    let url = &replication.remote.url;
    let unusable = |error: UpstreamError| {
        message!("could not use {url}: {error}", "無法使用 {url}：{error}", error = error.message())
    };
    let source = source::connect(replication, &network, context.index).map_err(unusable)?;
    if !context.serves_clients() {
        return Ok(Vec::new());
    }

    let is_roadstead = Box::pin(source.check_login()).await.map_err(unusable)?;
    if replication.follows_definitions {
        Box::pin(followed::source_settings(&source)).await?;
    }

    let patterns = async {
        let listed = source::list_repositories(replication, &network, context.index, false).await?;
        let listed = listed.iter().map(String::as_str).collect::<Vec<_>>();
        let (wildcards, names) = source::split_patterns(replication);

        let without_match = |pattern| {
            message!(
                "{url} lists no repository that matches {pattern}; {advice}",
                "{url} 沒有列出符合 {pattern} 的儲存庫；{advice}",
                advice = source::catalog_advice()
            )
        };
        let mut warnings: Vec<Message> = unmatched(&wildcards, &listed).map(without_match).collect();
        for name in &names {
            let visible = source.check_visible(name.as_str(), Identity::Account).await;
            warnings.extend(visible.err().map(|error| {
                message!(
                    "could not read {name} of {url}: {error}",
                    "無法讀取 {url} 的 {name}：{error}",
                    error = error.message()
                )
            }));
        }
        if warnings.len() == replication.repositories.len() { Err(Message::clauses(warnings)) } else { Ok(warnings) }
    };

    let rest = async {
        if !replication.is_outbound && !replication.is_exact() {
            return patterns.await;
        }

        // Neither a target nor the source of a second site needs to have a repository yet. Some registries check a login only for one.
        let name =
            replication.repositories.first().map(|pattern| pattern.as_str().replace('*', "x")).unwrap_or_default();
        let name = if replication.is_outbound { replication.target_name(&name) } else { name };
        let problem = match source.check_visible(&name, Identity::Account).await {
            Err(error @ UpstreamError::Login(_)) => return Err(unusable(error)),
            // With an account that has logged in, a denial can stand for a repository that does not exist yet.
            Err(error @ UpstreamError::Denied(_)) if !source.has_account(&name).await => {
                let advice =
                    message!("add an account for it to mirrors.credentials", "請在 mirrors.credentials 中為它新增帳號");
                Some(Err(Message::clauses([unusable(error), advice])))
            }
            Err(error @ (UpstreamError::Unavailable(..) | UpstreamError::Limited { .. })) => {
                Some(Ok(vec![unusable(error)]))
            }
            _ => None,
        };
        if replication.is_outbound {
            return problem.unwrap_or(Ok(Vec::new()));
        }

        // A source can deny that name and still show the repositories that it has.
        let needs_patterns =
            problem.is_some() || (!is_roadstead && matches!(source.inventory_times(&name).await, Ok(None)));
        Ok(if needs_patterns { patterns.await.unwrap_or_else(|why| vec![why]) } else { Vec::new() })
    };

    tokio::time::timeout(time, Box::pin(rest)).await.unwrap_or_else(|_| {
        Ok(vec![message!(
            "could not check the repositories: {url} has not answered within {seconds} seconds",
            "無法檢查儲存庫：{url} 未在 {seconds} 秒內回應",
            seconds = time.as_secs().to_string()
        )])
    })
}

impl ResourceHandler for Replications {
    async fn all(context: ApiContext<'_>) -> ApiResult<Vec<NamedReplication>> {
        let all = context.index.query(ListReplications::default()).await?;
        let mut named = Vec::new();
        for (name, record) in all {
            let lacks = followed::lacks(context.index, &name, &record).await?;
            named.push(NamedReplication { lacks, ..NamedReplication::of(name, &record, context.index.time()) });
        }
        Ok(named)
    }

    async fn find(context: ApiContext<'_>, name: &str) -> ApiResult<NamedReplication> {
        let mut found = Self::all(context)
            .await?
            .into_iter()
            .find(|found| found.name == name)
            .ok_or_else(|| Self::unknown(name))?;
        for report in &mut found.reports {
            report.differences =
                context.index.query(ListDifferences { name: name.to_owned(), task: report.task }).await?;
        }
        Ok(found)
    }

    async fn store(context: ApiContext<'_>, name: &str, body: ReplicationBody) -> ApiResult<NamedReplication> {
        check_name("replication", name)?;
        let replication = body.parse().map_err(bad_request)?;
        let new = ReplicationBody::of(&replication);
        let fetches_misses = replication.fetches_misses;

        let all = Self::all(context).await?;
        let mut warnings = Vec::new();
        match all.iter().map(|before| (&before.name, &before.definition)).find(|(before, _)| *before == name) {
            Some((_, before))
                if (&before.from, &before.to) == (&new.from, &new.to)
                    && (before.definitions == new.definitions || !replication.follows_definitions) =>
            {
                // The other fields can be changed while the source is down.
                if before.repositories != new.repositories {
                    warnings = check(context, &replication, APPLY_CHECK_TIME).await.unwrap_or_else(|why| vec![why]);
                }
            }
            _ => warnings = check(context, &replication, APPLY_CHECK_TIME).await.map_err(bad_request)?,
        }

        change(context, name.to_owned(), ReplicationChange::Put(Box::new(replication))).await?;
        if fetches_misses {
            // Until all processes do so.
            tokio::time::sleep(2 * REFRESH_INTERVAL).await;
        }

        Ok(NamedReplication {
            warnings: warnings.into_iter().map(String::from).collect(),
            ..Self::find(context, name).await?
        })
    }

    async fn remove(context: ApiContext<'_>, name: String) -> ApiResult {
        change(context, name, ReplicationChange::Delete).await
    }
}

impl Handler for CheckReplication {
    async fn handle(self, context: ApiContext<'_>, body: ReplicationBody) -> ApiResult<ConnectionTest> {
        if !context.serves_clients() {
            return Err(bad_request("an index node does not connect to upstreams; run the command with --url"));
        }
        context.check_patterns(&body).await?;
        let replication = body.parse().map_err(bad_request)?;
        let problems = check(context, &replication, TEST_CHECK_TIME).await.unwrap_or_else(|why| vec![why]);
        Ok(ConnectionTest {
            error: (!problems.is_empty()).then(|| Message::clauses(problems)),
            address: replication.remote.url,
        })
    }
}

impl Handler for RunReplication {
    async fn handle(self, context: ApiContext<'_>, request: TaskRequest) -> ApiResult {
        let wanted = match (request.task, request.accept_source, request.force) {
            (task, false, false) => ReplicationChange::Request { task, accepts_missing: request.accept_missing },
            (Task::Sync, true, false) => ReplicationChange::AcceptSource,
            (Task::Finish, false, true) => ReplicationChange::Detach,
            _ => return Err(bad_request("acceptSource belongs to the task sync, and force to finish")),
        };
        change(context, self.name, wanted).await
    }
}

/// Submits a command by which a client sets tags that come from another registry.
pub(super) async fn submit_import(context: ApiContext<'_>, command: ReplicationCommand) -> ApiResult<Outcome> {
    let command = Command::Replication(Box::new(command));
    Box::pin(context.check_uncopied_tags(&command)).await?;
    Ok(context.submit(command).await?)
}

fn parse_tag((name, ImportedTag { digest, pushed }): (String, ImportedTag)) -> Result<CopiedTag, String> {
    Ok(CopiedTag {
        tag: name.parse().map_err(|error| format!("{name:?}: {error}"))?,
        digest: digest.parse().map_err(|error| format!("{digest:?}: {error}"))?,
        pushed: pushed.as_deref().map(roadstead_api::accounts::time).transpose()?,
        restored: false,
        before: None,
    })
}

impl Handler for ImportTags {
    async fn handle(self, context: ApiContext<'_>, body: TagImport) -> ApiResult<ImportedTags> {
        let Self { repository } = self;
        context.precheck(Verb::Push, &repository).await?;
        context.precheck(Verb::Pull, &repository).await?;

        let tags: Vec<_> = body.tags.into_iter().map(parse_tag).collect::<Result<_, _>>().map_err(bad_request)?;
        let command = ReplicationCommand::CopyTags { holder: None, repository: repository.clone(), tags: tags.clone() };
        let outcome = submit_import(context, command).await?;

        let references = tags.iter().map(|copy| Reference::Tag(copy.tag.clone())).collect();
        let states = context.query(GetCopies { repository: repository.clone(), references }).await?.states;
        let other_image = |copy: &CopiedTag| match copy.pushed {
            Some(_) => "a newer image was copied here",
            None => "the tag has another image here",
        };
        let conflicts =
            tags.iter().zip(states).filter(|(copy, state)| state.digest() != Some(copy.digest)).map(|(copy, state)| {
                Difference {
                    conflict: true,
                    image: format!("{repository}:{}", copy.tag),
                    reason: state.conflict().unwrap_or(other_image(copy)).to_owned(),
                    unseen: false,
                }
            });

        Ok(ImportedTags {
            copied: if let Outcome::Changed(changed) = outcome { changed.tags } else { 0 },
            conflicts: conflicts.collect(),
        })
    }
}

impl Handler for PushTag {
    async fn handle(
        self,
        context: ApiContext<'_>,
        PushedTag { tag, digest, pushed, restored }: PushedTag,
    ) -> ApiResult {
        let repository = self.repository;
        context.precheck(Verb::Push, &repository).await?;
        let tag =
            CopiedTag { tag: parse(&tag)?, digest: parse(&digest)?, pushed: pushed.map(Time), restored, before: None };
        submit_import(context, ReplicationCommand::PushTag { repository, tag }).await?;
        Ok(())
    }
}
