//! Lists the change log in time order, for one tenant or for all.

use std::ops::ControlFlow;

use pushrail_model::change::Change;
use pushrail_model::ids::{ChangeId, TenantId};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{ChangeByTimeKey, ChangeKey, TableKey, TerminatedString, prefix};
use crate::query::page::{Page, range_after_cursor};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if, corrupt_row_error};

/// The range of change log entries to scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeQuery {
    /// Only entries of tenants that have or had this id. `None` selects all entries.
    pub tenant: Option<TenantId>,
    /// Only entries at or after this time.
    pub since: Timestamp,
    /// Only entries before this time.
    pub until: Timestamp,
    /// The sort order.
    pub direction: Direction,
}

/// Lists the entries in `query` for which `keep` returns true. `from` is the previous page's `next`.
///
/// `full` is called for each entry that is added, and returns whether the page is full. A page may be short, because at
/// most [`limits::CHANGES_SCANNED_MAX`] entries are examined.
pub fn list(
    read: &dyn StoreReader,
    query: &ChangeQuery,
    from: Option<&[u8]>,
    keep: impl Fn(&Change) -> bool,
    full: impl FnMut(&Change) -> bool,
) -> Result<Page<(ChangeId, Change)>, StoreError> {
    let mut collector = ChangeCollector {
        rows: Vec::new(),
        scanned: 0,
        full,
        next: None,
    };
    match &query.tenant {
        Some(tenant) => {
            let start = prefix(&[&Partition::for_tenant(tenant), &TerminatedString(tenant.clone())]);
            let range = range_after_cursor(key_range(&start, query), from);
            tables::scan(read, range, |key: ChangeKey, change| {
                Ok(collector.collect_change(key.encode(), ChangeId(key.seq), change, &keep))
            })?;
        }
        None => {
            let range = range_after_cursor(key_range(&[], query), from);
            tables::scan_keys(read, range, |key: ChangeByTimeKey| {
                let change_key = key.change_key();
                let change = tables::get(read, &change_key)?.ok_or_else(|| {
                    corrupt_row_error(
                        ChangeKey::TABLE,
                        &change_key.encode(),
                        "the index refers to a missing change",
                    )
                })?;
                Ok(collector.collect_change(key.encode(), ChangeId(key.seq), change, &keep))
            })?;
        }
    }
    Ok(Page {
        rows: collector.rows,
        next: collector.next,
    })
}

fn key_range(prefix: &[u8], query: &ChangeQuery) -> KeyRange {
    let at = |time: Timestamp| [prefix, &time.0.to_be_bytes()].concat();
    let prefix_range = KeyRange::prefix(prefix);
    KeyRange {
        start: at(query.since),
        end: match query.until {
            Timestamp::MAX => prefix_range.end,
            until => Some(at(until)),
        },
        direction: query.direction,
    }
}

struct ChangeCollector<F> {
    rows: Vec<(ChangeId, Change)>,
    scanned: usize,
    full: F,
    next: Option<Vec<u8>>,
}

impl<F: FnMut(&Change) -> bool> ChangeCollector<F> {
    fn collect_change(
        &mut self,
        key: Vec<u8>,
        id: ChangeId,
        change: Change,
        keep: impl Fn(&Change) -> bool,
    ) -> ControlFlow<()> {
        self.scanned += 1;
        let mut full = false;
        if keep(&change) {
            full = (self.full)(&change);
            self.rows.push((id, change));
        }
        let should_continue = !full && self.scanned < limits::CHANGES_SCANNED_MAX;
        if !should_continue {
            self.next = Some(key);
        }
        continue_if(should_continue)
    }
}
