//! Copies the definitions of a source into its second site. The index decides what is in conflict.
//!
//! It runs before any image is copied, and also by itself, so that a revocation never waits for a large layer.

use std::collections::BTreeSet;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::pass::Pass;
use super::{ActiveReplication, offered};
use roadstead_api::inventory::{GetDefinitions, GetSiteSettings};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::command::Command;
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::followed::{
    Definition, DefinitionsPage, FollowDefinitions, GetDefinitionsRevision, Item, Items, Key, Kind, Lack, ListFollowed,
    ListLacks, Narrowing, SHARDS, checksums,
};
use roadstead_protocol::replication::{Checkpoint, Phase, ReplicationRecord};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::{Upstream, UpstreamError};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Settings change only with a restart of one of the sites.
const SETTINGS_INTERVAL: Duration = Duration::from_mins(1);
/// Smaller changes take effect in one step.
const MAX_ENTRY_BYTES: usize = 2 << 20;

/// What a process knows about the definitions of the source of one replication.
#[derive(Debug, Default)]
pub struct Follower {
    known: Mutex<Known>,
    held_back: ArcSwap<Vec<Pattern>>,
}

#[derive(Debug, Default)]
struct Known {
    items: Items,
    /// The answer that the items are from, without its items. `None` while they are from several revisions.
    read: Option<DefinitionsPage>,
    /// The settings that only the source has, and when they were compared.
    missing_settings: BTreeSet<String>,
    compared: Option<Instant>,
    /// What the last entry stands for.
    applied: Option<Basis>,
}

/// While this stays the same, there is nothing to apply.
#[derive(Debug, PartialEq, Eq)]
struct Basis {
    holder: u64,
    revision: u64,
    has_caught_up: bool,
    missing_settings: BTreeSet<String>,
}

impl Follower {
    pub fn holds_back(&self, repository: &RepositoryName) -> bool {
        let held_back = self.held_back.load();
        held_back.iter().any(|pattern| pattern.overlaps(&Pattern::exactly(repository)))
    }
}

/// Fails with advice if the source does not let this registry follow its definitions.
pub async fn source_settings(source: &Upstream) -> Result<BTreeSet<String>, Message> {
    Ok(source.call(&GetSiteSettings {}, "**").await.map_err(|error| unreadable(&error))?.settings)
}

fn unreadable(error: &UpstreamError) -> Message {
    let why = error.message();
    let failure = message!("could not read the definitions of the source: {why}", "無法讀取來源的定義：{why}", why);
    let advice = match error {
        UpstreamError::Denied(_) => Some(message!(
            "there, run `roadstead robot change NAME --second-site` for the robot in mirrors.credentials",
            "請在來源為 mirrors.credentials 中的機器人帳號執行 `roadstead robot change NAME --second-site`"
        )),
        UpstreamError::NotFound { .. } => {
            Some(message!("it must be Roadstead 0.5 or later", "來源必須是 Roadstead 0.5 或更新的版本"))
        }
        _ => None,
    };
    Message::clauses([failure].into_iter().chain(advice))
}

/// What a second site lacks for a failover.
pub async fn lacks(index: &Index, name: &str, record: &ReplicationRecord) -> Result<Vec<Lack>, IndexError> {
    let Some(progress) = record.definitions.as_ref().filter(|_| record.phase() != Some(Phase::Diverged)) else {
        let reason = match (record.replication.follows_definitions, record.phase()) {
            (true, Some(Phase::Diverged)) => {
                "they do not follow while the replication is diverged, not even revocations; `sync --accept-source` also deletes the \
                 followed ones that the source lacks"
            }
            (true, _) => "they were not copied completely",
            (false, phase) if phase.is_none() || !record.replication.is_whole() => return Ok(Vec::new()),
            (false, _) if record.finished.is_some() => "they were not copied; create them here",
            (false, _) => "they are not copied; set `definitions: follow`",
        };
        return Ok(vec![general_lack("accounts, tokens, policies, gates and all other definitions", reason)]);
    };

    let mut lacks = index.query(ListLacks { replication: name.to_owned() }).await?;
    if progress.is_narrowed {
        let reason = "they wait until this registry has followed the deletions of images that came before them";
        lacks.push(general_lack("the latest accounts and permissions", reason));
    }
    Ok(lacks)
}

fn general_lack(object: &str, reason: &str) -> Lack {
    Lack { object: object.to_owned(), reason: reason.to_owned(), held_back: Vec::new() }
}

