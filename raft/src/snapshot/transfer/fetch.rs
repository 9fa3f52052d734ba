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
use crate::error::{in_full, io_error};
use crate::log::seal;
use crate::snapshot::transfer::{PIECE_BYTES, WINDOW};
use crate::snapshot::{is_immutable, on_a_blocking_thread};
use crate::wire::proto;
use crate::wire::proto::snapshot_part::Part;
use crate::wire::proto::snapshot_wish::Wish;

/// The number of corrupt chunks per file to tolerate before the transfer is aborted. The sender then starts a new one.
const DAMAGED_MAX: u32 = 5;

/// Space that must remain after a transfer, so that the node can open the new state and append to its log.
const HEADROOM_BYTES: u64 = 16 * 1024 * 1024;

/// The channel for requests to the sender.
pub(crate) type Wishes = mpsc::Sender<Result<proto::SnapshotWish, Status>>;

/// A download in progress.
pub(super) struct Fetching<'a, S> {
    pub(super) dir: PathBuf,
    pub(super) parts: S,
    pub(super) wishes: &'a Wishes,
}

impl<S: Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin + Send> Fetching<'_, S> {
    /// Downloads these files into the directory and removes all others.
    pub(super) async fn fetch(&mut self, files: &[proto::SnapshotFile]) -> Result<(), Status> {
        let names: BTreeSet<String> = files.iter().map(|file| file.name.clone()).collect();
        if let Some(name) = names.iter().find(|name| !is_plain(name)) {
            return Err(Status::invalid_argument(format!(
                "`{name}` is not a valid snapshot file name"
            )));
        }
        let dir = self.dir.clone();
        let offered = files.to_vec();
        let missing = blocking(move || {
            tidy(&dir, &names).map_err(|error| failed(&dir, error))?;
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
        let too_little = blocking(move || {
            let too_little = disk::free_bytes(&dir).filter(|free| *free < needed_bytes);
            if too_little.is_some() {
                fs::remove_dir_all(&dir).map_err(|error| failed(&dir, error))?;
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
            blocking(move || open(&path, bytes).map_err(|error| failed(&path, error))).await?
        };
        let (target, held) = (Arc::new(opened.file), opened.held);
        let mut asked = 0;
        if held > 0 {
            let length = held;
            self.wish(Wish::Sum(proto::SnapshotBeginning { file: number, length }))
                .await?;
            let Part::Sum(theirs) = next(&mut self.parts).await? else {
                return Err(Status::invalid_argument("expected a checksum"));
            };
            if theirs == opened.sum {
                asked = held;
                self.wish(Wish::Kept(held)).await?;
            }
        }
        let mut under_way = VecDeque::new();
        let mut damaged = 0;
        while asked < bytes || !under_way.is_empty() {
            while asked < bytes && under_way.len() < WINDOW {
                let length = u32::try_from(bytes - asked).unwrap_or(u32::MAX).min(PIECE_BYTES);
                let range = proto::SnapshotRange {
                    file: number,
                    offset: asked,
                    length,
                };
                self.wish(Wish::Piece(range)).await?;
                under_way.push_back(range);
                asked += u64::from(length);
            }
            let Some(range) = under_way.pop_front() else { break };
            let Part::Piece(piece) = next(&mut self.parts).await? else {
                return Err(Status::invalid_argument("expected a chunk"));
            };
            let (target, path) = (Arc::clone(&target), path.clone());
            let whole = blocking(move || {
                let whole =
                    piece.data.len() == range.length as usize && crc32c::crc32c(&piece.data) == piece.sum;
                if whole {
                    target
                        .write_all_at(&piece.data, range.offset)
                        .map_err(|error| failed(&path, error))?;
                }
                Ok(whole)
            });
            if !whole.await? {
                damaged += 1;
                tracing::warn!(
                    file = file.name,
                    offset = range.offset,
                    "received a corrupt snapshot chunk"
                );
                if damaged > DAMAGED_MAX {
                    return Err(Status::data_loss(
                        "received too many corrupt chunks of the snapshot",
                    ));
                }
                self.wish(Wish::Piece(range)).await?;
                under_way.push_back(range);
            }
        }
        blocking(move || {
            let kept = target.set_len(bytes).and_then(|()| target.sync_all());
            kept.map_err(|error| failed(&path, error))
        })
        .await
    }

    async fn wish(&self, what: Wish) -> Result<(), Status> {
        let gone = |_| Status::unavailable("the node that sends the snapshot disconnected");
        self.wishes.send(Ok(wish(what))).await.map_err(gone)
    }
}

pub(super) fn wish(wish: Wish) -> proto::SnapshotWish {
    proto::SnapshotWish { wish: Some(wish) }
}

pub(super) async fn next(
    parts: &mut (impl Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin + Send),
) -> Result<Part, Status> {
    let gone = || Status::unavailable("the node that sends the snapshot disconnected");
    let part = parts.next().await.ok_or_else(gone)??;
    part.part
        .ok_or_else(|| Status::invalid_argument("received an empty message during the snapshot transfer"))
}

/// An open file, with the length and checksum of the data that an earlier transfer left in it.
struct Opened {
    file: File,
    held: u64,
    sum: u32,
}

fn open(path: &Path, bytes: u64) -> io::Result<Opened> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    let held = file.metadata()?.len().min(bytes);
    // If the file was truncated after its length was read, the checksum does not match and it is fetched again.
    let sum = seal::sum_up(&file, held)?.unwrap_or(0);
    Ok(Opened { file, held, sum })
}

/// Creates the directory if necessary, and removes all files that are not in `names`.
fn tidy(dir: &Path, names: &BTreeSet<String>) -> io::Result<()> {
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
    let held = fs::metadata(dir.join(&file.name)).map_or(0, |held| held.len());
    file.bytes.saturating_sub(held)
}

/// Whether `name` is a plain file name that cannot escape the directory.
fn is_plain(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    name.bytes().all(plain) && name.bytes().any(|byte| byte != b'.')
}

fn failed(path: &Path, error: io::Error) -> StoreError {
    io_error(format!("fetch a snapshot to {}", path.display()), error)
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Status> {
    let done = on_a_blocking_thread(work).await;
    done.map_err(|error| Status::internal(in_full(&error)))
}

#[cfg(test)]
mod tests;
