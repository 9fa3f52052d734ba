//! Lists a destination's routes, and provides the form that adds, tests, edits or deletes a route.

use pushrail_api::v1::{
    CreateRouteRequest, DeleteRouteRequest, GetRouteRequest, ListEventTypesRequest, ListRoutesRequest,
    RecentEvents, Route, TestRouteRequest, UpdateRouteRequest,
};
use pushrail_model::format::FORMAT_V3;
use tonic::Status;

use crate::page_layout::{self, PageResult};
use crate::pages::destination;
use crate::params::invalid_field_error;
use crate::request::ConsoleRequest;
use crate::view::form::{Field, Form, InputControl};
use crate::view::table::{Cell, Row, Table};
use crate::view::widgets::BadgeStyle;
use crate::view::{display, type_picker};

/// The name of the form field for the route's patterns.
const PATTERNS: &str = "patterns";
/// The maximum number of a route's patterns that the table shows.
const PATTERNS_SHOWN_MAX: usize = 6;

/// Returns all routes to a destination.
pub(super) async fn load_destination_routes(
    request: &ConsoleRequest,
    destination: &str,
) -> Result<Vec<Route>, Status> {
    let mut routes = Vec::new();
    let mut page_token = String::new();
    loop {
        let api_request = ListRoutesRequest {
            destination: destination.to_owned(),
            page_size: 1000,
            page_token,
            ..Default::default()
        };
        let page = request.call_api(api_request).await?;
        routes.extend(page.routes);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(routes);
        }
    }
}

/// Returns the reasons why a destination with these routes may not receive the events that its owner expects.
pub(super) fn collect_warnings(routes: &[Route]) -> Vec<String> {
    if !routes.is_empty() && routes.iter().all(|route| route.disabled) {
        return vec![
            "All routes to this destination are switched off, so it receives no new events.".to_owned(),
        ];
    }
    let active = routes.iter().filter(|route| !route.disabled);
    let mut warnings: Vec<String> = active
        .flat_map(|route| &route.warnings)
        .map(|text| display::to_sentence(text))
        .collect();
    warnings.sort();
    warnings.dedup();
    warnings
}

/// Lists the routes to a destination.
pub(super) fn routes_table(request: &ConsoleRequest, routes: &[Route]) -> Table {
    let rows = routes.iter().map(|route| {
        let name = if request.can_write() {
            Cell::link(&route.route, request.object_url("routes", &route.route))
        } else {
            Cell::text(&route.route)
        };
        let state = if route.disabled {
            BadgeStyle::Waiting.badge("Off")
        } else {
            BadgeStyle::Delivered.badge("On")
        };
        let patterns = match route.patterns.as_slice() {
            [only] if only == "**" => "** (all events)".to_owned(),
            all => display::format_truncated_list(
                &display::event_type_labels(all),
                PATTERNS_SHOWN_MAX,
                all.len(),
            ),
        };
        Row::new([
            Cell::Text(patterns),
            Cell::Text(display::format_body(route.filter.as_bytes(), 200)),
            Cell::State(state),
            name,
        ])
    });
    let columns = &[
        ("Event types", "id"),
        ("Filter", "id"),
        ("Status", "tight"),
        ("Route", "soft"),
    ];
    Table::new(columns, rows).with_empty_message("This destination has no routes, so it receives no events.")
}

pub(super) async fn add(request: &ConsoleRequest, id: &str) -> PageResult {
    let (to, _) = destination::load_with_kind(request, id).await?;
    let form = Form::new(format!("Add route to {id}"), "Add route");
    handle_form(
        request,
        form,
        &Route {
            destination: to.destination,
            ..Default::default()
        },
    )
    .await
}

pub(super) async fn edit(request: &ConsoleRequest, id: &str) -> PageResult {
    let route = request
        .call_api(GetRouteRequest {
            route: id.to_owned(),
            ..Default::default()
        })
        .await?
        .route
        .unwrap_or_default();
    let mut form = Form::new(format!("Edit route to {}", route.destination), "Save");
    form.removal = Some((
        "Delete route".to_owned(),
        "The route will no longer apply to new events. Deliveries that are already waiting are still sent.",
    ));
    handle_form(request, form, &route).await
}

/// Returns the form field that selects a route's patterns from the tenant's known event types. Read the submitted
/// patterns with [`type_picker::patterns_to_save`].
pub(super) async fn event_types_field(request: &ConsoleRequest, name: &str) -> Result<Field, Status> {
    Ok(type_picker::build_field(
        name,
        load_known_event_types(request).await?,
    ))
}

/// Returns the event types of the catalogue and of the tenant's recent events, without schemas and examples.
pub(super) async fn load_known_event_types(
    request: &ConsoleRequest,
) -> Result<Vec<pushrail_api::v1::EventType>, Status> {
    let mut known = Vec::new();
    let mut page_token = String::new();
    loop {
        let api_request = ListEventTypesRequest {
            brief: true,
            page_size: 1000,
            page_token,
            ..Default::default()
        };
        let page = request.call_api(api_request).await?;
        known.extend(page.event_types);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(known);
        }
    }
}

