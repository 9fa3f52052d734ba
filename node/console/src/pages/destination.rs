//! The page of one destination: its URL, health, last error and recent attempts, and then its statistics, routes and
//! settings. From this page, a visitor can also test and pause the destination.

use askama::Template;
use pushrail_api::v1::retry_policy::Waits;
use pushrail_api::v1::{
    Destination, DestinationState, EventType, GetDestinationRequest, GetDestinationResponse, GetKindRequest,
    GetStatsRequest, Kind, PauseDestinationRequest, ResumeDestinationRequest, StatsRow,
    TestDestinationRequest, TestDestinationResponse, TestHeader,
};
use pushrail_model::limits::CERTIFICATE_WARNING;
use tonic::Status;

use crate::kind_fields;
use crate::page_layout::{self, PageResult};
use crate::pages::recent_attempts::{self, LastError};
use crate::pages::{dead_letters, destination_wait, destinations, route};
use crate::params::invalid_field_error;
use crate::request::ConsoleRequest;
use crate::view::backlog::BacklogNotice;
use crate::view::chart::{self, ChartWithAxes, TimeWindow};
use crate::view::payload::PayloadView;
use crate::view::table::{FilterForm, Table};
use crate::view::widgets::{
    BadgeStyle, HeadlineMetrics, RequestResponseView, StatusBadge, TimeElement, to_micros,
};
use crate::view::{display, rules, type_names};

#[derive(Template)]
#[template(path = "console/destination.html")]
struct DestinationPage<'a> {
    request: &'a ConsoleRequest,
    href: String,
    type_name: String,
    address: String,
    last_error: Option<LastError>,
    attempts: Table,
    state: StatusBadge,
    reason: String,
    waits_for: Option<&'static str>,
    is_active: bool,
    backlog: BacklogNotice,
    test: Option<(StatusBadge, RequestResponseView)>,
    /// The event types that are suggested for a test.
    known_types: Vec<EventType>,
    /// Whether the visitor tested with an event type that has no example.
    lacks_example: bool,
    metrics: HeadlineMetrics,
    range: FilterForm,
    outcomes: ChartWithAxes,
    latency: ChartWithAxes,
    causes: Table,
    routes: Table,
    route_warnings: Vec<String>,
    settings: Vec<(String, String)>,
    certificate: Option<CertificateExpiry>,
    rules: Table,
    destination: Destination,
}

/// The expiry of a destination's client certificate.
struct CertificateExpiry {
    expires: TimeElement,
    is_expired: bool,
    /// Whether the certificate expires soon or has expired.
    needs_renewal: bool,
}

impl CertificateExpiry {
    fn for_destination(destination: &Destination) -> Option<Self> {
        let expires = Some(destination.client_certificate_expires?);
        let now = u64::try_from(jiff::Timestamp::now().as_microsecond()).unwrap_or_default();
        let left_micros = to_micros(expires).saturating_sub(now);
        Some(Self {
            expires: TimeElement::new(expires),
            is_expired: left_micros == 0,
            needs_renewal: left_micros < CERTIFICATE_WARNING.0,
        })
    }
}

/// Returns a destination and its type.
pub(super) async fn load_with_kind(
    request: &ConsoleRequest,
    id: &str,
) -> Result<(Destination, Kind), Status> {
    let destination = get_destination(request, id)
        .await?
        .destination
        .unwrap_or_default();
    let kind = request
        .call_api(GetKindRequest {
            kind: destination.kind.clone(),
        })
        .await?;
    Ok((destination, kind.kind.unwrap_or_default()))
}

async fn get_destination(request: &ConsoleRequest, id: &str) -> Result<GetDestinationResponse, Status> {
    let api_request = GetDestinationRequest {
        destination: id.to_owned(),
        ..Default::default()
    };
    request.call_api(api_request).await
}

pub(super) async fn show(request: &ConsoleRequest, id: &str) -> PageResult {
    render(request, id, None).await
}

