//! Changes settings. Each operation validates the request (using the destination type's adapter where relevant),
//! proposes a command and reads back the result. Each type of object has its own file.

pub(crate) mod api_keys;
mod credentials;
mod destination_fields;
pub(crate) mod destinations;
pub(crate) mod issuer;
mod lookup;
pub(crate) mod namesakes;
pub(crate) mod portal;
pub(crate) mod redirects;
pub(crate) mod retries;
pub(crate) mod rotation;
pub(crate) mod routes;
mod subjects;
pub(crate) mod tenants;
pub(crate) mod validator;

use std::time::Duration;

use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_model::change::Actor;
use pushrail_model::response::Response;
use pushrail_raft::replica::AppliedProposal;
use tokio::time::Instant;

use crate::operations::Operations;
use crate::operations::error::{ApiError, applied_but};
use crate::operations::query::check_format;

/// The time limit for a call that changes settings. It covers the proposal, the wait for the delivering nodes to apply
/// it, and reading back the result.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_millis(4_800);
/// How long a change waits for the delivering nodes to confirm it. This is slightly longer than a lease plus the
/// lease's safety margin.
const FENCE_WITHIN: Duration = Duration::from_millis(2_800);

/// The part of a call's time that is reserved for reading back the result.
const READ_BACK: Duration = Duration::from_millis(200);

/// A request to remove an object, not yet validated.
#[derive(Debug, Default)]
pub(crate) struct Removal {
    pub(crate) tenant: String,
    /// The id of the destination or route to remove.
    pub(crate) object: String,
    pub(crate) version: u64,
    pub(crate) request_id: String,
    pub(crate) actor: Actor,
}

impl Operations {
    /// Proposes a command; returns by `deadline`. Fails if there is no cluster yet.
    pub(crate) async fn propose(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<AppliedProposal, ApiError> {
        self.propose_together(command, Vec::new(), deadline).await
    }

    /// Proposes `command` and `followers` in the same log entry, and returns the response to `command`.
    async fn propose_together(
        &self,
        command: Command,
        followers: Vec<Command>,
        deadline: Instant,
    ) -> Result<AppliedProposal, ApiError> {
        let view = self.replica().view();
        if query::cluster(&view)?.is_none() {
            return Err(ApiError::NotFormed);
        }
        for command in followers.iter().chain([&command]) {
            check_format(command, &view)?;
        }
        Ok(Box::pin(self.replica().propose_together(command, followers, deadline)).await?)
    }

    /// Waits until the change to a destination is in effect, so that no node starts an attempt with the previous
    /// settings.
    async fn fence(&self, proposed: &AppliedProposal, deadline: Instant) -> Result<(), ApiError> {
        let Response::Destination { shard, .. } = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        // Reserve only a little time for reading back the result, because this node has usually applied the change by
        // then.
        let left = deadline.saturating_duration_since(Instant::now());
        let left = left - READ_BACK.min(left / 2);
        let within = left.min(FENCE_WITHIN);
        let fence = self.replica().await_fence(shard, proposed.index, within);
        fence.await.map_err(|error| ApiError::FencePending {
            why: error.to_string(),
        })
    }
}

pub(in crate::operations) fn removed_since() -> ApiError {
    ApiError::ReadBackFailed {
        why: "the object has since been deleted".to_owned(),
    }
}

/// Converts an error from reading back a change that was applied. The result must never tell the caller that the change
/// was not accepted.
fn read_back(error: ApiError, what: &'static str) -> ApiError {
    if let ApiError::NotFound { .. } = error {
        return ApiError::Removed { what };
    }
    applied_but(error)
}
