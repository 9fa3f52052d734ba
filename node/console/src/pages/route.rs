//! Lists a destination's routes, and provides the form that adds, tests, edits or deletes a route.

use pushrail_api::v1::{
    CreateRouteRequest, DeleteRouteRequest, GetRouteRequest, ListEventTypesRequest, ListRoutesRequest,
    RecentEvents, Route, TestRouteRequest, UpdateRouteRequest,
};
use tonic::Status;

use crate::frame::{self, Outcome};
use crate::pages::destination;
use crate::view::form::{Control, Field, Form};
use crate::view::table::{Cell, Row, Table};
use crate::view::{type_picker, words};
use crate::visit::Visit;

/// Lists the routes to a destination.
pub(super) async fn table(visit: &Visit, destination: &str) -> Result<Table, Status> {
    let all = visit
        .call(ListRoutesRequest {
            page_size: 1000,
            ..Default::default()
        })
        .await?
        .routes;
    let rows = all
        .iter()
        .filter(|route| route.destination == destination)
        .map(|route| {
            let name = match visit.writes() {
                true => Cell::link(&route.route, visit.object("routes", &route.route)),
                false => Cell::text(&route.route),
            };
            Row::of([
                Cell::text(&route.pattern),
                Cell::Text(words::body(route.filter.as_bytes(), 200)),
                name,
            ])
        });
    Ok(Table::new(
        &[("Event types", "id"), ("Filter", "id"), ("Route", "soft")],
        rows,
    )
    .empty("This destination has no routes, so it receives no events."))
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
/// patterns with [`type_picker::chosen`].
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

/// Returns the form field for a route's pattern.
pub(super) fn pattern() -> Field {
    Field::new("pattern", "Event types", Control::Line).hint(
        "A pattern for the event types to send, such as `order.paid` or `order.*`. Use `**` for all events.",
    )
}

async fn answer(visit: &Visit, form: Form, route: &Route) -> Outcome {
    let mut values = visit.params.clone();
    if !visit.is_post() {
        values.set("pattern", &route.pattern);
        values.set("filter", &route.filter);
        values.set("version", route.version);
    }
    let filter = Field::new("filter", "Filter", Control::Lines).hint(
        "A JavaScript condition, such as `data.total > 100`. An event is sent only if the condition is true.",
    );
    let mut form = form
        .section("", vec![pattern().required(), filter])
        .hidden("version", values.get("version"));
    form.back = visit.object("destinations", &route.destination);
    form.trial = "Test on recent events";
    let refusal = if !visit.is_post() {
        None
    } else if values.has("try") {
        let request = TestRouteRequest {
            pattern: Some(values.text("pattern")),
            filter: Some(values.text("filter")),
            ..Default::default()
        };
        visit
            .call(request)
            .await
            .map(|tried| form.tried = recent(&tried.recent.unwrap_or_default()))
            .err()
    } else {
        match save(visit, route).await {
            Ok((what, token)) => return frame::done(&form.back, what, &token),
            Err(refusal) => Some(refusal),
        }
    };
    form.page(&values, refusal)
}

/// Creates, updates or deletes the route. Returns the confirmation to show and the change's consistency token.
async fn save(visit: &Visit, present: &Route) -> Result<(&'static str, String), Status> {
    let form = &visit.params;
    let (pattern, filter, request_id) = (form.text("pattern"), form.text("filter"), form.text("request_id"));
    let (route, version) = (present.route.clone(), form.number("version")?);
    if route.is_empty() {
        let request = CreateRouteRequest {
            pattern,
            filter,
            destination: present.destination.clone(),
            request_id,
            ..Default::default()
        };
        Ok(("saved", visit.call(request).await?.token))
    } else if form.has("remove") {
        let request = DeleteRouteRequest {
            route,
            version,
            ..Default::default()
        };
        Ok(("removed", visit.call(request).await?.token))
    } else {
        let request = UpdateRouteRequest {
            route,
            version,
            pattern: Some(pattern),
            filter: Some(filter),
            request_id,
            ..Default::default()
        };
        Ok(("saved", visit.call(request).await?.token))
    }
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
            "The script failed for {} of them. The latest failure was for {}: {}",
            recent.failed, recent.failed_event, recent.error
        ));
    }
    if recent.unreadable > 0 {
        lines.push(format!(
            "{} of them could not be tested because the payload is private or no longer stored.",
            recent.unreadable
        ));
    }
    lines.join("\n")
}
