//! Raises the cluster's data format when all members support the next one.

use pushrail_api::v1::RaiseFormatResponse;
use pushrail_machine::command::{Command, RaiseFormat};
use pushrail_machine::query;
use pushrail_model::format;
use pushrail_model::response::Response;
use pushrail_raft::config::LEASE_DURATION;
use pushrail_raft::error::IneligibleMember;
use pushrail_raft::status::MemberStatus;
use tokio::time::Instant;

use crate::operations::Operations;
use crate::operations::error::ApiError;
use crate::operations::settings::ANSWER_WITHIN;

/// Raises the cluster's data format to the newest version that all members support.
pub(super) async fn raise(operations: &Operations) -> Result<RaiseFormatResponse, ApiError> {
    let replica = operations.replica();
    let view = replica.view();
    if query::cluster(&view)?.is_none() {
        return Err(ApiError::NotFormed);
    }
    let present = query::format(&view)?;
    if present >= format::NEWEST {
        return Ok(answer(present, view.token().to_string()));
    }
    let members = replica.cluster_status().await?.members;
    let outdated: Vec<IneligibleMember> = members
        .iter()
        .filter_map(|member| outdated(member, present))
        .collect();
    if !outdated.is_empty() {
        return Err(ApiError::MembersOutdated(outdated));
    }
    let readable = members.iter().filter_map(newest);
    let format = readable.min().unwrap_or(present).min(format::NEWEST);
    let proposed = replica
        .propose(Command::RaiseFormat(RaiseFormat { format }))
        .await?;
    let Response::Done = proposed.response else {
        return Err(ApiError::unexpected(&proposed.response));
    };
    tracing::info!(format, "data format raised");
    // Each node checks requests against its own copy of the format, so wait until they all have the new one. The format
    // is raised even if a node is late.
    let deadline = Instant::now() + ANSWER_WITHIN;
    operations.fence_everywhere(proposed.index, deadline).await.ok();
    Ok(answer(format, proposed.token.to_string()))
}

/// Returns the newest data format that a member supports, or `None` if the member has not reported recently.
fn newest(member: &MemberStatus) -> Option<u32> {
    let (report, ago) = member.report.as_ref()?;
    (*ago < LEASE_DURATION).then_some(report.format)
}

/// Returns why a member prevents the data format from being raised, or `None` if it supports a newer format.
fn outdated(member: &MemberStatus, present: u32) -> Option<IneligibleMember> {
    let why = match newest(member) {
        Some(newest) if newest > present => return None,
        Some(newest) => format!("only supports data formats up to {newest}: upgrade it"),
        None => "is not responding: start it".to_owned(),
    };
    Some(IneligibleMember {
        node: member.node,
        address: member.addresses.peer.clone(),
        reason: why,
    })
}

fn answer(format: u32, token: String) -> RaiseFormatResponse {
    RaiseFormatResponse { format, token }
}
