//! Converts openraft's types to and from protobuf. The conversions are explicit because openraft's own layouts change
//! between releases, and these formats must stay stable.
//!
//! The log store and the state's metadata rows use the same messages, so the wire format is also the on-disk format.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::EntryPayload;
use prost::Message;

use crate::types::{
    EntryBytes, LeaderId, LogEntry, LogId, LogPayload, Membership, NodeAddresses, StoredMembership, Vote,
};

/// The generated messages and services of `proto/raft.proto`.
#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::clone_on_ref_ptr,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    clippy::allow_attributes_without_reason,
    reason = "generated code, which is documented in the .proto file"
)]
pub mod proto {
    tonic::include_proto!("pushrail.peer.v1");
}

/// Data from a peer or from disk is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} is missing or malformed")]
pub struct WireError {
    /// The name of the affected message or field.
    pub field: &'static str,
}

/// Returns the error for a missing or malformed field.
pub(crate) fn missing_field_error(field: &'static str) -> WireError {
    WireError { field }
}

/// Converts a vote to protobuf.
pub fn vote_to_proto(vote: &Vote) -> proto::Vote {
    proto::Vote {
        term: vote.leader_id.term,
        node: vote.leader_id.node_id,
        committed: vote.committed,
    }
}

/// Converts a vote from protobuf.
pub fn vote_from_proto(vote: proto::Vote) -> Vote {
    Vote {
        leader_id: LeaderId {
            term: vote.term,
            node_id: vote.node,
        },
        committed: vote.committed,
    }
}

/// Converts a log ID to protobuf.
pub fn log_id_to_proto(id: &LogId) -> proto::LogId {
    proto::LogId {
        term: id.leader_id.term,
        node: id.leader_id.node_id,
        index: id.index,
    }
}

/// Converts a log ID from protobuf.
pub fn log_id_from_proto(id: proto::LogId) -> LogId {
    LogId {
        leader_id: LeaderId {
            term: id.term,
            node_id: id.node,
        },
        index: id.index,
    }
}

/// Converts an optional log ID to protobuf.
pub(crate) fn optional_log_id_to_proto(id: Option<&LogId>) -> Option<proto::LogId> {
    id.map(log_id_to_proto)
}

/// Converts an optional log ID from protobuf.
pub(crate) fn optional_log_id_from_proto(id: Option<proto::LogId>) -> Option<LogId> {
    id.map(log_id_from_proto)
}

/// Converts a member to protobuf.
pub fn member_to_proto(node: u64, addresses: &NodeAddresses) -> proto::Member {
    proto::Member {
        node,
        peer: addresses.peer.clone(),
        client: addresses.client.clone(),
        http: addresses.http.clone(),
    }
}

/// Converts a member from protobuf.
pub fn member_from_proto(member: proto::Member) -> (u64, NodeAddresses) {
    (
        member.node,
        NodeAddresses {
            peer: member.peer,
            client: member.client,
            http: member.http,
        },
    )
}

/// Converts a membership to protobuf.
pub fn membership_to_proto(membership: &Membership) -> proto::Membership {
    proto::Membership {
        configs: membership
            .get_joint_config()
            .iter()
            .map(|voters| proto::Voters {
                nodes: voters.iter().copied().collect(),
            })
            .collect(),
        members: membership
            .nodes()
            .map(|(&node, addresses)| member_to_proto(node, addresses))
            .collect(),
    }
}

/// Converts a membership from protobuf.
pub fn membership_from_proto(membership: proto::Membership) -> Result<Membership, WireError> {
    let configs: Vec<BTreeSet<u64>> = membership
        .configs
        .into_iter()
        .map(|voters| voters.nodes.into_iter().collect())
        .collect();
    let nodes: BTreeMap<u64, NodeAddresses> = membership.members.into_iter().map(member_from_proto).collect();
    if configs.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    Membership::new(configs, nodes).map_err(|_| missing_field_error("membership"))
}

/// Encodes a membership and the ID of its log entry for a metadata row.
pub fn encode_stored_membership(stored: &StoredMembership) -> Vec<u8> {
    proto::StoredMembership {
        log_id: optional_log_id_to_proto(stored.log_id().as_ref()),
        membership: Some(membership_to_proto(stored.membership())),
    }
    .encode_to_vec()
}

/// Decodes the output of [`encode_stored_membership`].
pub fn decode_stored_membership(bytes: Bytes) -> Result<StoredMembership, WireError> {
    let stored =
        proto::StoredMembership::decode(bytes).map_err(|_| missing_field_error("stored membership"))?;
    let membership = membership_from_proto(stored.membership.ok_or(missing_field_error("membership"))?)?;
    Ok(StoredMembership::new(
        optional_log_id_from_proto(stored.log_id),
        membership,
    ))
}

