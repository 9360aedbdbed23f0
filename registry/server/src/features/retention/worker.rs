//! Walks all repositories at a bounded pace, and proposes what the index has found to be due. It decides only about the deletion limit: the
//! entry evaluates each tag again.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::metrics::Metrics;
use roadstead_api::retention::flawed_keep;
use roadstead_core::app::pull_recorder::SEND_INTERVAL;
use roadstead_core::workers::pace::Pace;
use roadstead_core::workers::{Job, WORKER_POLL_INTERVAL, repeat};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::query::ListRepositories;
use roadstead_protocol::retention::{
    Action, ApplyRetention, Evaluated, ExceededLimit, ListRetentions, MAX_RETENTION_BATCH, RETENTION_SUBJECT,
    RetentionDecision, RetentionScan, ScanCursor, ScanPage,
};
use roadstead_protocol::worker::{GetRevisions, WorkerCommand};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// A change costs about as much as evaluating so many records.
const RECORDS_PER_TARGET: usize = 5;
const REPOSITORIES_PER_PAGE: usize = 1000;
/// A notice may be withdrawn, given again and carried out in one visit. The last round finds when the next visit is due.
const MAX_ROUNDS: usize = 4;
/// How soon a repository is visited again that is paused or still has work, in milliseconds.
const PAUSED_RETRY_MS: u64 = 30_000;
const UNFINISHED_RETRY_MS: u64 = 1000;
/// A due deletion starts the next pass early, but not before this many times the duration of the last one.
const REST_PER_PASS: u64 = 10;
/// How long a leader waits after an election or an outage, so that the pulls of that time arrive first.
const CATCH_UP_TIME: Duration = SEND_INTERVAL.saturating_mul(3);

/// Runs the passes while this node leads.
pub(crate) async fn run(index: &Index, metrics: &Metrics, config: &roadstead_config::Retention) {
    let now = Instant::now();
    let interval = config.interval_seconds.saturating_mul(1000);
    tokio::time::sleep(WORKER_POLL_INTERVAL).await; // a registry of one process elects itself first
    let passes =
        Passes { metrics, interval, pace: Pace::new(now), over_limit: BTreeSet::new(), last: None, caught_up: now };
    repeat(index, WORKER_POLL_INTERVAL, passes).await;
}

struct Passes<'p> {
    metrics: &'p Metrics,
    interval: u64,
    pace: Pace,
    /// The repositories that wait for a confirmation.
    over_limit: BTreeSet<RepositoryName>,
    /// The revision of the retention policies in the last pass, and when the next one is due.
    last: Option<(u64, Time)>,
    caught_up: Instant,
}

impl Job for Passes<'_> {
    const NAME: &'static str = "retention";

    async fn run(&mut self, index: &Index) -> anyhow::Result<()> {
        let can_record = index.local().is_some_and(|local| local.has_reserve() && !local.has_lost_quorum());
        // A wrong clock would make every tag old.
        if !can_record || index.has_clock_skew() || index.is_read_only() {
            self.stand_by();
            return Ok(());
        }
        Ok(self.run_if_due(index).await.inspect_err(|_| self.caught_up = Instant::now() + CATCH_UP_TIME)?)
    }

    fn stand_by(&mut self) {
        (self.last, self.caught_up) = (None, Instant::now() + CATCH_UP_TIME);
    }
}

impl Passes<'_> {
    async fn run_if_due(&mut self, index: &Index) -> Result<(), IndexError> {
        let revisions = index.query_allow_stale(GetRevisions).await?.answer;
        if revisions.uses_known_since.is_none() {
            index.submit(None, WorkerCommand::ResumeImageUsage.into()).await?;
        }
        let began = index.time();
        if revisions.retentions == 0
            || Instant::now() < self.caught_up
            || self.last.is_some_and(|(revision, next)| revision == revisions.retentions && began < next)
        {
            return Ok(());
        }

        let mut pass = Pass {
            index,
            metrics: self.metrics,
            pace: &mut self.pace,
            over_limit: &mut self.over_limit,
            revision: 0,
            spared: Vec::new(),
            next: began.after(self.interval),
        };
        pass.run().await?;
        let rested = began.after(index.time().0.saturating_sub(began.0) * REST_PER_PASS);
        self.last = Some((revisions.retentions, pass.next.max(rested).min(began.after(self.interval))));
        Ok(())
    }
}

