//! The leader's side of a snapshot transfer. It creates a checkpoint, offers its files, and serves the receiver's
//! requests.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pushrail_model::ids::{LogIndex, NodeId};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::error::{format_error_chain, io_error};
use crate::log::seal;
use crate::log::store::LogStore;
use crate::metrics::SNAPSHOT_SENT_BYTES_TOTAL;
use crate::peer::connections::{ConnectionPurpose, PeerRegistry};
use crate::snapshot::transfer::{CHUNK_BYTES, CHUNKS_IN_FLIGHT, STALL_TIMEOUT};
use crate::snapshot::{CheckpointDir, Snapshot, SnapshotFiles, SnapshotMeta, SnapshotStore, run_blocking_io};
use crate::types::Vote;
use crate::wire::proto::snapshot_part::Part;
use crate::wire::proto::snapshot_wish::Wish;
use crate::wire::{self, proto};

/// How often a transfer checks that the log still has the entries that follow its snapshot.
const LOG_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The longest wait before a stalled receiver gets another offer. Disk space is reclaimed only while there is no
/// checkpoint, so this is much longer than `STALL_TIMEOUT`.
const STALL_BACKOFF: Duration = Duration::from_secs(60 * 60);

/// Sends the current state to `target` and waits until it is installed. Returns the target's vote.
///
/// After an error, the Raft core calls this again with a newer state, and the target keeps the unchanged files.
pub(crate) async fn send_snapshot(
    peers: &PeerRegistry,
    log: &LogStore,
    target: NodeId,
    address: &str,
    vote: &Vote,
    snapshot: Snapshot,
) -> Result<Vote, Status> {
    // Keep the log entries after the index of the Raft core's snapshot. The state that is actually sent is newer, but
    // the core resumes replication from that index.
    let after = LogIndex(snapshot.meta.last_log_id.map_or(0, |id| id.index));
    let SnapshotFiles::Local(snapshots) = snapshot.snapshot else {
        return Err(Status::internal("a received snapshot cannot be forwarded"));
    };
    let revoked = snapshots.wait_until_revoked(snapshots.started_checkpoint_count());
    let purged = async {
        loop {
            sleep(LOG_CHECK_INTERVAL).await;
            if log.last_purged_id().is_some_and(|id| id.index > after.0) {
                return;
            }
        }
    };
    let (parts, outbound) = mpsc::channel(CHUNKS_IN_FLIGHT);
    let request = peers.build_request(target, ReceiverStream::new(outbound));
    let mut client = peers.client(target, address, ConnectionPurpose::Snapshot)?;
    // Order: connect first, so that no checkpoint is created for an unreachable node.
    let connected = timeout(STALL_TIMEOUT, client.snapshot(request)).await;
    let mut file_requests = connected.map_err(|_| stalled_status())??.into_inner();
    let serving = offer_and_serve(
        peers,
        target,
        &parts,
        &mut file_requests,
        vote,
        snapshots.clone(),
        after,
    );
    let outcome = tokio::select! {
        biased;
        () = revoked => Err("the snapshot contains erased data"),
        sent = serving => Ok(sent?),
        () = purged => Err("the log entries after the snapshot were purged"),
    };
    match outcome {
        Ok(Some(vote)) => Ok(vote),
        Ok(None) => wait_for_stalled_receiver(target, &mut file_requests).await,
        Err(reason) => {
            tracing::info!(node = %target, why = reason, "continuing a transfer with a newer snapshot");
            Err(Status::aborted(reason))
        }
    }
}

/// Delays the next offer until the receiver responds or disconnects, or the backoff ends.
async fn wait_for_stalled_receiver(
    target: NodeId,
    file_requests: &mut Streaming<proto::SnapshotWish>,
) -> Result<Vote, Status> {
    tracing::warn!(node = %target, "pausing a snapshot transfer, because the other node has stalled; check its disk");
    let next = timeout(STALL_BACKOFF, file_requests.message()).await;
    // The receiver may only have been slow to install the snapshot.
    if let Some(Wish::Installed(vote)) = next.unwrap_or(Ok(None))?.and_then(|request| request.wish) {
        return Ok(wire::vote_from_proto(vote));
    }
    Err(stalled_status())
}