/// Encodes a log ID for a metadata row or a log record.
pub fn encode_log_id(id: &LogId) -> Vec<u8> {
    log_id_to_proto(id).encode_to_vec()
}

/// Decodes the output of [`encode_log_id`].
pub fn decode_log_id(bytes: Bytes) -> Result<LogId, WireError> {
    proto::LogId::decode(bytes)
        .map(log_id_from_proto)
        .map_err(|_| missing_field_error("log id"))
}

/// Encodes a vote for a log record.
pub fn encode_vote(vote: &Vote) -> Vec<u8> {
    vote_to_proto(vote).encode_to_vec()
}

/// Decodes the output of [`encode_vote`].
pub fn decode_vote(bytes: Bytes) -> Result<Vote, WireError> {
    proto::Vote::decode(bytes)
        .map(vote_from_proto)
        .map_err(|_| missing_field_error("vote"))
}

/// Encodes a membership for the log record of a membership entry.
pub fn encode_membership(membership: &Membership) -> Vec<u8> {
    membership_to_proto(membership).encode_to_vec()
}

/// Decodes the output of [`encode_membership`].
pub fn decode_membership(bytes: Bytes) -> Result<Membership, WireError> {
    membership_from_proto(proto::Membership::decode(bytes).map_err(|_| missing_field_error("membership"))?)
}

/// Converts an entry to protobuf. The bytes of its batches are shared, not copied.
pub fn entry_to_proto(entry: &LogEntry) -> proto::Entry {
    let payload = match &entry.payload {
        EntryPayload::Blank => proto::entry::Payload::Blank(proto::Blank {}),
        EntryPayload::Normal(EntryBytes(bytes)) => proto::entry::Payload::Batches(bytes.clone()),
        EntryPayload::Membership(membership) => {
            proto::entry::Payload::Membership(membership_to_proto(membership))
        }
    };
    proto::Entry {
        log_id: Some(log_id_to_proto(&entry.log_id)),
        payload: Some(payload),
    }
}

/// Converts an entry from protobuf.
pub fn entry_from_proto(entry: proto::Entry) -> Result<LogEntry, WireError> {
    let payload: LogPayload = match entry.payload.ok_or(missing_field_error("entry payload"))? {
        proto::entry::Payload::Blank(proto::Blank {}) => EntryPayload::Blank,
        proto::entry::Payload::Batches(bytes) => EntryPayload::Normal(EntryBytes(bytes)),
        proto::entry::Payload::Membership(membership) => {
            EntryPayload::Membership(membership_from_proto(membership)?)
        }
    };
    Ok(LogEntry {
        log_id: log_id_from_proto(entry.log_id.ok_or(missing_field_error("entry log id"))?),
        payload,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_id_at(index: u64) -> LogId {
        LogId {
            leader_id: LeaderId { term: 7, node_id: 2 },
            index,
        }
    }

    fn membership() -> Membership {
        let node = |name: &str| NodeAddresses {
            peer: format!("{name}:1"),
            client: format!("{name}:2"),
            http: format!("{name}:3"),
        };
        Membership::new(
            vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])],
            BTreeMap::from([(1, node("a")), (2, node("b")), (3, node("c")), (4, node("d"))]),
        )
        .unwrap()
    }

    #[test]
    fn all_entry_kinds_round_trip() {
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Normal(EntryBytes(Bytes::from_static(b"any bytes"))),
            EntryPayload::Membership(membership()),
        ];
        for payload in payloads {
            let entry = LogEntry {
                log_id: log_id_at(12),
                payload,
            };

            let bytes = entry_to_proto(&entry).encode_to_vec();
            let decoded = entry_from_proto(proto::Entry::decode(Bytes::from(bytes)).unwrap()).unwrap();

            assert_eq!(decoded, entry);
        }
    }

    #[test]
    fn stored_membership_round_trips_even_if_empty() {
        for stored in [
            StoredMembership::default(),
            StoredMembership::new(Some(log_id_at(3)), membership()),
        ] {
            let bytes = Bytes::from(encode_stored_membership(&stored));

            assert_eq!(decode_stored_membership(bytes), Ok(stored));
        }
    }

    #[test]
    fn missing_fields_return_errors() {
        assert!(entry_from_proto(proto::Entry::default()).is_err());
        assert!(
            membership_from_proto(proto::Membership {
                configs: vec![proto::Voters { nodes: vec![1] }],
                members: Vec::new(),
            })
            .is_err()
        );
    }
}
