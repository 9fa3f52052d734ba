//! The shared state that a run's workloads and faults use.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::history::{Fault, Record};
use crate::plan::Place;
use crate::receiver::Receiver;
use crate::recorder::Recorder;

/// How many recently acknowledged events are remembered for the `reads` workload to read back.
const KNOWN_MAX: usize = 2000;

/// An event that was acknowledged.
#[derive(Clone, Debug)]
pub struct Known {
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
pub struct World {
    /// The nodes.
    pub cluster: Cluster,
    /// The receivers.
    pub receiver: Receiver,
    /// The recorder for the history.
    pub recorder: Recorder,
    /// The destinations of every tenant.
    pub places: Vec<Place>,
    /// Events to publish per second.
    pub rate: u32,
    /// A lock that allows only one network fault at a time.
    pub links: tokio::sync::Mutex<()>,
    known: Mutex<VecDeque<Known>>,
    published: AtomicU64,
    failed: AtomicBool,
    doing: Mutex<Option<String>>,
}

impl World {
    /// Creates the shared state from its parts.
    pub fn new(
        cluster: Cluster,
        receiver: Receiver,
        recorder: Recorder,
        places: Vec<Place>,
        rate: u32,
    ) -> Self {
        Self {
            cluster,
            receiver,
            recorder,
            places,
            rate,
            links: tokio::sync::Mutex::default(),
            known: Mutex::default(),
            published: AtomicU64::new(0),
            failed: AtomicBool::new(false),
            doing: Mutex::default(),
        }
    }

    /// Records that a node exited unexpectedly. No more faults are injected after that, because the exit already fails
    /// the run and further faults would only obscure its cause.
    pub fn fail(&self) {
        self.failed.store(true, Ordering::Relaxed);
    }

    /// Whether a node has exited unexpectedly.
    pub fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Relaxed)
    }

    /// Prints that a new phase has begun, and repeats the text in later progress lines.
    pub fn begins(&self, what: &str) {
        say(&self.recorder, what);
        self.now_does(what.to_owned());
    }

    /// Sets the text of later progress lines.
    pub fn now_does(&self, what: String) {
        *self.doing.lock().unwrap_or_else(PoisonError::into_inner) = Some(what);
    }

    /// Returns the current progress line.
    pub fn progress(&self) -> String {
        let doing = self.doing.lock().unwrap_or_else(PoisonError::into_inner).clone();
        doing.unwrap_or_else(|| {
            let (published, taken) = (self.published(), self.receiver.taken());
            format!("{published} events acknowledged, {taken} accepted by receivers")
        })
    }

    /// Remembers an acknowledged event for later reads.
    pub fn acknowledged(&self, known: Known) {
        let mut all = self.known();
        if all.len() == KNOWN_MAX {
            all.pop_front();
        }
        all.push_back(known);
    }

    /// Counts a published event.
    pub fn count_published(&self) {
        self.published.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of published events.
    pub fn published(&self) -> u64 {
        self.published.load(Ordering::Relaxed)
    }

    /// Returns a random, recently acknowledged event. The newest events are more likely to be chosen.
    pub fn any_known(&self, chance: &mut Chance) -> Option<Known> {
        let all = self.known();
        let reach = if chance.one_in(2) { 20 } else { all.len() };
        let back = chance.below(reach.min(all.len()));
        all.iter().rev().nth(back).cloned()
    }

    fn known(&self) -> MutexGuard<'_, VecDeque<Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Marks the start of a fault. The fault is written to the history when the returned guard is dropped.
    pub fn begin_fault(&self, fault: &str, text: impl Into<String>) -> UnderWay {
        let text = text.into();
        say(&self.recorder, &format!("{fault}: {text}"));
        UnderWay {
            recorder: self.recorder.clone(),
            fault: Fault {
                began: self.recorder.now(),
                fault: fault.to_owned(),
                text,
                ..Fault::default()
            },
        }
    }
}

/// A guard for an active fault.
pub struct UnderWay {
    recorder: Recorder,
    /// The record that will be written to the history.
    pub fault: Fault,
}

impl UnderWay {
    /// Records that the fault cuts these nodes off from the majority.
    pub fn cuts_off(mut self, nodes: &[u64]) -> Self {
        self.fault.cut_off = nodes.to_vec();
        self
    }

    /// Records that these nodes are suspended.
    pub fn stops(mut self, nodes: &[u64]) -> Self {
        self.fault.stopped = nodes.to_vec();
        self
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.fault.ended = self.recorder.now();
        self.recorder.write(&Record::Fault(self.fault.clone()));
    }
}

/// Prints a progress line.
pub fn say(recorder: &Recorder, line: &str) {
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
