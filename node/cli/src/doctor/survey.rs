//! Collects the cluster's status from all nodes in `--server`.

use std::time::Duration;

use pushrail_api::member_health::broken_links;
use pushrail_api::v1::ClusterStatusResponse;
use pushrail_api::{Client, ClientError};

use crate::cluster::fetch::fetch_all_statuses;
use crate::error::CliError;

/// The links of a node that has just started or stopped can look broken for this long.
const LINKS_SETTLE: Duration = Duration::from_secs(3);

/// Returns the best status, and the status from each node that responded.
pub(super) async fn survey(
    client: &Client,
) -> Result<(ClusterStatusResponse, Vec<ClusterStatusResponse>), CliError> {
    let mut result = fetch_all_statuses(client).await;
    if result
        .as_ref()
        .is_ok_and(|(status, _)| !broken_links(&status.members).is_empty())
    {
        tokio::time::sleep(LINKS_SETTLE).await;
        result = fetch_all_statuses(client).await;
    }
    result.map_err(|error| explain_failure(&error))
}

fn explain_failure(error: &ClientError) -> CliError {
    // A TLS error already comes with more specific advice.
    let is_tls =
        matches!(error, ClientError::Unreachable { tried } if tried.iter().any(|entry| entry.tls.is_some()));
    let error = CliError::from_client_error("examine the cluster", error);
    if is_tls || !error.is_transient() {
        return error;
    }
    error.with_advice(
        "list all nodes in --server, and make sure that a majority of them is running. Without a leader, the only \
         API key that works is the one in auth.bootstrap_key_file, but each node's /readyz and /metrics still show \
         its faults. `pushrail doctor --data-dir DIR` shows why a node does not start",
    )
}
