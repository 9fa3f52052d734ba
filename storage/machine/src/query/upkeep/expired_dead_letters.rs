//! Finds dead letters whose retention has ended.

use std::collections::BTreeMap;

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::command::{DeadLetterRef, ExpireDeadLetters};
use crate::keys::{DeadLetterExpiryKey, TableKey, prefix};
use crate::query::page::successor_key;
use crate::query::upkeep::{TenantRetention, find_retention};
use crate::retention;
use crate::store::{KeyRange, StoreError, StoreReader, prefix_end};
use crate::tables;

/// Scans the expiry index and returns commands that expire dead letters, one per partition. The commands cover at most
/// [`limits::UPKEEP_DEAD_LETTERS_MAX`] dead letters in total, so more may remain. The scan starts at the key `from`,
/// which is empty for the first call, and advances it past the returned dead letters.
///
/// The index is keyed by the day on which the default retention would end. The scan therefore also reaches unexpired
/// rows of tenants with a longer retention, and it skips those rows with one seek per tenant and day. On a day
/// on which only some dead letters have expired, the scan needs one seek for each destination that has unexpired ones.
pub fn plan_dead_letter_expiry(
    read: &dyn StoreReader,
    retentions: &[TenantRetention],
    now: Timestamp,
    from: &mut Vec<u8>,
) -> Result<Vec<ExpireDeadLetters>, StoreError> {
    let mut found: BTreeMap<Partition, Vec<DeadLetterRef>> = BTreeMap::new();
    let mut count = 0;
    let shortest = retentions
        .iter()
        .map(|tenant_retention| tenant_retention.retention.dead_letters())
        .min();
    let last = last_expired_day(shortest.unwrap_or(limits::DEAD_LETTER_RETENTION), now);
    let mut next = first_expiry_from(read, from.clone())?;
    while let Some(row) = next.take().filter(|row| row.day <= last) {
        let retention = find_retention(retentions, row.partition, row.tenant).retention;
        let tenant_prefix = prefix(&[&row.day, &row.partition, &row.tenant]);
        if row.day <= last_expired_day(retention.dead_letters(), now) {
            let letters = found.entry(row.partition).or_default();
            let mut range = Some(KeyRange {
                start: row.encode(),
                ..KeyRange::prefix(&tenant_prefix)
            });
            while let Some(part) = range.take() {
                let end = part.end.clone();
                tables::scan_keys(read, part, |key: DeadLetterExpiryKey| {
                    if !retention::is_dead_letter_expired(key.died, &retention, now) {
                        // This dead letter has not expired, and the destination's remaining dead letters are even
                        // newer. Skip to the next destination.
                        range = range_after_destination(&key, end.clone());
                        return Ok(tables::continue_if(false));
                    }
                    letters.push(dead_letter_ref(&key));
                    *from = successor_key(&key.encode());
                    count += 1;
                    Ok(tables::continue_if(count < limits::UPKEEP_DEAD_LETTERS_MAX))
                })?;
            }
            if count >= limits::UPKEEP_DEAD_LETTERS_MAX {
                break;
            }
        }
        next = match prefix_end(&tenant_prefix) {
            Some(after) => first_expiry_from(read, after)?,
            None => None,
        };
    }
    let commands = found.into_iter().filter(|(_, letters)| !letters.is_empty());
    Ok(commands
        .map(|(partition, letters)| ExpireDeadLetters {
            partition,
            letters,
            actor: None,
        })
        .collect())
}

/// Returns the last day in the expiry index that can contain a dead letter that has expired under `retention`.
fn last_expired_day(retention: Span, now: Timestamp) -> u32 {
    now.minus(retention).plus(limits::DEAD_LETTER_RETENTION).day()
}

fn first_expiry_from(
    read: &dyn StoreReader,
    start: Vec<u8>,
) -> Result<Option<DeadLetterExpiryKey>, StoreError> {
    let mut found = None;
    let range = KeyRange {
        start,
        ..KeyRange::prefix(&[])
    };
    read.scan(DeadLetterExpiryKey::TABLE, range, &mut |key, _| {
        found = Some(tables::decode_key(key)?);
        Ok(tables::continue_if(false))
    })?;
    Ok(found)
}

/// Returns the key range that starts after all rows of `key`'s destination and stops at `end`, which is the end of the
/// tenant's rows for that day.
fn range_after_destination(key: &DeadLetterExpiryKey, end: Option<Vec<u8>>) -> Option<KeyRange> {
    let start = prefix_end(&prefix(&[
        &key.day,
        &key.partition,
        &key.tenant,
        &key.destination,
    ]))?;
    Some(KeyRange {
        start,
        end,
        ..KeyRange::prefix(&[])
    })
}

fn dead_letter_ref(key: &DeadLetterExpiryKey) -> DeadLetterRef {
    DeadLetterRef {
        delivery: DeliveryKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
            seq: key.seq,
        },
        died: key.died,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use bytes::Bytes;
    use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};

    use super::*;
    use crate::memory::MemoryStore;
    use crate::store::{RowVisitor, Table, WriteOp, WriteSet};

    /// A store that counts the scanned rows.
    struct CountingStore {
        store: MemoryStore,
        seen: Cell<usize>,
    }

    impl StoreReader for CountingStore {
        fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
            self.store.get(table, key)
        }

        fn scan(
            &self,
            table: Table,
            range: KeyRange,
            visitor: &mut RowVisitor<'_>,
        ) -> Result<(), StoreError> {
            self.store.scan(table, range, &mut |key, value| {
                self.seen.set(self.seen.get() + 1);
                visitor(key, value)
            })
        }
    }

    #[test]
    fn scan_skips_unexpired_dead_letters() {
        // On the partly expired day, each of ten destinations has 3 expired dead letters and 500 unexpired ones.
        let now = Timestamp(20_000 * Span::DAY.0 + Span::HOUR.0).plus(limits::DEAD_LETTER_RETENTION);
        let cutoff = now.minus(limits::DEAD_LETTER_RETENTION);
        let letters = (0..10).flat_map(|destination| {
            (0..503).map(move |index| DeadLetterExpiryKey {
                day: now.day(),
                partition: Partition::default(),
                tenant: TenantNo(1),
                destination: DestinationNo(destination),
                died: match index {
                    0..3 => cutoff.minus(Span(index)),
                    _ => cutoff.plus(Span(index)),
                },
                seq: EventSeq { index, position: 0 },
            })
        });
        let rows = letters.map(|key| WriteOp::Put {
            table: Table::DeadLetterExpiry,
            key: key.encode(),
            value: Bytes::new(),
        });
        let mut store = MemoryStore::default();
        store.commit(&WriteSet(rows.collect()));
        let read = CountingStore {
            store,
            seen: Cell::new(0),
        };

        let mut from = Vec::new();
        let commands = plan_dead_letter_expiry(&read, &[], now, &mut from).unwrap();
        let rest = plan_dead_letter_expiry(&read, &[], now, &mut from).unwrap();

        assert_eq!(commands[0].letters.len(), 30);
        assert_eq!(rest, []);
        assert!(commands[0].letters.iter().all(|letter| letter.died <= cutoff));
        assert!(read.seen.get() <= 50, "{} rows", read.seen.get());
    }
}
