//! The one report of a copy: what was looked at, what was copied, and what is missing or could not be seen. Its concurrent steps add to it.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;

use super::copier::CopiedImage;
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::copy_error::{CopyError, CopyResult, Reach};
use roadstead_protocol::gate::GateRefusal;
use roadstead_protocol::replication::{Coverage, Difference, MAX_DIFFERENCES, TagCounts};
use roadstead_types::repository_name::RepositoryName;

const MAX_TEXT_CHARS: usize = 600;
const MAX_NOTES: usize = 20;

#[derive(Debug, Default)]
pub struct Tally(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    counts: TagCounts,
    /// The manifests that were copied, less the tags that have followed them.
    ahead: u64,
    unseen: u64,
    differences: BTreeSet<Difference>,
    repositories: BTreeSet<RepositoryName>,
    notes: BTreeSet<String>,
    more_notes: u64,
    gate: Option<GateRefusal>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    pub counts: TagCounts,
    pub coverage: Coverage,
    pub differences: Vec<Difference>,
    #[serde(skip)]
    pub gate: Option<GateRefusal>,
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).collect()
}

/// The patterns that match none of some names.
pub fn unmatched<'p>(patterns: &'p [Pattern], names: &[&str]) -> impl Iterator<Item = &'p Pattern> {
    patterns.iter().filter(|pattern| !names.iter().any(|name| matches_any(std::slice::from_ref(pattern), name)))
}

impl Tally {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a repository whose tags are known.
    pub fn look_at(&self, name: &RepositoryName) {
        let repositories = &mut self.lock().repositories;
        if !repositories.contains(name) {
            repositories.insert(name.clone());
        }
    }

    pub fn looked_at(&self) -> Vec<RepositoryName> {
        self.lock().repositories.iter().cloned().collect()
    }

    pub fn add(&self, equal: u64, copied: u64) {
        let State { counts, ahead, .. } = &mut *self.lock();
        counts.equal += equal;
        counts.copied += copied;
        *ahead = ahead.saturating_sub(copied);
    }

    /// Counts manifests that were copied before their tags.
    pub fn add_ahead(&self, manifests: u64) {
        self.lock().ahead += manifests;
    }

    /// Like [`Self::counts`], but a manifest counts as copied until a tag takes its place.
    pub fn progress(&self) -> TagCounts {
        let state = self.lock();
        TagCounts { copied: state.counts.copied + state.ahead, ..state.counts }
    }

    pub fn missing(&self, image: &str, reason: &dyn ToString) {
        self.differs(image, &reason.to_string(), (false, false));
    }

    /// Counts as missing what could not be compared.
    pub fn unseen(&self, name: &str, reason: &dyn ToString) {
        self.differs(name, &reason.to_string(), (false, true));
    }

    pub fn conflict(&self, image: &str, reason: &str) {
        self.differs(image, reason, (true, false));
    }

    fn differs(&self, image: &str, reason: &str, (conflict, unseen): (bool, bool)) {
        let State { counts, differences, unseen: all_unseen, .. } = &mut *self.lock();
        if differences.insert(Difference { conflict, image: shortened(image), reason: shortened(reason), unseen }) {
            *(if conflict { &mut counts.conflicts } else { &mut counts.missing }) += 1;
            *all_unseen += u64::from(unseen);
        }
        if differences.len() > MAX_DIFFERENCES {
            differences.pop_last();
        }
    }

    /// Names a limit of the copy that is no failure.
    pub fn note(&self, text: &str) {
        let State { notes, more_notes, .. } = &mut *self.lock();
        let text = shortened(text);
        if notes.len() < MAX_NOTES {
            notes.insert(text);
        } else if !notes.contains(&text) {
            *more_notes += 1;
        }
    }

    /// Counts an item as missing if its failure reaches no further than `reach`. Otherwise the failure is passed on.
    pub fn contain(&self, reach: Reach, item: &str, result: CopyResult) -> CopyResult {
        match result {
            Err(error) if error.reach() <= reach => {
                self.missing(item, &error);
                // A final refusal replaces one that waits.
                let kept = &mut self.lock().gate;
                if let CopyError::Gated(refusal) = error
                    && kept.as_ref().is_none_or(|kept| kept.is_waiting)
                {
                    *kept = Some(refusal);
                }
                Ok(())
            }
            result => result,
        }
    }

    /// Reports what an image was copied without.
    pub fn add_gaps(&self, name: &RepositoryName, image: &CopiedImage) {
        for (referrer, error) in &image.broken {
            self.missing(&format!("{name}@{referrer}"), error);
        }
        for (subject, error) in &image.unlisted {
            self.unseen(&format!("{name}@{subject}"), error);
        }
        for (manifest, lost) in &image.sparse {
            self.note(&format!("{name}@{manifest} is sparse: {lost}"));
        }
    }

    pub fn counts(&self) -> TagCounts {
        self.lock().counts
    }

    pub fn take(&self) -> Summary {
        let State { counts, unseen, differences, repositories, notes, more_notes, gate, .. } =
            std::mem::take(&mut *self.lock());
        let more = (more_notes > 0).then(|| format!("{more_notes} more notes are left out"));
        let notes = notes.into_iter().chain(more).collect();
        let coverage = Coverage { repositories: repositories.len() as u64, unseen, notes };
        Summary { counts, coverage, differences: differences.into_iter().collect(), gate }
    }
}

impl Summary {
    /// Only what is missing or could not be seen is a failure.
    pub fn check(&self, what: &str) -> anyhow::Result<()> {
        anyhow::ensure!(self.counts.missing == 0, "the {what} is incomplete: {} missing", self.counts.missing);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifests_show_as_progress_until_their_tags_follow_and_stay_out_of_the_report() {
        let tally = Tally::default();
        tally.add_ahead(30);
        assert_eq!(tally.progress().copied, 30);
        tally.add(0, 20);
        assert_eq!(tally.progress().copied, 30);
        assert_eq!(tally.take().counts.copied, 20);
    }
}
