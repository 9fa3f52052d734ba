//! Defines the batcher's interface to the leader. A link sends copies of batches, returns their outcomes, and notifies
//! the batcher when it closes.

use bytes::Bytes;
use pushrail_model::ids::{BatchNumber, NodeId};
use tokio::sync::mpsc;

use crate::propose::proposer::ReplyTo;

/// Who leads, as far as this node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaderSeen {
    /// Who.
    pub node: NodeId,
    /// Where it is reached by its peers.
    pub peer: String,
    /// In which term.
    pub term: u64,
}

/// A link for batches to one leader. Copies that it took are answered through its [`ReplyTo`], until it ends.
pub(crate) trait Link: Send + 'static {
    /// Takes a copy of a batch, which is so much work; `false`: it was not taken.
    fn send(&mut self, number: BatchNumber, batch: Bytes, weight: usize, pinned: Option<u64>) -> bool;
}

/// Opens links to leaders: directly to the proposer for this node itself, over one open call to another.
pub(crate) trait Transport: Send + 'static {
    /// A link to `leader`. Its end is told through `lost`, with the numbers that may have left this node.
    fn open(&self, leader: &LeaderSeen, reply: ReplyTo, lost: LostTo) -> Box<dyn Link>;

    /// A batch that is still open was not applied, since the cluster knows a later start of this node.
    fn superseded(&self);
}

/// Where the end of a link is told.
#[derive(Clone, Debug)]
pub(crate) struct LostTo {
    /// Which conversation.
    pub session: u64,
    /// Who wants to know.
    pub sender: mpsc::UnboundedSender<Lost>,
}

/// A link has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lost {
    /// Which conversation.
    pub session: u64,
    /// Copies that may have arrived; all others have certainly not.
    pub left: Vec<BatchNumber>,
    /// Why.
    pub why: String,
}
