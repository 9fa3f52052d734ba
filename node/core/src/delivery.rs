//! Delivers events. This module schedules due deliveries, runs the attempts, decides what happens after each one and
//! records the result in the log. `serve` starts and stops it. It works directly with the replica and the adapters, and
//! does not call the API services.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use pushrail_adapters::net::open_files;
use pushrail_model::ids::NodeId;
use pushrail_raft::replica::Replica;
use pushrail_raft::runtime::OwnedRuntime;
use pushrail_raft::status::DeliveryLimit;
use pushrail_raft::supervisor::TaskSupervisor;
use pushrail_scripts::ScriptRunner;
use tokio::runtime::Builder;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::config::DeliveryConfig;
use crate::delivery::attempt::AttemptContext;
use crate::delivery::delivery_loop::DeliveryLoop;
use crate::delivery::fence::FenceTracker;
use crate::delivery::launch::AttemptLauncher;
use crate::delivery::link_cache::DestinationClientCache;
use crate::delivery::message::{LoopMessage, ShutdownDeadlines};
use crate::delivery::queue::{DeliveryQueue, QueueLimits};
use crate::delivery::recent_limits::RecentLimits;
use crate::telemetry::error_chain;

mod attempt;
mod backlog;
mod backlog_states;
mod batch_reply;
mod batching;
mod budget;
mod circuit_breaker;
mod delivery_loop;
mod encryption;
mod fence;
mod inspect;
mod launch;
pub(crate) mod link_cache;
mod load;
mod message;
mod order;
pub(crate) mod outbound;
mod outgoing;
mod owned_shards;
mod pacing;
mod queue;
mod recent_limits;
mod recorder;
mod refilter;
mod request_result;
mod round_robin;
mod sizing;
mod slowdown;
mod unknown_code;
mod unrecorded;
mod verdict;
pub(crate) mod waits;

/// The shutdown time limit divided by this number is the time reserved for recording the last attempts.
const RECORDING_TIME_DIVISOR: u32 = 5;
/// How long a stopping node keeps delivering while other nodes take over its shards. This is enough for a few rounds of
/// shard balancing and replication. The actual wait is at most a quarter of the shutdown time limit.
const HANDOVER_PERIOD: Duration = Duration::from_secs(2);
const HANDOVER_TIME_DIVISOR: u32 = 4;
/// During shutdown, unfinished attempts are abandoned at a deadline. No new attempt starts within this period before
/// that deadline. Most attempts take less time than this. The period is capped at a quarter of the time available for
/// attempts.
const QUIET_PERIOD: Duration = Duration::from_secs(2);
const QUIET_TIME_DIVISOR: u32 = 4;

/// Whether other nodes can take over this node's shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherMemberPresence {
    /// The cluster has other members.
    Some,
    /// The node is its cluster's only member.
    None,
}

/// A handle to the running delivery system: the delivery loop, the attempts in flight, and the recorder that writes
/// their results to the log.
pub(crate) struct DeliveryHandle {
    messages: UnboundedSender<LoopMessage>,
    cancel: CancellationToken,
    recorder: JoinHandle<()>,
    outcome: oneshot::Receiver<Result<(), String>>,
    attempts: OwnedRuntime,
}

