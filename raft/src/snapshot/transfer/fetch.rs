//! Downloads a snapshot's files into a directory in chunks, reusing matching data that is already there or in this
//! node's state. A second snapshot from the same sender therefore needs only the files that have changed.
//!
//! Invariant: a file that is hard-linked to the state is never written.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use futures::{Stream, StreamExt};
use pushrail_machine::store::StoreError;
use tokio::sync::mpsc;
use tonic::Status;

use crate::disk;
use crate::error::{format_error_chain, io_error};
use crate::log::seal;
use crate::snapshot::transfer::needed::NeededSnapshot;
use crate::snapshot::transfer::{CHUNK_BYTES, CHUNKS_IN_FLIGHT, PARTIAL_DOWNLOAD_TTL};
use crate::snapshot::{SENDER_FILE, is_immutable, link_or_copy, remove_shared_files, run_blocking_io};
use crate::wire::proto;
use crate::wire::proto::snapshot_part::Part;
use crate::wire::proto::snapshot_wish::Wish;

/// The number of corrupt chunks per file to tolerate before the transfer is aborted. The sender then starts a new one.
const CORRUPT_CHUNKS_MAX: u32 = 5;

/// Space that must remain after a transfer, so that the node can open the new state and append to its log.
const HEADROOM_BYTES: u64 = 16 * 1024 * 1024;

/// The channel for requests to the sender.
pub(crate) type ChunkRequestSender = mpsc::Sender<Result<proto::SnapshotWish, Status>>;

/// The local files that are known to equal immutable files of one database. A transfer that resumes does not read them
/// again, which would take about as long as downloading them.
#[derive(Debug, Default)]
pub(crate) struct VerifiedFiles {
    database: Option<u64>,
    paths: BTreeSet<PathBuf>,
}

impl VerifiedFiles {
    /// Forgets the files unless they are known to be from `database`.
    pub(super) fn select_database(&mut self, database: Option<u64>) {
        if database.is_none() || database != self.database {
            self.paths.clear();
        }
        self.database = database;
    }
}

/// A download in progress.
pub(super) struct SnapshotDownload<'a, S> {
    pub(super) dir: PathBuf,
    pub(super) state_dir: PathBuf,
    pub(super) verified: &'a mut VerifiedFiles,
    pub(super) needed: &'a NeededSnapshot,
    pub(super) parts: S,
    pub(super) requests: &'a ChunkRequestSender,
}

