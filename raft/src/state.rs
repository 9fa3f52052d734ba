//! Manages a node's copy of the state: the current database, the applied index, and views.
//!
//! The database is stored in a directory `db-<generation>`, which the file `CURRENT` names. Installing a snapshot
//! creates the next generation and switches to it. The old one is kept until its last view is dropped.

pub(crate) mod applier;
pub(crate) mod local;
pub(crate) mod machine;
pub(crate) mod persist;
pub(crate) mod scrub;
pub mod verification;
pub mod view;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use pushrail_machine::query::VerificationPoint;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::ids::LogIndex;
use pushrail_rocks::{RocksOptions, RocksProperties, RocksStore};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::error::{FatalError, io_error};
use crate::hints::HintSender;
use crate::runtime::run_blocking_read;
use crate::state::view::StateView;
use crate::stopwatch::Stopwatch;
use crate::supervisor::{catch_panic, report_first_failure};
use crate::types::{LogId, StoredMembership};
use crate::wire;

const CURRENT_FILE: &str = "CURRENT";
const DATABASE_PREFIX: &str = "db-";
/// The keys of the metadata rows for the last applied entry and the last membership.
const APPLIED_KEY: &[u8] = b"applied";
const MEMBERSHIP_KEY: &[u8] = b"membership";

/// The result of reading a metadata row.
type MetaRowResult = Result<Option<Bytes>, StoreError>;

/// Whether a directory has ever contained a state database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpenMode {
    /// The directory is new.
    Create,
    /// The state must already exist.
    Existing,
}

/// How far the state has been applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ApplyProgress {
    /// The last entry applied.
    pub(crate) applied: Option<LogId>,
    /// The number of the current database. It increases with every installed snapshot, which invalidates any data
    /// cached from an earlier database.
    pub(crate) generation: u64,
}

/// A database of the state, and its number. Installing a snapshot creates a new database with the next number.
pub(crate) struct StoreGeneration {
    pub(crate) number: u64,
    pub(crate) store: RocksStore,
}

/// Times the state's disk operations.
#[derive(Debug, Default)]
pub(crate) struct StateStopwatches {
    apply: Stopwatch,
    // Times reads of single rows. Deliveries can wait for old payloads while `apply` finds all its rows in memory.
    read: Stopwatch,
}

impl StateStopwatches {
    /// Returns the duration of the longest operation since the last call, including unfinished ones.
    pub(crate) fn take_longest(&self) -> Duration {
        self.apply.take_longest().max(self.read.take_longest())
    }
}

/// A handle to the state. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct StateHandle {
    shared: Arc<SharedState>,
}

struct SharedState {
    dir: PathBuf,
    options: RocksOptions,
    current: ArcSwap<StoreGeneration>,
    /// Replaced databases that may still have readers.
    retired: Mutex<Vec<Arc<StoreGeneration>>>,
    progress: watch::Sender<ApplyProgress>,
    failure: watch::Sender<Option<FatalError>>,
    verifications: Mutex<Verifications>,
    verify: Notify,
    hints: HintSender,
    stopwatches: Arc<StateStopwatches>,
}

/// A view whose digest is to be computed.
pub(crate) struct VerificationRequest {
    pub(crate) view: pushrail_rocks::StateView,
    pub(crate) point: VerificationPoint,
    pub(crate) cancelled: CancellationToken,
}

#[derive(Default)]
struct Verifications {
    /// The request that the verifier has not taken yet.
    waiting: Option<VerificationRequest>,
    /// Cancels all requests made so far.
    cancel: CancellationToken,
}

impl StateHandle {
    /// Opens the state in the existing directory `dir`. Creates an empty state only if the directory has never had one.
    pub(crate) fn open(
        dir: &Path,
        mode: OpenMode,
        options: RocksOptions,
        hints: HintSender,
    ) -> Result<Self, StoreError> {
        let number = match (read_current_file(dir)?, mode) {
            (Some(number), _) => number,
            (None, OpenMode::Create) => 1,
            (None, OpenMode::Existing) => {
                return Err(io_error(
                    format!("read {}", dir.join(CURRENT_FILE).display()),
                    missing_file_error(),
                ));
            }
        };
        let path = database_dir(dir, number);
        if mode == OpenMode::Existing && !path.is_dir() {
            return Err(io_error(
                format!("find the state {}", path.display()),
                missing_file_error(),
            ));
        }
        let store = match mode {
            OpenMode::Create => RocksStore::open(&path, &options)?,
            OpenMode::Existing => RocksStore::open_existing(&path, &options)?,
        };
        if mode == OpenMode::Create {
            write_current_file(dir, number)?;
        }
        let progress = ApplyProgress {
            applied: read_last_applied(|key| store.read_metadata_row(key))?,
            generation: number,
        };
        let state = Self {
            shared: Arc::new(SharedState {
                dir: dir.to_path_buf(),
                options,
                current: ArcSwap::from_pointee(StoreGeneration { number, store }),
                retired: Mutex::default(),
                progress: watch::Sender::new(progress),
                failure: watch::Sender::new(None),
                verifications: Mutex::default(),
                verify: Notify::new(),
                hints,
                stopwatches: Arc::default(),
            }),
        };
        state.remove_stale_database_dirs()?;
        Ok(state)
    }

