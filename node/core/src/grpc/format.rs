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

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::settings::CALL_TIMEOUT;

/// Raises the cluster's data format to the newest version that all members support.
pub(super) async fn raise_data_format(operations: &ApiOperations) -> Result<RaiseFormatResponse, ApiError> {
    let replica = operations.replica();
    let view = replica.view();
    if query::cluster_identity(&view)?.is_none() {
        return Err(ApiError::NotFormed);
    }
    let current = query::data_format(&view)?;
    if current >= format::NEWEST {
        return Ok(build_response(current, view.consistency_token().to_string()));
    }
    let members = replica.cluster_status().await?.members;
    let outdated: Vec<IneligibleMember> = members
        .iter()
        .filter_map(|member| upgrade_blocker(member, current))
        .collect();
    if !outdated.is_empty() {
        return Err(ApiError::MembersOutdated(outdated));
    }
    let readable = members.iter().filter_map(newest_supported_format);
    let format = readable.min().unwrap_or(current).min(format::NEWEST);
    let proposed = replica
        .propose(Command::RaiseFormat(RaiseFormat { format }))
        .await?;
    let Response::Done = proposed.response else {
        return Err(ApiError::from_unexpected_response(&proposed.response));
    };
    tracing::info!(format, "data format raised");
    // Each node checks requests against its own copy of the format, so wait until they all have the new one. The format
    // is raised even if a node is late.
    let deadline = Instant::now() + CALL_TIMEOUT;
    operations
        .await_applied_on_all_nodes(proposed.index, deadline)
        .await
        .ok();
    Ok(build_response(format, proposed.token.to_string()))
}

/// Returns the newest data format that a member supports, or `None` if the member has not reported recently.
fn newest_supported_format(member: &MemberStatus) -> Option<u32> {
    let (report, ago) = member.report.as_ref()?;
    (*ago < LEASE_DURATION).then_some(report.format)
}

/// Returns why a member prevents the data format from being raised, or `None` if it supports a newer format.
fn upgrade_blocker(member: &MemberStatus, current: u32) -> Option<IneligibleMember> {
    let reason = match newest_supported_format(member) {
        Some(newest) if newest > current => return None,
        Some(newest) => format!("only supports data formats up to {newest}: upgrade it"),
        None => "is not responding: start it".to_owned(),
    };
    Some(IneligibleMember {
        node: member.node,
        address: member.addresses.peer.clone(),
        reason,
    })
}

fn build_response(format: u32, token: String) -> RaiseFormatResponse {
    RaiseFormatResponse { format, token }
}
