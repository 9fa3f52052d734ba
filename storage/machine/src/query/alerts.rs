//! Finds the alerts that are due. Health also changes as time passes, without any write, so the leader sweeps the
//! destinations' counters in bounded steps, in addition to following hints.
//!
//! Order: an alert is stored, then published, and then marked as published. A new leader therefore publishes the same
//! alert under the same idempotency key, whatever has happened to the destination since.

use std::collections::BTreeSet;

use pushrail_model::alert::{Alert, AlertKind, AlertState};
use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::destination::Destination;
use pushrail_model::health::{Health, LastFailure};
use pushrail_model::hint::DestinationRef;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};

use crate::command::RecordAlerts;
use crate::keys::{DeadLetterKey, DestinationCountsKey, DestinationKey, TableKey, prefix};
use crate::query::counts::{self, DestinationCounts};
use crate::query::health;
use crate::query::notices::{Notice, NoticeDetails, is_notice, resolve_destination};
use crate::query::upkeep::failing;
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables;

/// The minimum time between the starts of two sweeps.
const SWEEP_INTERVAL: Span = Span::from_secs(30);
/// The number of counter rows that one step of a sweep reads. They are small and adjacent.
const SWEEP_ROWS_MAX: usize = 2000;
/// The number of destinations that one step of a sweep selects. Checking each takes a few seeks.
const SWEEP_SELECTED_MAX: usize = 250;
/// How long before dead letters expire the tenant is warned. This is longer than a weekend.
const EXPIRY_WARNING: Span = Span(3 * Span::DAY.0);
/// The number of dead notices that are skipped in the search for an expiring dead letter.
const SKIPPED_NOTICES_MAX: usize = 100;

/// The position of a sweep over all destinations.
#[derive(Clone, Debug, Default)]
pub struct Sweep {
    started: Timestamp,
    /// The key at which the next step starts, or `None` between sweeps.
    next: Option<Vec<u8>>,
}

impl Sweep {
    /// Runs the next step if one is due, and returns the destinations that may need an alert.
    pub fn advance(
        &mut self,
        read: &dyn StoreReader,
        now: Timestamp,
    ) -> Result<BTreeSet<DestinationRef>, StoreError> {
        if self.next.is_none() && now.since(self.started) >= SWEEP_INTERVAL {
            (self.started, self.next) = (now, Some(Vec::new()));
        }
        let mut selected = BTreeSet::new();
        let Some(start) = self.next.take() else {
            return Ok(selected);
        };
        let range = KeyRange {
            start,
            ..KeyRange::prefix(&[])
        };
        let mut rows = 0;
        tables::scan(read, range, |key: DestinationCountsKey, counts| {
            rows += 1;
            if rows > SWEEP_ROWS_MAX || selected.len() == SWEEP_SELECTED_MAX {
                self.next = Some(key.encode());
            } else if may_need_alert(&counts, now) {
                selected.insert((key.partition, key.tenant, key.destination));
            }
            Ok(tables::continue_if(self.next.is_none()))
        })?;
        Ok(selected)
    }
}

/// The next thing to do for a destination's alerts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertStep {
    /// The notice to publish before the command is proposed.
    pub notice: Option<Notice>,
    /// The command that raises an alert, or marks `notice` as published.
    pub command: RecordAlerts,
}

/// Returns the next step for a destination, or `None` if its tenant needs to be told nothing now.
pub fn next_step(
    read: &dyn StoreReader,
    destination_ref: DestinationRef,
    now: Timestamp,
) -> Result<Option<AlertStep>, StoreError> {
    let (partition, owner, number) = destination_ref;
    let counts = counts::for_destination(read, partition, owner, number)?;
    if !may_need_alert(&counts, now) {
        return Ok(None);
    }
    let Some((tenant, destination)) = resolve_destination(read, destination_ref)? else {
        return Ok(None);
    };
    let mut state = counts.alerts.unwrap_or_default();
    let stored = state.pending.take();
    if stored.is_none() {
        let key = DestinationKey {
            partition,
            tenant: owner,
            destination: number,
        };
        state.pending = raise(read, &key, &tenant, &destination, &counts, &mut state, now)?;
        if state.pending.is_none() {
            return Ok(None);
        }
    }
    state.revision += 1;
    Ok(Some(AlertStep {
        notice: stored.map(|alert| Notice::new(&tenant, &destination, alert.at, NoticeDetails::Alert(alert))),
        command: RecordAlerts {
            partition,
            tenant: owner,
            destination: number,
            state,
        },
    }))
}

fn may_need_alert(counts: &DestinationCounts, now: Timestamp) -> bool {
    counts.scheduled > 0
        || counts.dead > 0
        || counts.latest.failures > 0
        || health::failed_lately(&counts.latest, now)
        || counts
            .alerts
            .is_some_and(|state| state.reported != Health::Healthy || state.pending.is_some())
}

