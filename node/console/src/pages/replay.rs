//! The page that replays a time range. `replay.js` loads the counts incrementally, so the page opens immediately
//! regardless of the number of events.

use askama::Template;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use pushrail_api::v1::{CountReplayRequest, ReplayDeliveriesRequest};
use pushrail_api::{convert, random_id};
use pushrail_model::time::Timestamp;
use serde_json::json;

use crate::frame::{self, Outcome, Reply};
use crate::pages::replay_choices::ReplayChoices;
use crate::pages::{destinations, jobs};
use crate::view::backlog::Backlog;
use crate::view::chart;
use crate::view::marks::micros;
use crate::view::table::{Filters, Table};
use crate::visit::Visit;

/// The number of bars in the histogram, which is the maximum that the API allows.
const BARS: u32 = 60;

#[derive(Template)]
#[template(path = "console/replay.html")]
struct Replay<'a> {
    visit: &'a Visit,
    filters: Filters,
    since_micros: i64,
    until_micros: i64,
    earlier: String,
    /// The URL of the page for the next time range after this one. It is empty if the range that is shown ends now.
    later: String,
    bars: u32,
    choices: ReplayChoices,
    jobs: Table,
    backlog: Backlog,
    /// The URL of the page that backfills the same destination.
    backfill: String,
    request_id: String,
}

pub(super) async fn show(visit: &Visit) -> Outcome {
    let params = &visit.params;
    let length = chart::range_minutes(params) * 60_000_000;
    let now = jiff::Timestamp::now().as_microsecond();
    let until_micros = match params.number::<i64>("end")? {
        0 => now,
        end => end.min(now).max(length),
    };
    let ending = |end: i64| {
        visit.list(
            "replay",
            &[
                ("range", params.get("range")),
                ("destination", params.get("destination")),
                ("end", &end.to_string()),
            ],
        )
    };
    let all = destinations::first(visit).await?.destinations;
    let since = Timestamp(u64::try_from(until_micros - length).unwrap_or_default());
    let choices = ReplayChoices::load(visit, params.get("destination"), convert::moment(since)).await?;
    let mut waiting = all.clone();
    waiting.retain(|one| one.counts.is_some_and(|counts| counts.scheduled > 0));
    let page = Replay {
        visit,
        filters: chart::range_filter(params).destinations(&all),
        since_micros: until_micros - length,
        until_micros,
        earlier: ending(until_micros - length),
        later: if until_micros < now {
            ending(until_micros + length)
        } else {
            String::new()
        },
        bars: BARS,
        choices,
        backlog: Backlog::of(visit, &waiting),
        backfill: visit.list(
            "backfill",
            &[
                ("destination", params.get("destination")),
                ("range", params.get("range")),
            ],
        ),
        jobs: jobs::table(visit).await?,
        request_id: random_id("console"),
    };
    frame::page("Replay", &page)
}

/// Returns one page of the histogram's counts as JSON.
pub(super) async fn counts(visit: &Visit) -> Outcome {
    let params = &visit.params;
    let request = CountReplayRequest {
        destination: params.text("destination"),
        since: params.time("since")?,
        until: params.time("until")?,
        failed_only: !params.has("delivered"),
        refilter: params.has("refilter"),
        retransform: params.has("retransform"),
        parts: BARS,
        page_token: params.text("page"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    let edges: Vec<u64> = answer
        .parts
        .iter()
        .map(|part| part.start)
        .chain([answer.until])
        .map(micros)
        .collect();
    let parts = answer.parts.iter().map(|part| json!({ "delivered": part.delivered, "failed": part.dead + part.expired, "waiting": part.scheduled, "replayed": part.to_replay }));
    let counts =
        json!({ "edges": edges, "parts": parts.collect::<Vec<_>>(), "next": answer.next_page_token });
    Ok(Reply::Bare(
        ([(CONTENT_TYPE, "application/json")], counts.to_string()).into_response(),
    ))
}

pub(super) async fn start(visit: &Visit) -> Outcome {
    let form = &visit.params;
    let request = ReplayDeliveriesRequest {
        destination: form.text("destination"),
        since: form.time("since")?,
        until: form.time("until")?,
        failed_only: !form.has("delivered"),
        refilter: form.has("refilter"),
        retransform: form.has("retransform"),
        rate_limit: form.number("rate_limit")?,
        request_id: form.text("request_id"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    jobs::started(visit, answer.job, &answer.token)
}
