//! Converts the API's explanation of what happened to an event into a timeline. The timeline lists the past steps in
//! order, and then the upcoming steps. The functions are pure.

use prost_types::Timestamp;
use pushrail_api::v1::next_step::{self, Step};
use pushrail_api::v1::{
    Attempt, DeathReason, DecisionReason, Delivery, Event, ExplainEventResponse, ExplainedDelivery,
    RoutingDecision,
};

use crate::pages::event_replay::ReplayForm;
use crate::pages::sent_request::{self, SentRequest};
use crate::view::display;
use crate::view::widgets::{BadgeStyle, RequestResponseView, StatusBadge, TimeElement, to_micros};

/// The maximum number of payload bytes that are shown with each attempt.
const BODY_BYTES_MAX: usize = 2048;
/// If an event has at most this many deliveries, the page initially expands the request and response of each delivery's
/// last attempt.
const EXPANDED_MAX: usize = 4;

/// One entry of the timeline.
#[derive(Default)]
pub(super) struct TimelineEntry {
    at: Option<Timestamp>,
    pub(super) is_upcoming: bool,
    pub(super) state: StatusBadge,
    pub(super) lines: Vec<String>,
    /// One line for each route whose pattern does not match the event's type.
    pub(super) other_routes: Vec<String>,
    pub(super) attempt: String,
    pub(super) exchange: Option<RequestResponseView>,
    pub(super) is_expanded: bool,
    pub(super) has_curl: bool,
    /// The ID of the delivery, if this entry offers to retry it immediately. Otherwise empty.
    pub(super) retry: String,
    /// The form that replays the delivery, if this is the last entry of a delivery that can be replayed.
    pub(super) replay: Option<ReplayForm>,
}

impl TimelineEntry {
    fn new(at: Option<Timestamp>, state: StatusBadge, line: impl Into<String>) -> Self {
        Self {
            at,
            state,
            lines: vec![line.into()],
            ..Self::default()
        }
    }

    fn into_upcoming(self) -> Self {
        Self {
            is_upcoming: true,
            ..self
        }
    }

    pub(super) fn time(&self) -> Option<TimeElement> {
        self.at.map(|at| TimeElement::new(Some(at)))
    }
}

/// Returns all entries of an event's timeline. `forms` has the replay form of each delivery, in order.
pub(super) fn build_entries(
    event: &Event,
    explanation: &ExplainEventResponse,
    forms: Vec<Option<ReplayForm>>,
) -> Vec<TimelineEntry> {
    let mut later = Vec::new();
    for (delivery, form) in explanation.deliveries.iter().zip(forms) {
        later.extend(
            delivery
                .attempts
                .iter()
                .map(|item| attempt_entry(event, delivery, item)),
        );
        if let Some(last) = later.last_mut() {
            last.is_expanded = explanation.deliveries.len() <= EXPANDED_MAX;
        }
        later.extend(next_step_entry(delivery));
        if let Some(last) = later.last_mut()
            && form.is_some()
        {
            last.replay = form;
        }
    }
    later.sort_by_key(|stop| (stop.is_upcoming, to_micros(stop.at)));
    let size = display::format_bytes(explanation.payload_bytes.into());
    let accepted = TimelineEntry::new(
        event.accepted,
        BadgeStyle::Waiting.badge("Accepted"),
        match event.door_node {
            0 => format!("Payload: {size}, {}.", event.content_type),
            node => format!(
                "Received by node {node}. Payload: {size}, {}.",
                event.content_type
            ),
        },
    );
    [accepted, routing_entry(event, explanation)]
        .into_iter()
        .chain(later)
        .collect()
}

