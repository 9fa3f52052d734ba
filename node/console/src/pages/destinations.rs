//! The list of destinations. Unhealthy destinations come first, with the reason.

use std::collections::BTreeMap;

use pushrail_api::v1::{
    Destination, GetStatsRequest, HealthStatus, ListDestinationsRequest, ListDestinationsResponse,
    StatsGroup, StatsRow,
};
use tonic::Status;

use crate::kind_fields;
use crate::page_layout::PageResult;
use crate::request::ConsoleRequest;
use crate::view::chart::{BarChart, TimeWindow};
use crate::view::table::{Cell, FilterForm, ListPage, Row, Table};
use crate::view::widgets::StatusBadge;
use crate::view::{display, type_names};

const COLUMNS: &[(&str, &str)] = &[
    ("Health", "tight"),
    ("Name", "named"),
    ("Type", "soft tight wide"),
    ("Reason", "below"),
    ("Success (15 min)", "num"),
    ("Waiting", "num wide"),
    ("Dead letters", "num wide"),
    ("Last hour", "wide"),
];
/// The settings that show where a destination's events go. The first one that is set is used.
const ADDRESS_SETTINGS: [&str; 7] = [
    "url",
    "brokers",
    "bucket",
    "container",
    "dataset",
    "account",
    "endpoint",
];
/// The number of bytes of a URL or a description that fit in a row.
const DETAIL_BYTES_MAX: usize = 80;
/// The largest page size that the API allows.
const PAGE_SIZE: u32 = 1000;

/// Returns the tenant's first 1,000 destinations. Pages use them for the destination filter and for totals.
pub(super) async fn load_first_page(request: &ConsoleRequest) -> Result<ListDestinationsResponse, Status> {
    request
        .call_api(ListDestinationsRequest {
            page_size: PAGE_SIZE,
            ..Default::default()
        })
        .await
}

pub(super) async fn list(request: &ConsoleRequest) -> PageResult {
    let params = &request.params;
    let mut api_request = ListDestinationsRequest {
        page_size: PAGE_SIZE,
        page_token: params.get_trimmed("page"),
        ..Default::default()
    };
    if params.has("health") {
        api_request.health = vec![HealthStatus::Failing.into(), HealthStatus::Degraded.into()];
    }
    let mut found = request.call_api(api_request).await?;
    let query = params.get_trimmed("q").to_lowercase();
    found.destinations.retain(|item| {
        let type_name = type_names::display_name(&item.kind);
        [
            item.destination.as_str(),
            item.kind.as_str(),
            type_name,
            item.description.as_str(),
            &address(item),
        ]
        .iter()
        .any(|text| text.to_lowercase().contains(&query))
    });
    found
        .destinations
        .sort_by_cached_key(|item| StatusBadge::for_destination(item).shape);
    let window = TimeWindow::ending_at(jiff::Timestamp::now(), 60, 20);
    let stats = request
        .call_api(GetStatsRequest {
            by: StatsGroup::Destination.into(),
            ..window.stats_request()
        })
        .await;
    // Ignore errors, such as when the statistics would exceed the API's limit of 10,000 rows. The list is still useful
    // without its charts.
    let stats = stats.map(|stats| stats.rows).unwrap_or_default();
    let groups = stats.chunk_by(|item, other| item.destination == other.destination);
    let stats: BTreeMap<_, _> = groups
        .filter_map(|rows| Some((&rows.first()?.destination, rows)))
        .collect();
    let rows = found.destinations.iter().map(|item| {
        destination_row(
            request,
            item,
            outcomes_chart(window, stats.get(&item.destination).copied().unwrap_or_default()),
        )
    });
    let table = Table::new(COLUMNS, rows)
        .with_next_page(params, &found.next_page_token)
        .with_empty_message(if params.has("q") || params.has("health") {
            "No destinations match. Clear the filters to see all destinations."
        } else {
            "No destinations yet. Add one to send events to a webhook, a queue or a database."
        });
    let filters = FilterForm::new(params, "Name, URL, type or description").with_select(
        "health",
        "Health",
        [("", "All destinations"), ("trouble", "Unhealthy only")],
    );
    let action = request
        .can_write()
        .then(|| ("Add destination", request.list_url("catalogue", &[])));
    ListPage {
        title: "Destinations",
        action,
        filters: Some(filters),
        table,
        ..Default::default()
    }
    .show()
}

/// Returns a destination's URL, or the closest equivalent for its type.
pub(super) fn address(destination: &Destination) -> String {
    let settings = kind_fields::parse_object(&destination.settings);
    let mut values = ADDRESS_SETTINGS
        .iter()
        .filter_map(|name| settings.get(*name)?.as_str());
    values
        .find(|value| !value.is_empty())
        .unwrap_or_default()
        .to_owned()
}

/// Formats the numbers of delivered and failed attempts.
pub(super) fn describe_outcomes(delivered: u64, failed: u64) -> String {
    format!(
        "{} delivered, {} failed",
        display::format_number(delivered),
        display::format_number(failed)
    )
}

/// Draws a bar chart of the delivered and failed attempts over time.
pub(super) fn outcomes_chart(window: TimeWindow, rows: &[StatsRow]) -> BarChart {
    let sum = |getter: fn(&StatsRow) -> u64| rows.iter().map(getter).sum();
    let label = describe_outcomes(sum(|row| row.delivered), sum(|row| row.failed_attempts));
    window.bar_chart(label, rows, |row| (row.delivered, row.failed_attempts))
}

fn destination_row(request: &ConsoleRequest, destination: &Destination, bars: BarChart) -> Row {
    let id = &destination.destination;
    let health = destination.health.clone().unwrap_or_default();
    let counts = destination.counts.unwrap_or_default();
    let counted = |count, list| match count {
        0 => Cell::text(""),
        count => Cell::Link(
            display::format_number(count),
            request.list_url(list, &[("destination", id)]),
        ),
    };
    let details = [destination.description.clone(), address(destination)]
        .into_iter()
        .filter(|text| !text.is_empty())
        .map(|text| display::truncate(&text, DETAIL_BYTES_MAX));
    Row::new([
        Cell::State(StatusBadge::for_destination(destination)),
        Cell::DetailedLink(
            id.clone(),
            request.object_url("destinations", id),
            details.collect(),
        ),
        Cell::text(type_names::display_name(&destination.kind)),
        Cell::Text(health.why),
        Cell::Text(display::format_success_rate(
            health.recent_delivered,
            health.recent_failed,
        )),
        counted(counts.scheduled, "waiting"),
        counted(counts.dead, "dead-letters"),
        Cell::Bars(bars),
    ])
}
