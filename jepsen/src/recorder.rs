//! Writes the history during a run.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use xxhash_rust::xxh3::xxh3_128;

use crate::history::{FILE, HistoryRecord, Micros};

/// A handle for writing records from any task. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct HistoryRecorder {
    started_at: Instant,
    started_at_unix: u64,
    writer: Arc<Mutex<HistoryWriter>>,
}

#[derive(Debug)]
struct HistoryWriter {
    // The history file, or `None` once its last line has been written.
    file: Option<BufWriter<File>>,
    // The first write error. It fails the run, because a history with missing records cannot be checked.
    failed: Option<io::Error>,
}

impl HistoryRecorder {
    /// Creates the history file in this directory and starts the run's clock.
    pub fn create(directory: &Path) -> io::Result<Self> {
        let file = BufWriter::new(File::create_new(directory.join(FILE))?);
        let started_at_unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(Self {
            started_at: Instant::now(),
            started_at_unix: u64::try_from(started_at_unix.as_micros()).unwrap_or_default(),
            writer: Arc::new(Mutex::new(HistoryWriter {
                file: Some(file),
                failed: None,
            })),
        })
    }

    /// Returns the time since the run began.
    pub fn now(&self) -> Micros {
        u64::try_from(self.started_at.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns the start of the run, in microseconds since the Unix epoch.
    pub fn started_at_unix(&self) -> u64 {
        self.started_at_unix
    }

    /// Writes a record. Does nothing once the history is finished.
    pub fn write(&self, record: &HistoryRecord) {
        self.lock().write(record);
    }

    /// Whether a record could not be written.
    pub fn has_failed(&self) -> bool {
        self.lock().failed.is_some()
    }

    /// Writes the last record and flushes the file. Fails if any record could not be written.
    pub fn finish(&self, last: &HistoryRecord) -> io::Result<()> {
        let mut writer = self.lock();
        writer.write(last);
        let file = writer.file.take();
        writer.failed.take().map_or(Ok(()), Err)?;
        file.map_or(Ok(()), |mut file| file.flush())
    }

    fn lock(&self) -> MutexGuard<'_, HistoryWriter> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HistoryWriter {
    fn write(&mut self, record: &HistoryRecord) {
        let Some(file) = &mut self.file else { return };
        let line = serde_json::to_string(record).map_err(io::Error::other);
        let done = line.and_then(|line| writeln!(file, "{line}"));
        if let Err(error) = done {
            self.failed.get_or_insert(error);
        }
    }
}

/// Returns the hash that identifies a payload.
pub fn payload_hash(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}