fn routing_entry(event: &Event, explanation: &ExplainEventResponse) -> TimelineEntry {
    let title = match explanation.deliveries.len() {
        0 if explanation.decisions.is_empty() => {
            "Not routed: no routes existed when the event was published".to_owned()
        }
        0 => "Not routed: no route matched".to_owned(),
        count => format!(
            "Routed to {}",
            display::count_with_noun(count as u64, "destination", "destinations")
        ),
    };
    let mut stop = TimelineEntry {
        at: event.accepted,
        state: BadgeStyle::Waiting.badge(title),
        ..TimelineEntry::default()
    };
    for decision in &explanation.decisions {
        let RoutingDecision {
            destination,
            pattern,
            filter,
            filter_error,
            ..
        } = decision;
        let pattern = display::event_type_label(pattern);
        let line = match decision.reason() {
            DecisionReason::Matched if filter.is_empty() => {
                format!("Routed to {destination}: the event type matches {pattern}")
            }
            DecisionReason::Matched => {
                format!(
                    "Routed to {destination}: the event type matches {pattern} and the filter returned true: {filter}"
                )
            }
            DecisionReason::AlreadyChosen => {
                format!(
                    "Another route to {destination} also matches ({pattern}), but the destination receives the \
                     event only once"
                )
            }
            DecisionReason::FilterFalse => {
                format!("Not routed to {destination}: the filter returned false: {filter}")
            }
            DecisionReason::FilterFailed => {
                format!("The filter of a route to {destination} failed: {filter_error}")
            }
            DecisionReason::RouteDisabled => {
                format!("Not routed to {destination}: the route for {pattern} was switched off")
            }
            DecisionReason::TypeDiffers | DecisionReason::Unspecified => {
                let pattern = display::format_truncated_list(
                    &display::event_type_labels(&decision.patterns),
                    usize::MAX,
                    decision.pattern_count as usize,
                );
                stop.other_routes.push(format!(
                    "Not routed to {destination}: the event type does not match {pattern}"
                ));
                continue;
            }
        };
        stop.lines.push(match decision.backfill_job.as_str() {
            "" => line,
            job => format!("{line} (added later by the backfill job {job})"),
        });
    }
    stop
}

fn attempt_entry(event: &Event, delivery: &ExplainedDelivery, attempt: &Attempt) -> TimelineEntry {
    let mut state = StatusBadge::for_attempt(attempt);
    state.text = format!("{}: {}", attempt.destination, state.text);
    if attempt.not_sent {
        let reason = attempt
            .failure
            .as_ref()
            .map(|failure| display::to_sentence(&failure.why));
        let mut entry = TimelineEntry::new(attempt.started, state, reason.unwrap_or_default());
        entry.lines.push(format_response(event, attempt));
        return entry;
    }
    let location = match attempt.node {
        0 => String::new(),
        node => format!(", on node {node}"),
    };
    let mut details = vec![match attempt.run {
        ..2 => format!("Attempt {}{location}.", attempt.number),
        run => format!("Attempt {} of replay {}{location}.", attempt.number, run - 1),
    }];
    details.extend(
        attempt
            .failure
            .as_ref()
            .map(|failure| display::to_sentence(&failure.why)),
    );
    details.extend(
        attempt
            .exchange
            .as_ref()
            .map(|batch| format!("Sent in a batch of {} events.", batch.events)),
    );
    details.extend(attempt.retry_after.map(|wait| {
        format!(
            "The receiver requested a delay of {} before the next attempt.",
            display::format_duration(Some(wait))
        )
    }));
    details.extend((!attempt.transformed_by.is_empty()).then(|| "The payload was transformed.".to_owned()));
    let sent = SentRequest::from_attempt(event, delivery, attempt);
    TimelineEntry {
        attempt: attempt.attempt.clone(),
        has_curl: sent.webhook_head_if_complete().is_some() && sent.body.is_ok(),
        exchange: Some(RequestResponseView {
            sent: sent.to_view(BODY_BYTES_MAX),
            response: format_response(event, attempt),
            took: display::format_duration(attempt.took),
        }),
        ..TimelineEntry::new(attempt.started, state, details.join(" "))
    }
}

fn format_response(event: &Event, attempt: &Attempt) -> String {
    let status = attempt
        .status
        .map(|status| status.to_string())
        .unwrap_or_default();
    let text = if attempt.excerpt_sealed {
        format!(
            "{status}\n\n{}",
            sent_request::encrypted_placeholder("explain", event)
        )
    } else {
        let status = if attempt.detail.contains(&status) {
            ""
        } else {
            &status
        };
        let separator = if attempt.detail.is_empty() { "\n\n" } else { " " };
        format!("{status}{separator}{}", readable_response(attempt, usize::MAX))
    };
    text.trim().to_owned()
}

