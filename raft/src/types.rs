//! Defines all of openraft's type parameters in one place: an entry's payload, its response, and a member's identity.
//!
//! A payload consists of bytes with a small header. It is stored and forwarded as received, and never re-encoded.

use std::fmt;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::errors::RPCError;
use openraft::impls::leader_id_adv;
use pushrail_machine::responses::BatchResult;
pub use pushrail_model::member::NodeAddresses;

openraft::declare_raft_types!(
    /// Pushrail's type configuration for openraft.
    pub TypeConfig:
        D = EntryBytes,
        R = EntryResponses,
        NodeId = u64,
        Node = NodeAddresses,
        Term = u64,
        LeaderId = LeaderId,
);

/// A leader's term and node ID.
pub type LeaderId = leader_id_adv::LeaderId<u64, u64>;
/// A vote, which is committed once a majority has granted it.
pub type Vote = openraft::impls::Vote<LeaderId>;
/// An entry's index and the leader that proposed it.
pub type LogId = openraft::impls::LogId<LeaderId>;
/// One entry of the log.
pub type LogEntry = openraft::Entry<LeaderId, LogPayload>;
/// An entry's payload: blank, batches, or a membership.
pub type LogPayload = EntryPayload<EntryBytes, Membership>;
/// The cluster's voters and learners.
pub type Membership = openraft::Membership<u64, NodeAddresses>;
/// A membership and the ID of its log entry.
pub type StoredMembership = openraft::StoredMembership<LeaderId, Membership>;

/// The result of one append request, as passed to the Raft core.
pub(crate) type AppendResult = Result<openraft::raft::AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// The bytes of one entry: a header with the state's time, followed by the nodes' batches.
#[derive(Clone, PartialEq, Eq)]
pub struct EntryBytes(pub Bytes);

impl fmt::Debug for EntryBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for EntryBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The result of applying an entry: one response per batch, in order. It is empty for an entry without batches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryResponses(pub Vec<BatchResult>);
