//! Manages a node's copy of the state: the current database, the applied index, and views.
//!
//! The database is stored in a directory `db-<generation>`, which the file `CURRENT` names. Installing a snapshot
//! creates the next generation and switches to it. The old one is kept until its last view is dropped.

pub(crate) mod applier;
pub(crate) mod machine;
pub(crate) mod own;
pub(crate) mod persist;
pub(crate) mod scrub;
pub mod verification;
pub mod view;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::ids::LogIndex;
use pushrail_rocks::{RocksOptions, RocksProperties, RocksStore};
use tokio::sync::{Notify, watch};

use crate::error::{Failure, io_error};
use crate::hints::HintSender;
use crate::state::view::View;
use crate::supervisor::{catch_panic, tell_first};
use crate::types::{LogId, StoredMembership};
use crate::wire;

const CURRENT: &str = "CURRENT";
const PREFIX: &str = "db-";
/// The keys of the metadata rows for the last applied entry and the last membership.
const APPLIED: &[u8] = b"applied";
const MEMBERSHIP: &[u8] = b"membership";

/// The result of reading a metadata row.
type Row = Result<Option<Bytes>, StoreError>;

/// Whether a directory has ever contained a state database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The directory is new.
    Fresh,
    /// The state must already exist.
    Made,
}

/// How far the state has been applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The last entry applied.
    pub(crate) applied: Option<LogId>,
    /// The number of the current database. It increases with every installed snapshot, which invalidates any data
    /// cached from an earlier database.
    pub(crate) generation: u64,
}

/// A database of the state, and its number. Installing a snapshot creates a new database with the next number.
pub(crate) struct Generation {
    pub(crate) number: u64,
    pub(crate) store: RocksStore,
}

/// A handle to the state. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct State {
    shared: Arc<Shared>,
}

struct Shared {
    dir: PathBuf,
    options: RocksOptions,
    current: ArcSwap<Generation>,
    /// Replaced databases that may still have readers.
    retired: Mutex<Vec<Arc<Generation>>>,
    progress: watch::Sender<Progress>,
    failure: watch::Sender<Option<Failure>>,
    /// The view whose digest is to be computed. It is stored here until the verifier takes it.
    to_verify: Mutex<Option<pushrail_rocks::StateView>>,
    verify: Notify,
    hints: HintSender,
}

impl State {
    /// Opens the state in the existing directory `dir`. Creates an empty state only if the directory has never had one.
    pub(crate) fn open(
        dir: &Path,
        standing: Standing,
        options: RocksOptions,
        hints: HintSender,
    ) -> Result<Self, StoreError> {
        let number = match (read_current(dir)?, standing) {
            (Some(number), _) => number,
            (None, Standing::Fresh) => 1,
            (None, Standing::Made) => {
                return Err(io_error(
                    format!("read {}", dir.join(CURRENT).display()),
                    missing(),
                ));
            }
        };
        let path = database(dir, number);
        if standing == Standing::Made && !path.is_dir() {
            return Err(io_error(format!("find the state {}", path.display()), missing()));
        }
        let store = match standing {
            Standing::Fresh => RocksStore::open(&path, &options)?,
            Standing::Made => RocksStore::open_existing(&path, &options)?,
        };
        if standing == Standing::Fresh {
            write_current(dir, number)?;
        }
        let progress = Progress {
            applied: applied(|key| store.meta(key))?,
            generation: number,
        };
        let state = Self {
            shared: Arc::new(Shared {
                dir: dir.to_path_buf(),
                options,
                current: ArcSwap::from_pointee(Generation { number, store }),
                retired: Mutex::default(),
                progress: watch::Sender::new(progress),
                failure: watch::Sender::new(None),
                to_verify: Mutex::default(),
                verify: Notify::new(),
                hints,
            }),
        };
        state.remove_leftovers()?;
        Ok(state)
    }

    /// Returns a consistent view of everything applied so far.
    pub(crate) fn view(&self) -> Result<View, StoreError> {
        let rows = self.current().store.view();
        let applied = applied(|key| rows.meta(key))?;
        let (term, index) = applied.map_or((0, 0), |id| (id.leader_id.term, id.index));
        let watched = Watched {
            rows,
            state: self.clone(),
        };
        Ok(View::new(Arc::new(watched), term, LogIndex(index)))
    }

    /// Returns a receiver that tracks the applied index and the generation.
    pub(crate) fn progress(&self) -> watch::Receiver<Progress> {
        self.shared.progress.subscribe()
    }

