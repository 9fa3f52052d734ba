//! Makes the deliveries that failed in an outage of this node's network due, in small steps. The progress is not
//! stored: if the node stops, the remaining deliveries are retried at their scheduled times.

use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use pushrail_machine::command::Command;
use pushrail_machine::query::outbound::{OutboundOutage, next_retry_step};
use pushrail_machine::query::{self, due};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::EventSeq;
use pushrail_model::shard::ShardId;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::Replica;
use tokio::sync::watch;
use tracing::{debug, info};

use crate::state_reader::read_state;

/// The number of shards that are processed at once, so that the steps of many small destinations share log entries.
const SHARDS_AT_ONCE: usize = 8;
/// Deliveries that are due this soon are left alone. Otherwise the owner could attempt one while a step is being
/// proposed, and the step would override a `Retry-After` from that attempt.
const DUE_SOON: Span = Span::from_secs(5);
/// The pause before a failed step is repeated.
const REPEAT_PAUSE: Duration = Duration::from_secs(1);
/// After each step, the node pauses for as long as the step took, but at most this long.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Retries the deliveries of each outage that it receives. An error means that the node cannot read its state.
pub(super) async fn run(
    replica: &Replica,
    mut outages: watch::Receiver<Option<OutboundOutage>>,
) -> Result<(), String> {
    while outages.changed().await.is_ok() {
        let Some(outage) = *outages.borrow_and_update() else {
            continue;
        };
        if read_state(replica, |view| query::data_format(view)).await? < FORMAT_V2 {
            continue;
        }
        let shards = stream::iter(ShardId::all()).map(|shard| retry_shard(replica, outage, shard));
        let counts: Vec<usize> = shards.buffer_unordered(SHARDS_AT_ONCE).try_collect().await?;
        let deliveries: usize = counts.iter().sum();
        info!(
            deliveries,
            "the deliveries that this node could not send are due again"
        );
    }
    Ok(())
}

async fn retry_shard(replica: &Replica, outage: OutboundOutage, shard: ShardId) -> Result<usize, String> {
    let mut retried = 0;
    for (queue, ..) in read_state(replica, move |view| due::queue_heads(view, shard)).await? {
        retried += retry_destination(replica, outage, queue).await?;
    }
    Ok(retried)
}

async fn retry_destination(
    replica: &Replica,
    outage: OutboundOutage,
    queue: QueueKey,
) -> Result<usize, String> {
    let mut retried = 0;
    let mut next = Some((Timestamp::ZERO, EventSeq::ZERO));
    while let Some(from) = next {
        let lease = replica.lease();
        // Without a lease, this node's state may be outdated.
        if !lease.is_held() {
            tokio::time::sleep(REPEAT_PAUSE).await;
            continue;
        }
        let from = from.max((lease.state_time_now().plus(DUE_SOON), EventSeq::ZERO));
        let step = read_state(replica, move |view| next_retry_step(view, outage, queue, from)).await?;
        if let Some(command) = step.command {
            let (count, started_at) = (command.deliveries.len(), Instant::now());
            if let Err(error) = replica.propose(Command::StartReplay(command)).await {
                debug!(%error, "failed to make deliveries due; retrying");
                tokio::time::sleep(REPEAT_PAUSE).await;
                continue;
            }
            retried += count;
            tokio::time::sleep(started_at.elapsed().min(PAUSE_MAX)).await;
        }
        next = step.next;
    }
    Ok(retried)
}
