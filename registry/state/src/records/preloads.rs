//! The reports of preloads, by their robots. The keys are in [`Table::Settings`], and have a `/`, so the database does not keep them in
//! memory.

use crate::tables::{Records, RecordsError, Table, Transaction, scan_named};
use roadstead_protocol::preload::PreloadReport;

const PREFIX: &str = "preloads/";

pub fn all(records: &dyn Records) -> Result<Vec<(String, PreloadReport)>, RecordsError> {
    scan_named(records, Table::Settings, PREFIX.as_bytes(), usize::MAX)
}

pub fn save(transaction: &mut Transaction<'_>, robot: &str, report: &PreloadReport) {
    transaction.save(Table::Settings, format!("{PREFIX}{robot}").as_bytes(), report);
}

pub fn remove(transaction: &mut Transaction<'_>, robot: &str) -> Result<(), RecordsError> {
    transaction.remove_existing(Table::Settings, format!("{PREFIX}{robot}").as_bytes())
}
