//! Defines the batcher's interface to the leader. A `LeaderLink` is a connection to one leader. It sends batches,
//! returns their outcomes, and notifies the batcher when it closes.

use bytes::Bytes;
use pushrail_model::ids::{BatchNumber, NodeId};
use tokio::sync::mpsc;

use crate::propose::proposer::ReplySender;

/// The current leader, as known to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KnownLeader {
    /// The leader's node ID.
    pub node: NodeId,
    /// The leader's peer address.
    pub peer: String,
    /// The leader's term.
    pub term: u64,
}

/// A batch on its way to the leader's proposer. A batch can be sent several times, and each time is a *copy*.
#[derive(Debug)]
pub(crate) struct OutgoingBatch {
    /// The number that the sending node gave the batch.
    pub number: BatchNumber,
    /// The encoded batch, as it will be stored in the log.
    pub batch: Bytes,
    /// An estimate of the work needed to apply the batch.
    pub weight: usize,
    /// If set, the batch may only be proposed in this term.
    pub required_term: Option<u64>,
    /// Whether the leader may delay the batch, so that it can share a log entry with an urgent batch.
    pub can_wait: bool,
}

/// A connection that sends batches to one leader. It is opened with a [`ReplySender`], to which it reports the outcome
/// of each batch that it accepted, until it closes.
pub(crate) trait LeaderLink: Send + 'static {
    /// Sends a copy of a batch. Returns `false` if the link did not accept it.
    fn send(&mut self, copy: OutgoingBatch) -> bool;
}

/// Opens links to leaders: directly to the local proposer, or over a stream to another node.
pub(crate) trait BatchTransport: Send + 'static {
    /// Opens a link to `leader`. When the link closes, it reports through `lost` which batches may have been sent.
    fn open(&self, leader: &KnownLeader, reply: ReplySender, lost: LinkClosedSender) -> Box<dyn LeaderLink>;

    /// Reports that a pending batch was not applied because the cluster has seen a higher boot number for this node.
    fn mark_superseded(&self);
}

/// Identifies where to send the notification that a `LeaderLink` has closed.
#[derive(Clone, Debug)]
pub(crate) struct LinkClosedSender {
    /// The batcher's session that uses the link.
    pub session: u64,
    /// The channel for the notification.
    pub sender: mpsc::UnboundedSender<LeaderLinkClosed>,
}

/// The notification that a link has closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaderLinkClosed {
    /// The batcher's session that used the link.
    pub session: u64,
    /// The batches that may have reached the leader. All others definitely have not.
    pub in_flight: Vec<BatchNumber>,
    /// The reason that the link closed.
    pub reason: String,
}