pub(super) async fn handle_action(request: &ConsoleRequest, id: &str) -> PageResult {
    let destination = id.to_owned();
    let href = request.object_url("destinations", id);
    match request.params.get("action") {
        "pause" => {
            let response = request
                .call_api(PauseDestinationRequest {
                    destination,
                    ..Default::default()
                })
                .await?;
            page_layout::redirect_after_change(&href, "paused", &response.token)
        }
        "resume" => {
            let response = request
                .call_api(ResumeDestinationRequest {
                    destination,
                    ..Default::default()
                })
                .await?;
            page_layout::redirect_after_change(&href, "resumed", &response.token)
        }
        "test" => {
            let event_type = request.params.get_trimmed("event_type");
            let known_types = route::load_known_event_types(request).await?;
            let response = request
                .call_api(TestDestinationRequest {
                    example: has_example(&known_types, &event_type),
                    event_type,
                    destination,
                    ..Default::default()
                })
                .await?;
            render(request, id, Some(describe_test_result(response))).await
        }
        _ => Err(invalid_field_error(
            "action",
            "must be `pause`, `resume` or `test`",
        )),
    }
}

fn has_example(known_types: &[EventType], name: &str) -> bool {
    known_types
        .iter()
        .any(|known| known.event_type == name && known.has_example)
}

async fn render(
    request: &ConsoleRequest,
    id: &str,
    test: Option<(StatusBadge, RequestResponseView)>,
) -> PageResult {
    let found = get_destination(request, id).await?;
    let destination = found.destination.unwrap_or_default();
    let routes = route::load_destination_routes(request, id).await?;
    let window = TimeWindow::ending_at(
        jiff::Timestamp::now(),
        chart::selected_range_minutes(&request.params),
        60,
    );
    let stats = request
        .call_api(GetStatsRequest {
            destination: id.to_owned(),
            ..window.stats_request()
        })
        .await?;
    let total = stats.total.unwrap_or_default();
    let counts = destination.counts.unwrap_or_default();
    let list = |page, outcome| request.list_url(page, &[("destination", id), ("outcome", outcome)]);
    let metrics = HeadlineMetrics(vec![
        (
            "Delivered",
            display::format_number(total.delivered),
            list("live", "delivered"),
        ),
        (
            "Success rate",
            display::format_success_rate(total.delivered, total.failed_attempts),
            list("live", "failed"),
        ),
        (
            "Mean latency",
            display::format_duration(total.mean),
            list("live", ""),
        ),
        (
            "Waiting now",
            display::format_number(counts.scheduled),
            list("waiting", ""),
        ),
        (
            "Dead letters now",
            display::format_number(counts.dead),
            list("dead-letters", ""),
        ),
    ]);
    let (attempts, last_error) = recent_attempts::load(request, &destination).await?;
    let causes = dead_letters::count_by_cause(request, id).await?;
    let known_types = route::load_known_event_types(request).await?;
    let tested_type = request.params.get_trimmed("event_type");
    let page = DestinationPage {
        request,
        href: request.object_url("destinations", id),
        type_name: type_names::display_name(&destination.kind).to_owned(),
        address: destinations::address(&destination),
        last_error,
        attempts,
        state: StatusBadge::for_destination(&destination),
        reason: destination
            .health
            .as_ref()
            .map(|health| health.why.clone())
            .unwrap_or_default(),
        waits_for: destination_wait::describe(request, &destination).await,
        backlog: BacklogNotice::new(request, std::slice::from_ref(&destination)),
        is_active: destination.state() == DestinationState::Active,
        test,
        lacks_example: !tested_type.is_empty() && !has_example(&known_types, &tested_type),
        known_types,
        metrics,
        range: chart::time_range_dropdown(&request.params),
        outcomes: outcomes_chart(window, &stats.rows),
        latency: latency_chart(window, &total, &stats.rows),
        causes: dead_letters::causes_table(request, &causes),
        routes: route::routes_table(request, &routes),
        route_warnings: route::collect_warnings(&routes),
        settings: settings_rows(&destination),
        certificate: CertificateExpiry::for_destination(&destination),
        rules: rules::build_table(&found.rules),
        destination,
    };
    page_layout::render_page(id, &page)
}

