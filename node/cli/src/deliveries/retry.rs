//! `pushrail deliveries retry`: immediately sends deliveries that are waiting for a retry.

use clap::{ArgGroup, Args};
use pushrail_api::v1::{RetryAllDeliveriesRequest, StartDeadLetterJobResponse};
use pushrail_model::limits;

use crate::connection_args::{RequestIdFlag, TenantFlag, parse_non_empty, range_parser};
use crate::dlq::{by_id, jobs};
use crate::error::CliError;
use crate::session::Session;

/// The deliveries to retry.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).args(["deliveries", "all"])))]
pub(crate) struct RetryArgs {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Delivery IDs (dlv_…), or - to read them from stdin, one per line. `deliveries list --all -o name` prints IDs in
    /// this form
    #[arg(value_name = "DELIVERY", value_parser = parse_non_empty)]
    deliveries: Vec<String>,
    /// Retry all of a destination's deliveries that are waiting for a retry, in a background job
    #[arg(long, requires = "destination")]
    all: bool,
    /// ID of the destination. Requires --all
    #[arg(long, value_parser = parse_non_empty, requires = "all", conflicts_with = "deliveries")]
    destination: Option<String>,
    /// Maximum number of events per second [default: as fast as the destination allows]
    #[arg(
        long,
        value_name = "EVENTS",
        requires = "all",
        conflicts_with = "deliveries",
        value_parser = range_parser(1, limits::JOB_RATE_MAX)
    )]
    rate_limit: Option<u32>,
    /// Wait until each delivery has been attempted, and exit with an error unless all of them succeeded
    #[arg(long, requires = "all", conflicts_with = "deliveries")]
    wait: bool,
    #[command(flatten)]
    request: RequestIdFlag,
}

pub(super) async fn run(session: &Session, retry: RetryArgs) -> Result<(), CliError> {
    let tenant = retry.tenant.tenant;
    if !retry.all {
        return by_id::retry(session, &tenant, retry.deliveries, &retry.request).await;
    }
    let destination = retry.destination.unwrap_or_default();
    let action = || format!("retry the deliveries to {destination}");
    let send = |request_id| {
        session.client.retry_all_deliveries(RetryAllDeliveriesRequest {
            tenant: tenant.clone(),
            destination: destination.clone(),
            rate_limit: retry.rate_limit.unwrap_or_default(),
            request_id,
        })
    };
    let response = session.send_write_request(action, &retry.request, send).await?;
    let started = StartDeadLetterJobResponse {
        job: response.job,
        token: response.token,
    };
    jobs::report_started_job(session, started, retry.wait).await
}
