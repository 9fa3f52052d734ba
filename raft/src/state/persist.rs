//! Flushes the state to disk periodically, so that few entries must be reapplied after a restart. Flushes run on a
//! dedicated thread, because they must not block the applier or Raft's timers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::error::FatalError;
use crate::state::StateHandle;

/// The policy for flushing the state to disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlushPolicy {
    /// Flush after this many bytes of entries have been applied.
    pub(crate) bytes: usize,
    /// Flush at most this long after the first unflushed entry was applied.
    pub(crate) age: Duration,
}

impl Default for FlushPolicy {
    fn default() -> Self {
        Self {
            bytes: 96 * 1024 * 1024,
            age: Duration::from_secs(30),
        }
    }
}

/// A handle to the flush thread, which exits when this is dropped.
pub(crate) struct StateFlusher {
    wake: Option<Sender<()>>,
    unflushed: Arc<AtomicUsize>,
    bytes_max: usize,
    thread: Option<JoinHandle<()>>,
}

impl StateFlusher {
    pub(crate) fn start(state: StateHandle, policy: FlushPolicy) -> std::io::Result<Self> {
        let (wake, woken) = channel();
        let unflushed = Arc::new(AtomicUsize::new(0));
        let bytes = Arc::clone(&unflushed);
        let thread = std::thread::Builder::new()
            .name("state-flush".to_owned())
            .spawn(move || {
                state.run_supervised("flushing the state", || {
                    run_flush_loop(&state, policy, &bytes, &woken)
                });
            })?;
        Ok(Self {
            wake: Some(wake),
            unflushed,
            bytes_max: policy.bytes,
            thread: Some(thread),
        })
    }

    /// Records that `bytes` bytes of entries were applied.
    pub(crate) fn record_applied_bytes(&self, bytes: usize) {
        let before = self.unflushed.fetch_add(bytes.max(1), Ordering::AcqRel);
        // Wake the flush thread only for the first unflushed write and when the byte limit is reached. Waking it for
        // each write would cost more than a small write does.
        if (before == 0 || before + bytes >= self.bytes_max)
            && let Some(wake) = &self.wake
        {
            // The send fails only if the thread has panicked, in which case the process exits.
            wake.send(()).ok();
        }
    }
}

impl Drop for StateFlusher {
    fn drop(&mut self) {
        self.wake = None;
        if let Some(thread) = self.thread.take() {
            // Any panic has already been reported.
            thread.join().ok();
        }
    }
}

fn run_flush_loop(state: &StateHandle, policy: FlushPolicy, unflushed: &AtomicUsize, woken: &Receiver<()>) {
    let mut since: Option<Instant> = None;
    loop {
        let received = match since {
            None => woken.recv().map_err(|_| RecvTimeoutError::Disconnected),
            Some(since) => woken.recv_timeout(policy.age.saturating_sub(since.elapsed())),
        };
        match received {
            Ok(()) => {
                let bytes = unflushed.load(Ordering::Acquire);
                let first = *since.get_or_insert_with(Instant::now);
                if bytes < policy.bytes && first.elapsed() < policy.age {
                    continue;
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        // Order: reset the counter first, so that entries applied during this flush count toward the next one.
        unflushed.store(0, Ordering::Release);
        since = None;
        flush(state);
    }
    if since.is_some() {
        flush(state);
    }
}

fn flush(state: &StateHandle) {
    // Skip the flush if the state has failed, because disk errors are never retried.
    if state.watch_failure().borrow().is_some() {
        return;
    }
    if let Err(error) = state.flush() {
        state.report_failure(FatalError::from_store_error(&error));
    }
    state.remove_unused_generations();
}
