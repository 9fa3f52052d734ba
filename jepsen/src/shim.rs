//! Controls the library that is preloaded into a node (`shim/shim.c`). It can skew the wall clock, make disk operations
//! fail or wait, cut the node off from outside hosts, and discard unsynced data to simulate a power failure.
//!
//! The outside hosts are the names that end in `.test` and the addresses in 127.1.0.0/16. All lead to 127.0.0.1.

use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::rng::SeededRng;

/// A delay that lasts until another delay is set.
pub const HANG: Duration = Duration::MAX;

const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/shim.so"));

/// The offsets of the fields in the control file. They must match `struct controls` in `shim/shim.c`.
const CLOCK: u64 = 0;
const SYNCS_FAIL: u64 = 8;
const DISK_IS_FULL: u64 = 12;
const SYNC_DELAY: u64 = 16;
const DISK_DELAY: u64 = 20;
const STATE_READ_DELAY: u64 = 24;
const OUTBOUND: u64 = 28;
const CONNECTION_GENERATION: u64 = 32;
const COUNTS_IO: u64 = 36;
const BYTES_READ: u64 = 40;
const BYTES_WRITTEN: u64 = 48;
const BYTES_SENT: u64 = 56;
const CONTROLS_BYTES: u64 = 64;
/// The size of one row in the `synced` file, which holds a file's inode number and its length at a sync.
const ROW_BYTES: usize = 16;

/// The fault injection controls for one node's processes.
#[derive(Debug)]
pub struct FaultShim {
    library: PathBuf,
    controls: PathBuf,
    synced: PathBuf,
    data: PathBuf,
    open: File,
    connection_generation: AtomicU32,
}

/// A way in which a node fails to open connections to outside hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutboundFault {
    /// Name lookups fail at once, as if the name server responded with SERVFAIL.
    LookupsFail = 1,
    /// Name lookups fail after ten seconds.
    LookupsTimeOut,
    /// Connections fail at once, because the network is unreachable.
    ConnectionsFail,
    /// Connections get no response.
    ConnectionsTimeOut,
}

/// The data lost in a simulated power failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct PowerCutLoss {
    /// The number of truncated files.
    pub files: usize,
    /// The number of lost bytes.
    pub bytes: u64,
}

/// The bytes that all of a node's processes have moved.
#[derive(Clone, Copy, Debug)]
pub struct IoCounts {
    /// The bytes read from files, whether or not they were in the page cache.
    pub read: u64,
    /// The bytes written to files, except the process log.
    pub written: u64,
    /// The bytes sent to peers, clients and receivers.
    pub sent: u64,
}

impl FaultShim {
    /// Writes the library and its control files to `directory`. `data` is the node's data directory.
    pub fn new(directory: &Path, data: &Path) -> io::Result<Self> {
        let library = directory.join("shim.so");
        let controls = directory.join("controls");
        let synced = directory.join("synced");
        fs::write(&library, LIBRARY)?;
        File::create(&synced)?;
        let open = OpenOptions::new()
            .create(true)
            .truncate(true)
            .read(true)
            .write(true)
            .open(&controls)?;
        open.set_len(CONTROLS_BYTES)?;
        Ok(Self {
            library,
            controls,
            synced,
            data: data.to_owned(),
            open,
            connection_generation: AtomicU32::new(0),
        })
    }

