//! Lists a destination's routes, and provides the form that adds, tests, edits or deletes a route.

use pushrail_api::v1::{
    CreateRouteRequest, DeleteRouteRequest, GetRouteRequest, ListEventTypesRequest, ListRoutesRequest,
    RecentEvents, Route, TestRouteRequest, UpdateRouteRequest,
};
use pushrail_model::format::FORMAT_V3;
use tonic::Status;

use crate::frame::{self, Outcome};
use crate::pages::destination;
use crate::params::invalid;
use crate::view::form::{Control, Field, Form};
use crate::view::marks::Shape;
use crate::view::table::{Cell, Row, Table};
use crate::view::{type_picker, words};
use crate::visit::Visit;

/// The name of the form field for the route's patterns.
const PATTERNS: &str = "patterns";
/// The maximum number of a route's patterns that the table shows.
const PATTERNS_SHOWN_MAX: usize = 6;

/// Returns all routes to a destination.
pub(super) async fn load(visit: &Visit, destination: &str) -> Result<Vec<Route>, Status> {
    let (mut routes, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = ListRoutesRequest {
            destination: destination.to_owned(),
            page_size: 1000,
            page_token,
            ..Default::default()
        };
        let page = visit.call(request).await?;
        routes.extend(page.routes);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(routes);
        }
    }
}

/// Returns the reasons why a destination with these routes may not receive the events that its owner expects.
pub(super) fn warnings(routes: &[Route]) -> Vec<String> {
    if !routes.is_empty() && routes.iter().all(|route| route.disabled) {
        return vec![
            "All routes to this destination are switched off, so it receives no new events.".to_owned(),
        ];
    }
    let active = routes.iter().filter(|route| !route.disabled);
    let mut warnings: Vec<String> = active
        .flat_map(|route| &route.warnings)
        .map(|text| words::sentence(text))
        .collect();
    warnings.sort();
    warnings.dedup();
    warnings
}