/// Whether a route can have several patterns and can be switched off.
fn supports_pattern_lists(request: &ConsoleRequest) -> bool {
    request.console.backend.data_format() >= FORMAT_V3
}

async fn handle_form(request: &ConsoleRequest, form: Form, route: &Route) -> PageResult {
    let mut values = request.params.clone();
    if !request.is_post() {
        values.set(PATTERNS, route.patterns.join(","));
        values.set("filter", &route.filter);
        values.set("disabled", if route.disabled { "on" } else { "" });
        values.set("version", route.version);
    }
    let filter = Field::new("filter", "Filter", InputControl::TextArea).with_hint(
        "A JavaScript condition, such as `data.total > 100`. An event is sent only if the condition is true.",
    );
    let mut fields = vec![event_types_field(request, PATTERNS).await?];
    fields.extend(request.allows_filters().then_some(filter));
    if supports_pattern_lists(request) && !route.route.is_empty() {
        let hint = "While the route is off, it sends no new events. Events that are published in that time are not sent \
             when you switch it back on.";
        fields.push(Field::new("disabled", "Switch this route off", InputControl::Checkbox).with_hint(hint));
    }
    let mut form = form
        .with_section("", fields)
        .with_hidden_field("version", values.get("version"));
    form.back = request.object_url("destinations", &route.destination);
    form.test_label = "Test on recent events";
    let rejection = if !request.is_post() {
        None
    } else if values.has("try") {
        test_route(request, route)
            .await
            .map(|result| form.test_result = result)
            .err()
    } else {
        match save_or_delete_route(request, route).await {
            Ok((action, token)) => return page_layout::redirect_after_change(&form.back, action, &token),
            Err(rejection) => Some(rejection),
        }
    };
    form.into_page(&values, rejection)
}

/// Returns the submitted patterns. The route's existing patterns come first, in their original order.
fn submitted_patterns(request: &ConsoleRequest, current: &Route) -> Result<Vec<String>, Status> {
    let mut patterns = type_picker::patterns_to_save(&request.params, PATTERNS, &current.patterns)?;
    let position = |pattern: &String| current.patterns.iter().position(|own| own == pattern);
    patterns.sort_by_cached_key(|pattern| position(pattern).unwrap_or(usize::MAX));
    Ok(patterns)
}

/// Tests the submitted values on recent events, and describes the result.
async fn test_route(request: &ConsoleRequest, current: &Route) -> Result<String, Status> {
    let api_request = TestRouteRequest {
        route: current.route.clone(),
        patterns: submitted_patterns(request, current)?,
        filter: request.params.get_optional("filter"),
        ..Default::default()
    };
    let result = request.call_api(api_request).await?;
    let mut lines = vec![summarize_recent_events(&result.recent.unwrap_or_default())];
    lines.extend(
        result
            .warnings
            .iter()
            .map(|warning| display::to_sentence(&warning.replace('`', "\""))),
    );
    Ok(lines.join("\n"))
}

/// Creates, updates or deletes the route. Returns the confirmation to show and the change's consistency token.
async fn save_or_delete_route(
    request: &ConsoleRequest,
    current: &Route,
) -> Result<(&'static str, String), Status> {
    let form = &request.params;
    let filter = form.get_trimmed("filter");
    let request_id = form.get_trimmed("request_id");
    let route = current.route.clone();
    let version = form.parse_number("version")?;
    if !route.is_empty() && form.has("remove") {
        let api_request = DeleteRouteRequest {
            route,
            version,
            ..Default::default()
        };
        return Ok(("removed", request.call_api(api_request).await?.token));
    }
    let patterns = submitted_patterns(request, current)?;
    if patterns.len() > 1 && !supports_pattern_lists(request) {
        return Err(invalid_field_error(
            PATTERNS,
            "select one type or pattern, and add another route for each of the others",
        ));
    }
    let token = if route.is_empty() {
        let api_request = CreateRouteRequest {
            patterns,
            filter,
            destination: current.destination.clone(),
            request_id,
            ..Default::default()
        };
        request.call_api(api_request).await?.token
    } else {
        let api_request = UpdateRouteRequest {
            route,
            version,
            patterns,
            filter: form.get_optional("filter"),
            disabled: Some(form.has("disabled")),
            request_id,
            ..Default::default()
        };
        request.call_api(api_request).await?.token
    };
    Ok(("saved", token))
}

/// Summarizes the results of testing a route against the most recent events.
pub(super) fn summarize_recent_events(recent: &RecentEvents) -> String {
    let mut lines = vec![format!(
        "Checked {}: {} would be sent.",
        display::count_with_noun(recent.events.into(), "recent event", "recent events"),
        recent.matched
    )];
    if recent.failed > 0 {
        lines.push(format!(
            "The script failed for {} of the checked events. The latest failure was for {}: {}",
            recent.failed, recent.failed_event, recent.error
        ));
    }
    if recent.unreadable > 0 {
        lines.push(format!(
            "{} of the recent events could not be tested because the payload is private or no longer stored.",
            recent.unreadable
        ));
    }
    lines.join("\n")
}
