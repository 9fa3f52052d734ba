//! Converts the API's explanation of what happened to an event into a timeline. The timeline lists the past steps in
//! order, and then the upcoming steps. The functions are pure.

use prost_types::Timestamp;
use pushrail_api::v1::next_step::Step;
use pushrail_api::v1::{
    Attempt, Cause, DecisionReason, Event, ExplainEventResponse, ExplainedDelivery, RoutingDecision,
};

use crate::pages::event_replay::ReplayForm;
use crate::pages::sent::{self, Sent};
use crate::view::marks::{Exchange, Shape, State, Time, micros};
use crate::view::words;

/// The maximum number of payload bytes that are shown with each attempt.
const BODY_BYTES_MAX: usize = 2048;
/// If an event has at most this many deliveries, the page initially expands the request and response of each delivery's
/// last attempt.
const UNFOLDED_MAX: usize = 4;

/// One entry of the timeline.
#[derive(Default)]
pub(super) struct Stop {
    at: Option<Timestamp>,
    pub(super) is_ahead: bool,
    pub(super) state: State,
    pub(super) lines: Vec<String>,
    /// One line for each route whose pattern does not match the event's type.
    pub(super) other_routes: Vec<String>,
    pub(super) attempt: String,
    pub(super) exchange: Option<Exchange>,
    pub(super) is_unfolded: bool,
    pub(super) has_curl: bool,
    /// The ID of the delivery, if this entry offers to retry it immediately. Otherwise empty.
    pub(super) retry: String,
    /// The form that replays the delivery, if this is the last entry of a delivery that can be replayed.
    pub(super) replay: Option<ReplayForm>,
}

impl Stop {
    fn new(at: Option<Timestamp>, state: State, line: impl Into<String>) -> Self {
        Self {
            at,
            state,
            lines: vec![line.into()],
            ..Self::default()
        }
    }

    fn ahead(self) -> Self {
        Self {
            is_ahead: true,
            ..self
        }
    }

    pub(super) fn time(&self) -> Option<Time> {
        self.at.map(|at| Time::of(Some(at)))
    }
}

/// Returns all entries of an event's timeline. `forms` has the replay form of each delivery, in order.
pub(super) fn stops(
    event: &Event,
    story: &ExplainEventResponse,
    forms: Vec<Option<ReplayForm>>,
) -> Vec<Stop> {
    let mut later = Vec::new();
    for (delivery, form) in story.deliveries.iter().zip(forms) {
        later.extend(delivery.attempts.iter().map(|one| attempt(event, delivery, one)));
        if let Some(last) = later.last_mut() {
            last.is_unfolded = story.deliveries.len() <= UNFOLDED_MAX;
        }
        later.extend(next(delivery));
        if let Some(last) = later.last_mut().filter(|_| form.is_some()) {
            last.replay = form;
        }
    }
    later.sort_by_key(|stop| (stop.is_ahead, micros(stop.at)));
    let size = words::bytes(story.payload_bytes.into());
    let accepted = Stop::new(
        event.accepted,
        Shape::Waiting.says("Accepted"),
        match event.door_node {
            0 => format!("Payload: {size}, {}.", event.content_type),
            node => format!(
                "Received by node {node}. Payload: {size}, {}.",
                event.content_type
            ),
        },
    );
    [accepted, routing(event, story)]
        .into_iter()
        .chain(later)
        .collect()
}