/// Returns when the replication no longer follows definitions.
pub async fn keep_following(pass: &Pass) -> CopyResult {
    loop {
        let record = pass.active.record().await?;
        if !record.waits_for_definitions() {
            return Ok(());
        }
        // The sync that accepts the source reports what it deletes.
        if !record.accepts_source {
            pass.follow_definitions().await?;
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn request(
    active: &ActiveReplication,
    source: &Checkpoint,
    checksums: Option<String>,
) -> CopyResult<DefinitionsPage> {
    let request = GetDefinitions { site: active.index().cluster().id.clone(), checksums };
    let page = active.call(request).await.map_err(|error| CopyError::Stopped(unreadable(&error).into()))?;
    if page.checkpoint.registry != source.registry || page.checkpoint.epoch != source.epoch {
        return Err(CopyError::Stopped("another registry answers at the address of the source".into()));
    }
    Ok(page)
}

impl Known {
    /// Replaces the shards that differ. The last answer has all that differed at its moment, however often the source changes.
    async fn refresh(&mut self, active: &ActiveReplication, source: &Checkpoint) -> CopyResult<DefinitionsPage> {
        let latest = request(active, source, None).await?;
        let is_latest = |read: &DefinitionsPage| {
            let [one, other] =
                [read, &latest].map(|page| (&page.checkpoint.registry, page.checkpoint.epoch, page.revision));
            one == other
        };
        if let Some(read) = self.read.clone().filter(is_latest) {
            return Ok(read);
        }
        if latest.level > active.index().level().await? {
            return Err(CopyError::Stopped(format!(
                "the source has the feature level {}; upgrade this registry",
                latest.level
            )));
        }

        self.read = None;
        for _ in 0..=SHARDS {
            let mut page = request(active, source, Some(checksums(&self.items).join("."))).await?;
            self.items.retain(|key, _| !page.shards.contains(&key.shard()));
            self.items.extend(std::mem::take(&mut page.items));
            if !page.more {
                return Ok(self.read.insert(page).clone());
            }
        }
        Err(CopyError::Stopped("the definitions of the source change faster than they can be read".into()))
    }

    async fn compare_settings(&mut self, active: &ActiveReplication) -> CopyResult {
        if self.compared.is_none_or(|compared| compared.elapsed() >= SETTINGS_INTERVAL) {
            let theirs = source_settings(&active.remote).await.map_err(|why| CopyError::Stopped(why.into()))?;
            self.missing_settings = &theirs - &offered::settings(&active.context.app.config, active.index()).await?;
            self.compared = Some(Instant::now());
        }
        Ok(())
    }

    /// The items that differ from those that were `sent` before, or all of them for a new start. Also returns whether one is narrowed.
    fn changes(&self, sent: &Items, is_new_start: bool, has_caught_up: bool) -> (Vec<(Key, Item)>, bool) {
        let missing =
            Item::of(Definition::Local("the source has it, and settings are not copied; set it here".to_owned()));
        let settings: Items =
            self.missing_settings.iter().map(|name| (Key(Kind::Setting, name.clone()), missing.clone())).collect();
        let keys: BTreeSet<_> = self.items.keys().chain(settings.keys()).chain(sent.keys()).collect();

        // A former primary begins with what its source once got from it.
        let received = self.items.iter().filter(|_| is_new_start);
        let received: Items =
            received.filter_map(|(key, item)| Some((key.clone(), Item::of(item.received.clone()?)))).collect();
        let narrowing = (!has_caught_up).then(|| Narrowing::between(&[sent, &received, &self.items]));

        let mut changes = Vec::new();
        let mut is_narrowed = false;
        let absent = Item::default();
        for key in keys {
            let latest = self.items.get(key).or_else(|| settings.get(key)).unwrap_or(&absent);
            let earlier = received.get(key).or_else(|| sent.get(key)).unwrap_or(&absent);
            if is_new_start || earlier != latest {
                let item = narrowing
                    .as_ref()
                    .map_or_else(|| latest.clone(), |narrowing| narrowing.of(earlier, latest.clone()));
                is_narrowed |= item != *latest;
                changes.extend((is_new_start || item != *earlier).then(|| (key.clone(), item)));
            }
        }
        (changes, is_narrowed)
    }
}

impl Pass {
    /// Puts the latest definitions of the source in force here.
    pub(super) async fn follow_definitions(&self) -> CopyResult {
        let active = &self.active;
        if !active.replication.follows_definitions {
            return Ok(());
        }

        let mut known = active.definitions.known.lock().await;
        let mut record = active.record().await?;
        self.check_original(&record)?;
        let following =
            record.following.clone().ok_or_else(|| CopyError::Stopped("the replication was changed".into()))?;

        let DefinitionsPage { revision, checkpoint, deletion, .. } =
            known.refresh(active, &following.checkpoint).await?;
        // Which credentials are missing depends on the followed mirrors.
        if record.definitions.is_some() {
            known.compare_settings(active).await?;
        }

        // A comparison finds earlier deletions at its end. The first one has none to find, and learns of later ones from the events.
        let is_first = record.synced.is_none() && record.reports.is_empty();
        let is_comparing_again = following.phase != Phase::Following && !is_first;
        let has_caught_up = deletion == 0 || (!is_comparing_again && following.checkpoint.position >= deletion);
        let basis =
            Basis { holder: self.holder.id, revision, has_caught_up, missing_settings: known.missing_settings.clone() };

        let own_revision = active.index().query(GetDefinitionsRevision).await?;
        let progress =
            record.definitions.clone().filter(|progress| progress.examined >= own_revision && !self.accepts_source);
        if known.applied.as_ref() != Some(&basis) || progress.is_none() {
            known.applied = None;
            let sent = sent_items(active.index(), &checkpoint.registry).await?;
            let (changes, is_narrowed) = known.changes(&sent, record.definitions.is_none(), has_caught_up);
            if self.accepts_source && record.definitions.is_some() {
                self.report_deletions(&sent, &changes);
            }

            let is_recorded =
                progress.is_some_and(|progress| (progress.revision, progress.is_narrowed) == (revision, is_narrowed));
            if !changes.is_empty() || !is_recorded {
                let conflicts = self.accepted_conflicts().await?;
                let holder = self.holder.clone();
                self.submit_changes(FollowDefinitions {
                    holder,
                    checkpoint,
                    revision,
                    changes,
                    is_narrowed,
                    ends_conflicts: self.accepts_source,
                    has_more: false,
                })
                .await?;
                self.report_ended(conflicts).await?;
                record = active.record().await?;
            }
            known.applied = Some(basis);
        }

        active.definitions.held_back.store(record.held_back().to_vec().into());
        Ok(())
    }

    /// To accept a restored source deletes the definitions that only this registry still has.
    fn report_deletions(&self, sent: &Items, changes: &[(Key, Item)]) {
        let exists = |key| sent.get(key).is_some_and(|earlier: &Item| earlier.definition.is_some());
        for (key, _) in changes.iter().filter(|(key, item)| item.definition.is_none() && exists(key)) {
            self.tally.conflict(&key.to_string(), "it was deleted here, since the source lacks it");
        }
    }

    /// The present conflicts, if this pass lets the source win them.
    async fn accepted_conflicts(&self) -> Result<Vec<Lack>, IndexError> {
        if !self.accepts_source {
            return Ok(Vec::new());
        }
        self.active.index().query(ListLacks { replication: self.active.name.clone() }).await
    }

    async fn report_ended(&self, conflicts: Vec<Lack>) -> Result<(), IndexError> {
        let left = self.accepted_conflicts().await?;
        for ended in conflicts.iter().filter(|conflict| left.iter().all(|lack| lack.object != conflict.object)) {
            self.tally.conflict(&ended.object, &format!("it is now as at the source; before, {}", ended.reason));
        }
        Ok(())
    }

    async fn submit_changes(&self, mut all: FollowDefinitions) -> CopyResult {
        let mut changes = std::mem::take(&mut all.changes);
        // If they need several entries, what guards comes before what allows.
        changes.sort_by_cached_key(|(_, item)| item.guarded_beyond(&Item::default()).is_empty());

        loop {
            let mut bytes = 0;
            let fits = |(_, item): &&(Key, Item)| {
                let has_room = bytes < MAX_ENTRY_BYTES;
                bytes += item.bytes();
                has_room
            };
            let rest = changes.split_off(changes.iter().take_while(fits).count());

            let has_more = !rest.is_empty();
            let follow = FollowDefinitions { changes, has_more, ..all.clone() };
            Box::pin(self.active.context.submit(Command::FollowDefinitions(Box::new(follow)))).await?;
            if !has_more {
                return Ok(());
            }
            changes = rest;
        }
    }
}

async fn sent_items(index: &Index, source: &str) -> Result<Items, IndexError> {
    let mut items = Items::new();
    let mut last = None;
    loop {
        let page = index.query(ListFollowed { source: source.to_owned(), last }).await?;
        last = page.last().map(|(key, _)| key.clone());
        if last.is_none() {
            return Ok(items);
        }
        items.extend(page);
    }
}
