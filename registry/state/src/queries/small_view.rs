//! A view that lets a query read only a little. Most lists are short, and a switch to another thread and back takes longer
//! than they do. So a scan first runs with this view, and starts again on a thread for scans if it needs more.

use std::cell::Cell;
use std::ops::ControlFlow;

use bytes::Bytes;

use crate::queries::any_query::{AnyAnswer, AnyQuery};
use crate::tables::{Records, RecordsError, Table, Visit};

/// What the next record of a scan costs besides its value, and what a lookup or the start of a scan costs, in bytes.
const STEP_BYTES: usize = 256;
const SEEK_BYTES: usize = 2 << 10;

struct SmallView<'r> {
    base: &'r dyn Records,
    read: Cell<usize>,
    max_bytes: usize,
}

/// Answers a query that reads at most `max_bytes`. `None` if it needs more.
pub fn answer_within(
    records: &dyn Records,
    query: &dyn AnyQuery,
    max_bytes: usize,
) -> Option<Result<AnyAnswer, RecordsError>> {
    let view = SmallView { base: records, read: Cell::new(0), max_bytes };
    let answer = query.answer_any(&view);
    view.check(0).ok().map(|()| answer)
}

impl SmallView<'_> {
    /// Counts what was read. An error ends the query, so nothing is concluded or cached from a partial scan.
    fn check(&self, bytes: usize) -> Result<(), RecordsError> {
        self.read.set(self.read.get().saturating_add(bytes));
        if self.read.get() <= self.max_bytes {
            Ok(())
        } else {
            Err(RecordsError::Read("the query is not small".into()))
        }
    }
}

impl Records for SmallView<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, RecordsError> {
        let value = self.base.get(table, key)?;
        self.check(SEEK_BYTES + value.as_ref().map_or(0, Bytes::len)).map(|()| value)
    }

    fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: &[u8],
        descending: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), RecordsError> {
        self.check(SEEK_BYTES)?;
        self.base.scan(table, from, to, descending, &mut |key, value| match self.check(STEP_BYTES + value.len()) {
            Ok(()) => visit(key, value),
            Err(_) => ControlFlow::Break(()),
        })?;
        self.check(0)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::tables::MemoryRecords;
    use roadstead_protocol::query::ListRepositories;

    #[test]
    fn a_list_is_answered_whole_or_not_at_all() {
        let mut records = MemoryRecords::default();
        let repository = |number| ((Table::Repositories, format!("app-{number:04}").into_bytes()), Some(Bytes::new()));
        records.write((0..1000).map(repository));
        let answered = |limit| {
            let answer = answer_within(&records, &ListRepositories { last: None, limit }, 64 << 10)?;
            Some(answer.map(crate::query::typed::<ListRepositories>))
        };
        for limit in 1..1000 {
            assert!(answered(limit).is_none_or(|page| page.is_ok_and(|page| page.more && page.items.len() == limit)));
        }
        assert!(answered(100).is_some() && answered(999).is_none());
    }
}