fn stalled_status() -> Status {
    Status::aborted("the snapshot transfer has stalled")
}

/// Returns the receiver's vote once it has installed the snapshot, or `None` if the receiver has stalled.
async fn offer_and_serve(
    peers: &PeerRegistry,
    target: NodeId,
    parts: &mpsc::Sender<proto::SnapshotPart>,
    file_requests: &mut Streaming<proto::SnapshotWish>,
    vote: &Vote,
    snapshots: SnapshotStore,
    after: LogIndex,
) -> Result<Option<Vote>, Status> {
    let transfers = peers.snapshot_transfers();
    let term = vote.leader_id.term;
    let offered = OutgoingSnapshot::create(snapshots)
        .await
        .map_err(|error| read_failure_status(&error))?;
    let offer = offered.build_offer(vote, transfers.can_hand_back(target, term));
    let transfer = transfers.register_transfer(target, after, offered.total_bytes());
    tracing::info!(node = %target, files = offer.files.len(), bytes = offered.total_bytes(), "sending a snapshot");
    let disconnected = || Status::unavailable("the other node stopped receiving the snapshot");
    let to_message = |part| proto::SnapshotPart { part: Some(part) };
    parts
        .send(to_message(Part::Offer(offer)))
        .await
        .map_err(|_| disconnected())?;
    let offered = Arc::new(offered);
    // Only this wait needs a timeout, because `parts` has room for every response that the receiver can have requested.
    while let Ok(next) = timeout(STALL_TIMEOUT, file_requests.message()).await {
        let file_request =
            next?.ok_or_else(|| Status::unavailable("the receiving node ended the snapshot transfer"))?;
        if !peers.filter_allows(target) {
            return Err(Status::unavailable("cut off"));
        }
        let source = Arc::clone(&offered);
        let part = match file_request.wish {
            Some(Wish::Piece(range)) => {
                transfer.throttle(u64::from(range.length)).await;
                transfer.record_progress(u64::from(range.length));
                metrics::counter!(SNAPSHOT_SENT_BYTES_TOTAL).increment(u64::from(range.length));
                run_blocking_io(move || source.read_chunk(&range)).await
            }
            Some(Wish::Sum(prefix)) => {
                let file_bytes = source
                    .files
                    .get(prefix.file as usize)
                    .map_or(0, |(_, bytes)| *bytes);
                // A checksum needs only a read, and resuming must be faster than starting again.
                transfer.throttle(prefix.length.min(file_bytes) / 4).await;
                run_blocking_io(move || source.prefix_checksum(&prefix)).await
            }
            // The receiver kept this many bytes from an earlier transfer.
            Some(Wish::Kept(bytes)) => {
                transfer.record_progress(bytes);
                continue;
            }
            Some(Wish::Installed(vote)) => {
                tracing::info!(node = %target, "the other node has installed the snapshot");
                return Ok(Some(wire::vote_from_proto(vote)));
            }
            Some(Wish::PreviousSender(sender)) => {
                drop((source, offered, transfer));
                tracing::info!(node = %target, sender = sender.node, bytes = sender.bytes, "the other node has a part of a previous leader's snapshot");
                transfers
                    .wait_for_hand_back(target, NodeId(sender.node), term, sender.bytes)
                    .await;
                return Err(Status::aborted("the previous sender did not take over"));
            }
            None => {
                return Err(Status::invalid_argument(
                    "the receiving node sent an empty snapshot request",
                ));
            }
        };
        let part = part.map_err(|error| read_failure_status(&error))?;
        parts.send(to_message(part)).await.map_err(|_| disconnected())?;
    }
    Ok(None)
}

