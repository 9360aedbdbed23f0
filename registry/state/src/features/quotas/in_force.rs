//! [`QuotasInForce`]: all quotas in a form in which a push does not compare its repository with each of them. The last ones are cached by a
//! hash of their content.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::records::access::counters;
use crate::records::content_hash::{ContentHash, HashCache};
use crate::records::quotas::{self, QuotaRecord};
use crate::records::settings;
use crate::tables::{Records, RecordsError, Table, Transaction};
use roadstead_protocol::access::pattern_index::PatternIndex;
use roadstead_protocol::feature_level::SCALE_LEVEL;

static CACHE: HashCache<QuotasInForce> = HashCache::new();

/// The quotas in the order of their names.
#[derive(Debug)]
pub(super) struct QuotasInForce {
    list: Vec<(String, QuotaRecord)>,
    /// The numbers of the quotas, by their patterns. `None` if the quotas are used only once.
    index: Option<PatternIndex<Vec<usize>>>,
}

impl QuotasInForce {
    fn with_index(list: Vec<(String, QuotaRecord)>) -> Self {
        let mut index = PatternIndex::<Vec<usize>>::default();
        for (number, (_, record)) in list.iter().enumerate() {
            for pattern in record.patterns() {
                if let Some(numbers) = index.entry(&pattern.to_pattern(), None) {
                    numbers.get_or_insert_default().push(number);
                }
            }
        }
        Self { list, index: Some(index) }
    }

    /// The quotas that may apply to a repository, in the order of their names.
    pub fn candidates(&self, repository: &str) -> impl Iterator<Item = &(String, QuotaRecord)> {
        let numbers = match &self.index {
            None => (0..self.list.len()).collect(),
            Some(index) => {
                let mut found = BTreeSet::new();
                index.visit_matches(repository, &BTreeSet::new(), &mut |numbers| found.extend(numbers));
                found
            }
        };
        numbers.into_iter().map(|number| &self.list[number])
    }
}

/// The quotas in force. `None` if there are none.
pub(super) fn in_force(records: &dyn Records) -> Result<Option<Arc<QuotasInForce>>, RecordsError> {
    // Every push calls this, and most registries have no quotas.
    let access = counters::load(records)?;
    if access.quotas == 0 {
        return Ok(None);
    }
    let sum = access.quota_sum;
    if sum.is_empty() {
        return Ok(Some(Arc::new(QuotasInForce { list: quotas::all(records)?, index: None })));
    }
    CACHE.get_or_insert(&sum, || Ok(QuotasInForce::with_index(quotas::all(records)?))).map(Some)
}

/// Updates the hash of all quotas after a change of one of them. The hash also covers earlier changes, so it need not read the others.
pub(super) fn update_sum(transaction: &mut Transaction<'_>, name: &str) -> Result<(), RecordsError> {
    if settings::level(transaction)? < SCALE_LEVEL {
        return Ok(());
    }

    let mut access = counters::load(transaction)?;
    let mut sum = ContentHash::default();
    if access.quota_sum.is_empty() {
        transaction.scan(Table::Quotas, &[], &[], false, &mut |key, value| {
            sum.add(key);
            sum.add(value);
            ControlFlow::Continue(())
        })?;
    } else {
        sum.add(&access.quota_sum);
        sum.add(name.as_bytes());
        sum.add(&transaction.get(Table::Quotas, name.as_bytes())?.unwrap_or_default());
    }

    access.quota_sum = if access.quotas == 0 { Bytes::new() } else { Bytes::copy_from_slice(&sum.finish()) };
    counters::save(transaction, &access);
    Ok(())
}