/// Returns an attempt's error message and the first `bytes_max` bytes of its response, unless they are encrypted.
pub(super) fn readable_response(attempt: &Attempt, bytes_max: usize) -> String {
    if attempt.excerpt_sealed {
        return String::new();
    }
    let ellipsis = if attempt.excerpt_cut && attempt.excerpt.len() <= bytes_max {
        "…"
    } else {
        ""
    };
    let body = display::format_body(&attempt.excerpt, bytes_max);
    format!("{}\n\n{body}{ellipsis}", attempt.detail)
        .trim()
        .to_owned()
}

fn next_attempt_entry(delivery: &Delivery, next: &next_step::Attempt) -> TimelineEntry {
    let title = if next.retry == 0 {
        "first attempt"
    } else {
        "next attempt"
    };
    let state = BadgeStyle::Waiting.badge(format!("{}: {title}", delivery.destination));
    let mut entry = TimelineEntry::new(next.waits_until.or(next.due), state, &next.locked).into_upcoming();
    if next.retry > 0 {
        entry
            .lines
            .push(format!("Retry {} of {}.", next.retry, next.retries_max));
        entry.retry = delivery.delivery.clone();
    }
    let reason = next.waits_for().description();
    entry
        .lines
        .extend(reason.map(|reason| format!("Waiting for {reason}.")));
    entry
}

fn describe_death(explained: &ExplainedDelivery, reason: DeathReason) -> String {
    match explained.describe_death_while_waiting(reason) {
        Some(phrase) => display::to_sentence(phrase),
        None => display::describe_dead_letter_reason(reason).to_owned(),
    }
}

fn next_step_entry(explained: &ExplainedDelivery) -> Option<TimelineEntry> {
    let delivery = explained.delivery.as_ref()?;
    let badge = |shape: BadgeStyle, label: &str| shape.badge(format!("{}: {label}", delivery.destination));
    Some(match explained.next.as_ref()?.step.as_ref()? {
        Step::Delivered(_) if !explained.attempts.is_empty() => return None,
        Step::Delivered(end) => TimelineEntry::new(
            end.at,
            badge(BadgeStyle::Delivered, "delivered"),
            "This delivery's attempts are no longer stored.",
        ),
        Step::Attempt(next) => next_attempt_entry(delivery, next),
        Step::Waiting(first) if !first.dead_letter.is_empty() => {
            let line = format!(
                "Event {} is a dead letter. Replay or discard it to release this event.",
                first.event
            );
            TimelineEntry::new(None, badge(BadgeStyle::Waiting, "held back"), line).into_upcoming()
        }
        Step::Waiting(first) => {
            let line = format!(
                "Event {} has the same ordering key and must be delivered first.",
                first.event
            );
            TimelineEntry::new(
                first.until,
                badge(BadgeStyle::Waiting, "waiting for an earlier event"),
                line,
            )
            .into_upcoming()
        }
        Step::Held(held) => TimelineEntry::new(
            None,
            badge(BadgeStyle::Waiting, "waiting until the destination is resumed"),
            &held.why,
        )
        .into_upcoming(),
        Step::Dead(dead) => TimelineEntry::new(
            dead.at,
            badge(BadgeStyle::Dead, "dead letter"),
            describe_death(explained, dead.reason()),
        ),
        Step::Expired(end) => TimelineEntry::new(
            end.at,
            badge(BadgeStyle::Dead, "expired"),
            "The dead letter was not replayed before its retention period ended.",
        ),
        Step::Discarded(end) => {
            let line = match end.by.as_str() {
                "" => String::new(),
                actor => format!("Discarded by {actor}."),
            };
            TimelineEntry::new(end.at, badge(BadgeStyle::Waiting, "discarded"), line)
        }
        Step::Cancelled(end) if end.by_filter => TimelineEntry::new(
            end.at,
            badge(BadgeStyle::Waiting, "excluded"),
            "A replay applied the current routes and filters. None of them selects this event, so it was not sent.",
        ),
        Step::Cancelled(end) => {
            let reason = if end.by_transform {
                "The destination's transform cancelled the delivery."
            } else {
                "The destination was deleted."
            };
            TimelineEntry::new(
                end.at.or(end.removed),
                badge(BadgeStyle::Waiting, "cancelled"),
                reason,
            )
        }
    })
}
