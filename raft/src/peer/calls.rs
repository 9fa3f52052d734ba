//! Converts the Raft core's requests and responses to and from protobuf: appends, votes and leadership transfers.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use crate::types::{TypeConfig, Vote};
use crate::wire::{
    WireError, entry_from_proto, entry_to_proto, log_id_from_proto, log_id_to_proto, missing_field_error,
    optional_log_id_from_proto, optional_log_id_to_proto, proto, vote_from_proto, vote_to_proto,
};

/// Converts an append request to protobuf. `sequence` is the sequence number of a heartbeat, or 0 for any other
/// request.
pub(crate) fn append_request_to_proto(
    request: &AppendEntriesRequest<TypeConfig>,
    sequence: u64,
) -> proto::AppendRequest {
    proto::AppendRequest {
        vote: Some(vote_to_proto(&request.vote)),
        previous: optional_log_id_to_proto(request.prev_log_id.as_ref()),
        entries: request.entries.iter().map(entry_to_proto).collect(),
        committed: optional_log_id_to_proto(request.leader_commit.as_ref()),
        sequence,
        previous_sum: None,
    }
}

/// Converts an append request from protobuf.
pub(crate) fn append_request_from_proto(
    request: proto::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, WireError> {
    Ok(AppendEntriesRequest {
        vote: vote_from_proto(request.vote.ok_or(missing_field_error("append vote"))?),
        prev_log_id: optional_log_id_from_proto(request.previous),
        entries: request
            .entries
            .into_iter()
            .map(entry_from_proto)
            .collect::<Result<_, _>>()?,
        leader_commit: optional_log_id_from_proto(request.committed),
    })
}

/// Converts an append result to protobuf.
pub(crate) fn append_result_to_proto(
    result: &AppendResult<TypeConfig>,
    sequence: u64,
) -> proto::AppendResponse {
    use proto::append_response::Outcome;
    let outcome = match result {
        Ok(matched) => Outcome::Matched(proto::Matched {
            log_id: optional_log_id_to_proto(matched.as_ref()),
        }),
        Err(AppendError::Conflict { log_id, .. }) => Outcome::Conflict(log_id_to_proto(log_id)),
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_proto(vote)),
    };
    proto::AppendResponse {
        sequence,
        outcome: Some(outcome),
    }
}

/// Converts an append result from protobuf.
pub(crate) fn append_result_from_proto(
    response: proto::AppendResponse,
) -> Result<AppendResult<TypeConfig>, WireError> {
    use proto::append_response::Outcome;
    Ok(
        match response.outcome.ok_or(missing_field_error("append outcome"))? {
            Outcome::Matched(matched) => Ok(optional_log_id_from_proto(matched.log_id)),
            Outcome::Conflict(id) => Err(AppendError::Conflict {
                log_id: log_id_from_proto(id),
                hint: None,
            }),
            Outcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_proto(vote))),
        },
    )
}

/// Converts a vote request to protobuf.
pub(crate) fn vote_request_to_proto(request: &VoteRequest<TypeConfig>) -> proto::VoteRequest {
    proto::VoteRequest {
        vote: Some(vote_to_proto(&request.vote)),
        last: optional_log_id_to_proto(request.last_log_id.as_ref()),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        leadership_transfer_from: request.leadership_transfer_from.as_ref().map(vote_to_proto),
    }
}

/// Converts a vote request from protobuf. `own_vote` is the vote of this node.
///
/// Older versions do not say which leader asked for a transfer. It is taken to be this node's leader if the candidate
/// requests votes for the next term, so that a delayed request cannot replace a later leader.
pub(crate) fn vote_request_from_proto(
    request: proto::VoteRequest,
    own_vote: Vote,
) -> Result<VoteRequest<TypeConfig>, WireError> {
    let vote = vote_from_proto(request.vote.ok_or(missing_field_error("vote request"))?);
    let is_next_term = own_vote.leader_id.term.checked_add(1) == Some(vote.leader_id.term);
    let implied = (request.leadership_transfer && own_vote.committed && is_next_term).then_some(own_vote);
    Ok(VoteRequest {
        vote,
        last_log_id: optional_log_id_from_proto(request.last),
        leadership_transfer_from: request.leadership_transfer_from.map(vote_from_proto).or(implied),
    })
}

/// Converts a vote response to protobuf.
pub(crate) fn vote_response_to_proto(response: &VoteResponse<TypeConfig>) -> proto::VoteResponse {
    proto::VoteResponse {
        vote: Some(vote_to_proto(&response.vote)),
        granted: response.vote_granted,
        last: optional_log_id_to_proto(response.last_log_id.as_ref()),
    }
}

