//! Records when the test machine is short of CPU time or its disk is slow. A missed time limit says nothing about
//! Pushrail during such a period.

use std::convert::Infallible;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use crate::history::{HistoryRecord, StarvedPeriod};
use crate::recorder::HistoryRecorder;

/// The pause between two samples.
const INTERVAL: Duration = Duration::from_secs(1);
/// The machine is starved if waking up and syncing one byte take longer than this.
const LATENESS_MAX: Duration = Duration::from_millis(300);
/// How long each sample keeps a core busy. It spans several time slices, because schedulers favor a waking thread.
const BUSY: Duration = Duration::from_millis(20);
/// A longer gap between two readings of the clock means that the thread was not running.
const GAP_MAX: Duration = Duration::from_micros(200);

/// Samples the machine until it is dropped.
pub(crate) struct StarvationMonitor {
    _running: Sender<Infallible>,
}

impl StarvationMonitor {
    /// Starts sampling. `directory` must be on the disk that the nodes use.
    pub(crate) fn start(directory: &Path, recorder: HistoryRecorder) -> io::Result<Self> {
        let file = File::create(directory.join("disk-probe"))?;
        let (running, stopped) = mpsc::channel();
        thread::Builder::new().spawn(move || {
            let mut began = recorder.now();
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let synced = file.write_all_at(&[0], 0).and_then(|()| file.sync_data());
                let is_late = Duration::from_micros(recorder.now() - began) > INTERVAL + LATENESS_MAX;
                let is_starved = synced.is_err() || is_late || is_short_of_cpu();
                let ended = recorder.now();
                if is_starved {
                    recorder.write(&HistoryRecord::Starved(StarvedPeriod { began, ended }));
                }
                began = ended;
            }
        })?;
        Ok(Self { _running: running })
    }
}

/// Whether a busy thread gets less than half of a core.
fn is_short_of_cpu() -> bool {
    let began = Instant::now();
    let mut last = began;
    let mut lost = Duration::ZERO;
    while last - began < BUSY {
        let now = Instant::now();
        if now - last > GAP_MAX {
            lost += now - last;
        }
        last = now;
    }
    lost > (last - began) / 2
}
