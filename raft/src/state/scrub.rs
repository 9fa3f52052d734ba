//! Repeatedly reads the entire state in the background, at a limited rate. This detects corruption in rarely read data
//! while the other nodes still have intact copies. If corruption is found, the node stops.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use pushrail_machine::store::StoreError;
use pushrail_rocks::ScrubCursor;

use crate::config::ScrubPolicy;
use crate::metrics;
use crate::state::StateHandle;

/// The number of bytes to read in one step.
const CHUNK_BYTES: u64 = 256 * 1024;
/// The minimum time between the starts of two scans of the whole state, so that a small state is not read continuously.
const ROUND_INTERVAL_MIN: Duration = Duration::from_secs(60);

/// A handle to the scrub thread, which exits when this is dropped.
pub(crate) struct StateScrubber {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl StateScrubber {
    /// Starts the thread, unless the policy disables the scrub.
    pub(crate) fn start(state: StateHandle, policy: ScrubPolicy) -> std::io::Result<Option<Self>> {
        let ScrubPolicy::Paced { bytes_per_second } = policy else {
            return Ok(None);
        };
        let (stop, stopped) = channel();
        let thread = std::thread::Builder::new()
            .name("scrub".to_owned())
            .spawn(move || {
                let work = || run_scrub_loop(&state, bytes_per_second.max(1), &stopped);
                state.run_supervised("checking the state", work);
            })?;
        Ok(Some(Self {
            stop: Some(stop),
            thread: Some(thread),
        }))
    }
}

impl Drop for StateScrubber {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            // Any panic has already been reported.
            thread.join().ok();
        }
    }
}

/// The progress of one scan of the whole state.
struct ScrubRound {
    generation: u64,
    cursor: ScrubCursor,
    started_at: Instant,
    bytes: u64,
}

impl ScrubRound {
    fn begin(state: &StateHandle) -> Self {
        Self {
            generation: state.current_generation().number,
            cursor: ScrubCursor::default(),
            started_at: Instant::now(),
            bytes: 0,
        }
    }
}

fn run_scrub_loop(state: &StateHandle, bytes_per_second: u64, stopped: &Receiver<()>) {
    let chunk_bytes = CHUNK_BYTES.min(bytes_per_second);
    let mut round = ScrubRound::begin(state);
    // The number of bytes that a full scan reads. It is known only after the first scan. The file sizes do not tell it,
    // because the files are compressed.
    let mut expected = None;
    loop {
        // No view is kept between steps, because it would prevent old files from being deleted during the wait.
        let step = match scrub_next_chunk(state, &mut round, chunk_bytes) {
            Ok(step) => step,
            // Report the error, which stops the process.
            Err(error) => return drop(state.stop_node_on_error::<()>(Err(error))),
        };
        ::metrics::counter!(metrics::SCRUB_BYTES_TOTAL).increment(step.bytes);
        let wait = if step.has_more {
            Duration::from_secs_f64(step.bytes as f64 / bytes_per_second as f64)
        } else {
            ::metrics::counter!(metrics::SCRUB_ROUNDS_TOTAL).increment(1);
            expected = Some(round.bytes);
            let remaining = ROUND_INTERVAL_MIN.saturating_sub(round.started_at.elapsed());
            round = ScrubRound::begin(state);
            remaining
        };
        record_progress_metric(state, &round, expected);
        match stopped.recv_timeout(wait) {
            Err(RecvTimeoutError::Timeout) => {}
            Ok(()) | Err(RecvTimeoutError::Disconnected) => return,
        }
        if round.bytes == 0 {
            round.started_at = Instant::now();
        }
    }
}

struct ScrubChunkResult {
    bytes: u64,
    has_more: bool,
}

fn scrub_next_chunk(
    state: &StateHandle,
    round: &mut ScrubRound,
    chunk_bytes: u64,
) -> Result<ScrubChunkResult, StoreError> {
    let current = state.current_generation();
    if current.number != round.generation {
        *round = ScrubRound::begin(state);
    }
    let read = current.store.scrub(&round.cursor, chunk_bytes)?;
    round.bytes += read.bytes;
    let has_more = read.next.is_some();
    round.cursor = read.next.unwrap_or_default();
    Ok(ScrubChunkResult {
        bytes: read.bytes,
        has_more,
    })
}

fn record_progress_metric(state: &StateHandle, round: &ScrubRound, expected: Option<u64>) {
    let files = || {
        let found = state.poll_store_metrics().ok()?;
        Some(found.table_bytes + found.blob_bytes)
    };
    let all = expected.or_else(files).unwrap_or(0).max(round.bytes).max(1);
    ::metrics::gauge!(metrics::SCRUB_PROGRESS_RATIO).set(round.bytes as f64 / all as f64);
}

#[cfg(test)]
mod tests {
    use std::fs;

    use pushrail_machine::store::{Table, WriteOp, WriteSet};
    use pushrail_rocks::RocksOptions;

    use super::*;
    use crate::error::FailureCause;
    use crate::hints::HintSender;
    use crate::state::OpenMode;

    fn open_state(dir: &std::path::Path, mode: OpenMode) -> StateHandle {
        StateHandle::open(dir, mode, RocksOptions::default(), HintSender::default()).unwrap()
    }

    #[test]
    fn scrub_detects_corruption_in_unread_data() {
        let dir = tempfile::tempdir().unwrap();
        let state = open_state(dir.path(), OpenMode::Create);
        let rows = (0..2000_u32).map(|row| WriteOp::Put {
            table: Table::Deliveries,
            key: row.to_be_bytes().to_vec(),
            value: row.to_string().repeat(50).into(),
        });
        let current = state.current_generation();
        current.store.commit(&WriteSet(rows.collect()), &[]).unwrap();
        current.store.flush().unwrap();
        drop((current, state));
        let table = fs::read_dir(dir.path().join("db-1"))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .find(|path| path.extension().is_some_and(|kind| kind == "sst"))
            .unwrap();
        let mut bytes = fs::read(&table).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(&table, bytes).unwrap();
        let state = open_state(dir.path(), OpenMode::Existing);
        assert_eq!(*state.watch_failure().borrow(), None, "nobody has read it");

        let policy = ScrubPolicy::Paced {
            bytes_per_second: 64 * 1024 * 1024,
        };
        let scrubber = StateScrubber::start(state.clone(), policy).unwrap().unwrap();
        let found = scrubber.thread.as_ref().unwrap();
        while !found.is_finished() {
            std::thread::yield_now();
        }

        let failure = state.watch_failure().borrow().clone().unwrap();
        assert_eq!(failure.cause, FailureCause::Damage);
        assert!(
            failure
                .reason
                .contains(&*table.file_name().unwrap().to_string_lossy()),
            "{failure}"
        );
    }

    #[test]
    fn scrub_reads_all_data_and_stops_on_request() {
        let dir = tempfile::tempdir().unwrap();
        let state = open_state(dir.path(), OpenMode::Create);
        let rows = Table::ALL.map(|table| WriteOp::Put {
            table,
            key: b"key".to_vec(),
            value: vec![7; 3000].into(),
        });
        state
            .current_generation()
            .store
            .commit(&WriteSet(rows.to_vec()), &[])
            .unwrap();
        let mut round = ScrubRound::begin(&state);

        let mut chunks = 1;
        while scrub_next_chunk(&state, &mut round, 5000).unwrap().has_more {
            chunks += 1;
        }

        assert!(round.bytes >= 3000 * Table::ALL.len() as u64);
        assert!(chunks >= Table::ALL.len() / 2, "{chunks}");
        drop(StateScrubber::start(state, ScrubPolicy::default()).unwrap());
    }
}
