//! Changes the wall clocks of running processes. Each process loads `libfaketime`, which reads the clock's offset from
//! a file.
//!
//! A test can also change the monotonic clock, but only to simulate a suspended machine. On such a machine, the
//! monotonic clock stops while the time since boot keeps advancing.

use std::fs;
use std::path::{Path, PathBuf};

/// The wall clock of one process.
#[derive(Clone, Debug)]
pub struct FakeWallClock {
    file: PathBuf,
    fakes_monotonic: bool,
}

impl FakeWallClock {
    /// Creates a clock with an offset of 0. The offset is stored in `file`.
    pub fn new(file: PathBuf) -> Self {
        let clock = Self {
            file,
            fakes_monotonic: false,
        };
        clock.set_offset(0);
        clock
    }

    /// Creates a clock whose offset also applies to `CLOCK_MONOTONIC`. `CLOCK_BOOTTIME` is not affected, because a node
    /// reads it directly from the kernel and not through `libfaketime`.
    pub fn with_monotonic(file: PathBuf) -> Self {
        Self {
            fakes_monotonic: true,
            ..Self::new(file)
        }
    }

    /// Sets the clock's offset from the real time, in seconds.
    pub fn set_offset(&self, seconds: i64) {
        // Replaces the file atomically, because the process may read it at any time.
        let new = self.file.with_extension("new");
        fs::write(&new, format!("{seconds:+}\n")).expect("write a clock's file");
        fs::rename(&new, &self.file).expect("replace a clock's file");
    }

    /// The environment variables of a process with this clock.
    pub fn environment(&self) -> Vec<(String, String)> {
        let mut pairs = vec![
            ("LD_PRELOAD", libfaketime_path().display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", self.file.display().to_string()),
            ("FAKETIME_NO_CACHE", "1".to_owned()),
            ("NO_FAKE_STAT", "1".to_owned()),
        ];
        if !self.fakes_monotonic {
            pairs.push(("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()));
        }
        let named = pairs.into_iter().map(|(name, value)| (name.to_owned(), value));
        named.collect()
    }
}

/// Returns the path of `libfaketime` on Debian.
///
/// # Panics
/// If the library is not installed. `tests/run` installs it.
fn libfaketime_path() -> PathBuf {
    let known = fs::read_dir("/usr/lib").expect("list /usr/lib");
    known
        .filter_map(|entry| Some(entry.ok()?.path().join("faketime/libfaketimeMT.so.1")))
        .find(|path| Path::is_file(path))
        .expect("the library libfaketime under /usr/lib/*/faketime; `tests/run` installs it")
}