impl<S: Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin + Send> SnapshotDownload<'_, S> {
    /// Downloads these files into the directory and removes all others.
    pub(super) async fn fetch(&mut self, files: &[proto::SnapshotFile]) -> Result<(), Status> {
        let names: BTreeSet<String> = files.iter().map(|file| file.name.clone()).collect();
        if let Some(name) = names.iter().find(|name| !is_safe_file_name(name)) {
            return Err(Status::invalid_argument(format!(
                "`{name}` is not a valid snapshot file name"
            )));
        }
        let dir = self.dir.clone();
        let state_dir = self.state_dir.clone();
        let offered = files.to_vec();
        let found = run_blocking(move || {
            prepare_download_dir(&dir, &names).map_err(|error| download_error(&dir, error))?;
            Ok(offered
                .iter()
                .map(|file| LocalFile::find(&dir, &state_dir, file))
                .collect::<Vec<_>>())
        });
        let found = found.await?;
        // Installing the snapshot hard-links the immutable files and copies the others. The copies need space too.
        let copied = files.iter().filter(|file| !is_immutable(Path::new(&file.name)));
        let sizes = found
            .iter()
            .map(|local| local.missing_bytes)
            .chain(copied.map(|file| file.bytes));
        let mut needed_bytes = sizes.fold(HEADROOM_BYTES, u64::saturating_add);
        let mut links = Vec::new();
        for ((number, file), local) in (0..).zip(files).zip(found) {
            // Check the free space before each file, because other data may fill the disk during a long transfer.
            self.check_space(needed_bytes, Instant::now()).await?;
            let path = self.dir.join(&file.name);
            if let Some(complete) = local.complete {
                if self.has_same_content(number, file.bytes, &complete).await? {
                    self.send_request(Wish::Kept(file.bytes)).await?;
                    links.extend((complete != path).then_some((complete, path)));
                    continue;
                }
                if complete != path {
                    self.check_space(needed_bytes.saturating_add(file.bytes), Instant::now())
                        .await?;
                }
            }
            self.verified.paths.remove(&path);
            self.fetch_file(number, file).await?;
            self.verified.paths.insert(path);
            needed_bytes = needed_bytes.saturating_sub(local.missing_bytes);
        }
        // Order: link last, so that an interrupted download has no links. Version 0.2.0 would write through them.
        run_blocking(move || {
            links
                .iter()
                .try_for_each(|(from, to)| link_or_copy(from, to).map_err(|error| download_error(to, error)))
        })
        .await
    }

    /// Whether the immutable file at `path` equals the offered file with this number.
    async fn has_same_content(&mut self, number: u32, bytes: u64, path: &Path) -> Result<bool, Status> {
        if self.verified.paths.contains(path) {
            return Ok(true);
        }
        let local = path.to_path_buf();
        let read = move || {
            let file = File::open(local)?;
            // The transfer that wrote the file may have ended before it synced the file.
            file.sync_all()?;
            seal::checksum_prefix(&file, bytes)
        };
        // A compaction may have deleted the file, which is then downloaded.
        let local = run_blocking(move || Ok(read().ok().and_then(Result::ok)));
        let (local, remote) = tokio::try_join!(local, self.request_checksum(number, bytes))?;
        let is_same = local == Some(remote);
        self.verified.paths.extend(is_same.then(|| path.to_path_buf()));
        Ok(is_same)
    }

    async fn request_checksum(&mut self, file: u32, length: u64) -> Result<u32, Status> {
        self.send_request(Wish::Sum(proto::SnapshotBeginning { file, length }))
            .await?;
        let Part::Sum(checksum) = receive_next_message(&mut self.parts).await? else {
            return Err(Status::invalid_argument("expected a checksum"));
        };
        Ok(checksum)
    }

    /// Fails if the disk has fewer than `needed_bytes` free. The partial download survives a brief shortage, such as
    /// during a compaction, unless the disk is so full that the node could stop.
    async fn check_space(&self, needed_bytes: u64, now: Instant) -> Result<(), Status> {
        let dir = self.dir.clone();
        let free_bytes = run_blocking(move || Ok(disk::free_bytes(&dir).unwrap_or(u64::MAX))).await?;
        let missing_bytes = needed_bytes.saturating_sub(free_bytes);
        let missing_for = self.needed.record_missing_bytes(missing_bytes, now);
        if missing_bytes == 0 {
            return Ok(());
        }
        let dir = self.dir.clone();
        run_blocking(move || {
            // An empty download must not make a new leader hand back to its sender.
            let mut files = fs::read_dir(&dir).into_iter().flatten().flatten();
            let is_empty = files.all(|file| file.file_name() == SENDER_FILE);
            if is_empty || free_bytes < HEADROOM_BYTES || missing_for >= PARTIAL_DOWNLOAD_TTL {
                fs::remove_dir_all(&dir).map_err(|error| download_error(&dir, error))?;
            }
            Ok(())
        })
        .await?;
        Err(Status::resource_exhausted(format!(
            "the snapshot does not fit on the disk of the receiving node: it needs {missing_bytes} more bytes than \
             the {free_bytes} that are free; enlarge that disk, or see \"A snapshot does not fit\" in the runbook"
        )))
    }

    async fn fetch_file(&mut self, number: u32, file: &proto::SnapshotFile) -> Result<(), Status> {
        let path = self.dir.join(&file.name);
        let bytes = file.bytes;
        let opened = {
            let path = path.clone();
            run_blocking(move || {
                open_partial_file(&path, bytes).map_err(|error| download_error(&path, error))
            })
            .await?
        };
        let target = Arc::new(opened.file);
        let existing_bytes = opened.existing_bytes;
        let mut requested = 0;
        if existing_bytes > 0 && self.request_checksum(number, existing_bytes).await? == opened.sum {
            requested = existing_bytes;
            self.send_request(Wish::Kept(existing_bytes)).await?;
        }
        let mut in_flight = VecDeque::new();
        let mut damaged = 0;
        while requested < bytes || !in_flight.is_empty() {
            while requested < bytes && in_flight.len() < CHUNKS_IN_FLIGHT {
                let length = u32::try_from(bytes - requested)
                    .unwrap_or(u32::MAX)
                    .min(CHUNK_BYTES);
                let range = proto::SnapshotRange {
                    file: number,
                    offset: requested,
                    length,
                };
                self.send_request(Wish::Piece(range)).await?;
                in_flight.push_back(range);
                requested += u64::from(length);
            }
            let Some(range) = in_flight.pop_front() else { break };
            let Part::Piece(chunk) = receive_next_message(&mut self.parts).await? else {
                return Err(Status::invalid_argument("expected a chunk"));
            };
            let target = Arc::clone(&target);
            let path = path.clone();
            let intact = run_blocking(move || {
                let intact =
                    chunk.data.len() == range.length as usize && crc32c::crc32c(&chunk.data) == chunk.sum;
                if intact {
                    target
                        .write_all_at(&chunk.data, range.offset)
                        .map_err(|error| download_error(&path, error))?;
                }
                Ok(intact)
            });
            if !intact.await? {
                damaged += 1;
                tracing::warn!(
                    file = file.name,
                    offset = range.offset,
                    "received a corrupt snapshot chunk"
                );
                if damaged > CORRUPT_CHUNKS_MAX {
                    return Err(Status::data_loss(
                        "received too many corrupt chunks of the snapshot",
                    ));
                }
                self.send_request(Wish::Piece(range)).await?;
                in_flight.push_back(range);
            }
        }
        run_blocking(move || {
            let synced = target.set_len(bytes).and_then(|()| target.sync_all());
            synced.map_err(|error| download_error(&path, error))
        })
        .await
    }

    async fn send_request(&self, request: Wish) -> Result<(), Status> {
        let disconnected = |_| Status::unavailable("the node that sends the snapshot disconnected");
        self.requests
            .send(Ok(request_message(request)))
            .await
            .map_err(disconnected)
    }
}

