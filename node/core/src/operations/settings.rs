//! Changes settings. Each operation validates the request (using the destination type's adapter where relevant),
//! proposes a command and reads back the result. Each type of object has its own file.

pub(crate) mod api_keys;
pub(crate) mod console_update;
mod contacts;
mod credentials;
mod destination_fields;
pub(crate) mod destinations;
pub(crate) mod issuer;
mod lookup;
pub(crate) mod name_reuse;
pub(crate) mod portal;
pub(crate) mod retries;
pub(crate) mod rotation;
pub(crate) mod routes;
mod subjects;
pub(crate) mod tenants;
pub(crate) mod validator;
mod webhook_defaults;

use std::time::Duration;

use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_model::change::Actor;
use pushrail_model::response::Response;
use pushrail_raft::replica::AppliedProposal;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::query::check_format_supports_command;

/// The time limit for a call that changes settings. It covers the proposal, the wait for the delivering nodes to apply
/// it, and reading back the result.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_millis(4_800);
/// How long a change waits for the delivering nodes to confirm it. This is slightly longer than a lease plus the
/// lease's safety margin.
const FENCE_TIMEOUT: Duration = Duration::from_millis(2_800);

/// The part of a call's time that is reserved for reading back the result.
const READ_BACK_RESERVE: Duration = Duration::from_millis(200);

/// A request to remove an object, not yet validated.
#[derive(Debug, Default)]
pub(crate) struct DeleteRequest {
    pub(crate) tenant: String,
    /// The id of the destination or route to remove.
    pub(crate) object: String,
    pub(crate) version: u64,
    pub(crate) request_id: String,
    pub(crate) actor: Actor,
}

impl ApiOperations {
    /// Proposes a command; returns by `deadline`. Fails if there is no cluster yet.
    pub(crate) async fn propose(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<AppliedProposal, ApiError> {
        self.propose_in_one_entry(command, Vec::new(), deadline).await
    }

    /// Proposes `command` and `extra_commands` in the same log entry, and returns the response to `command`.
    async fn propose_in_one_entry(
        &self,
        command: Command,
        extra_commands: Vec<Command>,
        deadline: Instant,
    ) -> Result<AppliedProposal, ApiError> {
        let view = self.replica().view();
        if query::cluster_identity(&view)?.is_none() {
            return Err(ApiError::NotFormed);
        }
        for command in extra_commands.iter().chain([&command]) {
            check_format_supports_command(command, &view)?;
        }
        Ok(Box::pin(
            self.replica()
                .propose_in_same_entry(command, extra_commands, deadline),
        )
        .await?)
    }

    /// Waits until the change to a destination is in effect, so that no node starts an attempt with the previous
    /// settings.
    async fn await_fence(&self, proposed: &AppliedProposal, deadline: Instant) -> Result<(), ApiError> {
        let Response::Destination { shard, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        // Reserve only a little time for reading back the result, because this node has usually applied the change by
        // then.
        let remaining = deadline.saturating_duration_since(Instant::now());
        let remaining = remaining - READ_BACK_RESERVE.min(remaining / 2);
        let time_limit = remaining.min(FENCE_TIMEOUT);
        let fence = self.replica().await_fence(shard, proposed.index, time_limit);
        fence.await.map_err(|error| ApiError::FencePending {
            reason: error.to_string(),
        })
    }
}

pub(in crate::operations) fn deleted_after_change_error() -> ApiError {
    ApiError::ReadBackFailed {
        reason: "the object has since been deleted".to_owned(),
    }
}

/// Converts an error from reading back a change that was applied. The result must never tell the caller that the change
/// was not accepted.
fn map_read_back_error(error: ApiError, resource: &'static str) -> ApiError {
    if let ApiError::NotFound { .. } = error {
        return ApiError::Removed { resource };
    }
    read_back_error(error)
}
