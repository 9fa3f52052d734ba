//! The page of one event: its timeline, its payload, and the actions that replay or retry it.

use askama::Template;
use axum::response::IntoResponse as _;
use pushrail_api::v1::{
    DeliveryResult, Event, ExplainEventRequest, ExplainEventResponse, GetEventRequest, ReplayEventRequest,
    RetryDeliveriesRequest,
};
use tonic::Status;

use crate::curl;
use crate::page_layout::{self, PageReply, PageResult};
use crate::pages::event_replay::{self, ReplayForm};
use crate::pages::sent_request::{self, SentRequest};
use crate::pages::timeline::{self, TimelineEntry};
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::payload::PayloadView;

#[derive(Template)]
#[template(path = "console/event.html")]
struct EventPage<'a> {
    title: String,
    href: String,
    event: &'a Event,
    entries: Vec<TimelineEntry>,
    payload: PayloadView,
    /// Whether the page offers a command that publishes the payload again.
    can_publish: bool,
    can_replay: bool,
    /// The label of the button that replays every delivery, if the page has one.
    replay_all: Option<String>,
    /// Whether the timeline has upcoming steps.
    is_open: bool,
}

pub(super) async fn show(request: &ConsoleRequest, id: &str) -> PageResult {
    let (event, explained) = load_event_and_explanation(request, id).await?;
    let forms = event_replay::build_forms(request, &event, &explained).await?;
    let replay_all = match forms.len() {
        // If a delivery's replay form has options, that delivery must be replayed with its own button, so do not offer
        // to replay all.
        _ if !forms.iter().flatten().all(ReplayForm::has_default_options) => None,
        1 => Some("Replay event".to_owned()),
        count => Some(format!("Replay to all {count} destinations")),
    };
    let entries = timeline::build_entries(&event, &explained, forms);
    let payload = sent_request::visible_payload(&event);
    let page = EventPage {
        href: request.object_url("events", id),
        title: display::event_type_label(&event.event_type),
        event: &event,
        is_open: entries.iter().any(|stop| stop.is_upcoming),
        entries,
        replay_all,
        can_publish: payload.is_ok() && !request.is_portal(),
        payload: payload.map_or_else(PayloadView::from_message, |body| {
            PayloadView::new("", body, usize::MAX)
        }),
        can_replay: request.can_write()
            && !explained.deliveries.is_empty()
            && event.payload_dropped.is_none(),
    };
    page_layout::render_page(&page.title, &page)
}

/// Returns a curl command that repeats an attempt's request. If no attempt is given, returns a curl command that
/// publishes the event's payload.
pub(super) async fn show_curl_command(request: &ConsoleRequest, id: &str) -> PageResult {
    let (event, explained) = load_event_and_explanation(request, id).await?;
    let command = if request.params.has("attempt") {
        let sent = explained.deliveries.iter().find_map(|delivery| {
            let attempt = delivery
                .attempts
                .iter()
                .find(|item| item.attempt == request.params.get("attempt"))?;
            Some(SentRequest::from_attempt(&event, delivery, attempt))
        });
        let sent = sent.ok_or_else(|| Status::not_found("this event has no attempt with that ID"))?;
        let head = sent.webhook_head_if_complete().ok_or_else(|| {
            Status::failed_precondition(
                "the request that this attempt sent was not recorded, or cannot be shown",
            )
        })?;
        let headers: Vec<_> = head.headers.clone().into_iter().collect();
        let body = sent.body.map_err(Status::failed_precondition)?;
        curl::format_command(&head.method, &head.url, &headers, body)
    } else if request.is_portal() {
        return Err(Status::not_found("this page does not exist"));
    } else {
        let body = sent_request::visible_payload(&event).map_err(Status::failed_precondition)?;
        let headers = [("content-type".to_owned(), event.content_type.clone())];
        let key = if request.console.backend.requires_key() {
            curl::WITH_KEY
        } else {
            ""
        };
        curl::format_command("POST", &request.publish_url(&event.event_type), &headers, body) + key
    };
    Ok(PageReply::Raw(command.into_response()))
}

async fn load_event_and_explanation(
    request: &ConsoleRequest,
    id: &str,
) -> Result<(Event, ExplainEventResponse), Status> {
    let explained = request
        .call_api(ExplainEventRequest {
            event: id.to_owned(),
            ..Default::default()
        })
        .await?;
    let event = match &explained.event {
        Some(event) if sent_request::visible_payload(event).is_err() => Some(event.clone()),
        Some(_) | None => {
            request
                .call_api(GetEventRequest {
                    event: id.to_owned(),
                    ..Default::default()
                })
                .await?
                .event
        }
    };
    Ok((event.unwrap_or_default(), explained))
}

pub(super) async fn replay(request: &ConsoleRequest, id: &str) -> PageResult {
    let api_request = ReplayEventRequest {
        event: id.to_owned(),
        destination: request.params.get_trimmed("destination"),
        refilter: request.params.has("refilter"),
        retransform: request.params.has("retransform"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    check_any_delivery_started(request, id, &response.results)?;
    page_layout::redirect_after_change(&request.object_url("events", id), "sent", &response.token)
}

pub(super) async fn retry_now(request: &ConsoleRequest, id: &str) -> PageResult {
    let response = request
        .call_api(RetryDeliveriesRequest {
            deliveries: vec![request.params.get_trimmed("delivery")],
            ..Default::default()
        })
        .await?;
    check_any_delivery_started(request, id, &response.results)?;
    page_layout::redirect_after_change(&request.object_url("events", id), "retried", &response.token)
}

/// Checks that at least one delivery was started. If none was, returns an error that lists the reasons.
fn check_any_delivery_started(
    request: &ConsoleRequest,
    id: &str,
    results: &[DeliveryResult],
) -> Result<(), Status> {
    use pushrail_api::v1::delivery_result::Outcome as Delivery;
    let private = if request.is_portal() {
        "the payload is encrypted, so it cannot be sent again without your private key".to_owned()
    } else {
        format!(
            "the payload is sealed (encrypted), so you must replay it with `{}`",
            sent_request::decrypt_command("replay", &request.tenant, id)
        )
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
