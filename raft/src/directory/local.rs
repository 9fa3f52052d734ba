//! Locks the data directory and stores its identity: which node owns it and how many times that node has started.
//!
//! These few records can be recreated by hand, so they are the only ones encoded with bincode, after a version byte.
//! Replicated or large data is encoded with protobuf and stored elsewhere. A directory is created in two steps so that
//! an interrupted creation can be detected.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use bincode::{Decode, Encode};
use pushrail_model::format;
use pushrail_model::ids::{BootId, NodeId};

use crate::error::{RECOVERY, REMOVED, StartError, fitting, in_full};
use crate::log::origin::Origin;
use crate::log::seal::Seals;
use crate::log::watermark::Watermark;

mod offline;

const LOCK: &str = "LOCK";
const IDENTITY: &str = "identity";
/// Stands there once the cluster has removed the node; for people, it says so in words.
const REMOVED_FILE: &str = "removed";
/// Exists once the state has differed from that of a majority or the directory has proved outdated, and says why.
const DIVERGED_FILE: &str = "diverged";
/// What stands in every directory of a node beside that.
const OURS: [&str; 3] = ["log", "watermark", "state"];
/// The file's version while the cluster has the first data format. Each later format adds one, so that a program that
/// does not know the format refuses the directory.
const FIRST_VERSION: u8 = 3;
const VERSION: u8 = version_for(format::NEWEST);
/// Far above what the record needs.
const RECORD_BYTES_MAX: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Identity {
    node: u64,
    /// Known once this node has applied the cluster's first command.
    cluster: Option<u128>,
    /// The number of the last start that began.
    boot: u64,
    /// That of the last one that opened log and state.
    completed: u64,
    /// Whether log and state stand beside it.
    complete: bool,
    /// Whether it takes part in the cluster's elections.
    votes: bool,
    /// Drawn when the directory was made: the log's files bear it, too.
    origin: u64,
}

/// This node's data directory, held against other processes.
#[derive(Debug)]
pub(crate) struct DataDir {
    root: PathBuf,
    identity: Identity,
    /// Of the file `identity`.
    version: u8,
    /// Of the log's files, as this start finds them.
    origin: Origin,
    /// Held as long as this lives; the operating system lets go of it even where the process is killed.
    _lock: File,
}

