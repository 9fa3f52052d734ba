//! `pushrail deliveries recover`: sends everything that a destination missed during an outage.

use clap::Args;
use pushrail_api::v1::{
    DestinationState, GetDestinationRequest, RecoverDeliveriesRequest, StartDeadLetterJobResponse,
};
use pushrail_model::limits;
use serde_json::json;

use crate::connection_args::{RequestIdFlag, TenantFlag, parse_non_empty, range_parser};
use crate::dlq::jobs;
use crate::error::CliError;
use crate::replay_args::RerunFlags;
use crate::session::{CommandOutput, ErrorContext as _, Session};

/// The destination to recover.
#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    tenant: TenantFlag,
    /// ID of the destination. If it was disabled, it is enabled again
    #[arg(long, value_parser = parse_non_empty)]
    destination: String,
    /// Resume the destination if it is paused
    #[arg(long)]
    resume: bool,
    #[command(flatten)]
    rerun: RerunFlags,
    /// Count the waiting deliveries and the dead letters, without sending anything
    #[arg(long, conflicts_with_all = ["wait", "request_id"])]
    dry_run: bool,
    /// Maximum number of events per second [default: as fast as the destination allows]
    #[arg(long, value_name = "EVENTS", value_parser = range_parser(1, limits::JOB_RATE_MAX))]
    rate_limit: Option<u32>,
    /// Wait until each delivery has been attempted, and exit with an error unless all of them succeeded
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    request: RequestIdFlag,
}

pub(super) async fn run(session: &Session, recover: RecoverArgs) -> Result<(), CliError> {
    let tenant = &recover.tenant.tenant;
    let destination = &recover.destination;
    if recover.dry_run {
        return count_recoverable(session, tenant, destination).await;
    }
    let action = || format!("recover {destination}");
    let send = |request_id| {
        session.client.recover_deliveries(RecoverDeliveriesRequest {
            tenant: tenant.clone(),
            destination: destination.clone(),
            rate_limit: recover.rate_limit.unwrap_or_default(),
            resume: recover.resume,
            retransform: recover.rerun.retransform,
            refilter: recover.rerun.refilter,
            request_id,
        })
    };
    let response = session.send_write_request(action, &recover.request, send).await;
    let response = response.map_err(|error| {
        if error.message().contains("is paused") {
            error.with_suggested_command("the same command with --resume")
        } else {
            error
        }
    })?;
    if response.resumed {
        session.print_note(&format!("{destination} was resumed"));
    }
    let started = StartDeadLetterJobResponse {
        job: response.job,
        token: response.token,
    };
    jobs::report_started_job(session, started, recover.wait).await
}

async fn count_recoverable(session: &Session, tenant: &str, destination: &str) -> Result<(), CliError> {
    let request = GetDestinationRequest {
        tenant: tenant.to_owned(),
        destination: destination.to_owned(),
        consistency: None,
    };
    let response = session.client.get_destination(request).await;
    let found = response.with_action(|| format!("count the deliveries to {destination}"))?;
    let found = found.destination.unwrap_or_default();
    let counts = found.counts.unwrap_or_default();
    let note = match found.state() {
        DestinationState::Paused => "the destination is paused, so recovering it requires --resume\n",
        DestinationState::Disabled => "the destination is disabled, and recovering it enables it again\n",
        DestinationState::Active | DestinationState::Removed | DestinationState::Unspecified => "",
    };
    session.print_output(&CommandOutput {
        text: format!(
            "waiting       {}\ndead letters  {}\n{note}",
            counts.scheduled, counts.dead
        ),
        json: json!({"count": {"waiting": counts.scheduled, "dead": counts.dead}}),
        names: vec![(counts.scheduled + counts.dead).to_string()],
    })
}