    /// Returns the stopwatches of the state's disk operations.
    pub(crate) fn stopwatches(&self) -> &Arc<StateStopwatches> {
        &self.shared.stopwatches
    }

    /// Returns a consistent view of everything applied so far.
    pub(crate) fn view(&self) -> Result<StateView, StoreError> {
        let rows = self.current_generation().store.view();
        let applied = read_last_applied(|key| rows.read_metadata_row(key))?;
        let (term, index) = applied.map_or((0, 0), |id| (id.leader_id.term, id.index));
        let watched = FailStopView {
            rows,
            state: self.clone(),
        };
        Ok(StateView::new(Arc::new(watched), term, LogIndex(index)))
    }

    /// Returns a receiver that tracks the applied index and the generation.
    pub(crate) fn watch_progress(&self) -> watch::Receiver<ApplyProgress> {
        self.shared.progress.subscribe()
    }

    /// Returns a receiver for the state's fatal error. After such an error the process must exit.
    pub(crate) fn watch_failure(&self) -> watch::Receiver<Option<FatalError>> {
        self.shared.failure.subscribe()
    }

    /// Flushes all applied changes to disk.
    pub(crate) fn flush(&self) -> Result<(), StoreError> {
        self.current_generation().store.flush()
    }

    /// Returns the database's metrics. Also detects failed background flushes and compactions, which no writer sees.
    pub(crate) fn poll_store_metrics(&self) -> Result<RocksProperties, StoreError> {
        let properties = self.current_generation().store.properties()?;
        self.check_background_errors(&properties);
        Ok(properties)
    }

    /// Stops the node if these metrics show a background error.
    pub(crate) fn check_background_errors(&self, properties: &RocksProperties) {
        if let Err(error) = self
            .current_generation()
            .store
            .check_background_errors(properties.background_errors)
        {
            self.report_failure(FatalError::from_store_error(&error));
        }
    }

    /// Returns the sender for the hints of applied entries.
    pub(crate) fn hint_sender(&self) -> &HintSender {
        &self.shared.hints
    }

    /// Returns the current database.
    pub(crate) fn current_generation(&self) -> Arc<StoreGeneration> {
        self.shared.current.load_full()
    }

    /// Notifies subscribers of the new applied index and generation. There are only two callers: the applier, and a
    /// snapshot installation while the applier is idle.
    pub(crate) fn publish_progress(&self, progress: ApplyProgress) {
        self.shared.progress.send_replace(progress);
    }

    /// Saves a view of the current state, from which the verifier computes a digest. Only the applier calls this.
    pub(crate) fn request_verification(&self, point: VerificationPoint) {
        let mut verifications = self.lock_verifications();
        // A slice never replaces a comparison of the whole state, for which an operator may be waiting.
        let waiting = verifications.waiting.as_ref();
        if point.slice_bytes > 0 && waiting.is_some_and(|waiting| waiting.point.slice_bytes == 0) {
            return;
        }
        verifications.waiting = Some(VerificationRequest {
            view: self.current_generation().store.view(),
            point,
            cancelled: verifications.cancel.child_token(),
        });
        self.shared.verify.notify_one();
    }

    /// Waits for the next view that [`StateHandle::request_verification`] saves.
    pub(crate) async fn next_verification(&self) -> VerificationRequest {
        loop {
            self.shared.verify.notified().await;
            if let Some(request) = self.lock_verifications().waiting.take() {
                return request;
            }
        }
    }

    /// Makes a running comparison drop its view before it reads another row. This node then reports no digest for it.
    pub(crate) fn cancel_verification(&self) {
        std::mem::take(&mut self.lock_verifications().cancel).cancel();
    }

    fn lock_verifications(&self) -> std::sync::MutexGuard<'_, Verifications> {
        self.shared
            .verifications
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports a fatal error that stops the node, unless one was already reported.
    pub(crate) fn report_failure(&self, failure: FatalError) {
        report_first_failure(&self.shared.failure, failure);
    }