impl DataDir {
    /// Takes the directory for `node`: makes it where there is none, refuses it where it is somebody else's, in
    /// use, or half made. This is one more start of the node.
    pub(crate) fn open(root: &Path, node: NodeId) -> Result<Self, StartError> {
        let io = |source| StartError::Directory {
            path: root.to_path_buf(),
            source,
        };
        let refuse = |why: String| StartError::Refused {
            path: root.to_path_buf(),
            why,
        };
        let damaged = |why: String| StartError::Damaged {
            path: root.to_path_buf(),
            why,
        };
        // What is foreign is left as it was: not even the lock goes into it.
        let foreign = || match first_foreign(root).map_err(io)? {
            Some(_) if root.join(IDENTITY).exists() => Ok(()),
            // Nobody else's directory looks like this.
            Some(_) if OURS.iter().all(|name| root.join(name).exists()) => {
                Err(damaged(format!("its file `{IDENTITY}` is gone; {RECOVERY}")))
            }
            Some(foreign) => Err(refuse(format!(
                "it holds `{foreign}` but no file `{IDENTITY}`, so it is not known whose data it is; name an empty directory"
            ))),
            None => Ok(()),
        };
        foreign()?;
        // Payloads lie in it: where it is made here, nobody else looks into it.
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(root)
            .map_err(io)?;
        let lock = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(root.join(LOCK))
            .map_err(io)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(refuse("another process uses it; stop that one first".into()));
            }
            Err(TryLockError::Error(source)) => return Err(io(source)),
        }
        let (version, found) = match read(&root.join(IDENTITY)) {
            Ok(found) => found.map_err(|unreadable| match unreadable {
                Unreadable::Damaged(why) => damaged(format!("its file `{IDENTITY}` {why}; {RECOVERY}")),
                Unreadable::Version(version) => StartError::Version {
                    path: root.to_path_buf(),
                    why: format!("its file `{IDENTITY}` {}", fitting(version, VERSION)),
                },
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                foreign()?;
                return Self::create(root, node, lock);
            }
            Err(source) => return Err(io(source)),
        };
        if found.node != node.0 {
            return Err(refuse(format!(
                "its file `{IDENTITY}` says that it belongs to node {}, and this is node {node}",
                found.node
            )));
        }
        if root.join(REMOVED_FILE).exists() {
            return Err(StartError::Removed {
                path: root.to_path_buf(),
            });
        }
        if let Ok(why) = fs::read_to_string(root.join(DIVERGED_FILE)) {
            return Err(damaged(format!("{}; {RECOVERY}", why.trim())));
        }
        if !found.complete {
            return Err(refuse(
                "its making was interrupted, so it holds nothing yet; remove it and start again".into(),
            ));
        }
        let dir = Self {
            root: root.to_path_buf(),
            origin: Origin {
                directory: found.origin,
                completed: found.completed,
                begun: found.boot,
                now: found.boot + 1,
            },
            identity: found,
            version,
            _lock: lock,
        };
        let parts = [
            dir.log(),
            dir.watermark(),
            dir.seals(),
            dir.state(),
            dir.snapshots(),
        ];
        if let Some(missing) = parts.iter().find(|part| !part.exists()) {
            return Err(damaged(format!(
                "{} is missing; put it back, or: {RECOVERY}",
                missing.display()
            )));
        }
        Ok(dir)
    }

    /// Counts this start. Order: after the log was found to be this directory's own, since of a start that was counted the
    /// files pass.
    pub(crate) fn begin(&mut self) -> Result<(), StartError> {
        self.identity.boot = self.origin.now;
        self.save()
    }

    /// First step: the record that says that the rest is still missing, then the rest.
    fn create(root: &Path, node: NodeId, lock: File) -> Result<Self, StartError> {
        let (boot, directory) = (first_boot(), rand::random());
        let dir = Self {
            root: root.to_path_buf(),
            identity: Identity {
                node: node.0,
                cluster: None,
                boot,
                completed: boot,
                complete: false,
                votes: false,
                origin: directory,
            },
            version: FIRST_VERSION,
            origin: Origin {
                directory,
                completed: boot,
                begun: boot,
                now: boot,
            },
            _lock: lock,
        };
        dir.save()?;
        let make = || {
            for part in [dir.log(), dir.state(), dir.snapshots()] {
                fs::create_dir_all(part)?;
            }
            Watermark::create(&dir.watermark(), &dir.origin()).map_err(io::Error::other)?;
            Seals::create(&dir.seals(), &dir.origin())?;
            File::open(root)?.sync_all()?;
            // The directory's own name must outlive a power cut, too.
            match root.parent() {
                Some(parent) if parent != Path::new("") => File::open(parent)?.sync_all(),
                Some(_) | None => Ok(()),
            }
        };
        make().map_err(|source| dir.failed(source))?;
        Ok(dir)
    }

    /// Once log and state are open: the second step of making it. From now on no log will do that was copied before.
    pub(crate) fn complete(&mut self) -> Result<(), StartError> {
        self.identity.complete = true;
        self.identity.completed = self.identity.boot;
        self.save()
    }

    /// Whose the log's files are.
    pub(crate) fn origin(&self) -> Origin {
        self.origin
    }

    /// Whether log and state are yet to be made.
    pub(crate) fn is_fresh(&self) -> bool {
        !self.identity.complete
    }

    /// The number of this start: larger than all before it.
    pub(crate) fn boot(&self) -> BootId {
        BootId(self.identity.boot)
    }

    /// The cluster that this node belongs to, once it knows.
    pub(crate) fn cluster(&self) -> Option<u128> {
        self.identity.cluster
    }

    /// Remembers the cluster that this node belongs to. It never changes.
    pub(crate) fn join(&mut self, cluster: u128) -> Result<(), StartError> {
        match self.identity.cluster {
            Some(known) if known == cluster => Ok(()),
            Some(known) => Err(StartError::Refused {
                path: self.root.clone(),
                why: format!("it belongs to cluster {known:032x}, and its state to cluster {cluster:032x}"),
            }),
            None => {
                self.identity.cluster = Some(cluster);
                self.save()
            }
        }
    }

    /// Remembers that the cluster's data have taken up `format`: earlier programs refuse the directory from now on.
    pub(crate) fn raise(&mut self, format: u32) -> Result<(), StartError> {
        if self.version >= version_for(format) {
            return Ok(());
        }
        self.version = version_for(format);
        self.save()
    }

    /// Whether this node takes part in elections: it founded its cluster, or has once been level with its leader.
    pub(crate) fn votes(&self) -> bool {
        self.identity.votes
    }

    /// Remembers that it does.
    pub(crate) fn allow_voting(&mut self) -> Result<(), StartError> {
        if self.identity.votes {
            return Ok(());
        }
        self.identity.votes = true;
        self.save()
    }

    /// Remembers that the cluster has removed this node: it never starts on this directory again.
    pub(crate) fn retire(&mut self) -> Result<(), StartError> {
        self.mark(REMOVED_FILE, REMOVED)
    }

    /// Remembers that the state differs from that of a majority: the node never starts on this directory again.
    pub(crate) fn mark_diverged(&self, why: &str) -> Result<(), StartError> {
        self.mark(DIVERGED_FILE, why)
    }

    /// The node that it belongs to.
    pub(crate) fn node(&self) -> NodeId {
        NodeId(self.identity.node)
    }

    fn mark(&self, name: &str, text: &str) -> Result<(), StartError> {
        let path = self.root.join(name);
        // Writing it again would truncate it first, and the process is about to exit.
        if fs::metadata(&path).is_ok_and(|file| file.len() > 0) {
            return Ok(());
        }
        let write = || {
            let mut file = File::create(&path)?;
            writeln!(file, "{text}")?;
            file.sync_all()?;
            File::open(&self.root)?.sync_all()
        };
        write().map_err(|source| self.failed(source))
    }

    /// The directory itself.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Where the log lies.
    pub(crate) fn log(&self) -> PathBuf {
        self.root.join("log")
    }

    /// Where the log's watermark lies.
    pub(crate) fn watermark(&self) -> PathBuf {
        self.root.join("watermark")
    }

    /// Where the sums of the log's full files lie.
    pub(crate) fn seals(&self) -> PathBuf {
        self.root.join("seals")
    }

    /// Where the state lies.
    pub(crate) fn state(&self) -> PathBuf {
        self.root.join("state")
    }

    /// Where snapshots of the state lie.
    pub(crate) fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots")
    }

    fn save(&self) -> Result<(), StartError> {
        write(&self.root, IDENTITY, self.version, &self.identity).map_err(|source| self.failed(source))
    }

    fn failed(&self, source: io::Error) -> StartError {
        StartError::Directory {
            path: self.root.clone(),
            source,
        }
    }
}

