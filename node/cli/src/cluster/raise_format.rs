//! `pushrail cluster raise-format`: finishes an upgrade.

use pushrail_api::v1::{ClusterStatusResponse, RaiseFormatRequest};
use pushrail_model::format::NEWEST;
use serde_json::json;
use tonic::Status;

use crate::cluster::fetch::fetch_status;
use crate::error::CliError;
use crate::resource::token_log_index;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_pairs;

pub(super) async fn run(session: &Session) -> Result<(), CliError> {
    let action = || "raise the cluster's data format".to_owned();
    let before = fetch_status(&session.client).await.with_action(action)?;
    let response = session.client.raise_format(RaiseFormatRequest {}).await;
    let response = response.with_action(action)?;
    // A node that has not been upgraded knows no newer format, so it reports success without changing anything.
    let blockers = upgrade_blockers(&before);
    if response.format == before.format && !blockers.is_empty() {
        let message = format!(
            "the format is still {}, because not all nodes support a newer one",
            response.format
        );
        let error = CliError::from_status(action(), &Status::failed_precondition(message));
        return Err(error.with_notes(blockers.into_iter()));
    }
    session.print_output(&CommandOutput {
        text: format_pairs(&[("format", response.format.to_string())]),
        json: json!({ "format": response.format, "token": response.token, "token_index": token_log_index(&response.token) }),
        names: vec![response.format.to_string()],
    })
}

/// Describes each member that holds back an upgrade. A member that has not reported its format may run any version.
fn upgrade_blockers(status: &ClusterStatusResponse) -> Vec<String> {
    let current = status.format;
    let is_upgrading = status.members.iter().any(|member| member.format > current);
    let blockers = status.members.iter().filter_map(|member| {
        let node = member.node_id();
        match member.format {
            0 if is_upgrading || current < NEWEST => Some(format!(
                "node {node} has not reported to a leader: make sure that it is running"
            )),
            newest if is_upgrading && newest <= current => Some(format!(
                "node {node} only supports data formats up to {newest}: upgrade it"
            )),
            _ => None,
        }
    });
    blockers.collect()
}
