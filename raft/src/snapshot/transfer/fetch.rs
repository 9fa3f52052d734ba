//! Downloads a snapshot's files into a directory in chunks, reusing matching data that is already there.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::{Stream, StreamExt};
use pushrail_machine::store::StoreError;
use tokio::sync::mpsc;
use tonic::Status;

use crate::disk;
use crate::error::{format_error_chain, io_error};
use crate::log::seal;
use crate::snapshot::transfer::{CHUNK_BYTES, CHUNKS_IN_FLIGHT};
use crate::snapshot::{is_immutable, run_blocking_io};
use crate::wire::proto;
use crate::wire::proto::snapshot_part::Part;
use crate::wire::proto::snapshot_wish::Wish;

/// The number of corrupt chunks per file to tolerate before the transfer is aborted. The sender then starts a new one.
const CORRUPT_CHUNKS_MAX: u32 = 5;

/// Space that must remain after a transfer, so that the node can open the new state and append to its log.
const HEADROOM_BYTES: u64 = 16 * 1024 * 1024;

/// The channel for requests to the sender.
pub(crate) type ChunkRequestSender = mpsc::Sender<Result<proto::SnapshotWish, Status>>;

/// A download in progress.
pub(super) struct SnapshotDownload<'a, S> {
    pub(super) dir: PathBuf,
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
        let offered = files.to_vec();
        let missing = run_blocking(move || {
            prepare_download_dir(&dir, &names).map_err(|error| download_error(&dir, error))?;
            Ok(offered
                .iter()
                .map(|file| missing_bytes(&dir, file))
                .collect::<Vec<_>>())
        });
        let missing = missing.await?;
        // Installing the snapshot hard-links the immutable files and copies the others. The copies need space too.
        let copied = files.iter().filter(|file| !is_immutable(Path::new(&file.name)));
        let sizes = missing.iter().copied().chain(copied.map(|file| file.bytes));
        let mut needed_bytes = sizes.fold(HEADROOM_BYTES, u64::saturating_add);
        for ((number, file), missing) in (0..).zip(files).zip(missing) {
            // Check the free space before each file, because other data may fill the disk during a long transfer.
            self.check_space(needed_bytes).await?;
            self.fetch_file(number, file).await?;
            needed_bytes = needed_bytes.saturating_sub(missing);
        }
        Ok(())
    }

    /// Fails if the disk has fewer than `needed_bytes` free. In that case, it also removes the partial download to free
    /// its space.
    async fn check_space(&self, needed_bytes: u64) -> Result<(), Status> {
        let dir = self.dir.clone();
        let too_little = run_blocking(move || {
            let too_little = disk::free_bytes(&dir).filter(|free| *free < needed_bytes);
            if too_little.is_some() {
                fs::remove_dir_all(&dir).map_err(|error| download_error(&dir, error))?;
            }
            Ok(too_little)
        });
        match too_little.await? {
            None => Ok(()),
            Some(free_bytes) => Err(Status::resource_exhausted(format!(
                "the snapshot does not fit on the disk of the receiving node: it needs {needed_bytes} more bytes, and \
                 {free_bytes} are free; enlarge that disk, or restart that node on an empty data directory"
            ))),
        }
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
        if existing_bytes > 0 {
            let length = existing_bytes;
            self.send_request(Wish::Sum(proto::SnapshotBeginning { file: number, length }))
                .await?;
            let Part::Sum(remote_checksum) = receive_next_message(&mut self.parts).await? else {
                return Err(Status::invalid_argument("expected a checksum"));
            };
            if remote_checksum == opened.sum {
                requested = existing_bytes;
                self.send_request(Wish::Kept(existing_bytes)).await?;
            }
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

/// Creates the directory if necessary, and removes all files that are not in `names`.
fn prepare_download_dir(dir: &Path, names: &BTreeSet<String>) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if !names.contains(&*entry.file_name().to_string_lossy()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Returns how many bytes of `file` are still missing from `dir`. An earlier transfer may have left part of the file
/// there.
fn missing_bytes(dir: &Path, file: &proto::SnapshotFile) -> u64 {
    let existing_bytes = fs::metadata(dir.join(&file.name)).map_or(0, |existing_bytes| existing_bytes.len());
    file.bytes.saturating_sub(existing_bytes)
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
