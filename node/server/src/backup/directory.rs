//! Manages the directory of a backup: locks it, checks its files, replaces its manifest, and copies the state's files
//! to another directory.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};

use pushrail_raft::directory::inspect::{LogPosition, applied_position, open_state};

use crate::backup::{
    BackupError, FILES, MANIFEST, Manifest, StateSummary, StoredFile, io_error_at, read_and_verify_checksum,
};

/// The name of the lock file. The file also marks a directory as a backup before `backup.json` exists. Without this
/// mark, the directory of an interrupted first backup would look like an unrelated directory, whose files must not be
/// deleted.
const LOCK: &str = "backup.lock";
/// The temporary name of the file that is being written. The file is renamed once it is complete.
const PARTIAL: &str = "partial";

/// An open backup directory. It holds a lock, so that no other process changes the backup meanwhile.
pub(crate) struct BackupDir {
    root: PathBuf,
    _lock: Option<File>,
}

impl BackupDir {
    /// Whether a backup was started in `root`.
    pub(crate) fn exists_at(root: &Path) -> bool {
        root.join(MANIFEST).exists() || root.join(LOCK).exists()
    }

    /// Opens a backup for reading. This writes nothing, so it also works on a read-only file system.
    pub(crate) fn open(root: &Path) -> Result<(Self, Manifest), BackupError> {
        let lock = File::open(root.join(LOCK)).ok();
        if let Some(lock) = &lock {
            check_lock_result(root, lock.try_lock_shared())?;
        }
        let dir = Self {
            root: root.to_owned(),
            _lock: lock,
        };
        let unfinished = || {
            BackupError::Damaged(format!(
                "{} has no {MANIFEST}: the backup is incomplete",
                root.display()
            ))
        };
        let manifest = dir.read_manifest()?.ok_or_else(unfinished)?;
        Ok((dir, manifest))
    }

    /// Opens and locks a directory for a new backup of `cluster`. The directory must be new, be empty, or contain an
    /// earlier backup of the same cluster.
    pub(crate) fn create(root: &Path, cluster: &str) -> Result<Self, BackupError> {
        let rejected = |contents: String| {
            BackupError::UnusableDirectory(format!(
                "{} contains {contents}; use an empty directory",
                root.display()
            ))
        };
        // The backup contains payloads, so only its owner may read it.
        let create_dir = |path: &Path| {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(path)
                .map_err(io_error_at(path))
        };
        create_dir(root)?;
        if !Self::exists_at(root)
            && let Some(name) = list_file_names(root)?.iter().find(|name| *name != "lost+found")
        {
            return Err(rejected(format!("`{name}` and is not a backup")));
        }
        let lock = File::create(root.join(LOCK)).map_err(io_error_at(root))?;
        check_lock_result(root, lock.try_lock())?;
        let dir = Self {
            root: root.to_owned(),
            _lock: Some(lock),
        };
        let earlier = dir.read_manifest();
        if let Err(BackupError::Damaged(reason)) = earlier {
            // A damaged manifest may belong to another cluster's backup, so do not replace it automatically.
            return Err(BackupError::Damaged(format!(
                "{reason}; delete {MANIFEST} or use an empty directory"
            )));
        }
        if let Some(earlier) = earlier?.filter(|earlier| earlier.cluster != cluster) {
            return Err(rejected(format!(
                "a backup of cluster {}, but this is cluster {cluster}",
                earlier.cluster
            )));
        }
        create_dir(&root.join(FILES))?;
        Ok(dir)
    }

    /// Lists the files that earlier backups have stored in this directory, including backups that were interrupted.
    pub(super) fn list_stored_files(&self) -> Result<Vec<StoredFile>, BackupError> {
        let dir = self.root.join(FILES);
        let files = list_file_names(&dir)?.into_iter().filter_map(|stored| {
            let (name, checksum) = stored.rsplit_once('.')?;
            let bytes = fs::metadata(dir.join(&stored)).ok()?.len();
            Some(StoredFile {
                name: name.to_owned(),
                bytes,
                checksum: checksum.to_owned(),
                object: None,
            })
        });
        Ok(files.collect())
    }

    pub(super) fn path(&self, file: &StoredFile) -> PathBuf {
        self.root
            .join(FILES)
            .join(format!("{}.{}", file.name, file.checksum))
    }

    pub(super) fn partial_path(&self) -> PathBuf {
        self.root.join(FILES).join(PARTIAL)
    }

