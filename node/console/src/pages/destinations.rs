//! The list of destinations. Unhealthy destinations come first, with the reason.

use std::collections::BTreeMap;

use pushrail_api::v1::{
    Destination, GetStatsRequest, HealthStatus, ListDestinationsRequest, ListDestinationsResponse,
    StatsGroup, StatsRow,
};
use tonic::Status;

use crate::frame::Outcome;
use crate::view::chart::{Bars, Window};
use crate::view::marks::State;
use crate::view::table::{Cell, Filters, ListPage, Row, Table};
use crate::view::{type_names, words};
use crate::visit::Visit;

const COLUMNS: &[(&str, &str)] = &[
    ("Health", "tight"),
    ("Name", ""),
    ("Type", "soft wide"),
    ("Reason", "below"),
    ("Success (15 min)", "num"),
    ("Waiting", "num wide"),
    ("Dead letters", "num wide"),
    ("Last hour", "wide"),
];
/// The largest page size that the API allows.
const PAGE_SIZE: u32 = 1000;

/// Returns the tenant's first 1,000 destinations. Pages use them for the destination filter and for totals.
pub(super) async fn first(visit: &Visit) -> Result<ListDestinationsResponse, Status> {
    visit
        .call(ListDestinationsRequest {
            page_size: PAGE_SIZE,
            ..Default::default()
        })
        .await
}

pub(super) async fn list(visit: &Visit) -> Outcome {
    let params = &visit.params;
    let mut request = ListDestinationsRequest {
        page_size: PAGE_SIZE,
        page_token: params.text("page"),
        ..Default::default()
    };
    if params.has("health") {
        request.health = vec![HealthStatus::Failing.into(), HealthStatus::Degraded.into()];
    }
    let mut found = visit.call(request).await?;
    let query = params.text("q").to_lowercase();
    found.destinations.retain(|one| {
        let type_name = type_names::of(&one.kind);
        [
            one.destination.as_str(),
            one.kind.as_str(),
            type_name,
            one.description.as_str(),
        ]
        .iter()
        .any(|text| text.to_lowercase().contains(&query))
    });
    found
        .destinations
        .sort_by_cached_key(|one| State::of_destination(one).shape);
    let window = Window::until(jiff::Timestamp::now(), 60, 20);
    let stats = visit
        .call(GetStatsRequest {
            by: StatsGroup::Destination.into(),
            ..window.request()
        })
        .await;
    // Ignore errors, such as when the statistics would exceed the API's limit of 10,000 rows. The list is still useful
    // without its charts.
    let stats = stats.map(|stats| stats.rows).unwrap_or_default();
    let groups = stats.chunk_by(|one, other| one.destination == other.destination);
    let stats: BTreeMap<_, _> = groups
        .filter_map(|rows| Some((&rows.first()?.destination, rows)))
        .collect();
    let rows = found.destinations.iter().map(|one| {
        row(
            visit,
            one,
            outcomes(window, stats.get(&one.destination).copied().unwrap_or_default()),
        )
    });
    let table = Table::new(COLUMNS, rows)
        .paged(params, &found.next_page_token)
        .empty(match params.has("q") || params.has("health") {
            true => "No destinations match. Clear the filters to see all destinations.",
            false => "No destinations yet. Add one to send events to a webhook, a queue or a database.",
        });
    let filters = Filters::new(params, "Name, type or description").select(
        "health",
        "Health",
        [("", "All destinations"), ("trouble", "Unhealthy only")],
    );
    let action = visit
        .writes()
        .then(|| ("Add destination", visit.list("catalogue", &[])));
    ListPage {
        title: "Destinations",
        action,
        filters: Some(filters),
        table,
        ..Default::default()
    }
    .show()
}

/// Draws a bar chart of the delivered and failed attempts over time.
pub(super) fn outcomes(window: Window, rows: &[StatsRow]) -> Bars {
    let sum = |of: fn(&StatsRow) -> u64| words::number(rows.iter().map(of).sum());
    let label = format!(
        "{} delivered, {} failed",
        sum(|row| row.delivered),
        sum(|row| row.failed_attempts)
    );
    window.bars(label, rows, |row| (row.delivered, row.failed_attempts))
}

fn row(visit: &Visit, destination: &Destination, bars: Bars) -> Row {
    let id = &destination.destination;
    let health = destination.health.clone().unwrap_or_default();
    let counts = destination.counts.unwrap_or_default();
    let counted = |count, list| match count {
        0 => Cell::text(""),
        count => Cell::Link(words::number(count), visit.list(list, &[("destination", id)])),
    };
    Row::of([
        Cell::State(State::of_destination(destination)),
        Cell::link(id, visit.object("destinations", id)),
        Cell::text(type_names::of(&destination.kind)),
        Cell::Text(health.why),
        Cell::Text(words::success(health.recent_delivered, health.recent_failed)),
        counted(counts.scheduled, "waiting"),
        counted(counts.dead, "dead-letters"),
        Cell::Bars(bars),
    ])
}
