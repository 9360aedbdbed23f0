//! Answers the queries about retention.

use crate::features::retention::evaluation::Evaluator;
use crate::features::retention::{policies, usage};
use crate::queries::query::Query;
use crate::records::listing::{list_page, parse_key_digest, parse_key_text};
use crate::records::revisions::Summary;
use crate::records::tags::TagRecord;
use crate::records::{retention, settings, uses};
use crate::tables::read_ahead::ReadAhead;
use crate::tables::{Records, RecordsError, Table, decode, keys};
use roadstead_protocol::retention::{
    Action, Evaluated, ListRetentions, Mode, PauseReason, RetentionScan, RetentionView, ScanBasis, ScanCursor,
    ScanPage, Target,
};
use roadstead_types::reference::Tag;

/// The tags or manifests that one page of a scan examines.
const SCAN_PAGE_RECORDS: usize = if cfg!(test) { 7 } else { 1000 };
const MAX_LISTED_LIMITS: usize = 100;

impl Query for ListRetentions {
    type Answer = Vec<RetentionView>;
    const NAME: &'static str = "list_retentions";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let has_report = usage::has_own_report(records, self.now)?;
        let silent = usage::silent_clusters(records, self.now)?;
        let exceeded_limits = retention::exceeded_limits(records)?;
        let can_undo = settings::gc(records)?.undo > 0;

        let mut views = Vec::new();
        for (name, retention) in retention::all(records)?.iter() {
            let mut pause_reasons = Vec::new();
            pause_reasons.extend((retention.needs_report() && !has_report).then_some(PauseReason::NoReport));
            pause_reasons.extend((retention.untagged_for.is_some() && !can_undo).then_some(PauseReason::NoUndo));
            if retention.mode == Mode::Remove {
                pause_reasons
                    .extend(silent.iter().map(|cluster| PauseReason::SilentCluster { cluster: cluster.clone() }));
            }

            let own = || exceeded_limits.iter().filter(|(_, exceeded_limit)| exceeded_limit.by == *name);
            let over_limit = own().count() as u64;
            let exceeded_limits = own().take(MAX_LISTED_LIMITS).cloned().collect();
            views.push(RetentionView {
                name: name.clone(),
                retention: retention.clone(),
                pause_reasons,
                over_limit,
                exceeded_limits,
            });
        }

        Ok(views)
    }
}

impl Query for RetentionScan {
    type Answer = ScanPage;
    const NAME: &'static str = "survey";
    const IS_SCAN: bool = true;
    const IS_LONG: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let all = policies::of_repository(records, &self.repository)?;
        let name = &self.repository;
        let evaluator = Evaluator::new(records, (&all, self.proposed.as_ref()), name, self.now)?;
        let (state, tags) = evaluator.state(records)?;

        let mut warnings = Vec::new();
        let basis = if let Some(basis) = &self.basis {
            basis.clone()
        } else {
            let ranking = evaluator.ranking(records)?;
            if !self.only_actions && self.from == ScanCursor::Tags(None) {
                let by = self.proposed.as_ref().map(|(name, _)| name.as_str());
                warnings = evaluator.warnings(records, &ranking, by)?;
            }
            let revision = Summary::load(records)?.retentions;
            ScanBasis { revision, deletions: state.deletions, newest: ranking.newest() }
        };

        let mut page = ScanPage {
            warnings,
            basis,
            tags,
            room: state.allowance.room(),
            is_confirmed: state.allowance.is_confirmed(),
            exceeded_limit: retention::exceeded_limit(records, name)?,
            ..ScanPage::default()
        };

        // Without rules, only the notices of earlier rules are left to withdraw.
        if evaluator.rules.is_empty() && retention::state(records, name)?.is_none() {
            return Ok(page);
        }

        page.pause_reason = evaluator.pause_reason(records)?;
        for evaluated in evaluate_page(records, &evaluator, self, &mut page)? {
            if let Action::Wait(until) = evaluated.action {
                page.next_action = page.next_action.into_iter().chain(until).min();
                if self.only_actions {
                    continue;
                }
            }
            page.items.push(evaluated);
        }

        Ok(page)
    }
}

/// Evaluates the records of a page, and sets where the next one begins.
fn evaluate_page(
    records: &dyn Records,
    evaluator: &Evaluator<'_>,
    scan: &RetentionScan,
    page: &mut ScanPage,
) -> Result<Vec<Evaluated>, RecordsError> {
    let prefix = keys::repository(&scan.repository);
    let mut evaluated = Vec::new();
    match &scan.from {
        ScanCursor::Tags(last) => {
            let read = |key: &[u8], value: &[u8]| {
                Ok((parse_key_text::<Tag>(Table::Tags, key)?, decode::<TagRecord>(Table::Tags, value)?))
            };
            let last = last.as_ref().map(|last| last.as_str().as_bytes());
            let found = list_page(records, Table::Tags, &prefix, last, SCAN_PAGE_RECORDS, read)?;
            page.next = match found.items.last() {
                Some((last, _)) if found.more => Some(ScanCursor::Tags(Some(last.clone()))),
                _ => evaluator.evaluates_untagged().then_some(ScanCursor::Untagged(None)),
            };
            page.examined = found.items.len();

            let facts = [
                (Table::Manifests, prefix.as_slice()),
                (Table::Parents, &prefix),
                (Table::Pulls, &prefix),
                (Table::Retention, &[retention::RAN_KIND]),
                (Table::Uses, &[uses::IMAGE_KEY]),
            ];
            let pushes = found.items.iter().map(|(tag, record)| evaluator.push(tag.clone(), record));
            let named = pushes.filter(|push| evaluator.rules.kept_by_name(push).is_none()).count();
            let records = ReadAhead::new(records, &facts, named)?;

            for (tag, record) in found.items {
                let (decision, action) = evaluator.tag(&records, &page.basis.newest, &tag, &record)?;
                evaluated.push(Evaluated { target: Target::Tag(tag, record.position), decision, action });
            }
        }
        ScanCursor::Untagged(last) => {
            let read = |key: &[u8], value: &[u8]| {
                Ok((parse_key_digest(Table::Manifests, key)?, decode(Table::Manifests, value)?))
            };
            let last = last.as_ref().map(keys::digest);
            let found = list_page(records, Table::Manifests, &prefix, last.as_deref(), SCAN_PAGE_RECORDS, read)?;
            page.next = found.items.last().filter(|_| found.more).map(|(last, _)| ScanCursor::Untagged(Some(*last)));
            page.examined = found.items.len();

            let facts = [(Table::TagsByDigest, prefix.as_slice()), (Table::Parents, &prefix)];
            let records = ReadAhead::new(records, &facts, page.examined)?;
            for (digest, record) in found.items {
                let found = evaluator.untagged(&records, &digest, &record)?;
                evaluated.extend(found.map(|(decision, action)| Evaluated {
                    target: Target::Untagged(digest),
                    decision,
                    action,
                }));
            }
        }
    }

    Ok(evaluated)
}