/// Lists the routes to a destination.
pub(super) fn table(visit: &Visit, routes: &[Route]) -> Table {
    let rows = routes.iter().map(|route| {
        let name = match visit.writes() {
            true => Cell::link(&route.route, visit.object("routes", &route.route)),
            false => Cell::text(&route.route),
        };
        let state = match route.disabled {
            true => Shape::Waiting.says("Off"),
            false => Shape::Delivered.says("On"),
        };
        let patterns = match route.patterns.as_slice() {
            [only] if only == "**" => "** (all events)".to_owned(),
            all => words::first_of(all, PATTERNS_SHOWN_MAX, all.len()),
        };
        Row::of([
            Cell::Text(patterns),
            Cell::Text(words::body(route.filter.as_bytes(), 200)),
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
    Table::new(columns, rows).empty("This destination has no routes, so it receives no events.")
}

pub(super) async fn add(visit: &Visit, id: &str) -> Outcome {
    let (to, _) = destination::load(visit, id).await?;
    let form = Form::new(format!("Add route to {id}"), "Add route");
    answer(
        visit,
        form,
        &Route {
            destination: to.destination,
            ..Default::default()
        },
    )
    .await
}

pub(super) async fn edit(visit: &Visit, id: &str) -> Outcome {
    let route = visit
        .call(GetRouteRequest {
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
    answer(visit, form, &route).await
}

/// Returns the form field that selects a route's patterns from the tenant's known event types. Read the submitted
/// patterns with [`type_picker::submitted`].
pub(super) async fn event_types(visit: &Visit, name: &str) -> Result<Field, Status> {
    Ok(type_picker::field(name, known_types(visit).await?))
}

/// Returns the event types of the catalogue and of the tenant's recent events, without schemas and examples.
pub(super) async fn known_types(visit: &Visit) -> Result<Vec<pushrail_api::v1::EventType>, Status> {
    let (mut known, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = ListEventTypesRequest {
            brief: true,
            page_size: 1000,
            page_token,
            ..Default::default()
        };
        let page = visit.call(request).await?;
        known.extend(page.event_types);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(known);
        }
    }
}

/// Whether a route can have several patterns and can be switched off.
fn has_lists(visit: &Visit) -> bool {
    visit.console.backend.data_format() >= FORMAT_V3
}

async fn answer(visit: &Visit, form: Form, route: &Route) -> Outcome {
    let mut values = visit.params.clone();
    if !visit.is_post() {
        values.set(PATTERNS, route.patterns.join(","));
        values.set("filter", &route.filter);
        values.set("disabled", if route.disabled { "on" } else { "" });
        values.set("version", route.version);
    }
    let filter = Field::new("filter", "Filter", Control::Lines).hint(
        "A JavaScript condition, such as `data.total > 100`. An event is sent only if the condition is true.",
    );
    let mut fields = vec![event_types(visit, PATTERNS).await?];
    fields.extend(visit.offers_filters().then_some(filter));
    if has_lists(visit) && !route.route.is_empty() {
        let hint = "While the route is off, it sends no new events. Events that are published in that time are not sent \
             when you switch it back on.";
        fields.push(Field::new("disabled", "Switch this route off", Control::Check).hint(hint));
    }
    let mut form = form.section("", fields).hidden("version", values.get("version"));
    form.back = visit.object("destinations", &route.destination);
    form.trial = "Test on recent events";
    let refusal = if !visit.is_post() {
        None
    } else if values.has("try") {
        test(visit, route).await.map(|tried| form.tried = tried).err()
    } else {
        match save(visit, route).await {
            Ok((what, token)) => return frame::done(&form.back, what, &token),
            Err(refusal) => Some(refusal),
        }
    };
    form.page(&values, refusal)
}

/// Returns the submitted patterns. The route's existing patterns come first, in their original order.
fn submitted_patterns(visit: &Visit, present: &Route) -> Result<Vec<String>, Status> {
    let mut patterns = type_picker::submitted(&visit.params, PATTERNS, &present.patterns)?;
    let position = |pattern: &String| present.patterns.iter().position(|own| own == pattern);
    patterns.sort_by_cached_key(|pattern| position(pattern).unwrap_or(usize::MAX));
    Ok(patterns)
}

/// Tests the submitted values on recent events, and describes the result.
async fn test(visit: &Visit, present: &Route) -> Result<String, Status> {
    let request = TestRouteRequest {
        route: present.route.clone(),
        patterns: submitted_patterns(visit, present)?,
        filter: visit.params.given("filter"),
        ..Default::default()
    };
    let tried = visit.call(request).await?;
    let mut lines = vec![recent(&tried.recent.unwrap_or_default())];
    lines.extend(
        tried
            .warnings
            .iter()
            .map(|warning| words::sentence(&warning.replace('`', "\""))),
    );
    Ok(lines.join("\n"))
}

/// Creates, updates or deletes the route. Returns the confirmation to show and the change's consistency token.
async fn save(visit: &Visit, present: &Route) -> Result<(&'static str, String), Status> {
    let form = &visit.params;
    let (filter, request_id) = (form.text("filter"), form.text("request_id"));
    let (route, version) = (present.route.clone(), form.number("version")?);
    if !route.is_empty() && form.has("remove") {
        let request = DeleteRouteRequest {
            route,
            version,
            ..Default::default()
        };
        return Ok(("removed", visit.call(request).await?.token));
    }
    let patterns = submitted_patterns(visit, present)?;
    if patterns.len() > 1 && !has_lists(visit) {
        return Err(invalid(
            PATTERNS,
            "select one type or pattern, and add another route for each of the others",
        ));
    }
    let token = if route.is_empty() {
        let request = CreateRouteRequest {
            patterns,
            filter,
            destination: present.destination.clone(),
            request_id,
            ..Default::default()
        };
        visit.call(request).await?.token
    } else {
        let request = UpdateRouteRequest {
            route,
            version,
            patterns,
            filter: form.given("filter"),
            disabled: Some(form.has("disabled")),
            request_id,
            ..Default::default()
        };
        visit.call(request).await?.token
    };
    Ok(("saved", token))
}

/// Summarizes the results of testing a route against the most recent events.
pub(super) fn recent(recent: &RecentEvents) -> String {
    let mut lines = vec![format!(
        "Checked {}: {} would be sent.",
        words::count(recent.events.into(), "recent event", "recent events"),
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