    /// Opens these files as a database, reads every row to verify it, and returns the state's summary.
    pub(crate) fn scan_and_summarize(&self, files: &[StoredFile]) -> Result<StateSummary, BackupError> {
        let links = self.link_files_into_temp_dir(files)?;
        let view = open_state(links.path())?;
        Ok(StateSummary::from_view(&view)?)
    }

    /// Returns the position of the last log entry that these files include.
    pub(crate) fn applied_log_position(&self, files: &[StoredFile]) -> Result<LogPosition, BackupError> {
        Ok(applied_position(self.link_files_into_temp_dir(files)?.path())?)
    }

    /// Creates a temporary directory that links to these files under their original names.
    fn link_files_into_temp_dir(&self, files: &[StoredFile]) -> Result<tempfile::TempDir, BackupError> {
        let links = tempfile::tempdir().map_err(|error| {
            BackupError::UnusableDirectory(format!("TMPDIR must be a writable directory: {error}"))
        })?;
        for file in files {
            let path = self.path(file);
            let link = |target| symlink(target, links.path().join(&file.name));
            path.canonicalize().and_then(link).map_err(io_error_at(&path))?;
        }
        Ok(links)
    }

    /// Writes `manifest`, and deletes all files that it does not list.
    pub(crate) fn commit_manifest_and_prune(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let files = self.root.join(FILES);
        let path = self.root.join(MANIFEST);
        let write = || {
            let mut file = File::create(self.partial_path())?;
            writeln!(file, "{}", serde_json::to_string_pretty(manifest)?)?;
            file.sync_all()?;
            // Order: sync the `files` directory before replacing the manifest, and sync the manifest before deleting
            // anything. Otherwise a crash could leave a manifest that lists missing files.
            File::open(&files)?.sync_all()?;
            fs::rename(self.partial_path(), &path)?;
            File::open(&self.root)?.sync_all()
        };
        write().map_err(io_error_at(&path))?;
        let needed: BTreeSet<PathBuf> = manifest.files.iter().map(|file| self.path(file)).collect();
        let all = self.list_stored_files()?.into_iter().map(|file| self.path(&file));
        all.filter(|path| !needed.contains(path))
            .try_for_each(|path| fs::remove_file(&path).map_err(io_error_at(&path)))
    }

    /// Verifies the backup: checks each file's checksum, reads every row, and compares the state's digest with the
    /// manifest.
    pub(crate) fn verify(&self, manifest: &Manifest) -> Result<(), BackupError> {
        for file in &manifest.files {
            self.read_and_verify_file(file, |_| Ok(()))?;
        }
        manifest.check_state(&self.scan_and_summarize(&manifest.files)?)
    }

    /// Copies the files into the new directory `target`, and verifies their checksums.
    pub(crate) fn copy_to(&self, manifest: &Manifest, target: &Path) -> Result<(), BackupError> {
        fs::create_dir(target).map_err(io_error_at(target))?;
        for file in &manifest.files {
            let path = target.join(&file.name);
            let mut copy = File::create(&path).map_err(io_error_at(&path))?;
            self.read_and_verify_file(file, |chunk| copy.write_all(chunk).map_err(io_error_at(&path)))?;
            copy.sync_all().map_err(io_error_at(&path))?;
        }
        File::open(target)
            .and_then(|dir| dir.sync_all())
            .map_err(io_error_at(target))
    }

    fn read_and_verify_file(
        &self,
        file: &StoredFile,
        consume: impl FnMut(&[u8]) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        let path = self.path(file);
        let reader = File::open(&path).map_err(io_error_at(&path))?;
        read_and_verify_checksum(file, &path.to_string_lossy(), reader, io_error_at(&path), consume)
    }

    fn read_manifest(&self) -> Result<Option<Manifest>, BackupError> {
        let path = self.root.join(MANIFEST);
        let text = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(io_error_at(&path))?,
        };
        Manifest::parse(&text, &path.to_string_lossy()).map(Some)
    }
}

fn check_lock_result(root: &Path, lock_result: Result<(), TryLockError>) -> Result<(), BackupError> {
    lock_result.map_err(|error| match error {
        TryLockError::WouldBlock => {
            BackupError::UnusableDirectory(format!("another process is using {}", root.display()))
        }
        TryLockError::Error(error) => io_error_at(root)(error),
    })
}

fn list_file_names(dir: &Path) -> Result<Vec<String>, BackupError> {
    let entries = fs::read_dir(dir).map_err(io_error_at(dir))?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect::<io::Result<_>>().map_err(io_error_at(dir))
}