fn outcomes_chart(window: TimeWindow, rows: &[StatsRow]) -> ChartWithAxes {
    let describe = |row: &StatsRow| destinations::describe_outcomes(row.delivered, row.failed_attempts);
    window.add_axes(destinations::outcomes_chart(window, rows), "", rows, describe)
}

fn latency_chart(window: TimeWindow, total: &StatsRow, rows: &[StatsRow]) -> ChartWithAxes {
    let describe = |row: &StatsRow| {
        format!(
            "Mean {}, slowest {}",
            display::format_duration(row.mean),
            display::format_duration(row.slowest)
        )
    };
    let millis = |row: &StatsRow| {
        let mean = u64::try_from(display::duration_from_proto(row.mean).as_millis()).unwrap_or_default();
        (mean.max(row.mean.is_some().into()), 0)
    };
    window.add_axes(
        window.bar_chart(describe(total), rows, millis),
        " ms",
        rows,
        describe,
    )
}

fn settings_rows(destination: &Destination) -> Vec<(String, String)> {
    let own = kind_fields::parse_object(&destination.settings)
        .into_iter()
        .map(|(name, value)| (name.replace('_', " "), kind_fields::to_form_value(&value)));
    let common = [
        (
            "retry window",
            display::format_duration(destination.retry.as_ref().and_then(|retry| retry.window)),
        ),
        ("retry schedule", describe_retry_waits(destination)),
        ("concurrency", destination.concurrency.to_string()),
        (
            "rate limit",
            match destination.rate_limit {
                0 => String::new(),
                rate => format!("{rate} per second"),
            },
        ),
        ("transform", destination.transform.clone()),
    ];
    own.chain(common.map(|(name, value)| (name.to_owned(), value)))
        .filter(|(_, value)| !value.is_empty())
        .collect()
}

fn describe_retry_waits(destination: &Destination) -> String {
    match destination.retry.as_ref().and_then(|retry| retry.waits.as_ref()) {
        None => String::new(),
        Some(Waits::Explicit(list)) if list.waits.is_empty() => "no retries".to_owned(),
        Some(Waits::Explicit(list)) => {
            let waits = list
                .waits
                .iter()
                .map(|wait| display::format_duration(Some(*wait)));
            waits.collect::<Vec<_>>().join(", ")
        }
        Some(Waits::Exponential(growth)) => format!(
            "{}, with delays that grow from {} to at most {}",
            display::count_with_noun(growth.retries().into(), "retry", "retries"),
            display::format_duration(growth.first),
            display::format_duration(growth.cap)
        ),
    }
}

pub(super) fn describe_test_result(test: TestDestinationResponse) -> (StatusBadge, RequestResponseView) {
    let head = |first: String, headers: &[TestHeader]| {
        let headers: String = headers
            .iter()
            .map(|header| format!("{}: {}\n", header.name, header.value))
            .collect();
        format!("{first}\n{headers}\n")
    };
    let state = match &test.failure {
        None => BadgeStyle::Delivered.badge("The test event was delivered"),
        Some(failure) => BadgeStyle::Dead.badge(format!("The test failed: {}", failure.why)),
    };
    let sent = test.request.map(|api_request| {
        let line = format!("{} {}", api_request.method, api_request.url);
        PayloadView::new(&head(line, &api_request.headers), &api_request.body, usize::MAX)
    });
    let response = test.answer.map(|response| {
        let line = format!("{} {}", response.protocol, response.status);
        head(line, &response.headers) + &display::format_body(&response.excerpt, usize::MAX)
    });
    let mut took = display::format_duration(test.took);
    // The portal removes the node's ID, which customers must not see.
    if test.node != 0 {
        took.push_str(&format!(", sent by node {}", test.node));
    }
    (
        state,
        RequestResponseView {
            sent: sent.unwrap_or_default(),
            response: response.unwrap_or(test.detail),
            took,
        },
    )
}