fn routing(event: &Event, story: &ExplainEventResponse) -> Stop {
    let title = match story.deliveries.len() {
        0 if story.decisions.is_empty() => {
            "Not routed: no routes existed when the event was published".to_owned()
        }
        0 => "Not routed: no route matched".to_owned(),
        count => format!(
            "Routed to {}",
            words::count(count as u64, "destination", "destinations")
        ),
    };
    let mut stop = Stop {
        at: event.accepted,
        state: Shape::Waiting.says(title),
        ..Stop::default()
    };
    for decision in &story.decisions {
        let RoutingDecision {
            destination,
            pattern,
            filter,
            filter_error,
            ..
        } = decision;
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
                let pattern =
                    words::first_of(&decision.patterns, usize::MAX, decision.pattern_count as usize);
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

fn attempt(event: &Event, delivery: &ExplainedDelivery, attempt: &Attempt) -> Stop {
    let mut state = State::of_attempt(attempt);
    state.text = format!("{}: {}", attempt.destination, state.text);
    let place = match attempt.node {
        0 => String::new(),
        node => format!(", on node {node}"),
    };
    let mut said = vec![match attempt.run {
        ..2 => format!("Attempt {}{place}.", attempt.number),
        run => format!("Attempt {} of replay {}{place}.", attempt.number, run - 1),
    }];
    said.extend(
        attempt
            .failure
            .as_ref()
            .map(|failure| words::sentence(&failure.why)),
    );
    said.extend(
        attempt
            .exchange
            .as_ref()
            .map(|batch| format!("Sent in a batch of {} events.", batch.events)),
    );
    said.extend(attempt.retry_after.map(|wait| {
        format!(
            "The receiver requested a delay of {} before the next attempt.",
            words::length(Some(wait))
        )
    }));
    said.extend((!attempt.transformed_by.is_empty()).then(|| "The payload was transformed.".to_owned()));
    let sent = Sent::of(event, delivery, attempt);
    let is_unsent = attempt
        .failure
        .as_ref()
        .is_some_and(|failure| matches!(failure.cause(), Cause::Script | Cause::Expired));
    Stop {
        attempt: attempt.attempt.clone(),
        has_curl: !is_unsent && sent.complete_head().is_some() && sent.body.is_ok(),
        exchange: Some(Exchange {
            sent: if is_unsent {
                "Nothing was sent.".to_owned()
            } else {
                sent.text(BODY_BYTES_MAX)
            },
            answer: answer(event, attempt),
            took: words::length(attempt.took),
        }),
        ..Stop::new(attempt.started, state, said.join(" "))
    }
}

fn answer(event: &Event, attempt: &Attempt) -> String {
    let status = attempt
        .status
        .map(|status| status.to_string())
        .unwrap_or_default();
    let text = match attempt.excerpt_sealed {
        true => format!("{status}\n\n{}", sent::sealed("explain", event)),
        false => {
            let status = if attempt.detail.contains(&status) {
                ""
            } else {
                &status
            };
            let cut = if attempt.excerpt_cut { "…" } else { "" };
            format!(
                "{status} {}\n\n{}{cut}",
                attempt.detail,
                words::body(&attempt.excerpt, usize::MAX)
            )
        }
    };
    text.trim().to_owned()
}

fn next(explained: &ExplainedDelivery) -> Option<Stop> {
    let delivery = explained.delivery.as_ref()?;
    let says = |shape: Shape, what: &str| shape.says(format!("{}: {what}", delivery.destination));
    Some(match explained.next.as_ref()?.step.as_ref()? {
        Step::Delivered(_) if !explained.attempts.is_empty() => return None,
        Step::Delivered(end) => Stop::new(
            end.at,
            says(Shape::Delivered, "delivered"),
            "This delivery's attempts are no longer stored.",
        ),
        Step::Attempt(next) if next.retry == 0 => {
            Stop::new(next.due, says(Shape::Waiting, "first attempt"), &next.locked).ahead()
        }
        Step::Attempt(next) => {
            let line = format!("Retry {} of {}. {}", next.retry, next.retries_max, next.locked);
            Stop {
                retry: delivery.delivery.clone(),
                ..Stop::new(next.due, says(Shape::Waiting, "next attempt"), line).ahead()
            }
        }
        Step::Waiting(first) => {
            let line = format!(
                "Event {} has the same ordering key and must be delivered first.",
                first.event
            );
            Stop::new(None, says(Shape::Waiting, "waiting for an earlier event"), line).ahead()
        }
        Step::Held(held) => Stop::new(
            None,
            says(Shape::Waiting, "waiting until the destination is resumed"),
            &held.why,
        )
        .ahead(),
        Step::Dead(dead) => Stop::new(
            dead.at,
            says(Shape::Dead, "dead letter"),
            words::death(dead.reason()),
        ),
        Step::Expired(end) => Stop::new(
            end.at,
            says(Shape::Dead, "expired"),
            "The dead letter was not replayed before its retention period ended.",
        ),
        Step::Discarded(end) => {
            let line = match end.by.as_str() {
                "" => String::new(),
                actor => format!("Discarded by {actor}."),
            };
            Stop::new(end.at, says(Shape::Waiting, "discarded"), line)
        }
        Step::Cancelled(end) if end.by_filter => Stop::new(
            end.at,
            says(Shape::Waiting, "excluded"),
            "A replay applied the current routes and filters. None of them selects this event, so it was not sent.",
        ),
        Step::Cancelled(end) => {
            let why = if end.by_transform {
                "The destination's transform cancelled the delivery."
            } else {
                "The destination was deleted."
            };
            Stop::new(end.at.or(end.removed), says(Shape::Waiting, "cancelled"), why)
        }
    })
}
