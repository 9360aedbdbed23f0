//! Answers the queries about retention.

use super::super::queries::{list_page, parse_key_text};
use super::super::query::Query;
use super::super::resources::Summary;
use super::super::tags::TagRecord;
use super::super::{settings, uses};
use super::evaluation::Judge;
use super::usage;
use crate::db::keys;
use crate::db::read_ahead::ReadAhead;
use crate::db::records::{Records, RecordsError, Table, decode};
use crate::state::retention;
use roadstead_protocol::retention::{
    Action, Hold, Judged, ListRetentions, Mode, RetentionView, Survey, SurveyBasis, SurveyCursor, SurveyPage, Target,
};
use roadstead_types::reference::Tag;

/// The tags or manifests that one page of a survey examines.
const SURVEY_PAGE_RECORDS: usize = if cfg!(test) { 7 } else { 1000 };
const MAX_LISTED_BRAKES: usize = 100;

impl Query for ListRetentions {
    type Answer = Vec<RetentionView>;
    const NAME: &'static str = "list_retentions";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let (has_report, silent) =
            (usage::has_own_report(records, self.now)?, usage::silent_clusters(records, self.now)?);
        let (brakes, can_undo) = (retention::brakes(records)?, settings::policy(records)?.undo > 0);
        let mut views = Vec::new();
        for (name, retention) in retention::all(records)?.iter() {
            let mut holds = Vec::new();
            holds.extend((retention.needs_report() && !has_report).then_some(Hold::NoReport));
            holds.extend((retention.untagged_for.is_some() && !can_undo).then_some(Hold::NoUndo));
            if retention.mode == Mode::Remove {
                holds.extend(silent.iter().map(|cluster| Hold::SilentCluster { cluster: cluster.clone() }));
            }
            let own = || brakes.iter().filter(|(_, brake)| brake.by == *name);
            let (braked, brakes) = (own().count() as u64, own().take(MAX_LISTED_BRAKES).cloned().collect());
            views.push(RetentionView { name: name.clone(), retention: retention.clone(), holds, braked, brakes });
        }
        Ok(views)
    }
}

impl Query for Survey {
    type Answer = SurveyPage;
    const NAME: &'static str = "survey";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let (all, name) = (retention::of_repository(records, &self.repository)?, &self.repository);
        let judge = Judge::new(records, (&all, self.proposed.as_ref()), name, self.now)?.for_query(records)?;
        let (state, tags) = judge.state(records)?;
        let mut warnings = Vec::new();
        let basis = if let Some(basis) = &self.basis {
            basis.clone()
        } else {
            let ranking = judge.ranking(records)?;
            if !self.only_actions && self.from == SurveyCursor::Tags(None) {
                let by = self.proposed.as_ref().map(|(name, _)| name.as_str());
                warnings = judge.warnings(records, &ranking, by)?;
            }
            let revision = Summary::load(records)?.retentions;
            SurveyBasis { revision, deletions: state.deletions, newest: ranking.newest() }
        };
        let mut page = SurveyPage {
            warnings,
            basis,
            tags,
            room: state.allowance.room(),
            brake: retention::brake(records, name)?,
            ..SurveyPage::default()
        };
        // Without rules, only the notices of earlier rules are left to withdraw.
        if judge.rules.is_empty() && retention::state(records, name)?.is_none() {
            return Ok(page);
        }
        page.hold = judge.hold(records)?;
        for judged in judge_page(records, &judge, self, &mut page)? {
            if let Action::Wait(until) = judged.action {
                page.next_action = page.next_action.into_iter().chain(until).min();
                if self.only_actions {
                    continue;
                }
            }
            page.items.push(judged);
        }
        Ok(page)
    }
}

/// Judges the records of a page, and sets where the next one begins.
fn judge_page(
    records: &dyn Records,
    judge: &Judge<'_>,
    survey: &Survey,
    page: &mut SurveyPage,
) -> Result<Vec<Judged>, RecordsError> {
    let (prefix, mut judged) = (keys::repository(&survey.repository), Vec::new());
    match &survey.from {
        SurveyCursor::Tags(last) => {
            let read = |key: &[u8], value: &[u8]| {
                Ok((parse_key_text::<Tag>(Table::Tags, key)?, decode::<TagRecord>(Table::Tags, value)?))
            };
            let last = last.as_ref().map(|last| last.as_str().as_bytes());
            let found = list_page(records, Table::Tags, &prefix, last, SURVEY_PAGE_RECORDS, read)?;
            page.next = match found.items.last() {
                Some((last, _)) if found.more => Some(SurveyCursor::Tags(Some(last.clone()))),
                _ => judge.judges_untagged().then_some(SurveyCursor::Untagged(None)),
            };
            page.examined = found.items.len();
            let facts = [
                (Table::Manifests, prefix.as_slice()),
                (Table::Parents, &prefix),
                (Table::Pulls, &prefix),
                (Table::Retention, &[retention::RAN_KIND]),
                (Table::Uses, &[uses::IMAGE_KEY]),
            ];
            let pushes = found.items.iter().map(|(tag, record)| judge.push(tag.clone(), record));
            let named = pushes.filter(|push| judge.rules.stay_by_name(push).is_none()).count();
            let records = ReadAhead::new(records, &facts, named)?;
            for (tag, record) in found.items {
                let (verdict, action) = judge.tag(&records, &page.basis.newest, &tag, &record)?;
                judged.push(Judged { target: Target::Tag(tag, record.position), verdict, action });
            }
        }
        SurveyCursor::Untagged(last) => {
            let damaged = || RecordsError::Damaged { table: Table::Manifests, reason: "not a digest".into() };
            let read = |key: &[u8], value: &[u8]| {
                Ok((keys::digest_at(key).ok_or_else(damaged)?, decode(Table::Manifests, value)?))
            };
            let last = last.as_ref().map(keys::digest);
            let found = list_page(records, Table::Manifests, &prefix, last.as_deref(), SURVEY_PAGE_RECORDS, read)?;
            page.next = found.items.last().filter(|_| found.more).map(|(last, _)| SurveyCursor::Untagged(Some(*last)));
            page.examined = found.items.len();
            let facts = [(Table::TagsByDigest, prefix.as_slice()), (Table::Parents, &prefix)];
            let records = ReadAhead::new(records, &facts, page.examined)?;
            for (digest, record) in found.items {
                let found = judge.untagged(&records, &digest, &record)?;
                judged.extend(found.map(|(verdict, action)| Judged {
                    target: Target::Untagged(digest),
                    verdict,
                    action,
                }));
            }
        }
    }
    Ok(judged)
}
