//! Finds deliveries that have waited at a disabled destination for as long as their tenant keeps dead letters.

use pushrail_model::attempt::Attempt;
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{AttemptNumber, EventSeq, NodeId};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::command::RecordAttempts;
use crate::keys::DestinationKey;
use crate::query::upkeep::TenantRetention;
use crate::query::{assignment, due};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

const FAILURE_MESSAGE: &str =
    "the destination stayed disabled for as long as the tenant's retention period for dead letters";

/// Returns commands that turn deliveries at disabled destinations into dead letters. A delivery qualifies once it has
/// waited there for as long as its tenant keeps dead letters.
///
/// Each command covers one destination, and records a failed attempt for each delivery as if `node` had made it. The
/// commands cover at most [`limits::COMMAND_ATTEMPTS_MAX`] deliveries in total, so more may remain.
pub fn plan_held_delivery_dead_letters(
    read: &dyn StoreReader,
    retentions: &[TenantRetention],
    now: Timestamp,
    node: NodeId,
) -> Result<Vec<RecordAttempts>, StoreError> {
    let mut disabled = Vec::new();
    tables::scan(
        read,
        KeyRange::prefix(&[]),
        |key: DestinationKey, row: Destination| {
            if let (DestinationState::Disabled { .. }, Some(since)) = (&row.state, row.held_since) {
                disabled.push((key, row.shard, since));
            }
            Ok(tables::continue_if(true))
        },
    )?;
    let mut left = limits::COMMAND_ATTEMPTS_MAX;
    let mut commands = Vec::new();
    for (key, shard, since) in disabled {
        let tenant_retention = retentions
            .binary_search_by_key(&(key.partition, key.tenant), |tenant_retention| {
                (tenant_retention.partition, tenant_retention.tenant)
            });
        let retention = tenant_retention
            .map(|at| retentions[at].retention)
            .unwrap_or_default();
        let kept = retention.dead_letters();
        let Some(ownership) = assignment::for_shard(read, shard)? else {
            continue;
        };
        if since > now.minus(kept) {
            continue;
        }
        let queue = QueueKey {
            shard,
            tenant: key.tenant,
            destination: key.destination,
        };
        let first = (Timestamp::ZERO, EventSeq::ZERO);
        let mut attempts = Vec::new();
        for (_, seq) in due::list_after(read, queue, first, now.minus(kept), left)? {
            let Some(due) = due::load_for_dispatch(read, queue, seq)? else {
                continue;
            };
            attempts.push(Attempt {
                delivery: due::delivery_key(queue, seq),
                destination_index: Some(due.delivery.destination_index),
                event_type: Some(due.event.new.event_type),
                run: due.delivery.run,
                number: AttemptNumber(due.delivery.attempts_made.saturating_add(1)),
                epoch: ownership.epoch,
                node,
                start: now,
                duration: Span::ZERO,
                outcome: Outcome::Failed(Failure {
                    class: FailureClass::Permanent,
                    cause: Cause::Expired,
                    disables: false,
                    slow_down: false,
                    why: FAILURE_MESSAGE.to_owned(),
                }),
                observed: Observed {
                    detail: FAILURE_MESSAGE.to_owned(),
                    ..Observed::default()
                },
                verdict: Verdict::DeadLetter(DeathReason::WindowExhausted),
                exchange: None,
                rejections: Vec::new(),
                transformed_by: None,
                sent: None,
                transformed: None,
            });
        }
        left -= attempts.len();
        if !attempts.is_empty() {
            commands.push(RecordAttempts {
                partition: key.partition,
                attempts,
            });
        }
        if left == 0 {
            break;
        }
    }
    Ok(commands)
}
