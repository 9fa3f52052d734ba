//! `pushrail deliveries replay`: replays the events of a time range, or only counts them.

use clap::Args;
use pushrail_api::v1::{CountReplayRequest, ReplayDeliveriesRequest, StartDeadLetterJobResponse};
use pushrail_model::limits;

use crate::connection_args::{RequestIdFlag, TenantFlag, parse_non_empty, range_parser};
use crate::count;
use crate::dlq::jobs;
use crate::error::CliError;
use crate::filter_args::{EventTypeFlag, parse_time_flag};
use crate::node_release::client_for_job;
use crate::replay_args::RerunFlags;
use crate::session::Session;

/// The events to replay.
#[derive(Debug, Args)]
pub(crate) struct ReplayRangeArgs {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Replay only to this destination [default: all that are not paused or disabled, one at a time]
    #[arg(long, value_parser = parse_non_empty)]
    destination: Option<String>,
    /// Replay events accepted at or after this time, such as '2026-11-24 10:00', 08:26 (today), yesterday or 2h (ago).
    /// Times are local unless you pass --utc
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: String,
    /// Replay events accepted before this time, in the same formats as --since [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Replay only deliveries that became dead letters, and skip those that succeeded
    #[arg(long)]
    failed: bool,
    #[command(flatten)]
    event_type: EventTypeFlag,
    #[command(flatten)]
    rerun: RerunFlags,
    /// Count the deliveries and show a chart of when their events were accepted, without sending anything
    #[arg(long, conflicts_with_all = ["wait", "request_id"])]
    dry_run: bool,
    /// Maximum number of events per second
    #[arg(
        long,
        value_name = "EVENTS",
        default_value_t = limits::REPLAY_RATE_DEFAULT,
        value_parser = range_parser(1, limits::JOB_RATE_MAX)
    )]
    rate_limit: u32,
    /// Wait until each delivery has been attempted, and exit with an error unless all of them succeeded
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    request: RequestIdFlag,
}

pub(super) async fn run(session: &Session, replay: ReplayRangeArgs) -> Result<(), CliError> {
    let since = Some(parse_time_flag(session, "--since", &replay.since)?);
    let until = replay.until.as_deref();
    let until = until
        .map(|until| parse_time_flag(session, "--until", until))
        .transpose()?;
    replay
        .rerun
        .check_supported(session, &replay.tenant.tenant)
        .await?;
    let tenant = replay.tenant.tenant;
    let destination = replay.destination.unwrap_or_default();
    let event_type = replay.event_type.to_proto();
    if replay.dry_run {
        let request = CountReplayRequest {
            tenant,
            destination,
            since,
            until,
            failed_only: replay.failed,
            event_type,
            retransform: replay.rerun.retransform,
            refilter: replay.rerun.refilter,
            ..CountReplayRequest::default()
        };
        return count::print_range_replay_counts(session, request, replay.rate_limit).await;
    }
    let client = client_for_job(session, &tenant, &event_type).await?;
    let action = || format!("replay events of {tenant}");
    let send = |request_id| {
        client.replay_deliveries(ReplayDeliveriesRequest {
            tenant: tenant.clone(),
            destination: destination.clone(),
            since,
            until,
            failed_only: replay.failed,
            event_type,
            retransform: replay.rerun.retransform,
            refilter: replay.rerun.refilter,
            rate_limit: replay.rate_limit,
            request_id,
        })
    };
    let response = session.send_write_request(action, &replay.request, send).await?;
    let started = StartDeadLetterJobResponse {
        job: response.job,
        token: response.token,
    };
    jobs::report_started_job(session, started, replay.wait).await
}
