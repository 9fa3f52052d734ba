//! Writes the index that lists attempts in the order in which they were recorded.
//!
//! The attempt log cannot provide that order, because it is sorted by start time: a slow attempt is inserted before
//! attempts that were recorded earlier. The attempts that one log entry records are collected while its commands are
//! applied, and their index rows are written once at the end.

use std::collections::BTreeMap;

use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::context::ApplyContext;
use crate::keys::{AttemptKey, AttemptsByRecordKey, RecordOrderKey};
use crate::tables;
use crate::tables::recorded::{RecordOrderStart, RecordedAttempt, RecordedAttempts};
use crate::txn::Txn;

/// The attempts that an entry records.
#[derive(Default)]
pub(crate) struct AttemptOrderIndexWriter {
    tenants: BTreeMap<(Partition, TenantNo), Vec<RecordedAttempt>>,
}

impl AttemptOrderIndexWriter {
    /// Adds a recorded attempt.
    pub(crate) fn add_attempt(&mut self, key: &AttemptKey) {
        let tenant_attempts = self.tenants.entry((key.partition, key.tenant)).or_default();
        tenant_attempts.push(RecordedAttempt {
            destination: key.destination,
            seq: key.seq,
            start: key.start,
            run: key.run,
            number: key.number,
            epoch: key.epoch,
        });
    }

    /// Writes one row per tenant. `now` and `index` never decrease along the log, so each row sorts after all earlier
    /// ones.
    pub(crate) fn write_index_rows(self, txn: &mut Txn<'_>, now: Timestamp, index: u64) {
        for ((partition, tenant), attempts) in self.tenants {
            let key = AttemptsByRecordKey {
                day: now.day(),
                partition,
                tenant,
                at: now,
                index,
            };
            tables::put(txn, &key, &RecordedAttempts(attempts));
        }
    }
}

/// Stores the time from which attempts are indexed in the order in which they were recorded. It first advances cluster
/// time by one microsecond, so that all attempts without index rows were recorded before the stored time.
pub(crate) fn start_indexing(context: &mut ApplyContext<'_, '_>) {
    context.advance_clock();
    tables::put(context.txn, &RecordOrderKey {}, &RecordOrderStart(context.now));
}