    /// Runs `work`, the body of one of the state's threads, and stops the node if it panics.
    pub(crate) fn run_supervised(&self, name: &str, work: impl FnOnce()) {
        if let Err(failure) = catch_panic(name, work) {
            self.report_failure(failure);
        }
    }

    /// Passes a result through, and stops the node if it is an error.
    pub(crate) fn stop_node_on_error<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        result.inspect_err(|error| self.report_failure(FatalError::from_store_error(error)))
    }

    /// Returns the number and directory of the database that will replace the current one. First removes any files that
    /// an earlier attempt left in that directory.
    pub(crate) fn prepare_next_generation(&self) -> Result<(u64, PathBuf), StoreError> {
        let number = self.current_generation().number + 1;
        let path = database_dir(&self.shared.dir, number);
        if path.exists() {
            fs::remove_dir_all(&path)
                .map_err(|error| io_error(format!("remove {}", path.display()), error))?;
        }
        Ok((number, path))
    }

    /// Opens the existing database with this generation number, and makes it the current database.
    pub(crate) fn switch_generation(&self, number: u64) -> Result<(), StoreError> {
        let store = RocksStore::open_existing(&database_dir(&self.shared.dir, number), &self.shared.options)?;
        let applied = read_last_applied(|key| store.read_metadata_row(key))?;
        write_current_file(&self.shared.dir, number)?;
        let old = self
            .shared
            .current
            .swap(Arc::new(StoreGeneration { number, store }));
        self.lock_retired_generations().push(old);
        self.hint_sender().notify_state_replaced();
        self.publish_progress(ApplyProgress {
            applied,
            generation: number,
        });
        Ok(())
    }

    /// Switches to an empty state. All entries are then applied again from the log.
    pub(crate) fn reset_to_empty(&self) -> Result<(), StoreError> {
        let (number, path) = self.prepare_next_generation()?;
        // Create the database first. `switch_generation` only opens existing ones, so that a lost database is never
        // mistaken for an empty one.
        drop(RocksStore::open(&path, &self.shared.options)?);
        self.switch_generation(number)?;
        self.remove_unused_generations();
        Ok(())
    }

    /// Removes replaced databases that no longer have readers.
    pub(crate) fn remove_unused_generations(&self) {
        let mut retired = self.lock_retired_generations();
        let (used, unused) = std::mem::take(&mut *retired)
            .into_iter()
            .partition(|old| Arc::strong_count(old) > 1 || old.store.is_in_use());
        *retired = used;
        drop(retired);
        for old in unused {
            let path = old.store.path();
            drop::<Arc<StoreGeneration>>(old);
            if let Err(error) = fs::remove_dir_all(&path) {
                // Only log the error. The files merely waste space, and the next start removes them.
                tracing::warn!(path = %path.display(), %error, "failed to delete the old state's files after a snapshot replaced it; the node deletes them at \
                     its next start");
            }
        }
    }

    /// Whether a replaced database is still in use.
    pub(crate) fn has_retired_generations(&self) -> bool {
        !self.lock_retired_generations().is_empty()
    }

    /// Cancels the compactions that erase data or reclaim space, so that a shutdown does not wait for them.
    pub(crate) fn cancel_rewrites(&self) {
        self.current_generation().store.cancel_rewrites();
        for old in self.lock_retired_generations().iter() {
            old.store.cancel_rewrites();
        }
    }

    fn lock_retired_generations(&self) -> std::sync::MutexGuard<'_, Vec<Arc<StoreGeneration>>> {
        self.shared.retired.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes all database directories except the current one. A crash may have left them behind.
    fn remove_stale_database_dirs(&self) -> Result<(), StoreError> {
        let current = database_dir(&self.shared.dir, self.current_generation().number);
        let remove = || {
            for entry in fs::read_dir(&self.shared.dir)? {
                let entry = entry?;
                let is_database = entry.file_name().to_string_lossy().starts_with(DATABASE_PREFIX);
                if is_database && entry.path() != current {
                    fs::remove_dir_all(entry.path())?;
                }
            }
            Ok(())
        };
        remove().map_err(|error| io_error(format!("clean up {}", self.shared.dir.display()), error))
    }
}

/// A view that stops the node on any read error, in addition to returning the error.
struct FailStopView {
    rows: pushrail_rocks::StateView,
    state: StateHandle,
}

impl StoreReader for FailStopView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.state
            .stop_node_on_error(self.rows.get_with_blocking_runner(table, key, |read| {
                let _timing = self.state.stopwatches().read.try_start();
                run_blocking_read(read)
            }))
    }

    fn scan(&self, table: Table, range: KeyRange, request: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.run_scan(request, |visitor| self.rows.scan(table, range, visitor))
    }

    fn scan_ranges(
        &self,
        table: Table,
        ranges: &[KeyRange],
        request: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        self.run_scan(request, |visitor| self.rows.scan_ranges(table, ranges, visitor))
    }
}

