//! `pushrail deliveries recover`: sends everything that a destination missed during an outage.

use clap::Args;
use pushrail_api::v1::{
    DestinationState, GetDestinationRequest, RecoverDeliveriesRequest, StartDeadLetterJobResponse,
};
use pushrail_model::limits;
use serde_json::json;

use crate::connection_args::{RequestId, TenantFlag, number, text};
use crate::dlq::jobs;
use crate::error::CliError;
use crate::replay_args::Rerun;
use crate::session::{Output, Session, Trying as _};

/// The destination to recover.
#[derive(Debug, Args)]
pub(crate) struct Recover {
    #[command(flatten)]
    tenant: TenantFlag,
    /// ID of the destination. If it was disabled, it is enabled again
    #[arg(long, value_parser = text)]
    destination: String,
    /// Resume the destination if it is paused
    #[arg(long)]
    resume: bool,
    #[command(flatten)]
    rerun: Rerun,
    /// Count the waiting deliveries and the dead letters, without sending anything
    #[arg(long, conflicts_with_all = ["wait", "request_id"])]
    dry_run: bool,
    /// Maximum number of events per second [default: as fast as the destination allows]
    #[arg(long, value_name = "EVENTS", value_parser = number(1, limits::JOB_RATE_MAX))]
    rate_limit: Option<u32>,
    /// Wait until each delivery has been attempted, and exit with an error unless all of them succeeded
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    request: RequestId,
}

pub(super) async fn run(session: &Session, recover: Recover) -> Result<(), CliError> {
    let (tenant, destination) = (&recover.tenant.tenant, &recover.destination);
    if recover.dry_run {
        return count(session, tenant, destination).await;
    }
    let tried = || format!("recover {destination}");
    let ask = |request_id| {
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
    let answer = session.change(tried, &recover.request, ask).await;
    let answer = answer.map_err(|error| match error.wrong().contains("is paused") {
        true => error.helping("the same command with --resume"),
        false => error,
    })?;
    if answer.resumed {
        session.note(&format!("{destination} was resumed"));
    }
    let started = StartDeadLetterJobResponse {
        job: answer.job,
        token: answer.token,
    };
    jobs::started(session, started, recover.wait).await
}

async fn count(session: &Session, tenant: &str, destination: &str) -> Result<(), CliError> {
    let request = GetDestinationRequest {
        tenant: tenant.to_owned(),
        destination: destination.to_owned(),
        consistency: None,
    };
    let answer = session.client.get_destination(request).await;
    let found = answer.trying(|| format!("count the deliveries to {destination}"))?;
    let found = found.destination.unwrap_or_default();
    let counts = found.counts.unwrap_or_default();
    let note = match found.state() {
        DestinationState::Paused => "the destination is paused, so recovering it requires --resume\n",
        DestinationState::Disabled => "the destination is disabled, and recovering it enables it again\n",
        DestinationState::Active | DestinationState::Removed | DestinationState::Unspecified => "",
    };
    session.show(&Output {
        text: format!(
            "waiting       {}\ndead letters  {}\n{note}",
            counts.scheduled, counts.dead
        ),
        json: json!({"count": {"waiting": counts.scheduled, "dead": counts.dead}}),
        names: vec![(counts.scheduled + counts.dead).to_string()],
    })
}
