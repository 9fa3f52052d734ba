//! Downloads the files of a backup from a node. A file from an earlier backup is reused if the checksum of each of its
//! pieces matches the checksum that the node computes. Comparing file names would not be enough: each node numbers its
//! files independently, so the same name can refer to different files.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::time::Duration;

use pushrail_api::backup::{PIECE_BYTES, checksum};
use pushrail_api::v1::{BackupFile, ReadBackupRequest, ReadBackupResponse, StartBackupResponse};
use pushrail_api::{Client, ClientError};
use tokio::time::{Instant, sleep};
use xxhash_rust::xxh3::Xxh3;

use crate::backup::directory::BackupDir;
use crate::backup::{BackupError, StoredFile, check_safe_file_name, io_error_at};

/// How long a read is retried while the node does not respond. The node abandons the backup after a minute.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Downloads all files into `dir`. Returns them, and the number of bytes that the node sent.
pub(crate) async fn fetch_files(
    client: &Client,
    started: &StartBackupResponse,
    dir: &BackupDir,
) -> Result<(Vec<StoredFile>, u64), BackupError> {
    let mut fetcher = BackupFetcher {
        client,
        backup: &started.backup,
        dir,
        earlier: dir.list_stored_files()?,
        fetched_bytes: 0,
    };
    let mut files = Vec::new();
    for file in &started.files {
        check_safe_file_name(&file.name)?;
        files.push(fetcher.fetch_file(file).await?);
    }
    Ok((files, fetcher.fetched_bytes))
}

struct BackupFetcher<'a> {
    client: &'a Client,
    backup: &'a str,
    dir: &'a BackupDir,
    earlier: Vec<StoredFile>,
    fetched_bytes: u64,
}

impl BackupFetcher<'_> {
    async fn fetch_file(&mut self, file: &BackupFile) -> Result<StoredFile, BackupError> {
        let is_same_file = |stored: &StoredFile| stored.name == file.name && stored.bytes == file.bytes;
        while let Some(index) = self.earlier.iter().position(is_same_file) {
            let stored = self.earlier.swap_remove(index);
            if self.is_unchanged(&stored).await? {
                return Ok(stored);
            }
        }
        self.download(file).await
    }

    async fn is_unchanged(&mut self, stored: &StoredFile) -> Result<bool, BackupError> {
        let path = self.dir.path(stored);
        let local = File::open(&path).map_err(io_error_at(&path))?;
        let mut hash = Xxh3::new();
        let mut piece = Vec::new();
        for offset in piece_offsets(stored.bytes) {
            piece.clear();
            (&local)
                .take(PIECE_BYTES)
                .read_to_end(&mut piece)
                .map_err(io_error_at(&path))?;
            hash.update(&piece);
            let known = checksum(&piece);
            let current = request_piece(self.client, self.backup, &stored.name, offset, &known).await?;
            self.fetched_bytes += current.data.len() as u64;
            if current.checksum != known {
                return Ok(false);
            }
        }
        Ok(format!("{:032x}", hash.digest128()) == stored.checksum)
    }

    async fn download(&mut self, file: &BackupFile) -> Result<StoredFile, BackupError> {
        let partial = self.dir.partial_path();
        let mut local = File::create(&partial).map_err(io_error_at(&partial))?;
        let mut hash = Xxh3::new();
        for offset in piece_offsets(file.bytes) {
            let piece = fetch_piece(self.client, self.backup, file, offset).await?;
            self.fetched_bytes += piece.data.len() as u64;
            hash.update(&piece.data);
            local.write_all(&piece.data).map_err(io_error_at(&partial))?;
        }
        local.sync_all().map_err(io_error_at(&partial))?;
        let stored = StoredFile {
            name: file.name.clone(),
            bytes: file.bytes,
            checksum: format!("{:032x}", hash.digest128()),
            object: None,
        };
        fs::rename(&partial, self.dir.path(&stored)).map_err(io_error_at(&partial))?;
        Ok(stored)
    }
}

/// Downloads the piece of `file` at `offset`, and verifies it.
pub(super) async fn fetch_piece(
    client: &Client,
    backup: &str,
    file: &BackupFile,
    offset: u64,
) -> Result<ReadBackupResponse, BackupError> {
    let piece = request_piece(client, backup, &file.name, offset, "").await?;
    if piece.data.len() as u64 != PIECE_BYTES.min(file.bytes - offset)
        || checksum(&piece.data) != piece.checksum
    {
        return Err(BackupError::Damaged(format!(
            "{} was damaged in transfer at byte {offset}",
            file.name
        )));
    }
    Ok(piece)
}

async fn request_piece(
    client: &Client,
    backup: &str,
    file: &str,
    offset: u64,
    known: &str,
) -> Result<ReadBackupResponse, BackupError> {
    let request = ReadBackupRequest {
        backup: backup.to_owned(),
        file: file.to_owned(),
        offset,
        known_checksum: known.to_owned(),
    };
    // Only the node that started the backup has its files. Any other node would respond that it does not exist.
    let client = client.pinned();
    let started_at = Instant::now();
    loop {
        match client.read_backup(request.clone()).await {
            Err(ClientError::Unreachable { .. } | ClientError::Unanswered { .. })
                if started_at.elapsed() < RETRY_TIMEOUT => {}
            outcome => return outcome.map_err(|error| BackupError::Call(error.into())),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

fn piece_offsets(bytes: u64) -> impl Iterator<Item = u64> {
    (0..bytes.div_ceil(PIECE_BYTES)).map(|piece| piece * PIECE_BYTES)
}
