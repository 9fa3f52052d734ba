//! Changes settings. Each operation validates the request (using the destination type's adapter where relevant),
//! proposes a command and reads back the result. Each type of object has its own file.

pub(crate) mod api_keys;
mod credentials;
mod destination_fields;
pub(crate) mod destinations;
mod lookup;
pub(crate) mod namesakes;
pub(crate) mod redirects;
pub(crate) mod retries;
pub(crate) mod rotation;
pub(crate) mod routes;
pub(crate) mod tenants;
pub(crate) mod validator;

use std::time::Duration;

use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_model::change::Actor;
use pushrail_model::response::Response;
use pushrail_raft::replica::Proposed;
use tokio::time::Instant;

use crate::operations::Operations;
use crate::operations::error::{ApiError, applied_but};
use crate::operations::query::check_format;

/// Time for a whole call: proposal, fence and reading back.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_millis(4_800);
/// How long a change waits for the nodes that deliver: a little more than a lease and its margin.
const FENCE_WITHIN: Duration = Duration::from_millis(2_800);

/// The part of a call's time that is reserved for reading back the result.
const READ_BACK: Duration = Duration::from_millis(200);

/// A request to remove an object, not yet validated.
#[derive(Debug, Default)]
pub(crate) struct Removal {
    pub(crate) tenant: String,
    /// The destination or route; empty for the tenant itself.
    pub(crate) object: String,
    pub(crate) version: u64,
    pub(crate) request_id: String,
    pub(crate) actor: Actor,
}

impl Operations {
    /// Proposes a command; returns by `deadline`. Fails if there is no cluster yet.
    pub(crate) async fn propose(&self, command: Command, deadline: Instant) -> Result<Proposed, ApiError> {
        self.propose_together(command, Vec::new(), deadline).await
    }

    /// Proposes further commands in the same log entry, and returns the response to the first.
    async fn propose_together(
        &self,
        command: Command,
        followers: Vec<Command>,
        deadline: Instant,
    ) -> Result<Proposed, ApiError> {
        let view = self.replica().view();
        if query::cluster(&view)?.is_none() {
            return Err(ApiError::NotFormed);
        }
        for command in followers.iter().chain([&command]) {
            check_format(command, &view)?;
        }
        Ok(Box::pin(self.replica().propose_together(command, followers, deadline)).await?)
    }

    /// Waits until every new attempt, on any node, uses this change of a destination.
    async fn fence(&self, proposed: &Proposed, deadline: Instant) -> Result<(), ApiError> {
        let Response::Destination { shard, .. } = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        // Little time is left for reading back, but usually this node has applied the change by then.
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

/// Converts the error of reading back a change that was applied. It must never say *not accepted*.
fn read_back(error: ApiError, what: &'static str) -> ApiError {
    if let ApiError::NotFound { .. } = error {
        return ApiError::Removed { what };
    }
    applied_but(error)
}
