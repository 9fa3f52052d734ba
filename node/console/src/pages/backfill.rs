//! The page that previews and starts a backfill. A backfill sends stored events to a destination to which they were not
//! routed.

use askama::Template;
use pushrail_api::v1::{
    BackfillDeliveriesRequest, BackfillSkipped, CountBackfillRequest, CountBackfillResponse,
};
use pushrail_api::{convert, random_id};
use pushrail_model::format::FORMAT_V3;
use pushrail_model::time::Timestamp;

use crate::frame::{self, Outcome};
use crate::pages::{destinations, jobs};
use crate::view::table::Filters;
use crate::view::{chart, words};
use crate::visit::Visit;

/// The maximum number of API calls that one page view makes to count events. Each call takes up to half a second.
const COUNT_PAGES_MAX: usize = 4;

#[derive(Template)]
#[template(path = "console/backfill.html")]
struct BackfillPage<'a> {
    visit: &'a Visit,
    filters: Filters,
    is_available: bool,
    /// The selected destination, or empty if there is none.
    id: &'a str,
    since_micros: u64,
    until_micros: u64,
    /// Whether the time range has more events than were counted.
    is_partial: bool,
    to_send: String,
    /// The label of the button, or `None` if there is nothing to send.
    action: Option<String>,
    filter_failed: u64,
    skipped: Vec<(String, String)>,
    request_id: String,
}

pub(super) async fn show(visit: &Visit) -> Outcome {
    let (params, id) = (&visit.params, visit.params.get("destination"));
    let now = jiff::Timestamp::now().as_microsecond();
    let micros = |micros: i64| u64::try_from(micros).unwrap_or_default();
    let since_micros = micros(now - chart::range_minutes(params) * 60_000_000);
    let is_available = visit.console.backend.data_format() >= FORMAT_V3;
    let mut counted = CountBackfillResponse::default();
    for _ in (0..COUNT_PAGES_MAX).filter(|_| is_available && !id.is_empty()) {
        let request = CountBackfillRequest {
            destination: id.to_owned(),
            since: convert::moment(Timestamp(since_micros)),
            until: convert::moment(Timestamp(micros(now))),
            page_token: counted.next_page_token.clone(),
            ..Default::default()
        };
        counted = visit.call(request).await?.plus(&counted);
        if counted.next_page_token.is_empty() {
            break;
        }
    }
    let is_partial = !counted.next_page_token.is_empty();
    let all = destinations::first(visit).await?.destinations;
    let names = all
        .iter()
        .map(|one| (one.destination.as_str(), one.destination.as_str()));
    let options = [("", "Select a destination")].into_iter().chain(names);
    let page = BackfillPage {
        visit,
        filters: chart::range_filter(params).select("destination", "Destination", options),
        is_available,
        id,
        since_micros,
        until_micros: micros(now),
        is_partial,
        to_send: words::number(counted.to_send),
        action: match (is_partial, counted.to_send) {
            (true, _) => Some("Send all matching events".to_owned()),
            (false, 0) => None,
            (false, count) => Some(format!("Send {}", words::count(count, "event", "events"))),
        },
        filter_failed: counted.filter_failed,
        skipped: skipped(counted.skipped),
        request_id: random_id("console"),
    };
    frame::page("Backfill", &page)
}

/// Returns the reasons for which events are skipped, each with its count.
pub(super) fn skipped(counts: Option<BackfillSkipped>) -> Vec<(String, String)> {
    let reasons = counts.unwrap_or_default().reasons().into_iter();
    reasons
        .map(|(why, count)| (words::capital(why), words::number(count)))
        .collect()
}

pub(super) async fn start(visit: &Visit) -> Outcome {
    let form = &visit.params;
    let request = BackfillDeliveriesRequest {
        destination: form.text("destination"),
        since: form.time("since")?,
        until: form.time("until")?,
        rate_limit: form.number("rate_limit")?,
        request_id: form.text("request_id"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    jobs::started(visit, answer.job, &answer.token)
}