fn read_failure_status(error: &io::Error) -> Status {
    Status::data_loss(format!(
        "the snapshot could not be read: {}",
        format_error_chain(error)
    ))
}

/// A checkpoint, and its files in the order in which they are offered to the receiver.
struct OutgoingSnapshot {
    // This is `None` only while the snapshot is dropped.
    checkpoint: Option<CheckpointDir>,
    dir: PathBuf,
    database: u64,
    meta: SnapshotMeta,
    files: Vec<(String, u64)>,
}

impl OutgoingSnapshot {
    async fn create(snapshots: SnapshotStore) -> io::Result<Self> {
        run_blocking_io(move || {
            let (checkpoint, database) = snapshots.create_checkpoint_to_send()?;
            let read = || {
                let mut files = Vec::new();
                for entry in fs::read_dir(checkpoint.path())? {
                    let entry = entry?;
                    let name = entry.file_name().to_string_lossy().into_owned();
                    files.push((name, entry.metadata()?.len()));
                }
                // Send the oldest files first, because they are the most likely to be part of a newer snapshot too.
                files.sort_by_cached_key(|(name, _)| (name.find('.').unwrap_or(usize::MAX), name.clone()));
                Ok(files)
            };
            let files = read().map_err(|error| io_error("list a snapshot's files".into(), error))?;
            Ok(Self {
                dir: checkpoint.path().to_path_buf(),
                meta: checkpoint.read_meta()?,
                checkpoint: Some(checkpoint),
                database,
                files,
            })
        })
        .await
    }

    fn build_offer(&self, vote: &Vote, can_hand_back: bool) -> proto::SnapshotOffer {
        let meta = &self.meta;
        let files = self.files.iter().map(|(name, bytes)| proto::SnapshotFile {
            name: name.clone(),
            bytes: *bytes,
        });
        proto::SnapshotOffer {
            vote: Some(wire::vote_to_proto(vote)),
            last: meta.last_log_id.as_ref().map(wire::log_id_to_proto),
            files: files.collect(),
            members: meta
                .last_membership
                .nodes()
                .map(|(node, addresses)| wire::member_to_proto(*node, addresses))
                .collect(),
            database: Some(self.database),
            can_hand_back,
        }
    }

    fn total_bytes(&self) -> u64 {
        self.files.iter().map(|(_, bytes)| bytes).sum()
    }

    fn read_chunk(&self, range: &proto::SnapshotRange) -> Result<Part, pushrail_machine::store::StoreError> {
        let mut data = vec![0; range.length.min(CHUNK_BYTES) as usize];
        self.with_file(range.file, |file| file.read_exact_at(&mut data, range.offset))?;
        let sum = crc32c::crc32c(&data);
        Ok(Part::Piece(proto::SnapshotPiece {
            data: Bytes::from(data),
            sum,
        }))
    }

    fn prefix_checksum(
        &self,
        prefix: &proto::SnapshotBeginning,
    ) -> Result<Part, pushrail_machine::store::StoreError> {
        let sum = self.with_file(prefix.file, |file| seal::checksum_prefix(file, prefix.length))?;
        // If this file is shorter than the part that the receiver already has, the two files differ. Respond with 0, so
        // that the checksums do not match.
        Ok(Part::Sum(sum.unwrap_or(0)))
    }

    fn with_file<T>(
        &self,
        file: u32,
        read: impl FnOnce(&File) -> io::Result<T>,
    ) -> Result<T, pushrail_machine::store::StoreError> {
        let path: PathBuf = match self.files.get(file as usize) {
            Some((name, _)) => self.dir.join(name),
            None => self.dir.join(file.to_string()),
        };
        File::open(&path)
            .and_then(|file| read(&file))
            .map_err(|error| io_error(format!("read {}", path.display()), error))
    }
}

impl Drop for OutgoingSnapshot {
    fn drop(&mut self) {
        // Deleting thousands of files would stall the Raft core's thread.
        let checkpoint = self.checkpoint.take();
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn_blocking(move || drop(checkpoint));
        }
    }
}
