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

use crate::connection_args::{RequestId, TenantFlag, number, text};
use crate::dlq::jobs;
use crate::error::CliError;
use crate::filter_args::moment;
use crate::resource::StateInfo;
use crate::session::{Output, Session, Trying as _};
use crate::times;

/// The events to backfill.
#[derive(Debug, Args)]
pub(crate) struct Backfill {
    #[command(flatten)]
    tenant: TenantFlag,
    /// ID of the destination. Its current routes and filters select the events
    #[arg(long, value_parser = text)]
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
        value_parser = number(1, limits::JOB_RATE_MAX)
    )]
    rate_limit: u32,
    /// Wait until each delivery has been attempted, and exit with an error unless all of them succeeded
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    request: RequestId,
}

pub(super) async fn run(session: &Session, backfill: Backfill) -> Result<(), CliError> {
    let since = Some(moment(session, "--since", &backfill.since)?);
    let until = backfill.until.as_deref();
    let until = until.map(|until| moment(session, "--until", until)).transpose()?;
    let (tenant, destination) = (backfill.tenant.tenant, backfill.destination);
    if backfill.dry_run {
        let request = CountBackfillRequest {
            tenant,
            destination,
            since,
            until,
            ..CountBackfillRequest::default()
        };
        return count(session, request, backfill.rate_limit).await;
    }
    let tried = || format!("backfill {destination}");
    let ask = |request_id| {
        session.client.backfill_deliveries(BackfillDeliveriesRequest {
            tenant: tenant.clone(),
            destination: destination.clone(),
            since,
            until,
            rate_limit: backfill.rate_limit,
            request_id,
        })
    };
    let answer = session.change(tried, &backfill.request, ask).await?;
    let started = StartDeadLetterJobResponse {
        job: answer.job,
        token: answer.token,
    };
    jobs::started(session, started, backfill.wait).await
}

async fn count(session: &Session, request: CountBackfillRequest, rate_limit: u32) -> Result<(), CliError> {
    let mut counted = CountBackfillResponse::default();
    loop {
        let page = session.client.count_backfill(CountBackfillRequest {
            page_token: counted.next_page_token.clone(),
            ..request.clone()
        });
        let page = page
            .await
            .trying(|| format!("count the events for {}", request.destination))?;
        counted = page.plus(&counted);
        if counted.next_page_token.is_empty() {
            break;
        }
    }
    let reflected = StateInfo::new(&counted.applied, counted.age);
    let json = json!({
        "to_send": counted.to_send,
        "filter_failed": counted.filter_failed,
        "skipped": of(&counted.skipped.unwrap_or_default()),
    });
    session.show(&Output {
        text: render(&counted, rate_limit),
        json: reflected.beside("count", json),
        names: vec![counted.to_send.to_string()],
    })?;
    session.reflects(&reflected);
    Ok(())
}

fn render(counted: &CountBackfillResponse, rate_limit: u32) -> String {
    let mut text = String::new();
    for (why, count) in counted.skipped.unwrap_or_default().reasons() {
        text.push_str(&format!("skipped: {count} {why}\n"));
    }
    if counted.filter_failed > 0 {
        let failed = counted.filter_failed;
        text.push_str(&format!(
            "a route's filter fails on {failed} of the events, so their deliveries would become dead letters\n"
        ));
    }
    let takes = times::length(Duration::from_secs(counted.to_send.div_ceil(rate_limit.into())));
    let last = match counted.to_send {
        0 if text.is_empty() => "nothing to send: no events are stored for this time range\n".to_owned(),
        0 => "nothing to send\n".to_owned(),
        count => format!("to send: {count}; at {rate_limit} events per second this takes at least {takes}\n"),
    };
    text + &last
}
