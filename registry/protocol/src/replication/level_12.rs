//! The parts of the commands of replications that need [`crate::feature_level::RELEASE_0_4_LEVEL`]. Pure.

use super::{Commit, ExportedTags, ReplicationCommand};

impl ReplicationCommand {
    pub fn needs_level_12(&self) -> bool {
        match self {
            Self::CopyTags { tags, .. } => tags.iter().any(|copy| copy.restored),
            Self::Commit(Commit { items, .. }) | Self::ImportExport(ExportedTags { tags: items, .. }) => {
                items.iter().any(|item| item.restored)
            }
            Self::PushTag { .. } => true,
            Self::Report { report, differences, .. } => {
                report.coverage.is_some() || differences.iter().any(|difference| difference.unseen)
            }
            Self::Claim { .. } | Self::AddMiss { .. } | Self::SettleMiss { .. } | Self::SetUpload { .. } => false,
        }
    }

    /// Leaves out what an earlier level cannot store. What could not be seen still counts as missing.
    pub fn remove_fields_of_level_12(&mut self) {
        match self {
            Self::CopyTags { tags, .. } => tags.iter_mut().for_each(|copy| copy.restored = false),
            Self::Commit(Commit { items, .. }) | Self::ImportExport(ExportedTags { tags: items, .. }) => {
                for item in items {
                    item.restored = false;
                }
            }
            Self::Report { report, differences, .. } => {
                report.coverage = None;
                for difference in differences {
                    difference.unseen = false;
                }
            }
            Self::PushTag { .. }
            | Self::Claim { .. }
            | Self::AddMiss { .. }
            | Self::SettleMiss { .. }
            | Self::SetUpload { .. } => {}
        }
    }
}
