//! Controls the library that is preloaded into a node (`shim/shim.c`). It can skew the wall clock, make disk operations
//! fail, and discard unsynced data to simulate a power failure.

use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::rng::SeededRng;

const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/shim.so"));

/// The offsets of the fields in the control file. They must match `struct controls` in `shim/shim.c`.
const CLOCK: u64 = 0;
const SYNCS_FAIL: u64 = 8;
const DISK_IS_FULL: u64 = 12;
const CONTROLS_BYTES: u64 = 16;
/// The size of one row in the `synced` file, which holds a file's inode number and its length at a sync.
const ROW_BYTES: usize = 16;

/// The fault injection controls for one node's processes.
#[derive(Debug)]
pub struct FaultShim {
    library: PathBuf,
    controls: PathBuf,
    synced: PathBuf,
    open: File,
}

/// The data lost in a simulated power failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct PowerCutLoss {
    /// The number of truncated files.
    pub files: usize,
    /// The number of lost bytes.
    pub bytes: u64,
}

impl FaultShim {
    /// Writes the library and its control files to this directory.
    pub fn new(directory: &Path) -> io::Result<Self> {
        let library = directory.join("shim.so");
        let controls = directory.join("controls");
        let synced = directory.join("synced");
        fs::write(&library, LIBRARY)?;
        File::create(&synced)?;
        let open = OpenOptions::new()
            .create(true)
            .truncate(true)
            .write(true)
            .open(&controls)?;
        open.set_len(CONTROLS_BYTES)?;
        Ok(Self {
            library,
            controls,
            synced,
            open,
        })
    }

    /// Returns the environment variables that make a process load the library.
    pub fn environment(&self) -> Vec<(String, String)> {
        [
            ("LD_PRELOAD", &self.library),
            ("JEPSEN_CONTROLS", &self.controls),
            ("JEPSEN_SYNCED", &self.synced),
        ]
        .map(|(name, path)| (name.to_owned(), path.display().to_string()))
        .into()
    }

    /// Sets the node's wall clock ahead or behind. Passing zero for both values restores the correct time.
    pub fn set_clock(&self, ahead: Duration, behind: Duration) -> io::Result<()> {
        let nanos = |length: Duration| i64::try_from(length.as_nanos()).unwrap_or(i64::MAX);
        let skew = nanos(ahead) - nanos(behind);
        self.open.write_all_at(&skew.to_le_bytes(), CLOCK)
    }

    /// Sets whether every fsync fails.
    pub fn fail_syncs(&self, fail: bool) -> io::Result<()> {
        self.open.write_all_at(&u32::from(fail).to_le_bytes(), SYNCS_FAIL)
    }

    /// Sets whether writes fail as on a full disk.
    pub fn fill_disk(&self, full: bool) -> io::Result<()> {
        self.open
            .write_all_at(&u32::from(full).to_le_bytes(), DISK_IS_FULL)
    }

    /// Discards the unsynced data from a killed node's files. To simulate a torn write, a random amount at the start of
    /// each file's unsynced data may be kept.
    pub fn cut_power(&self, data: &Path, rng: &mut SeededRng) -> io::Result<PowerCutLoss> {
        let rows = fs::read(&self.synced)?;
        let number = |bytes: &[u8]| {
            bytes
                .first_chunk::<8>()
                .map_or(0, |bytes| u64::from_le_bytes(*bytes))
        };
        let (rows, _) = rows.as_chunks::<ROW_BYTES>();
        let synced: HashMap<u64, u64> = rows
            .iter()
            .map(|row| (number(row), number(row.get(8..).unwrap_or_default())))
            .collect();
        let mut cut = PowerCutLoss::default();
        for path in list_files(data)? {
            let file = fs::metadata(&path)?;
            // Skip a file that has no unsynced data. Also skip a file whose length the preloaded library never
            // recorded, because the node did not write that file.
            let Some(kept) = synced.get(&file.ino()).copied().filter(|kept| *kept < file.len()) else {
                continue;
            };
            let lost = file.len() - kept;
            let torn = if rng.one_in(2) {
                rng.index_below(usize::try_from(lost).unwrap_or(usize::MAX))
            } else {
                0
            };
            let left = kept + u64::try_from(torn).unwrap_or_default();
            OpenOptions::new().write(true).open(&path)?.set_len(left)?;
            cut.files += 1;
            cut.bytes += file.len() - left;
        }
        Ok(cut)
    }
}

/// Returns all files under a directory, recursively.
pub fn list_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut left = vec![directory.to_owned()];
    let mut found = Vec::new();
    while let Some(next) = left.pop() {
        for entry in fs::read_dir(next)? {
            let entry = entry?;
            let into = if entry.file_type()?.is_dir() {
                &mut left
            } else {
                &mut found
            };
            into.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn power_cut_discards_unsynced_data() {
        let directory = tempfile::tempdir().unwrap();
        let shim = FaultShim::new(directory.path()).unwrap();
        let data = directory.path().join("data");
        fs::create_dir(&data).unwrap();
        let script = "printf synced >a; sync -d a; printf ,lost >>a; printf lost >b";
        let mut shell = Command::new("sh");
        shell
            .args(["-c", script])
            .current_dir(&data)
            .envs(shim.environment());
        assert!(shell.status().unwrap().success());

        shim.cut_power(&data, &mut SeededRng::new(1, "")).unwrap();

        let a = fs::read(data.join("a")).unwrap();
        let b = fs::read(data.join("b")).unwrap();
        assert!(a.starts_with(b"synced") && a.len() < 11, "{a:?}");
        assert!(b.len() < 4, "{b:?}");
    }

    #[test]
    fn shim_applies_clock_and_disk_faults() {
        let directory = tempfile::tempdir().unwrap();
        let shim = FaultShim::new(directory.path()).unwrap();
        let run = |script: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", script]).current_dir(directory.path());
            shell.envs(shim.environment()).output().unwrap()
        };
        shim.set_clock(Duration::from_secs(1_000_000_000), Duration::ZERO)
            .unwrap();
        shim.fill_disk(true).unwrap();

        let year = run("date +%Y");
        let full = run("fallocate -l 10 c");

        let year: u32 = String::from_utf8_lossy(&year.stdout).trim().parse().unwrap();
        assert!(year > 2050, "{year}");
        assert!(!full.status.success());
        shim.fill_disk(false).unwrap();
        shim.fail_syncs(true).unwrap();
        assert!(!run("echo text >c && sync -d c").status.success());
    }
}
