//! The bounded queue between the threads that record spans and the thread that exports them.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::counter;
use opentelemetry_sdk::trace::SpanData;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::metrics::TRACE_SPANS_TOTAL;
use crate::traces::settings::BatchConfig;

/// The spans that wait to be exported.
pub(super) struct SpanQueue {
    batching: BatchConfig,
    state: Mutex<SpanQueueState>,
    /// Wakes the exporter when a batch is full or the queue is closed.
    due: Notify,
    /// Wakes the thread that closed the queue when the exporter has finished.
    drained: Condvar,
}

#[derive(Default)]
struct SpanQueueState {
    spans: VecDeque<SpanData>,
    /// The spans that were dropped since the last call of `take_dropped_count`.
    dropped: u64,
    is_closed: bool,
    is_drained: bool,
}

impl SpanQueue {
    pub(super) fn new(batching: BatchConfig) -> Self {
        Self {
            batching,
            state: Mutex::default(),
            due: Notify::new(),
            drained: Condvar::new(),
        }
    }

    /// Adds a span, or drops it if the queue is full.
    pub(super) fn push(&self, span: SpanData) {
        let mut state = self.lock();
        if state.spans.len() >= self.batching.queue_max {
            state.dropped += 1;
            drop(state);
            counter!(TRACE_SPANS_TOTAL, "outcome" => "dropped").increment(1);
            return;
        }
        state.spans.push_back(span);
        if state.spans.len() == self.batching.batch_max {
            self.due.notify_one();
        }
    }

    /// Waits until a batch is full or has waited long enough. Returns `None` once the queue is closed and empty.
    pub(super) async fn next_batch(&self) -> Option<Vec<SpanData>> {
        let mut deadline = Instant::now() + self.batching.delay;
        loop {
            {
                let mut state = self.lock();
                let count = state.spans.len().min(self.batching.batch_max);
                let is_late = Instant::now() >= deadline;
                if count == self.batching.batch_max || (count > 0 && (is_late || state.is_closed)) {
                    return Some(state.spans.drain(..count).collect());
                }
                if state.is_closed {
                    state.is_drained = true;
                    self.drained.notify_all();
                    return None;
                }
                if is_late {
                    deadline = Instant::now() + self.batching.delay;
                }
            }
            // The state is checked again after a notification and after a timeout alike.
            timeout_at(deadline, self.due.notified()).await.ok();
        }
    }

    /// Returns the number of spans that were dropped since the previous call.
    pub(super) fn take_dropped_count(&self) -> u64 {
        std::mem::take(&mut self.lock().dropped)
    }

    /// Tells the exporter to send the remaining spans now, and waits at most `limit` for it to finish.
    pub(super) fn close(&self, limit: Duration) {
        let mut state = self.lock();
        state.is_closed = true;
        self.due.notify_one();
        drop(
            self.drained
                .wait_timeout_while(state, limit, |state| !state.is_drained),
        );
    }

    fn lock(&self) -> MutexGuard<'_, SpanQueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
