//! The shared state that a run's workloads and faults use.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::history::{FaultRecord, HistoryRecord};
use crate::plan::DestinationSpec;
use crate::receiver::Receiver;
use crate::recorder::HistoryRecorder;
use crate::rng::SeededRng;

/// How many recently acknowledged events are remembered for the `reads` workload to read back.
const RECENT_EVENTS_MAX: usize = 2000;

/// An event that was acknowledged.
#[derive(Clone, Debug)]
pub struct AckedEvent {
    /// The tenant.
    pub tenant: String,
    /// The event's ID.
    pub event: String,
    /// The hash of the event's payload.
    pub body: String,
    /// The consistency token of a state that includes the event.
    pub token: String,
}

/// The shared state of a run.
pub struct RunContext {
    /// The nodes.
    pub cluster: Cluster,
    /// The receivers.
    pub receiver: Receiver,
    /// The recorder for the history.
    pub recorder: HistoryRecorder,
    /// The destinations of every tenant.
    pub destinations: Vec<DestinationSpec>,
    /// Events to publish per second.
    pub rate: u32,
    /// A lock that allows only one network fault at a time.
    pub links: tokio::sync::Mutex<()>,
    ends_at: Instant,
    recent_events: Mutex<VecDeque<AckedEvent>>,
    published: AtomicU64,
    failed: AtomicBool,
    phase: Mutex<Option<String>>,
}

impl RunContext {
    /// Creates the shared state from its parts.
    pub fn new(
        cluster: Cluster,
        receiver: Receiver,
        recorder: HistoryRecorder,
        destinations: Vec<DestinationSpec>,
        rate: u32,
    ) -> Self {
        Self {
            cluster,
            receiver,
            recorder,
            destinations,
            rate,
            links: tokio::sync::Mutex::default(),
            ends_at: Instant::now(),
            recent_events: Mutex::default(),
            published: AtomicU64::new(0),
            failed: AtomicBool::new(false),
            phase: Mutex::default(),
        }
    }

    /// Sets how long faults are injected, counted from now.
    pub fn with_time_left(mut self, time: Duration) -> Self {
        self.ends_at = Instant::now() + time;
        self
    }

    /// Returns how much longer faults are injected.
    pub fn time_left(&self) -> Duration {
        self.ends_at.saturating_duration_since(Instant::now())
    }

    /// Records that a node exited unexpectedly. No more faults are injected after that, because the exit already fails
    /// the run and further faults would only obscure its cause.
    pub fn mark_failed(&self) {
        self.failed.store(true, Ordering::Relaxed);
    }

    /// Whether a node has exited unexpectedly.
    pub fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Relaxed)
    }

    /// Prints that a new phase has begun, and repeats the text in later progress lines.
    pub fn begin_phase(&self, text: &str) {
        print_progress(&self.recorder, text);
        self.set_phase(text.to_owned());
    }

    /// Sets the text of later progress lines.
    pub fn set_phase(&self, text: String) {
        *self.phase.lock().unwrap_or_else(PoisonError::into_inner) = Some(text);
    }

    /// Returns the current progress line.
    pub fn progress_line(&self) -> String {
        let phase = self.phase.lock().unwrap_or_else(PoisonError::into_inner).clone();
        phase.unwrap_or_else(|| {
            let published = self.published_count();
            let accepted = self.receiver.accepted_count();
            format!("{published} events acknowledged, {accepted} accepted by receivers")
        })
    }

    /// Remembers an acknowledged event for later reads.
    pub fn record_ack(&self, event: AckedEvent) {
        let mut all = self.lock_recent_events();
        if all.len() == RECENT_EVENTS_MAX {
            all.pop_front();
        }
        all.push_back(event);
    }

    /// Counts a published event.
    pub fn count_published(&self) {
        self.published.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of published events.
    pub fn published_count(&self) -> u64 {
        self.published.load(Ordering::Relaxed)
    }

    /// Returns a random, recently acknowledged event. The newest events are more likely to be chosen.
    pub fn random_acked_event(&self, rng: &mut SeededRng) -> Option<AckedEvent> {
        let all = self.lock_recent_events();
        let reach = if rng.one_in(2) { 20 } else { all.len() };
        let back = rng.index_below(reach.min(all.len()));
        all.iter().rev().nth(back).cloned()
    }

    fn lock_recent_events(&self) -> MutexGuard<'_, VecDeque<AckedEvent>> {
        self.recent_events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Marks the start of a fault. The fault is written to the history when the returned guard is dropped.
    pub fn begin_fault(&self, fault: &str, text: impl Into<String>) -> ActiveFaultGuard {
        let text = text.into();
        print_progress(&self.recorder, &format!("{fault}: {text}"));
        ActiveFaultGuard {
            recorder: self.recorder.clone(),
            fault: FaultRecord {
                began: self.recorder.now(),
                fault: fault.to_owned(),
                text,
                ..FaultRecord::default()
            },
        }
    }
}

/// A guard for an active fault.
pub struct ActiveFaultGuard {
    recorder: HistoryRecorder,
    /// The record that will be written to the history.
    pub fault: FaultRecord,
}

impl ActiveFaultGuard {
    /// Records that the fault cuts these nodes off from the majority.
    pub fn with_isolated_nodes(mut self, nodes: &[u64]) -> Self {
        self.fault.cut_off = nodes.to_vec();
        self
    }

    /// Records that these nodes are suspended.
    pub fn with_suspended_nodes(mut self, nodes: &[u64]) -> Self {
        self.fault.stopped = nodes.to_vec();
        self
    }
}

impl Drop for ActiveFaultGuard {
    fn drop(&mut self) {
        self.fault.ended = self.recorder.now();
        self.recorder.write(&HistoryRecord::Fault(self.fault.clone()));
    }
}

/// Prints a progress line.
pub fn print_progress(recorder: &HistoryRecorder, line: &str) {
    use std::io::Write as _;
    let seconds = Duration::from_micros(recorder.now()).as_secs();
    // If stderr is closed, there is nowhere to report the error.
    drop(writeln!(
        std::io::stderr(),
        "{:02}:{:02}  {line}",
        seconds / 60,
        seconds % 60
    ));
}
