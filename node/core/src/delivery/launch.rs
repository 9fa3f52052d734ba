//! Spawns exchanges. An exchange is a task that sends one request to a destination. Until an exchange starts, the fence
//! cannot advance past the log index at which the exchange was scheduled. When the exchange finishes, it notifies the
//! delivery loop, even if it panics.

use std::sync::Arc;
use std::time::{Duration, Instant};

use pushrail_model::attempt::Attempt;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::LogIndex;
use pushrail_model::outcome::Outcome;
use pushrail_raft::replica::ProposalUrgency;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;
use tokio_util::sync::CancellationToken;

use crate::delivery::attempt::{self, AttemptBatch, AttemptContext};
use crate::delivery::budget::Reservation;
use crate::delivery::fence::FenceTracker;
use crate::delivery::load::RequestTiming;
use crate::delivery::message::{DeliveryToRequeue, LoopMessage};
use crate::delivery::recorder::{CompletedAttempt, RecorderHandle};
use crate::delivery::request_result::RequestResult;
use crate::delivery::sizing;

/// The shared handles that are needed to send a request to a destination and record its attempts.
pub(crate) struct AttemptLauncher {
    pub(crate) context: Arc<AttemptContext>,
    pub(crate) attempts: Handle,
    pub(crate) cancel: CancellationToken,
    pub(crate) recorder: RecorderHandle,
    pub(crate) messages: UnboundedSender<LoopMessage>,
    pub(crate) fence_tracker: FenceTracker,
}

impl AttemptLauncher {
    /// Spawns a task that sends one request.
    ///
    /// - `view_index` is the log index of the view from which the request was scheduled.
    /// - `memory` is reserved for the request's expected size.
    /// - `late` is how long the request's first delivery has been due.
    /// - Any delay after `startable_since` counts as time spent waiting for this node's threads.
    pub(crate) fn launch(
        &self,
        job: AttemptBatch,
        mut memory: Reservation,
        view_index: LogIndex,
        late: Duration,
        startable_since: Instant,
    ) {
        let fence_guard = self.fence_tracker.acquire_guard(view_index);
        let queue = job.queue;
        let mut guard = RequestEndGuard {
            messages: self.messages.clone(),
            queue,
            result: None,
            returned: Vec::new(),
            delivered: 0,
            timing: RequestTiming {
                late,
                ..RequestTiming::default()
            },
        };
        let is_ordered = job.due.iter().any(|due| due.delivery.order_group.is_some());
        let kind = job.adapter().map_or("unknown", |adapter| adapter.spec().kind);
        let context = Arc::clone(&self.context);
        let recorder = self.recorder.clone();
        let cancel = self.cancel.clone();
        self.attempts.spawn(async move {
            let started_at = Instant::now();
            guard.timing.overhead = started_at.saturating_duration_since(startable_since);
            tokio::select! {
                (attempts, returned) = attempt::run_attempts(&context, job, fence_guard, &mut memory) => {
                    let results = attempts.iter().filter_map(|attempt| attempt.transformed.as_ref());
                    let result_bytes: usize = results.map(sizing::recording_bytes).sum();
                    memory.shrink_to(result_bytes);
                    let memory = (result_bytes > 0).then(|| Arc::new(memory));
                    guard.returned = returned;
                    guard.result = RequestResult::from_attempts(&attempts);
                    guard.delivered = attempts.iter().filter(|attempt| attempt.outcome == Outcome::Delivered).count();
                    guard.timing.took = started_at.elapsed();
                    // Order: drop the guard first, which tells the delivery loop that the request has ended. The loop
                    // must get that message before the message that the attempts are recorded.
                    drop(guard);
                    // Recording is urgent if it unblocks the next event of an ordering key, or disables the
                    // destination.
                    let is_urgent = is_ordered || attempts.iter().any(disables_destination);
                    let attempts = attempts.into_iter().map(|attempt| {
                        CompletedAttempt { queue, kind, attempt, _memory: memory.clone() }
                    });
                    recorder.record(attempts.collect(), if is_urgent { ProposalUrgency::Now } else { ProposalUrgency::CanWait });
                }
                // The attempt is abandoned, and the shard's next owner will repeat it.
                () = cancel.cancelled() => {}
            }
        });
    }
}

fn disables_destination(attempt: &Attempt) -> bool {
    matches!(&attempt.outcome, Outcome::Failed(failure) if failure.disables)
}

/// A guard that, when dropped, tells the delivery loop that a request to a destination has ended.
struct RequestEndGuard {
    messages: UnboundedSender<LoopMessage>,
    queue: QueueKey,
    result: Option<RequestResult>,
    // The deliveries to requeue. The list is empty after a panic, because starting the same deliveries again on this
    // node could repeat the panic.
    returned: Vec<DeliveryToRequeue>,
    delivered: usize,
    timing: RequestTiming,
}

impl Drop for RequestEndGuard {
    fn drop(&mut self) {
        let message = LoopMessage::RequestEnded {
            queue: self.queue,
            result: self.result.take(),
            returned: std::mem::take(&mut self.returned),
            delivered: self.delivered,
            timing: self.timing,
            at: Instant::now(),
        };
        // Sending fails only if the loop has exited.
        self.messages.send(message).ok();
    }
}