impl DeliveryHandle {
    /// Starts to deliver for the shards that this node owns.
    pub(crate) fn start(
        node: NodeId,
        replica: Replica,
        links: DestinationClientCache,
        scripts: ScriptRunner,
        config: &DeliveryConfig,
        supervisor: &TaskSupervisor,
    ) -> io::Result<Self> {
        // Attempts have their own threads, so that they do not queue behind publish calls.
        let attempts = OwnedRuntime::new(
            "attempts",
            std::thread::available_parallelism().map_or(1, usize::from),
        )?;
        let (messages, inbound) = unbounded_channel();
        let loop_sender = messages.clone();
        let (recorder_handle, recording) = recorder::new(replica.clone(), move |recorded| {
            // Ignore a send error. It only means that the delivery loop has exited.
            loop_sender.send(LoopMessage::Recorded(recorded)).ok();
        });
        let recorder = attempts
            .handle()
            .spawn(supervisor.supervise("the attempt recorder", recording));
        let context = AttemptContext {
            node,
            replica,
            scripts,
            keyring: Arc::clone(&links.keyring),
            endpoints: links.endpoints.clone(),
            attempt_timeout: config.attempt_timeout,
            limits: RecentLimits::default(),
        };
        let (in_flight, in_flight_limit) = match config.concurrency {
            Some(concurrency) => (concurrency, DeliveryLimit::Concurrency),
            None => (open_files::attempts_max(), DeliveryLimit::OpenFiles),
        };
        let bounds = QueueLimits {
            in_flight,
            in_flight_limit,
            unrecorded: config.unrecorded_max,
        };
        let cancel = CancellationToken::new();
        let launcher = AttemptLauncher {
            context: Arc::new(context),
            attempts: attempts.handle().clone(),
            cancel: cancel.clone(),
            recorder: recorder_handle,
            messages: messages.clone(),
            fence_tracker: FenceTracker::default(),
        };
        let delivery_loop = DeliveryLoop::new(launcher, links, inbound, DeliveryQueue::new(bounds));
        let (outcome_sender, outcome) = oneshot::channel();
        // Reading the store may block, so the loop has a runtime of its own.
        let runtime = Builder::new_current_thread().enable_time().build()?;
        let delivering = async move {
            let outcome = delivery_loop.run().await.map_err(|error| error_chain(&error));
            let reason = outcome.clone().err();
            // Ignore a send error. It only means that `stop` was never called, or is no longer waiting for the delivery
            // loop's result.
            outcome_sender.send(outcome).ok();
            reason.unwrap_or_else(|| "the replica has stopped".to_owned())
        };
        let delivering = supervisor.supervise_fallible("delivery", delivering);
        std::thread::Builder::new()
            .name(format!("deliver-{node}"))
            .spawn(move || runtime.block_on(delivering))?;
        Ok(Self {
            messages,
            cancel,
            recorder,
            outcome,
            attempts,
        })
    }

    /// Stops delivering within `limit`.
    ///
    /// The node keeps delivering until other nodes have taken over its shards. It then waits for the attempts in flight
    /// and records them. If there are no other members, it stops starting attempts immediately. `cut_off` resolves when
    /// the node gives up on reaching a majority, and nothing is recorded after that.
    ///
    /// Returns the runtime that the attempts ran on. The caller must keep it alive, because it may host background
    /// tasks of scripts and drivers that API calls still use.
    pub(crate) async fn stop(
        mut self,
        limit: Duration,
        other_members: OtherMemberPresence,
        cut_off: impl Future<Output = ()>,
    ) -> OwnedRuntime {
        let now = Instant::now();
        let until = now + limit;
        let drop_shards_at = match other_members {
            OtherMemberPresence::Some => now + HANDOVER_PERIOD.min(limit / HANDOVER_TIME_DIVISOR),
            OtherMemberPresence::None => now,
        };
        let for_attempts = limit - limit / RECORDING_TIME_DIVISOR;
        let no_starts_at = now + for_attempts - QUIET_PERIOD.min(for_attempts / QUIET_TIME_DIVISOR);
        // Ignore a send error. It only means that the delivery loop has already exited.
        self.messages
            .send(LoopMessage::Stop(ShutdownDeadlines {
                drop_shards_at,
                no_starts_at,
            }))
            .ok();
        match timeout(for_attempts, &mut self.outcome).await {
            Ok(Ok(Err(reason))) => error!(error = %reason, "delivery failed"),
            Ok(Ok(Ok(())) | Err(_)) => {}
            Err(_) => {
                warn!(limit = ?for_attempts, "shutdown timed out: abandoning attempts in flight; they will be retried")
            }
        }
        self.cancel.cancel();
        drop(self.messages);
        let remaining = until.saturating_duration_since(Instant::now());
        let recorded = tokio::select! {
            outcome = timeout(remaining, &mut self.recorder) => outcome.is_ok(),
            () = cut_off => false,
        };
        if recorded {
            info!("all completed attempts are recorded")
        } else {
            warn!(
                "failed to record completed attempts before shutting down; their deliveries will be \
                     retried, so receivers may get duplicates"
            );
            self.recorder.abort();
        }
        self.attempts
    }
}
