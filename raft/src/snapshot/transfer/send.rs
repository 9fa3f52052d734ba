//! The leader's side of a snapshot transfer. It creates a checkpoint, offers its files, and serves the receiver's
//! requests.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use pushrail_model::ids::{LogIndex, NodeId};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::error::{in_full, io_error};
use crate::log::seal;
use crate::metrics::SNAPSHOT_SENT_BYTES_TOTAL;
use crate::peer::connections::{Peers, Purpose};
use crate::snapshot::transfer::{PIECE_BYTES, WINDOW};
use crate::snapshot::{Files, Snapshot, SnapshotFiles, Snapshots, on_a_blocking_thread};
use crate::types::Vote;
use crate::wire::proto::snapshot_part::Part;
use crate::wire::proto::snapshot_wish::Wish;
use crate::wire::{self, proto};

/// Sends the current state to `target` and waits until it is installed. Returns the target's vote.
pub(crate) async fn send(
    peers: &Peers,
    target: NodeId,
    address: &str,
    vote: &Vote,
    snapshot: Snapshot,
) -> Result<Vote, Status> {
    // Keep the log entries after the index of the Raft core's snapshot. The state that is actually sent is newer, but
    // the core resumes replication from that index.
    let after = LogIndex(snapshot.meta.last_log_id.map_or(0, |id| id.index));
    let SnapshotFiles::Own(snapshots) = snapshot.snapshot else {
        return Err(Status::internal("a received snapshot cannot be forwarded"));
    };
    let (parts, outbound) = mpsc::channel(WINDOW);
    let request = peers.request(target, ReceiverStream::new(outbound));
    let mut client = peers.client(target, address, Purpose::Snapshot)?;
    // Order: connect first, so that no checkpoint is created for an unreachable node.
    let mut wishes = client.snapshot(request).await?.into_inner();
    let offered = Offered::make(snapshots).await.map_err(|error| broken(&error))?;
    let offer = offered.offer(vote).map_err(|error| broken(&error))?;
    let under_way = peers.transfers().begin(target, after, offered.bytes());
    tracing::info!(node = %target, files = offer.files.len(), bytes = offered.bytes(), "sending a snapshot");
    let gone = || Status::unavailable("the other node stopped receiving the snapshot");
    let say = |part| proto::SnapshotPart { part: Some(part) };
    parts.send(say(Part::Offer(offer))).await.map_err(|_| gone())?;
    let offered = Arc::new(offered);
    while let Some(wish) = wishes.message().await? {
        if !peers.reaches(target) {
            return Err(Status::unavailable("cut off"));
        }
        let asked = Arc::clone(&offered);
        let part = match wish.wish {
            Some(Wish::Piece(range)) => {
                under_way.pace(u64::from(range.length)).await;
                under_way.has(u64::from(range.length));
                metrics::counter!(SNAPSHOT_SENT_BYTES_TOTAL).increment(u64::from(range.length));
                on_a_blocking_thread(move || asked.piece(&range)).await
            }
            Some(Wish::Sum(beginning)) => on_a_blocking_thread(move || asked.sum(&beginning)).await,
            // The receiver kept this many bytes from an earlier transfer.
            Some(Wish::Kept(bytes)) => {
                under_way.has(bytes);
                continue;
            }
            Some(Wish::Installed(vote)) => {
                tracing::info!(node = %target, "the other node has installed the snapshot");
                return Ok(wire::vote_from(vote));
            }
            None => {
                return Err(Status::invalid_argument(
                    "the receiving node sent an empty snapshot request",
                ));
            }
        };
        let part = part.map_err(|error| broken(&error))?;
        parts.send(say(part)).await.map_err(|_| gone())?;
    }
    Err(Status::unavailable(
        "the receiving node ended the snapshot transfer",
    ))
}

fn broken(error: &io::Error) -> Status {
    Status::data_loss(format!("the snapshot could not be read: {}", in_full(error)))
}

/// A checkpoint, and its files in the order in which they are offered to the receiver.
struct Offered {
    made: Files,
    files: Vec<(String, u64)>,
}

impl Offered {
    async fn make(snapshots: Snapshots) -> io::Result<Self> {
        on_a_blocking_thread(move || {
            let made = snapshots.checkpoint()?;
            let read = || {
                let mut files = Vec::new();
                for entry in fs::read_dir(made.path())? {
                    let entry = entry?;
                    let name = entry.file_name().to_string_lossy().into_owned();
                    files.push((name, entry.metadata()?.len()));
                }
                Ok(files)
            };
            let files = read().map_err(|error| io_error("list a snapshot's files".into(), error))?;
            Ok(Self { made, files })
        })
        .await
    }

    fn offer(&self, vote: &Vote) -> io::Result<proto::SnapshotOffer> {
        let shows = self.made.describe().map_err(io::Error::other)?;
        let files = self.files.iter().map(|(name, bytes)| proto::SnapshotFile {
            name: name.clone(),
            bytes: *bytes,
        });
        Ok(proto::SnapshotOffer {
            vote: Some(wire::vote_to(vote)),
            last: shows.last_log_id.as_ref().map(wire::log_id_to),
            files: files.collect(),
            members: shows
                .last_membership
                .nodes()
                .map(|(node, addresses)| wire::member_to(*node, addresses))
                .collect(),
        })
    }

    fn bytes(&self) -> u64 {
        self.files.iter().map(|(_, bytes)| bytes).sum()
    }

    fn piece(&self, range: &proto::SnapshotRange) -> Result<Part, pushrail_machine::store::StoreError> {
        let mut data = vec![0; range.length.min(PIECE_BYTES) as usize];
        self.read(range.file, |file| file.read_exact_at(&mut data, range.offset))?;
        let sum = crc32c::crc32c(&data);
        Ok(Part::Piece(proto::SnapshotPiece {
            data: Bytes::from(data),
            sum,
        }))
    }

    fn sum(&self, beginning: &proto::SnapshotBeginning) -> Result<Part, pushrail_machine::store::StoreError> {
        let sum = self.read(beginning.file, |file| seal::sum_up(file, beginning.length))?;
        // If this file is shorter than the part that the receiver already has, the two files differ. Respond with 0, so
        // that the checksums do not match.
        Ok(Part::Sum(sum.unwrap_or(0)))
    }

    fn read<T>(
        &self,
        file: u32,
        read: impl FnOnce(&File) -> io::Result<T>,
    ) -> Result<T, pushrail_machine::store::StoreError> {
        let path: PathBuf = match self.files.get(file as usize) {
            Some((name, _)) => self.made.path().join(name),
            None => self.made.path().join(file.to_string()),
        };
        File::open(&path)
            .and_then(|file| read(&file))
            .map_err(|error| io_error(format!("read {}", path.display()), error))
    }
}