/// Returns the most urgent alert that is due, and updates `state` so that it is not raised again.
fn raise(
    read: &dyn StoreReader,
    key: &DestinationKey,
    tenant: &Tenant,
    destination: &Destination,
    counts: &DestinationCounts,
    state: &mut AlertState,
    now: Timestamp,
) -> Result<Option<Alert>, StoreError> {
    let inputs = health::read_inputs(read, key.partition, key.tenant, destination, now)?;
    let alert = |kind, deadline| Alert {
        kind,
        at: now,
        reason: inputs.evaluate().1,
        last: counts.latest.last_failure,
        failures: counts.latest.failures,
        waiting: counts.scheduled,
        dead: counts.dead,
        deadline,
        sends_email: true,
    };
    let was_in_outage = state.is_in_outage;
    if let Some(kind) = state.report_health(&inputs) {
        return Ok(Some(Alert {
            sends_email: state.is_in_outage != was_in_outage && !inputs.disabled,
            ..alert(kind, None)
        }));
    }
    let warned_at = state.disabling_warned_at;
    if inputs.disabled
        && state.is_in_outage
        && let Some(since) = destination.held_since
        && warned_at < since
    {
        state.disabling_warned_at = now.max(since);
        return Ok(Some(alert(AlertKind::Disabled, None)));
    }
    if let Some(deadline) =
        failing::deadline_to_warn_of(read, key, destination, &counts.latest, warned_at, now)?
    {
        state.disabling_warned_at = now;
        return Ok(Some(alert(AlertKind::Disabling, Some(deadline))));
    }
    let retention = tenant.retention.dead_letters();
    let lead = EXPIRY_WARNING.min(Span(retention.0 / 2));
    let since = state.dead_letters_warned_until.max(now.minus(retention));
    let until = now.minus(retention).plus(lead);
    if counts.dead > 0
        && since < until
        && let Some(letter) = first_dead_letter(read, key, since, until)?
    {
        // The warning also covers the dead letters that follow closely, which would otherwise each cause another one.
        state.dead_letters_warned_until = until.plus(lead);
        return Ok(Some(Alert {
            last: Some(LastFailure {
                cause: letter.cause,
                status: letter.status,
                at: letter.died,
            }),
            ..alert(AlertKind::DeadLettersExpiring, Some(letter.died.plus(retention)))
        }));
    }
    Ok(None)
}

/// Returns the first dead letter of a period. Notices are skipped, because an undeliverable warning would otherwise
/// cause the next one, endlessly.
fn first_dead_letter(
    read: &dyn StoreReader,
    key: &DestinationKey,
    since: Timestamp,
    until: Timestamp,
) -> Result<Option<DeadLetter>, StoreError> {
    let position = |died: Timestamp| prefix(&[&key.partition, &key.tenant, &key.destination, &died]);
    let range = KeyRange {
        start: position(since),
        end: Some(position(until)),
        direction: Direction::Ascending,
    };
    let (mut first, mut rows) = (None, 0);
    tables::scan(read, range, |_: DeadLetterKey, letter| {
        rows += 1;
        first = (!is_notice(&letter) || rows > SKIPPED_NOTICES_MAX).then_some(letter);
        Ok(tables::continue_if(first.is_none()))
    })?;
    Ok(first)
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::{DestinationNo, TenantNo};
    use pushrail_model::shard::Partition;

    use super::*;
    use crate::memory::MemoryStore;
    use crate::txn::Txn;

    #[test]
    fn sweep_covers_20_000_tenants_in_bounded_steps() {
        let has_backlog = |tenant: &u32| *tenant < 500 || tenant.is_multiple_of(100);
        let (empty, mut store) = (MemoryStore::default(), MemoryStore::default());
        let mut txn = Txn::new(&empty);
        for tenant in 0..20_000 {
            let key = DestinationCountsKey {
                partition: Partition::default(),
                tenant: TenantNo(tenant),
                destination: DestinationNo(1),
            };
            let counts = DestinationCounts {
                scheduled: has_backlog(&tenant).into(),
                ..DestinationCounts::default()
            };
            tables::put(&mut txn, &key, &counts);
        }
        store.commit(&txn.into_changes());
        let (mut sweep, now) = (Sweep::default(), Timestamp(Span::DAY.0));

        let steps: Vec<_> = (0..13).map(|_| sweep.advance(&store, now).unwrap()).collect();

        let sizes: Vec<_> = steps.iter().map(BTreeSet::len).collect();
        assert_eq!(sizes, [250, 250, 20, 20, 20, 20, 20, 20, 20, 20, 20, 15, 0]);
        let selected = steps.iter().flatten().map(|(_, tenant, _)| tenant.0);
        assert!(selected.eq((0..20_000).filter(has_backlog)));
        assert_eq!(sweep.advance(&store, now.plus(SWEEP_INTERVAL)).unwrap(), steps[0]);
    }
}