    /// Returns the environment variables that make a process load the library.
    pub fn environment(&self) -> Vec<(String, String)> {
        [
            ("LD_PRELOAD", &self.library),
            ("JEPSEN_CONTROLS", &self.controls),
            ("JEPSEN_SYNCED", &self.synced),
            ("JEPSEN_DATA", &self.data),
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

    /// Starts counting bytes, which adds a system call to each read and write.
    pub fn count_io(&self) -> io::Result<()> {
        self.open.write_all_at(&1_u32.to_le_bytes(), COUNTS_IO)
    }

    /// Returns the bytes moved since [`Self::count_io`] was called.
    pub fn io_counts(&self) -> io::Result<IoCounts> {
        let read = |offset| {
            let mut bytes = [0; 8];
            self.open
                .read_exact_at(&mut bytes, offset)
                .map(|()| u64::from_le_bytes(bytes))
        };
        Ok(IoCounts {
            read: read(BYTES_READ)?,
            written: read(BYTES_WRITTEN)?,
            sent: read(BYTES_SENT)?,
        })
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

    /// Delays every sync in the data directory. Zero ends the fault, and releases the calls that are waiting.
    pub fn delay_syncs(&self, delay: Duration) -> io::Result<()> {
        self.set_delay(SYNC_DELAY, delay)
    }

    /// Like [`Self::delay_syncs`], but for every read, write and sync.
    pub fn delay_disk(&self, delay: Duration) -> io::Result<()> {
        self.set_delay(DISK_DELAY, delay)
    }

    /// Like [`Self::delay_syncs`], but for reads of the state's files.
    pub fn delay_state_reads(&self, delay: Duration) -> io::Result<()> {
        self.set_delay(STATE_READ_DELAY, delay)
    }

    fn set_delay(&self, offset: u64, delay: Duration) -> io::Result<()> {
        let millis = u32::try_from(delay.as_millis()).unwrap_or(u32::MAX);
        self.open.write_all_at(&millis.to_le_bytes(), offset)
    }

    /// Sets how new connections to outside hosts fail. Open connections keep working.
    pub fn set_outbound_fault(&self, fault: Option<OutboundFault>) -> io::Result<()> {
        let code = fault.map_or(0, |fault| fault as u32);
        self.open.write_all_at(&code.to_le_bytes(), OUTBOUND)
    }

    /// Makes the next write fail on each connection to an outside host that is open now.
    pub fn break_outbound_connections(&self) -> io::Result<()> {
        let generation = self.connection_generation.fetch_add(1, Ordering::Relaxed) + 1;
        self.open
            .write_all_at(&generation.to_le_bytes(), CONNECTION_GENERATION)
    }

    /// Discards the unsynced data from a killed node's files. To simulate a torn write, a random amount at the start of
    /// each file's unsynced data may be kept.
    pub fn cut_power(&self, rng: &mut SeededRng) -> io::Result<PowerCutLoss> {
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
        for path in list_files(&self.data)? {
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
        let data = directory.path().join("data");
        let shim = FaultShim::new(directory.path(), &data).unwrap();
        fs::create_dir(&data).unwrap();
        let script = "printf synced >a; sync -d a; printf ,lost >>a; printf lost >b";
        let mut shell = Command::new("sh");
        shell
            .args(["-c", script])
            .current_dir(&data)
            .envs(shim.environment());
        assert!(shell.status().unwrap().success());

        shim.cut_power(&mut SeededRng::new(1, "")).unwrap();

        let a = fs::read(data.join("a")).unwrap();
        let b = fs::read(data.join("b")).unwrap();
        assert!(a.starts_with(b"synced") && a.len() < 11, "{a:?}");
        assert!(b.len() < 4, "{b:?}");
    }

    #[test]
    fn delays_apply_only_to_their_files() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        fs::create_dir_all(data.join("state")).unwrap();
        let shim = FaultShim::new(directory.path(), &data).unwrap();
        let finishes = |seconds: &str, script: &str| {
            let mut shell = Command::new("timeout");
            shell.args([seconds, "bash", "-c", script]).current_dir(&data);
            shell.envs(shim.environment()).status().unwrap().success()
        };

        shim.delay_state_reads(HANG).unwrap();
        shim.delay_syncs(HANG).unwrap();

        assert!(finishes(
            "60",
            "echo >a; echo >state/a; echo >../a; read <a && sync ../a"
        ));
        assert!(!finishes("0.2", "read <state/a"));
        assert!(!finishes("0.2", "sync a"));
        shim.delay_disk(HANG).unwrap();
        assert!(!finishes("0.2", "read <a"));
    }

    #[test]
    fn shim_applies_clock_and_disk_faults() {
        let directory = tempfile::tempdir().unwrap();
        let shim = FaultShim::new(directory.path(), directory.path()).unwrap();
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
