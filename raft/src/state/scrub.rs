//! Repeatedly reads the entire state in the background, at a limited rate. This detects corruption in rarely read data
//! while the other nodes still have intact copies. If corruption is found, the node stops.

mod round;

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use metrics::{counter, gauge};
use pushrail_machine::store::StoreError;

use crate::config::ScrubPolicy;
use crate::metrics::{SCRUB_BYTES_TOTAL, SCRUB_OVERDUE_SECONDS, SCRUB_PROGRESS_RATIO, SCRUB_ROUNDS_TOTAL};
use crate::state::StateHandle;
use crate::state::scrub::round::ScrubRound;
use crate::time::clock::{Clock as _, SystemClock};

/// The file in the database directory that stores the current round. Checkpoints do not include it.
const ROUND_FILE: &str = "scrub";
/// How often the position is saved and the size of the state is measured.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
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
        gauge!(SCRUB_OVERDUE_SECONDS).set(0);
        let fixed_rate = match policy {
            ScrubPolicy::Never => return Ok(None),
            ScrubPolicy::Automatic => None,
            ScrubPolicy::Paced { bytes_per_second } => Some(bytes_per_second.max(1)),
        };
        let (stop, stopped) = channel();
        let thread = std::thread::Builder::new()
            .name("scrub".to_owned())
            .spawn(move || {
                let work = || run_scrub_loop(&state, fixed_rate, &stopped);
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

fn run_scrub_loop(state: &StateHandle, fixed_rate: Option<u64>, stopped: &Receiver<()>) {
    let mut wait = |time| stopped.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
    while let Ok(pause) = state.stop_node_on_error(run_round(state, fixed_rate, &mut wait))
        && wait(pause)
    {}
}

/// Continues the saved round or starts a new one, and returns the pause before the next round. `wait` sleeps between
/// chunks, and returns false to interrupt the round.
fn run_round(
    state: &StateHandle,
    fixed_rate: Option<u64>,
    wait: &mut impl FnMut(Duration) -> bool,
) -> Result<Duration, StoreError> {
    let generation = state.current_generation().number;
    let path = super::database_dir(&state.shared.dir, generation).join(ROUND_FILE);
    let mut round = ScrubRound::load(&path, SystemClock.wall());
    // Files can be damaged while the node is stopped, so a full round follows a resumed one without a pause.
    let next_round = (round.bytes == 0).then(|| Instant::now() + ROUND_INTERVAL_MIN);
    let mut file_bytes = measure_files(state)?;
    let mut saved_at = Instant::now();
    loop {
        gauge!(SCRUB_OVERDUE_SECONDS).set(round.overdue(SystemClock.wall()));
        gauge!(SCRUB_PROGRESS_RATIO).set(round.bytes as f64 / round.expected_bytes(file_bytes) as f64);
        let rate = fixed_rate.unwrap_or_else(|| round.automatic_rate(file_bytes));
        let started_at = Instant::now();
        // The database is not held between chunks, because a snapshot may replace it.
        let read = match state.current_generation() {
            current if current.number == generation => {
                current.store.scrub(&round.cursor, CHUNK_BYTES.min(rate))?
            }
            _ => return Ok(Duration::ZERO),
        };
        counter!(SCRUB_BYTES_TOTAL).increment(read.bytes);
        round.bytes += read.bytes;
        let Some(next) = read.next else { break };
        round.cursor = next;
        let pause = Duration::from_secs_f64(read.bytes as f64 / rate as f64);
        if !wait(pause.saturating_sub(started_at.elapsed())) {
            round.save(&path);
            return Ok(Duration::ZERO);
        }
        if saved_at.elapsed() >= SAVE_INTERVAL {
            round.save(&path);
            saved_at = Instant::now();
            file_bytes = measure_files(state)?;
        }
    }
    // A small state is read before anything is saved, so an idle node writes nothing.
    let is_reset = !path.exists() || round.successor().save(&path);
    gauge!(SCRUB_OVERDUE_SECONDS).set(0);
    counter!(SCRUB_ROUNDS_TOTAL).increment(1);
    gauge!(SCRUB_PROGRESS_RATIO).set(0);
    Ok(match next_round {
        Some(at) => at.saturating_duration_since(Instant::now()),
        None if is_reset => Duration::ZERO,
        None => ROUND_INTERVAL_MIN,
    })
}

fn measure_files(state: &StateHandle) -> Result<u64, StoreError> {
    let properties = state.poll_store_metrics()?;
    Ok(properties.table_bytes + properties.blob_bytes)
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
    fn interrupted_scrub_continues_from_saved_position() {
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
        let path = dir.path().join("db-1").join(ROUND_FILE);

        // Each run is interrupted after its first chunk.
        let runs = (0..1000).position(|_| {
            run_round(&state, Some(5000), &mut |_| false).unwrap();
            ScrubRound::load(&path, SystemClock.wall()).previous_bytes > 0
        });

        assert!(runs.unwrap() >= Table::ALL.len() / 2, "{runs:?}");
        let bytes = ScrubRound::load(&path, SystemClock.wall()).previous_bytes;
        assert_eq!(bytes / 3000, Table::ALL.len() as u64);
        drop(StateScrubber::start(state, ScrubPolicy::default()).unwrap());
    }
}
