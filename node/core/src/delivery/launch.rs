//! Spawns exchanges. Each exchange holds back the fence until it starts, and notifies the delivery loop when it
//! finishes, even if it panics.

use std::sync::Arc;

use pushrail_model::attempt::Attempt;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::LogIndex;
use pushrail_model::outcome::{Cause, Failure, FailureClass, Outcome};
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;
use tokio_util::sync::CancellationToken;

use crate::delivery::attempt::{self, AttemptContext, Job};
use crate::delivery::fence::FenceTracker;
use crate::delivery::message::{Message, ReturnedDelivery};
use crate::delivery::pace::ExchangeResult;
use crate::delivery::recorder::{CompletedAttempt, RecorderHandle};

/// What an exchange runs with.
pub(crate) struct Launcher {
    pub(crate) context: Arc<AttemptContext>,
    pub(crate) attempts: Handle,
    pub(crate) cancel: CancellationToken,
    pub(crate) recorder: RecorderHandle,
    pub(crate) messages: UnboundedSender<Message>,
    pub(crate) fence_tracker: FenceTracker,
}

impl Launcher {
    /// Spawns one exchange, decided on a view of index `decided_on`; it takes so many slots of the node.
    pub(crate) fn launch(&self, job: Job, slots: usize, decided_on: LogIndex) {
        let fence_guard = self.fence_tracker.guard(decided_on);
        let queue = job.queue;
        let mut guard = EndGuard {
            messages: self.messages.clone(),
            queue,
            slots,
            result: ExchangeResult::Unknown,
            returned: Vec::new(),
        };
        let kind = job.kind().map_or("unknown", |adapter| adapter.spec().kind);
        let context = Arc::clone(&self.context);
        let recorder = self.recorder.clone();
        let cancel = self.cancel.clone();
        self.attempts.spawn(async move {
            tokio::select! {
                (attempts, returned) = attempt::make(&context, job, fence_guard) => {
                    guard.returned = returned;
                    guard.result = result_of(&attempts);
                    // Order: the delivery loop learns of the end before it can learn of the recording.
                    drop(guard);
                    for attempt in attempts {
                        recorder.record(CompletedAttempt { queue, kind, attempt });
                    }
                }
                // Abandoned: the shard's next owner repeats the attempt.
                () = cancel.cancelled() => {}
            }
        });
    }
}

/// A destination that refuses an event works; so does one that asks for patience about some of them. What expired, or was
/// stopped by a script, was not sent.
fn result_of(attempts: &[Attempt]) -> ExchangeResult {
    let failures = attempts.iter().map(|attempt| match &attempt.outcome {
        Outcome::Delivered => None,
        Outcome::Failed(failure) => Some(failure),
    });
    let mut sent = failures
        .filter(|failure| {
            failure.is_none_or(|failure| !matches!(failure.cause, Cause::Expired | Cause::Script))
        })
        .peekable();
    match sent.peek() {
        None => ExchangeResult::Unknown,
        Some(_) => {
            let fails = |failure: &Failure| failure.class == FailureClass::Transient;
            match sent.all(|failure| failure.is_some_and(fails)) {
                true => ExchangeResult::Fails,
                false => ExchangeResult::Works,
            }
        }
    }
}

/// Reports the end of an exchange to the delivery loop when it is dropped.
struct EndGuard {
    messages: UnboundedSender<Message>,
    queue: QueueKey,
    slots: usize,
    result: ExchangeResult,
    // Empty after a panic: then its deliveries stay unrecorded here, so that this node does not repeat the panic
    // for ever.
    returned: Vec<ReturnedDelivery>,
}

impl Drop for EndGuard {
    fn drop(&mut self) {
        let message = Message::Ended {
            queue: self.queue,
            slots: self.slots,
            result: self.result,
            returned: std::mem::take(&mut self.returned),
        };
        // An error says that the loop has ended.
        self.messages.send(message).ok();
    }
}