/// The deletions that wait for their announcement in a repository, as far as they count for the deletion limit.
#[derive(Debug, Default)]
struct Wanted {
    by: Option<String>,
    tags: u64,
}

impl Wanted {
    fn add(&mut self, items: &[Evaluated]) {
        for evaluated in items.iter().filter(|evaluated| evaluated.action == Action::Announce) {
            if let RetentionDecision::Expires(removal) = &evaluated.decision
                && removal.counts_for_limit
            {
                self.by.get_or_insert_with(|| removal.by.clone());
                self.tags += 1;
            }
        }
    }

    /// By how much the repository exceeds the limit. A new day does not clear that: only a confirmation does, or fewer deletions.
    fn exceeded_limit(self, page: &ScanPage) -> Option<ExceededLimit> {
        let is_on = self.tags > page.room
            || page.exceeded_limit.as_ref().is_some_and(|exceeded_limit| self.tags >= exceeded_limit.tags);
        self.by.filter(|_| is_on).map(|by| ExceededLimit { by, tags: self.tags, of: page.tags })
    }
}

/// One walk over all repositories.
struct Pass<'p> {
    index: &'p Index,
    metrics: &'p Metrics,
    pace: &'p mut Pace,
    over_limit: &'p mut BTreeSet<RepositoryName>,
    /// The revision of the retention policies that `spared` comes from.
    revision: u64,
    /// The repositories where nothing is deleted, because a `keep` may not protect what its author meant.
    spared: Vec<Pattern>,
    /// When the next one has something to do.
    next: Time,
}

