//! Writes the history during a run.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use xxhash_rust::xxh3::xxh3_128;

use crate::history::{FILE, Micros, Record};

/// A handle for writing records from any task. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Recorder {
    began: Instant,
    began_unix: u64,
    written: Arc<Mutex<Written>>,
}

#[derive(Debug)]
struct Written {
    // The history file, or `None` once its last line has been written.
    file: Option<BufWriter<File>>,
    // The first write error. It fails the run, because a history with missing records cannot be checked.
    failed: Option<io::Error>,
}

impl Recorder {
    /// Creates the history file in this directory and starts the run's clock.
    pub fn create(directory: &Path) -> io::Result<Self> {
        let file = BufWriter::new(File::create_new(directory.join(FILE))?);
        let began_unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(Self {
            began: Instant::now(),
            began_unix: u64::try_from(began_unix.as_micros()).unwrap_or_default(),
            written: Arc::new(Mutex::new(Written {
                file: Some(file),
                failed: None,
            })),
        })
    }

    /// Returns the time since the run began.
    pub fn now(&self) -> Micros {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns the start of the run, in microseconds since the Unix epoch.
    pub fn began_unix(&self) -> u64 {
        self.began_unix
    }

    /// Writes a record. Does nothing once the history is finished.
    pub fn write(&self, record: &Record) {
        self.lock().write(record);
    }

    /// Whether a record could not be written.
    pub fn has_failed(&self) -> bool {
        self.lock().failed.is_some()
    }

    /// Writes the last record and flushes the file. Fails if any record could not be written.
    pub fn finish(&self, last: &Record) -> io::Result<()> {
        let mut written = self.lock();
        written.write(last);
        let file = written.file.take();
        written.failed.take().map_or(Ok(()), Err)?;
        file.map_or(Ok(()), |mut file| file.flush())
    }

    fn lock(&self) -> MutexGuard<'_, Written> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Written {
    fn write(&mut self, record: &Record) {
        let Some(file) = &mut self.file else { return };
        let line = serde_json::to_string(record).map_err(io::Error::other);
        let done = line.and_then(|line| writeln!(file, "{line}"));
        if let Err(error) = done {
            self.failed.get_or_insert(error);
        }
    }
}

/// Returns the hash that identifies a payload.
pub fn hash(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}
