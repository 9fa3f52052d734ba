//! The page that replays a time range. `replay.js` loads the counts incrementally, so the page opens immediately
//! regardless of the number of events.

use askama::Template;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use pushrail_api::v1::{CountReplayRequest, ReplayDeliveriesRequest};
use pushrail_api::{convert, random_id};
use pushrail_model::time::Timestamp;
use serde_json::json;

use crate::page_layout::{self, PageReply, PageResult};
use crate::pages::replay_choices::ReplayChoices;
use crate::pages::{destinations, jobs};
use crate::request::ConsoleRequest;
use crate::view::backlog::BacklogNotice;
use crate::view::chart;
use crate::view::table::{FilterForm, Table};
use crate::view::widgets::to_micros;

/// The number of bars in the histogram, which is the maximum that the API allows.
const BARS: u32 = 60;

#[derive(Template)]
#[template(path = "console/replay.html")]
struct ReplayPage<'a> {
    request: &'a ConsoleRequest,
    filters: FilterForm,
    since_micros: i64,
    until_micros: i64,
    earlier: String,
    /// The URL of the page for the next time range after this one. It is empty if the range that is shown ends now.
    later: String,
    bars: u32,
    choices: ReplayChoices,
    jobs: Table,
    backlog: BacklogNotice,
    /// The URL of the page that backfills the same destination.
    backfill: String,
    request_id: String,
}

pub(super) async fn show(request: &ConsoleRequest) -> PageResult {
    let params = &request.params;
    let length = chart::selected_range_minutes(params) * 60_000_000;
    let now = jiff::Timestamp::now().as_microsecond();
    let until_micros = match params.parse_number::<i64>("end")? {
        0 => now,
        end => end.min(now).max(length),
    };
    let ending = |end: i64| {
        request.list_url(
            "replay",
            &[
                ("range", params.get("range")),
                ("destination", params.get("destination")),
                ("end", &end.to_string()),
            ],
        )
    };
    let all = destinations::load_first_page(request).await?.destinations;
    let since = Timestamp(u64::try_from(until_micros - length).unwrap_or_default());
    let choices = ReplayChoices::load(request, params.get("destination"), convert::moment(since)).await?;
    let mut waiting = all.clone();
    waiting.retain(|item| item.counts.is_some_and(|counts| counts.scheduled > 0));
    let page = ReplayPage {
        request,
        filters: chart::time_range_dropdown(params).with_destination_select(&all),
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
        backlog: BacklogNotice::new(request, &waiting),
        backfill: request.list_url(
            "backfill",
            &[
                ("destination", params.get("destination")),
                ("range", params.get("range")),
            ],
        ),
        jobs: jobs::jobs_table(request).await?,
        request_id: random_id("console"),
    };
    page_layout::render_page("Replay", &page)
}

/// Returns one page of the histogram's counts as JSON.
pub(super) async fn serve_histogram_counts(request: &ConsoleRequest) -> PageResult {
    let params = &request.params;
    let api_request = CountReplayRequest {
        destination: params.get_trimmed("destination"),
        since: params.parse_time("since")?,
        until: params.parse_time("until")?,
        failed_only: !params.has("delivered"),
        refilter: params.has("refilter"),
        retransform: params.has("retransform"),
        parts: BARS,
        page_token: params.get_trimmed("page"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    let edges: Vec<u64> = response
        .parts
        .iter()
        .map(|part| part.start)
        .chain([response.until])
        .map(to_micros)
        .collect();
    let parts = response.parts.iter().map(|part| json!({ "delivered": part.delivered, "failed": part.dead + part.expired, "waiting": part.scheduled, "replayed": part.to_replay }));
    let counts =
        json!({ "edges": edges, "parts": parts.collect::<Vec<_>>(), "next": response.next_page_token });
    Ok(PageReply::Raw(
        ([(CONTENT_TYPE, "application/json")], counts.to_string()).into_response(),
    ))
}

pub(super) async fn start(request: &ConsoleRequest) -> PageResult {
    let form = &request.params;
    let api_request = ReplayDeliveriesRequest {
        destination: form.get_trimmed("destination"),
        since: form.parse_time("since")?,
        until: form.parse_time("until")?,
        failed_only: !form.has("delivered"),
        refilter: form.has("refilter"),
        retransform: form.has("retransform"),
        rate_limit: form.parse_number("rate_limit")?,
        request_id: form.get_trimmed("request_id"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    jobs::redirect_to_job(request, response.job, &response.token)
}