    /// Returns a receiver for the state's fatal error. After such an error the process must exit.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<Failure>> {
        self.shared.failure.subscribe()
    }

    /// Flushes all applied changes to disk.
    pub(crate) fn flush(&self) -> Result<(), StoreError> {
        self.current().store.flush()
    }

    /// Returns the database's metrics. Also detects failed background flushes and compactions, which no writer sees.
    pub(crate) fn properties(&self) -> Result<RocksProperties, StoreError> {
        let properties = self.current().store.properties()?;
        self.look_at(&properties);
        Ok(properties)
    }

    /// Stops the node if these metrics show a background error.
    pub(crate) fn look_at(&self, properties: &RocksProperties) {
        if let Err(error) = self
            .current()
            .store
            .check_background_errors(properties.background_errors)
        {
            self.fail(Failure::of_store(&error));
        }
    }

    /// Returns the sender for the hints of applied entries.
    pub(crate) fn hints(&self) -> &HintSender {
        &self.shared.hints
    }

    /// Returns the current database.
    pub(crate) fn current(&self) -> Arc<Generation> {
        self.shared.current.load_full()
    }

    /// Notifies subscribers of the new applied index and generation. There are only two callers: the applier, and a
    /// snapshot installation while the applier is idle.
    pub(crate) fn publish(&self, progress: Progress) {
        self.shared.progress.send_replace(progress);
    }

    /// Saves a view of the current state, from which the verifier computes a digest. Only the applier calls this.
    pub(crate) fn verify_now(&self) {
        *self
            .shared
            .to_verify
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Some(self.current().store.view());
        self.shared.verify.notify_one();
    }

    /// Waits for the next view that [`State::verify_now`] saves.
    pub(crate) async fn next_to_verify(&self) -> pushrail_rocks::StateView {
        loop {
            self.shared.verify.notified().await;
            if let Some(view) = self
                .shared
                .to_verify
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take()
            {
                return view;
            }
        }
    }

    /// Reports a fatal error that stops the node, unless one was already reported.
    pub(crate) fn fail(&self, failure: Failure) {
        tell_first(&self.shared.failure, failure);
    }

    /// Runs `work`, the body of one of the state's threads, and stops the node if it panics.
    pub(crate) fn supervise(&self, name: &str, work: impl FnOnce()) {
        if let Err(failure) = catch_panic(name, work) {
            self.fail(failure);
        }
    }

    /// Passes a result through, and stops the node if it is an error.
    pub(crate) fn watch<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        result.inspect_err(|error| self.fail(Failure::of_store(error)))
    }

    /// Returns the number and directory of the database that will replace the current one. First removes any files that
    /// an earlier attempt left in that directory.
    pub(crate) fn next_generation(&self) -> Result<(u64, PathBuf), StoreError> {
        let number = self.current().number + 1;
        let path = database(&self.shared.dir, number);
        if path.exists() {
            fs::remove_dir_all(&path)
                .map_err(|error| io_error(format!("remove {}", path.display()), error))?;
        }
        Ok((number, path))
    }

    /// Opens the existing database with this generation number, and makes it the current database.
    pub(crate) fn switch(&self, number: u64) -> Result<(), StoreError> {
        let store = RocksStore::open_existing(&database(&self.shared.dir, number), &self.shared.options)?;
        let applied = applied(|key| store.meta(key))?;
        write_current(&self.shared.dir, number)?;
        let old = self.shared.current.swap(Arc::new(Generation { number, store }));
        self.retired().push(old);
        self.hints().replaced();
        self.publish(Progress {
            applied,
            generation: number,
        });
        Ok(())
    }

    /// Switches to an empty state. All entries are then applied again from the log.
    pub(crate) fn begin_anew(&self) -> Result<(), StoreError> {
        let (number, path) = self.next_generation()?;
        // Create the database first. `switch` only opens existing ones, so that a lost database is never mistaken for
        // an empty one.
        drop(RocksStore::open(&path, &self.shared.options)?);
        self.switch(number)?;
        self.sweep();
        Ok(())
    }

    /// Removes replaced databases that no longer have readers.
    pub(crate) fn sweep(&self) {
        let mut retired = self.retired();
        let (used, unused) = std::mem::take(&mut *retired)
            .into_iter()
            .partition(|old| Arc::strong_count(old) > 1 || old.store.is_in_use());
        *retired = used;
        drop(retired);
        for old in unused {
            let path = old.store.path();
            drop::<Arc<Generation>>(old);
            if let Err(error) = fs::remove_dir_all(&path) {
                // Only log the error. The files merely waste space, and the next start removes them.
                tracing::warn!(path = %path.display(), %error, "failed to delete the old state's files after a snapshot replaced it; the node deletes them at \
                     its next start");
            }
        }
    }

    /// Whether a replaced database is still in use.
    pub(crate) fn has_retired(&self) -> bool {
        !self.retired().is_empty()
    }

    /// Cancels the compactions that erase data or reclaim space, so that a shutdown does not wait for them.
    pub(crate) fn cancel_rewrites(&self) {
        self.current().store.cancel_rewrites();
        for old in self.retired().iter() {
            old.store.cancel_rewrites();
        }
    }

    fn retired(&self) -> std::sync::MutexGuard<'_, Vec<Arc<Generation>>> {
        self.shared.retired.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes all database directories except the current one. A crash may have left them behind.
    fn remove_leftovers(&self) -> Result<(), StoreError> {
        let current = database(&self.shared.dir, self.current().number);
        let remove = || {
            for entry in fs::read_dir(&self.shared.dir)? {
                let entry = entry?;
                let ours = entry.file_name().to_string_lossy().starts_with(PREFIX);
                if ours && entry.path() != current {
                    fs::remove_dir_all(entry.path())?;
                }
            }
            Ok(())
        };
        remove().map_err(|error| io_error(format!("clean up {}", self.shared.dir.display()), error))
    }
}

