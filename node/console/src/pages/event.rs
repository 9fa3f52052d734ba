//! The page of one event: its timeline, its payload, and the actions that replay or retry it.

use askama::Template;
use axum::response::IntoResponse as _;
use pushrail_api::v1::{
    DeliveryResult, Event, ExplainEventRequest, ExplainEventResponse, GetEventRequest, ReplayEventRequest,
    RetryDeliveriesRequest,
};
use tonic::Status;

use crate::curl;
use crate::frame::{self, Outcome, Reply};
use crate::pages::event_replay::{self, ReplayForm};
use crate::pages::sent::{self, Sent};
use crate::pages::story::{self, Stop};
use crate::view::words;
use crate::visit::Visit;

#[derive(Template)]
#[template(path = "console/event.html")]
struct EventPage<'a> {
    href: String,
    event: &'a Event,
    stops: Vec<Stop>,
    payload: String,
    /// Whether the page offers a command that publishes the payload again.
    can_publish: bool,
    can_replay: bool,
    /// The label of the button that replays every delivery, if the page has one.
    replay_all: Option<String>,
    /// Whether the timeline has upcoming steps.
    is_open: bool,
}

pub(super) async fn show(visit: &Visit, id: &str) -> Outcome {
    let (event, explained) = load(visit, id).await?;
    let forms = event_replay::forms(visit, &event, &explained).await?;
    let replay_all = match forms.len() {
        // If a delivery's replay form has options, that delivery must be replayed with its own button, so do not offer
        // to replay all.
        _ if !forms.iter().flatten().all(ReplayForm::is_plain) => None,
        1 => Some("Replay event".to_owned()),
        count => Some(format!("Replay to all {count} destinations")),
    };
    let stops = story::stops(&event, &explained, forms);
    let payload = sent::payload(&event);
    let page = EventPage {
        href: visit.object("events", id),
        event: &event,
        is_open: stops.iter().any(|stop| stop.is_ahead),
        stops,
        replay_all,
        can_publish: payload.is_ok() && !visit.is_portal(),
        payload: payload.map_or_else(|why| why, |body| words::body(body, usize::MAX)),
        can_replay: visit.writes() && !explained.deliveries.is_empty() && event.payload_dropped.is_none(),
    };
    frame::page(&event.event_type, &page)
}

/// Returns a curl command that repeats an attempt's request. If no attempt is given, returns a curl command that
/// publishes the event's payload.
pub(super) async fn as_curl(visit: &Visit, id: &str) -> Outcome {
    let (event, explained) = load(visit, id).await?;
    let command = if visit.params.has("attempt") {
        let sent = explained.deliveries.iter().find_map(|delivery| {
            let attempt = delivery
                .attempts
                .iter()
                .find(|one| one.attempt == visit.params.get("attempt"))?;
            Some(Sent::of(&event, delivery, attempt))
        });
        let sent = sent.ok_or_else(|| Status::not_found("this event has no attempt with that ID"))?;
        let head = sent.complete_head().ok_or_else(|| {
            Status::failed_precondition(
                "the request that this attempt sent was not recorded, or cannot be shown",
            )
        })?;
        let headers: Vec<_> = head.headers.clone().into_iter().collect();
        let body = sent.body.map_err(Status::failed_precondition)?;
        curl::command(&head.method, &head.url, &headers, body)
    } else if visit.is_portal() {
        return Err(Status::not_found("this page does not exist"));
    } else {
        let body = sent::payload(&event).map_err(Status::failed_precondition)?;
        let headers = [("content-type".to_owned(), event.content_type.clone())];
        let key = if visit.console.backend.requires_key() {
            curl::WITH_KEY
        } else {
            ""
        };
        curl::command("POST", &visit.publish_url(&event.event_type), &headers, body) + key
    };
    Ok(Reply::Bare(command.into_response()))
}

async fn load(visit: &Visit, id: &str) -> Result<(Event, ExplainEventResponse), Status> {
    let explained = visit
        .call(ExplainEventRequest {
            event: id.to_owned(),
            ..Default::default()
        })
        .await?;
    let event = match &explained.event {
        Some(event) if sent::payload(event).is_err() => Some(event.clone()),
        Some(_) | None => {
            visit
                .call(GetEventRequest {
                    event: id.to_owned(),
                    ..Default::default()
                })
                .await?
                .event
        }
    };
    Ok((event.unwrap_or_default(), explained))
}

pub(super) async fn send_again(visit: &Visit, id: &str) -> Outcome {
    let request = ReplayEventRequest {
        event: id.to_owned(),
        destination: visit.params.text("destination"),
        refilter: visit.params.has("refilter"),
        retransform: visit.params.has("retransform"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    started(visit, id, &answer.results)?;
    frame::done(&visit.object("events", id), "sent", &answer.token)
}

pub(super) async fn try_now(visit: &Visit, id: &str) -> Outcome {
    let answer = visit
        .call(RetryDeliveriesRequest {
            deliveries: vec![visit.params.text("delivery")],
            ..Default::default()
        })
        .await?;
    started(visit, id, &answer.results)?;
    frame::done(&visit.object("events", id), "retried", &answer.token)
}

/// Checks that at least one delivery was started. If none was, returns an error that lists the reasons.
fn started(visit: &Visit, id: &str, results: &[DeliveryResult]) -> Result<(), Status> {
    use pushrail_api::v1::delivery_result::Outcome as Delivery;
    let private = match visit.is_portal() {
        true => "the payload is encrypted, so it cannot be sent again without your private key".to_owned(),
        false => format!(
            "the payload is sealed (encrypted), so you must replay it with `{}`",
            sent::with_identity("replay", &visit.tenant, id)
        ),
    };
    let mut reasons = Vec::new();
    for result in results {
        reasons.push(match result.outcome() {
            Delivery::Started => return Ok(()),
            Delivery::Underway => "the delivery is still in progress",
            Delivery::NotWaiting => "the delivery is no longer waiting for a retry",
            Delivery::Discarded => "the delivery was discarded",
            Delivery::DestinationRemoved => "the destination was deleted",
            Delivery::PayloadGone => "the payload is no longer stored",
            Delivery::KeyNeeded => &private,
            Delivery::Cancelled => "the transform cancelled the delivery",
            Delivery::Excluded => "the current routes and filters excluded the event",
            Delivery::Unknown | Delivery::Unspecified => "the delivery was not found",
        });
    }
    reasons.sort_unstable();
    reasons.dedup();
    Err(Status::failed_precondition(format!(
        "nothing was sent: {}",
        reasons.join("; ")
    )))
}