/// Converts a vote response from protobuf.
pub(crate) fn vote_response_from_proto(
    response: proto::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, WireError> {
    Ok(VoteResponse {
        vote: vote_from_proto(response.vote.ok_or(missing_field_error("vote response"))?),
        vote_granted: response.granted,
        last_log_id: optional_log_id_from_proto(response.last),
    })
}

/// Converts a leadership transfer request to protobuf.
pub(crate) fn transfer_request_to_proto(
    request: &TransferLeaderRequest<TypeConfig>,
) -> proto::TransferLeaderRequest {
    proto::TransferLeaderRequest {
        from: Some(vote_to_proto(request.from_leader())),
        to: *request.to_node_id(),
        last: optional_log_id_to_proto(request.last_log_id()),
    }
}

/// Converts a leadership transfer request from protobuf.
pub(crate) fn transfer_request_from_proto(
    request: proto::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, WireError> {
    Ok(TransferLeaderRequest::new(
        vote_from_proto(request.from.ok_or(missing_field_error("transfer vote"))?),
        request.to,
        optional_log_id_from_proto(request.last),
    ))
}

/// Converts a leadership transfer response to protobuf.
pub(crate) fn transfer_response_to_proto(
    response: &TransferLeaderResponse<TypeConfig>,
) -> proto::TransferLeaderResponse {
    use proto::transfer_leader_response::Refusal;
    let rejection = match response {
        Ok(()) => None,
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            Some(Refusal::VoteChanged(proto::VoteChanged {
                expected: Some(vote_to_proto(expected)),
                actual: Some(vote_to_proto(actual)),
            }))
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            Some(Refusal::LogNotFlushed(proto::LogNotFlushed {
                expected: optional_log_id_to_proto(expected.as_ref()),
                actual: optional_log_id_to_proto(actual.as_ref()),
            }))
        }
    };
    proto::TransferLeaderResponse { refusal: rejection }
}

/// Converts a leadership transfer response from protobuf.
pub(crate) fn transfer_response_from_proto(
    response: proto::TransferLeaderResponse,
) -> Result<TransferLeaderResponse<TypeConfig>, WireError> {
    use proto::transfer_leader_response::Refusal;
    Ok(match response.refusal {
        None => Ok(()),
        Some(Refusal::VoteChanged(votes)) => Err(TransferLeaderError::VoteChanged {
            expected: vote_from_proto(votes.expected.ok_or(missing_field_error("expected vote"))?),
            actual: vote_from_proto(votes.actual.ok_or(missing_field_error("actual vote"))?),
        }),
        Some(Refusal::LogNotFlushed(ids)) => Err(TransferLeaderError::LogNotFlushed {
            expected: optional_log_id_from_proto(ids.expected),
            actual: optional_log_id_from_proto(ids.actual),
        }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, LogId};

    #[test]
    fn append_distinguishes_none_from_index_zero() {
        let first = LogId {
            leader_id: LeaderId { term: 7, node_id: 2 },
            index: 0,
        };
        let request = AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(7, 2),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: Some(first),
        };

        let decoded = append_request_from_proto(append_request_to_proto(&request, 5)).unwrap();

        assert_eq!(decoded.prev_log_id, None);
        assert_eq!(decoded.leader_commit, Some(first));
        assert_eq!(decoded.vote, request.vote);
    }

    #[test]
    fn transfer_flag_alone_counts_only_in_next_term() {
        let leader = Vote::new_committed(7, 2);
        let sender_of = |term, own_vote| {
            let request = proto::VoteRequest {
                vote: Some(vote_to_proto(&Vote::new(term, 3))),
                leadership_transfer: true,
                ..Default::default()
            };
            vote_request_from_proto(request, own_vote)
                .unwrap()
                .leadership_transfer_from
        };

        assert_eq!(sender_of(8, leader), Some(leader));
        assert_eq!(sender_of(7, leader), None);
        assert_eq!(sender_of(9, leader), None);
        assert_eq!(sender_of(8, Vote::new(7, 2)), None);
    }

    #[test]
    fn missing_fields_return_errors() {
        assert!(append_request_from_proto(proto::AppendRequest::default()).is_err());
        assert!(append_result_from_proto(proto::AppendResponse::default()).is_err());
        assert!(vote_request_from_proto(proto::VoteRequest::default(), Vote::new(0, 0)).is_err());
    }
}