impl FailStopView {
    /// Runs a scan, and times it until its first row. A whole scan can take long even on a healthy disk.
    fn run_scan(
        &self,
        visitor: &mut RowVisitor<'_>,
        scan: impl FnOnce(&mut RowVisitor<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut timing = self.state.stopwatches().read.try_start();
        let mut visit = |key: &[u8], value: &[u8]| {
            drop(timing.take());
            visitor(key, value)
        };
        self.state
            .stop_node_on_error(run_blocking_read(|| scan(&mut visit)))
    }
}

/// Returns the metadata rows for a database write whose last entry is `applied`.
pub(crate) fn build_metadata_rows(
    applied: &LogId,
    membership: Option<&StoredMembership>,
) -> Vec<(&'static [u8], Vec<u8>)> {
    let mut meta = vec![(APPLIED_KEY, wire::encode_log_id(applied))];
    if let Some(membership) = membership {
        meta.push((MEMBERSHIP_KEY, wire::encode_stored_membership(membership)));
    }
    meta
}

/// Reads the last applied entry from a database's metadata rows.
pub(crate) fn read_last_applied(
    row: impl FnOnce(&[u8]) -> MetaRowResult,
) -> Result<Option<LogId>, StoreError> {
    row(APPLIED_KEY)?.map(decode_log_id).transpose()
}

/// Reads the last applied membership from a database's metadata rows.
pub(crate) fn read_membership(
    row: impl FnOnce(&[u8]) -> MetaRowResult,
) -> Result<StoredMembership, StoreError> {
    match row(MEMBERSHIP_KEY)? {
        Some(bytes) => wire::decode_stored_membership(bytes).map_err(corrupt_meta_error),
        None => Ok(StoredMembership::default()),
    }
}

fn decode_log_id(bytes: bytes::Bytes) -> Result<LogId, StoreError> {
    wire::decode_log_id(bytes).map_err(corrupt_meta_error)
}

fn corrupt_meta_error(error: wire::WireError) -> StoreError {
    io_error(
        "read the state's last applied log entry ID or its stored membership".into(),
        io::Error::new(io::ErrorKind::InvalidData, error),
    )
}

/// Returns the directory of the current database in `dir`.
pub(crate) fn current_database_dir(dir: &Path) -> Result<PathBuf, StoreError> {
    let not_found = || {
        io_error(
            format!("read {}", dir.join(CURRENT_FILE).display()),
            missing_file_error(),
        )
    };
    Ok(database_dir(dir, read_current_file(dir)?.ok_or_else(not_found)?))
}

/// Returns the directory of a generation's database.
pub(crate) fn database_dir(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{DATABASE_PREFIX}{number}"))
}

/// Returns the error for a missing file. It counts as damage, because this program never removes the file.
fn missing_file_error() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it is missing")
}

/// Returns the contents of the `CURRENT` file: the name of the database directory and a checksum of that name. The
/// checksum prevents a flipped bit from selecting another database.
fn format_current_file(number: u64) -> String {
    let name = format!("{DATABASE_PREFIX}{number}");
    format!("{name} {:08x}\n", crc32c::crc32c(name.as_bytes()))
}

/// Reads the current generation number. Returns `None` if there is no `CURRENT` file.
fn read_current_file(dir: &Path) -> Result<Option<u64>, StoreError> {
    let path = dir.join(CURRENT_FILE);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error(format!("read {}", path.display()), error)),
    };
    let number = std::str::from_utf8(&bytes)
        .ok()
        .and_then(|text| text.strip_prefix(DATABASE_PREFIX)?.split_once(' '))
        .and_then(|(number, _)| number.parse().ok())
        .filter(|number| format_current_file(*number).as_bytes() == bytes);
    match number {
        Some(number) => Ok(Some(number)),
        None => {
            let damaged = io::Error::new(
                io::ErrorKind::InvalidData,
                format!("bytes 0 to {} are damaged", bytes.len()),
            );
            Err(io_error(format!("read {}", path.display()), damaged))
        }
    }
}

/// Atomically writes and syncs the `CURRENT` file.
fn write_current_file(dir: &Path, number: u64) -> Result<(), StoreError> {
    let write = || {
        let new = dir.join(format!("{CURRENT_FILE}.new"));
        let mut file = File::create(&new)?;
        file.write_all(format_current_file(number).as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, dir.join(CURRENT_FILE))?;
        File::open(dir)?.sync_all()
    };
    write().map_err(|error| io_error(format!("write {}", dir.join(CURRENT_FILE).display()), error))
}