/// Records that the directory is an outdated copy, and returns the reason as recorded. Each start raises the start
/// count, so without the record the cluster would accept the copy after enough restarts.
pub(crate) fn mark_outdated(dir: &Mutex<Option<DataDir>>, evidence: &str) -> String {
    let why =
        format!("the directory is an outdated copy, and lacks what this node has acknowledged ({evidence})");
    let dir = dir.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(Err(error)) = dir.as_ref().map(|dir| dir.mark_diverged(&why)) {
        tracing::error!(
            error = in_full(&error),
            "the data directory could not be marked as outdated"
        );
    }
    why
}

/// A new directory under an old id begins above all starts of the one before it, which nobody else remembers for it:
/// what the cluster knows of earlier starts would silence it else.
fn first_boot() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs().max(1)
}

/// Something in `root` that is neither ours nor the file system's.
fn first_foreign(root: &Path) -> io::Result<Option<String>> {
    let entries = match fs::read_dir(root) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let name = entry?.file_name();
        let half_written = format!("{IDENTITY}.new");
        if name != LOCK && name != "lost+found" && name != half_written.as_str() {
            return Ok(Some(name.to_string_lossy().into_owned()));
        }
    }
    Ok(None)
}

/// Version, record, checksum; put in place whole or not at all.
fn write(root: &Path, name: &str, version: u8, record: &Identity) -> io::Result<()> {
    let mut bytes = vec![version];
    bytes.extend(bincode::encode_to_vec(record, bincode::config::standard()).map_err(io::Error::other)?);
    let sum = crc32c::crc32c(&bytes);
    bytes.extend(sum.to_le_bytes());
    let new = root.join(format!("{name}.new"));
    let mut file = File::create(&new)?;
    file.write_all(&bytes)?;
    file.sync_all()?;
    fs::rename(&new, root.join(name))?;
    File::open(root)?.sync_all()
}

/// Why a record is none.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Unreadable {
    /// In words.
    Damaged(String),
    /// It is of a version that this one does not read.
    Version(u8),
}

fn read(path: &Path) -> io::Result<Result<(u8, Identity), Unreadable>> {
    let bytes = fs::read(path)?;
    Ok(parse(&bytes))
}

const fn version_for(format: u32) -> u8 {
    match format {
        ..=format::FIRST => FIRST_VERSION,
        format::SECOND => FIRST_VERSION + 1,
        format::THIRD.. => FIRST_VERSION + 2,
    }
}

/// Its version, and what it holds.
fn parse(bytes: &[u8]) -> Result<(u8, Identity), Unreadable> {
    // A handful of bytes under one checksum: the place is the whole of them.
    let damaged = || Unreadable::Damaged(format!("is damaged in its bytes 0 to {}", bytes.len()));
    let (checked, sum) = bytes.split_last_chunk::<4>().ok_or_else(damaged)?;
    if crc32c::crc32c(checked) != u32::from_le_bytes(*sum) || checked.len() > RECORD_BYTES_MAX {
        return Err(damaged());
    }
    let (&version, record) = checked.split_first().ok_or_else(damaged)?;
    if !(FIRST_VERSION..=VERSION).contains(&version) {
        return Err(Unreadable::Version(version));
    }
    let decoded = bincode::decode_from_slice(record, bincode::config::standard());
    let (identity, read): (Identity, usize) =
        decoded.map_err(|error| Unreadable::Damaged(format!("cannot be read ({error})")))?;
    if read != record.len() {
        return Err(damaged());
    }
    Ok((version, identity))
}

#[cfg(test)]
mod tests;