/// A view that stops the node on any read error, in addition to returning the error.
struct Watched {
    rows: pushrail_rocks::StateView,
    state: State,
}

impl StoreReader for Watched {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.state.watch(self.rows.get(table, key))
    }

    fn scan(&self, table: Table, range: KeyRange, visit: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.state.watch(self.rows.scan(table, range, visit))
    }

    fn scan_ranges(
        &self,
        table: Table,
        ranges: &[KeyRange],
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        self.state.watch(self.rows.scan_ranges(table, ranges, visit))
    }
}

/// Returns the metadata rows for a database write whose last entry is `applied`.
pub(crate) fn meta(applied: &LogId, membership: Option<&StoredMembership>) -> Vec<(&'static [u8], Vec<u8>)> {
    let mut meta = vec![(APPLIED, wire::encode_log_id(applied))];
    if let Some(membership) = membership {
        meta.push((MEMBERSHIP, wire::encode_stored_membership(membership)));
    }
    meta
}

/// Reads the last applied entry from a database's metadata rows.
pub(crate) fn applied(row: impl FnOnce(&[u8]) -> Row) -> Result<Option<LogId>, StoreError> {
    row(APPLIED)?.map(decode_id).transpose()
}

/// Reads the last applied membership from a database's metadata rows.
pub(crate) fn membership(row: impl FnOnce(&[u8]) -> Row) -> Result<StoredMembership, StoreError> {
    match row(MEMBERSHIP)? {
        Some(bytes) => wire::decode_stored_membership(bytes).map_err(damaged_meta),
        None => Ok(StoredMembership::default()),
    }
}

fn decode_id(bytes: bytes::Bytes) -> Result<LogId, StoreError> {
    wire::decode_log_id(bytes).map_err(damaged_meta)
}

fn damaged_meta(error: wire::WireError) -> StoreError {
    io_error(
        "read the state's last applied log entry ID or its stored membership".into(),
        io::Error::new(io::ErrorKind::InvalidData, error),
    )
}

/// Returns the directory of the current database in `dir`.
pub(crate) fn current_database(dir: &Path) -> Result<PathBuf, StoreError> {
    let gone = || io_error(format!("read {}", dir.join(CURRENT).display()), missing());
    Ok(database(dir, read_current(dir)?.ok_or_else(gone)?))
}

/// Returns the directory of a generation's database.
pub(crate) fn database(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{PREFIX}{number}"))
}

/// Returns the error for a missing file. It counts as damage, because this program never removes the file.
fn missing() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it is missing")
}

/// Returns the contents of the `CURRENT` file: the name of the database directory and a checksum of that name. The
/// checksum prevents a flipped bit from selecting another database.
fn current_text(number: u64) -> String {
    let name = format!("{PREFIX}{number}");
    format!("{name} {:08x}\n", crc32c::crc32c(name.as_bytes()))
}

/// Reads the current generation number. Returns `None` if there is no `CURRENT` file.
fn read_current(dir: &Path) -> Result<Option<u64>, StoreError> {
    let path = dir.join(CURRENT);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error(format!("read {}", path.display()), error)),
    };
    let number = std::str::from_utf8(&bytes)
        .ok()
        .and_then(|text| text.strip_prefix(PREFIX)?.split_once(' '))
        .and_then(|(number, _)| number.parse().ok())
        .filter(|number| current_text(*number).as_bytes() == bytes);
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
fn write_current(dir: &Path, number: u64) -> Result<(), StoreError> {
    let write = || {
        let new = dir.join(format!("{CURRENT}.new"));
        let mut file = File::create(&new)?;
        file.write_all(current_text(number).as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, dir.join(CURRENT))?;
        File::open(dir)?.sync_all()
    };
    write().map_err(|error| io_error(format!("write {}", dir.join(CURRENT).display()), error))
}
