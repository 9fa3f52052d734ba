//! `pushrail deliveries backfill`: sends stored events to a destination to which they were not routed, or only counts
//! those events.

use std::time::Duration;

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::{
    BackfillDeliveriesRequest, CountBackfillRequest, CountBackfillResponse, StartDeadLetterJobResponse,
};
use pushrail_model::limits;
use serde_json::json;

use crate::connection_args::{RequestIdFlag, TenantFlag, parse_non_empty, range_parser};
use crate::dlq::jobs;
use crate::error::CliError;
use crate::filter_args::parse_time_flag;
use crate::resource::StateFreshness;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::times;

/// The events to backfill.
#[derive(Debug, Args)]
pub(crate) struct BackfillArgs {
    #[command(flatten)]
    tenant: TenantFlag,
    /// ID of the destination. Its current routes and filters select the events
    #[arg(long, value_parser = parse_non_empty)]
    destination: String,
    /// Send events accepted at or after this time, such as '2026-11-24 10:00', 08:26 (today), yesterday or 2h (ago).
    /// Times are local unless you pass --utc
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: String,
    /// Send events accepted before this time, in the same formats as --since [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Count the events that would be sent and skipped, without sending anything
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

pub(super) async fn run(session: &Session, backfill: BackfillArgs) -> Result<(), CliError> {
    let since = Some(parse_time_flag(session, "--since", &backfill.since)?);
    let until = backfill.until.as_deref();
    let until = until
        .map(|until| parse_time_flag(session, "--until", until))
        .transpose()?;
    let tenant = backfill.tenant.tenant;
    let destination = backfill.destination;
    if backfill.dry_run {
        let request = CountBackfillRequest {
            tenant,
            destination,
            since,
            until,
            ..CountBackfillRequest::default()
        };
        return count_events(session, request, backfill.rate_limit).await;
    }
    let action = || format!("backfill {destination}");
    let send = |request_id| {
        session.client.backfill_deliveries(BackfillDeliveriesRequest {
            tenant: tenant.clone(),
            destination: destination.clone(),
            since,
            until,
            rate_limit: backfill.rate_limit,
            request_id,
        })
    };
    let response = session
        .send_write_request(action, &backfill.request, send)
        .await?;
    let started = StartDeadLetterJobResponse {
        job: response.job,
        token: response.token,
    };
    jobs::report_started_job(session, started, backfill.wait).await
}

async fn count_events(
    session: &Session,
    request: CountBackfillRequest,
    rate_limit: u32,
) -> Result<(), CliError> {
    let mut counted = CountBackfillResponse::default();
    loop {
        let page = session.client.count_backfill(CountBackfillRequest {
            page_token: counted.next_page_token.clone(),
            ..request.clone()
        });
        let page = page
            .await
            .with_action(|| format!("count the events for {}", request.destination))?;
        counted = page.plus(&counted);
        if counted.next_page_token.is_empty() {
            break;
        }
    }
    let state_info = StateFreshness::new(&counted.applied, counted.age);
    let json = json!({
        "to_send": counted.to_send,
        "filter_failed": counted.filter_failed,
        "skipped": of(&counted.skipped.unwrap_or_default()),
    });
    session.print_output(&CommandOutput {
        text: render_counts(&counted, rate_limit),
        json: state_info.wrap_in_json_object("count", json),
        names: vec![counted.to_send.to_string()],
    })?;
    session.print_state_freshness(&state_info);
    Ok(())
}

fn render_counts(counted: &CountBackfillResponse, rate_limit: u32) -> String {
    let mut text = String::new();
    for (reason, count) in counted.skipped.unwrap_or_default().reasons() {
        text.push_str(&format!("skipped: {count} {reason}\n"));
    }
    if counted.filter_failed > 0 {
        let failed = counted.filter_failed;
        text.push_str(&format!(
            "a route's filter fails on {failed} of the events, so their deliveries would become dead letters\n"
        ));
    }
    let estimate = times::format_duration(Duration::from_secs(counted.to_send.div_ceil(rate_limit.into())));
    let last = match counted.to_send {
        0 if text.is_empty() => "nothing to send: no events are stored for this time range\n".to_owned(),
        0 => "nothing to send\n".to_owned(),
        count => {
            format!("to send: {count}; at {rate_limit} events per second this takes at least {estimate}\n")
        }
    };
    text + &last
}