impl Pass<'_> {
    fn visit_within(&mut self, milliseconds: u64) {
        self.next = self.next.min(self.index.time().after(milliseconds));
    }

    async fn run(&mut self) -> Result<(), IndexError> {
        let index = self.index;
        let mut last = None;
        loop {
            let page =
                self.pace.step(|_| 0, index.query(ListRepositories { last, limit: REPOSITORIES_PER_PAGE })).await?;
            for repository in &page.items {
                if !self.may_go_on() {
                    return Ok(());
                }
                self.follow_changes().await?;
                self.visit(repository).await?;
            }

            last = page.items.last().filter(|_| page.more).map(ToString::to_string);
            if last.is_none() {
                self.metrics.passes.inc();
                return Ok(());
            }
        }
    }

    fn may_go_on(&mut self) -> bool {
        let may_go_on = self.index.is_leader() && !self.index.has_clock_skew();
        if !may_go_on {
            self.visit_within(0);
        }
        may_go_on
    }

    /// After a change of the retention policies, visits the repositories that were confirmed before all others.
    async fn follow_changes(&mut self) -> Result<(), IndexError> {
        let index = self.index;
        let revision = index.query_allow_stale(GetRevisions).await?.answer.retentions;
        if std::mem::replace(&mut self.revision, revision) == revision {
            return Ok(());
        }

        let views = index.query(ListRetentions { now: index.time() }).await?;
        let flawed = views.iter().map(|view| &view.retention).filter(|retention| flawed_keep(retention).is_some());
        self.spared = flawed.flat_map(|retention| retention.repositories.clone()).collect();

        let listed = views.into_iter().flat_map(|view| view.exceeded_limits).map(|(repository, _)| repository);
        let waiting: BTreeSet<_> = listed.collect();
        for repository in std::mem::replace(self.over_limit, waiting.clone()).difference(&waiting) {
            if self.may_go_on() {
                self.visit(repository).await?;
            }
        }
        Ok(())
    }

    async fn visit(&mut self, repository: &RepositoryName) -> Result<(), IndexError> {
        let usual_pace = *self.pace;
        let mut is_awaited = false;
        let result = self.rounds(repository, &mut is_awaited).await;
        if is_awaited {
            *self.pace = usual_pace;
        }

        match result {
            Err(IndexError::Refused { refusal: Refusal::Outdated, .. }) => self.visit_within(UNFINISHED_RETRY_MS),
            // One repository must not keep the others from their turn.
            Err(IndexError::Refused { refusal, .. }) => tracing::warn!(%repository, %refusal, "retention was refused"),
            result => result?,
        }
        Ok(())
    }

    async fn rounds(&mut self, repository: &RepositoryName, is_awaited: &mut bool) -> Result<(), IndexError> {
        for _ in 0..MAX_ROUNDS {
            let first = self.page(repository, None).await?;
            // The person who has confirmed the deletions waits for them.
            if first.is_confirmed && !std::mem::replace(is_awaited, true) {
                *self.pace = Pace::awaited(Instant::now());
            }
            if !self.round(repository, first).await? {
                return Ok(());
            }
        }
        self.visit_within(UNFINISHED_RETRY_MS);
        Ok(())
    }

    /// The first page of a repository, or the one after `before`.
    async fn page(&mut self, repository: &RepositoryName, before: Option<&ScanPage>) -> Result<ScanPage, IndexError> {
        let index = self.index;
        let from = before.and_then(|before| before.next.clone()).unwrap_or(ScanCursor::Tags(None));
        let basis = before.map(|before| before.basis.clone());
        let scan = RetentionScan {
            repository: repository.clone(),
            now: index.time(),
            proposed: None,
            basis,
            from,
            only_actions: true,
        };

        let page = self.pace.step(|page: &ScanPage| page.examined, index.query(scan)).await?;
        self.next = page.next_action.map_or(self.next, |next| next.min(self.next));
        Ok(page)
    }

    /// Counts first, so that the deletion limit stops all deletions of a repository and not only the last ones. Returns whether it has
    /// acted.
    async fn round(&mut self, repository: &RepositoryName, first: ScanPage) -> Result<bool, IndexError> {
        let mut page = first.clone();
        let mut wanted = Wanted::default();
        let mut has_work = false;
        let mut has_withdrawals = false;
        loop {
            wanted.add(&page.items);
            has_work |= !page.items.is_empty();
            has_withdrawals |= page.items.iter().any(|evaluated| evaluated.action == Action::Withdraw);
            if page.next.is_none() {
                break;
            }
            page = self.page(repository, Some(&page)).await?;
        }

        let exceeded_limit = wanted.exceeded_limit(&first);
        self.over_limit.extend(exceeded_limit.is_some().then(|| repository.clone()));
        if exceeded_limit != first.exceeded_limit {
            if let Some(ExceededLimit { by, tags, of }) = &exceeded_limit {
                tracing::warn!(retention = by, %repository, tags, of, "retention would delete too many tags, and waits for a confirmation");
            }
            let repository = repository.clone();
            let revision = first.basis.revision;
            let exceeded_limit = exceeded_limit.clone();
            self.pace
                .step(
                    |_| 0,
                    self.index
                        .submit(None, WorkerCommand::SetExceededLimit { repository, revision, exceeded_limit }.into()),
                )
                .await?;
        }

        if first.pause_reason.is_some() && has_work {
            self.visit_within(PAUSED_RETRY_MS);
        }
        let is_stopped =
            exceeded_limit.is_some() || first.pause_reason.is_some() || matches_any(&self.spared, repository.as_str());
        has_work &= !is_stopped || has_withdrawals;

        let mut has_acted = false;
        page = first;
        while has_work {
            page.items.retain(|evaluated| !is_stopped || evaluated.action == Action::Withdraw);
            for batch in page.items.chunks(MAX_RETENTION_BATCH) {
                let targets = batch.iter().map(|evaluated| evaluated.target.clone()).collect();
                self.apply(ApplyRetention { repository: repository.clone(), basis: page.basis.clone(), targets })
                    .await?;
                has_acted = true;
            }

            has_work = page.next.is_some();
            if has_work {
                page = self.page(repository, Some(&page)).await?;
            }
        }

        Ok(has_acted)
    }

    async fn apply(&mut self, apply: ApplyRetention) -> Result<(), IndexError> {
        let repository = apply.repository.clone();
        let records = apply.targets.len() * RECORDS_PER_TARGET;
        let outcome = self
            .pace
            .step(|_| records, self.index.submit(Some(RETENTION_SUBJECT), WorkerCommand::ApplyRetention(apply).into()))
            .await?;

        if let Outcome::Changed(changed) = outcome
            && changed.tags + changed.manifests > 0
        {
            self.metrics.deleted_tags.inc_by(changed.tags);
            self.metrics.deleted_manifests.inc_by(changed.manifests);
            let position = changed.position;
            let tags = changed.tags;
            let manifests = changed.manifests;
            tracing::info!(%repository, position, tags, manifests, "retention deleted tags or manifests");
        }
        Ok(())
    }
}
