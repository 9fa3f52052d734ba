//! `pushrail deliveries replay`: replays the events of a time range, or only counts them.

use clap::Args;
use pushrail_api::v1::{CountReplayRequest, ReplayDeliveriesRequest, StartDeadLetterJobResponse};
use pushrail_model::limits;

use crate::connection_args::{RequestId, TenantFlag, number, text};
use crate::count;
use crate::dlq::jobs;
use crate::error::CliError;
use crate::filter_args::moment;
use crate::session::Session;

/// The events.
#[derive(Debug, Args)]
pub(crate) struct Replay {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only to this destination [default: to all that are neither paused nor disabled, one after the other]
    #[arg(long, value_parser = text)]
    destination: Option<String>,
    /// Events accepted at or after this time, such as 2026-11-24 10:00, 08:26 (today), yesterday, or 2h (ago); local
    /// time, or UTC with --utc
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: String,
    /// Events accepted before this time, in the same forms [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Only what failed for good, not what was delivered
    #[arg(long)]
    failed: bool,
    /// Run the destination's present transform, instead of sending the same payload again
    #[arg(long)]
    retransform: bool,
    /// Count the events and show when they were accepted; send nothing
    #[arg(long, conflicts_with_all = ["wait", "request_id"])]
    dry_run: bool,
    /// Largest number of events a second
    #[arg(long, value_name = "EVENTS", default_value_t = limits::REPLAY_RATE_DEFAULT, value_parser = number(1, limits::JOB_RATE_MAX))]
    rate_limit: u32,
    /// Wait for the job and report its progress
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    request: RequestId,
}

pub(super) async fn run(session: &Session, replay: Replay) -> Result<(), CliError> {
    let since = Some(moment(session, "--since", &replay.since)?);
    let until = replay.until.as_deref();
    let until = until.map(|until| moment(session, "--until", until)).transpose()?;
    let tenant = replay.tenant.tenant;
    let destination = replay.destination.unwrap_or_default();
    if replay.dry_run {
        let request = CountReplayRequest {
            tenant,
            destination,
            since,
            until,
            failed_only: replay.failed,
            retransform: replay.retransform,
            ..CountReplayRequest::default()
        };
        return count::deliveries(session, request, replay.rate_limit).await;
    }
    let tried = || format!("replay events of {tenant}");
    let ask = |request_id| {
        session.client.replay_deliveries(ReplayDeliveriesRequest {
            tenant: tenant.clone(),
            destination: destination.clone(),
            since,
            until,
            failed_only: replay.failed,
            retransform: replay.retransform,
            rate_limit: replay.rate_limit,
            request_id,
        })
    };
    let answer = session.change(tried, &replay.request, ask).await?;
    let started = StartDeadLetterJobResponse {
        job: answer.job,
        token: answer.token,
    };
    jobs::started(session, started, replay.wait).await
}