pub(super) fn request_message(request: Wish) -> proto::SnapshotWish {
    proto::SnapshotWish { wish: Some(request) }
}

pub(super) async fn receive_next_message(
    parts: &mut (impl Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin + Send),
) -> Result<Part, Status> {
    let disconnected = || Status::unavailable("the node that sends the snapshot disconnected");
    let part = parts.next().await.ok_or_else(disconnected)??;
    part.part
        .ok_or_else(|| Status::invalid_argument("received an empty message during the snapshot transfer"))
}

/// An open file, with the length and checksum of the data that an earlier transfer left in it.
struct PartialFile {
    file: File,
    existing_bytes: u64,
    sum: u32,
}

fn open_partial_file(path: &Path, bytes: u64) -> io::Result<PartialFile> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    let existing_bytes = file.metadata()?.len().min(bytes);
    // If the file was truncated after its length was read, the checksum does not match and it is fetched again.
    let sum = seal::checksum_prefix(&file, existing_bytes)?.unwrap_or(0);
    Ok(PartialFile {
        file,
        existing_bytes,
        sum,
    })
}

/// Creates the directory if necessary, and removes all files that are not in `names` or are linked to the state.
fn prepare_download_dir(dir: &Path, names: &BTreeSet<String>) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    remove_shared_files(dir)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        if name != SENDER_FILE && !names.contains(&*name.to_string_lossy()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// What this node may already have of an offered file.
struct LocalFile {
    /// An immutable file with the same name and size, in the download or in the state.
    complete: Option<PathBuf>,
    missing_bytes: u64,
}

impl LocalFile {
    fn find(dir: &Path, state_dir: &Path, file: &proto::SnapshotFile) -> Self {
        let size = |path: &Path| fs::metadata(path).ok().map(|found| found.len());
        let downloaded = size(&dir.join(&file.name));
        let path = if downloaded.is_some() { dir } else { state_dir }.join(&file.name);
        let is_complete = is_immutable(&path) && size(&path) == Some(file.bytes);
        let existing_bytes = if is_complete {
            file.bytes
        } else {
            downloaded.unwrap_or(0)
        };
        Self {
            complete: is_complete.then_some(path),
            missing_bytes: file.bytes.saturating_sub(existing_bytes),
        }
    }
}

/// Whether `name` is a plain file name that cannot escape the directory.
fn is_safe_file_name(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    name.bytes().all(plain) && name.bytes().any(|byte| byte != b'.')
}

fn download_error(path: &Path, error: io::Error) -> StoreError {
    io_error(format!("fetch a snapshot to {}", path.display()), error)
}

pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Status> {
    let done = run_blocking_io(work).await;
    done.map_err(|error| Status::internal(format_error_chain(&error)))
}

#[cfg(test)]
mod tests;
