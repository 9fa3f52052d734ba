//! Decides which deliveries on an event's page get a replay button, and which options are offered with each button.

use pushrail_api::v1::next_step::Step;
use pushrail_api::v1::{
    DecisionReason, DestinationState, Event, ExplainEventResponse, ExplainedDelivery, RoutingDecision,
};
use tonic::Status;

use crate::pages::replay_choices::{self, ReplayChoices, TransformChanges};
use crate::request::ConsoleRequest;
use crate::view::widgets::to_micros;

/// The form that replays one delivery.
pub(super) struct ReplayForm {
    pub(super) destination: String,
    pub(super) choices: ReplayChoices,
    /// The name of the option that the form always submits, or empty if there is none. It is needed for a delivery that
    /// a script cancelled, which can be replayed only by running that script again.
    pub(super) required: &'static str,
}

impl ReplayForm {
    /// Whether the form does the same as a replay without options.
    pub(super) fn has_default_options(&self) -> bool {
        !self.choices.refilter && !self.choices.retransform && self.required.is_empty()
    }
}

/// Returns the form for each of an event's deliveries, or `None` for a delivery that cannot be replayed now.
pub(super) async fn build_forms(
    request: &ConsoleRequest,
    event: &Event,
    explanation: &ExplainEventResponse,
) -> Result<Vec<Option<ReplayForm>>, Status> {
    let was_transformed = explanation
        .deliveries
        .iter()
        .flat_map(|item| &item.attempts)
        .any(|item| !item.transformed_by.is_empty());
    let changes = if was_transformed && request.can_write() {
        TransformChanges::load(request, "", event.accepted).await?
    } else {
        TransformChanges::default()
    };
    let can_refilter = replay_choices::can_refilter(request);
    let form = |item: &ExplainedDelivery| {
        let destination = item.destination.as_ref()?;
        let required = match item.next.as_ref()?.step.as_ref()? {
            _ if destination.state() == DestinationState::Removed => return None,
            Step::Delivered(_) | Step::Dead(_) | Step::Expired(_) => "",
            Step::Cancelled(end) if end.by_filter => "refilter",
            Step::Cancelled(_) => "retransform",
            Step::Attempt(_) | Step::Held(_) | Step::Waiting(_) | Step::Discarded(_) => return None,
        };
        let id = &destination.destination;
        Some(ReplayForm {
            destination: id.clone(),
            choices: ReplayChoices {
                refilter: can_refilter
                    && required != "refilter"
                    && has_filter_failed(&explanation.decisions, id),
                retransform: required != "retransform" && has_transform_changed(item, id, &changes),
            },
            required,
        })
    };
    Ok(explanation.deliveries.iter().map(form).collect())
}

/// Whether a filter failed on a route to this destination, and no other route selected it.
fn has_filter_failed(decisions: &[RoutingDecision], destination: &str) -> bool {
    let has = |reason| {
        decisions
            .iter()
            .any(|item| item.destination == destination && item.reason() == reason)
    };
    has(DecisionReason::FilterFailed) && !has(DecisionReason::Matched)
}

/// Whether the destination's transform has changed since it produced the result that a replay would send.
fn has_transform_changed(
    delivery: &ExplainedDelivery,
    destination: &str,
    changes: &TransformChanges,
) -> bool {
    let attempts = &delivery.attempts;
    let Some(last) = attempts.last().filter(|last| !last.transformed_by.is_empty()) else {
        return false;
    };
    let ran = attempts.iter().find(|item| item.attempt == last.transformed_by);
    let ran_at = ran.map_or(0, |item| to_micros(item.started));
    let changed_at = changes.latest.get(destination);
    changed_at.map_or(changes.is_partial, |at| to_micros(*at) >= ran_at)
}
