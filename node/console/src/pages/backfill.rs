//! The page that previews and starts a backfill. A backfill sends stored events to a destination to which they were not
//! routed.

use askama::Template;
use pushrail_api::v1::{
    BackfillDeliveriesRequest, BackfillSkipped, CountBackfillRequest, CountBackfillResponse,
};
use pushrail_api::{convert, random_id};
use pushrail_model::format::FORMAT_V3;
use pushrail_model::time::Timestamp;

use crate::page_layout::{self, PageResult};
use crate::pages::{destinations, jobs};
use crate::request::ConsoleRequest;
use crate::view::table::FilterForm;
use crate::view::{chart, display};

/// The maximum number of API calls that one page view makes to count events. Each call takes up to half a second.
const COUNT_PAGES_MAX: usize = 4;

#[derive(Template)]
#[template(path = "console/backfill.html")]
struct BackfillPage<'a> {
    request: &'a ConsoleRequest,
    filters: FilterForm,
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

pub(super) async fn show(request: &ConsoleRequest) -> PageResult {
    let params = &request.params;
    let id = request.params.get("destination");
    let now = jiff::Timestamp::now().as_microsecond();
    let micros = |micros: i64| u64::try_from(micros).unwrap_or_default();
    let since_micros = micros(now - chart::selected_range_minutes(params) * 60_000_000);
    let is_available = request.console.backend.data_format() >= FORMAT_V3;
    let mut counted = CountBackfillResponse::default();
    for _ in (0..COUNT_PAGES_MAX).filter(|_| is_available && !id.is_empty()) {
        let api_request = CountBackfillRequest {
            destination: id.to_owned(),
            since: convert::moment(Timestamp(since_micros)),
            until: convert::moment(Timestamp(micros(now))),
            page_token: counted.next_page_token.clone(),
            ..Default::default()
        };
        counted = request.call_api(api_request).await?.plus(&counted);
        if counted.next_page_token.is_empty() {
            break;
        }
    }
    let is_partial = !counted.next_page_token.is_empty();
    let all = destinations::load_first_page(request).await?.destinations;
    let names = all
        .iter()
        .map(|item| (item.destination.as_str(), item.destination.as_str()));
    let options = [("", "Select a destination")].into_iter().chain(names);
    let page = BackfillPage {
        request,
        filters: chart::time_range_dropdown(params).with_select("destination", "Destination", options),
        is_available,
        id,
        since_micros,
        until_micros: micros(now),
        is_partial,
        to_send: display::format_number(counted.to_send),
        action: match (is_partial, counted.to_send) {
            (true, _) => Some("Send all matching events".to_owned()),
            (false, 0) => None,
            (false, count) => Some(format!(
                "Send {}",
                display::count_with_noun(count, "event", "events")
            )),
        },
        filter_failed: counted.filter_failed,
        skipped: skip_reasons(counted.skipped),
        request_id: random_id("console"),
    };
    page_layout::render_page("Backfill", &page)
}

/// Returns the reasons for which events are skipped, each with its count.
pub(super) fn skip_reasons(counts: Option<BackfillSkipped>) -> Vec<(String, String)> {
    let reasons = counts.unwrap_or_default().reasons().into_iter();
    reasons
        .map(|(reason, count)| (display::capitalize(reason), display::format_number(count)))
        .collect()
}

pub(super) async fn start(request: &ConsoleRequest) -> PageResult {
    let form = &request.params;
    let api_request = BackfillDeliveriesRequest {
        destination: form.get_trimmed("destination"),
        since: form.parse_time("since")?,
        until: form.parse_time("until")?,
        rate_limit: form.parse_number("rate_limit")?,
        request_id: form.get_trimmed("request_id"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    jobs::redirect_to_job(request, response.job, &response.token)
}
