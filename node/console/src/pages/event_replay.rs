//! Decides which deliveries on an event's page get a replay button, and which options are offered with each button.

use pushrail_api::v1::next_step::Step;
use pushrail_api::v1::{
    DecisionReason, DestinationState, Event, ExplainEventResponse, ExplainedDelivery, RoutingDecision,
};
use tonic::Status;

use crate::pages::replay_choices::{self, ReplayChoices, TransformChanges};
use crate::view::marks::micros;
use crate::visit::Visit;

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
    pub(super) fn is_plain(&self) -> bool {
        !self.choices.refilter && !self.choices.retransform && self.required.is_empty()
    }
}

/// Returns the form for each of an event's deliveries, or `None` for a delivery that cannot be replayed now.
pub(super) async fn forms(
    visit: &Visit,
    event: &Event,
    story: &ExplainEventResponse,
) -> Result<Vec<Option<ReplayForm>>, Status> {
    let was_transformed = story
        .deliveries
        .iter()
        .flat_map(|one| &one.attempts)
        .any(|one| !one.transformed_by.is_empty());
    let changes = match was_transformed && visit.writes() {
        true => TransformChanges::load(visit, "", event.accepted).await?,
        false => TransformChanges::default(),
    };
    let can_refilter = replay_choices::can_refilter(visit);
    let form = |one: &ExplainedDelivery| {
        let destination = one.destination.as_ref()?;
        let required = match one.next.as_ref()?.step.as_ref()? {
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
                refilter: can_refilter && required != "refilter" && filter_failed(&story.decisions, id),
                retransform: required != "retransform" && transform_changed(one, id, &changes),
            },
            required,
        })
    };
    Ok(story.deliveries.iter().map(form).collect())
}

/// Whether a filter failed on a route to this destination, and no other route selected it.
fn filter_failed(decisions: &[RoutingDecision], destination: &str) -> bool {
    let has = |reason| {
        decisions
            .iter()
            .any(|one| one.destination == destination && one.reason() == reason)
    };
    has(DecisionReason::FilterFailed) && !has(DecisionReason::Matched)
}

/// Whether the destination's transform has changed since it produced the result that a replay would send.
fn transform_changed(delivery: &ExplainedDelivery, destination: &str, changes: &TransformChanges) -> bool {
    let attempts = &delivery.attempts;
    let Some(last) = attempts.last().filter(|last| !last.transformed_by.is_empty()) else {
        return false;
    };
    let ran = attempts.iter().find(|one| one.attempt == last.transformed_by);
    let ran_at = ran.map_or(0, |one| micros(one.started));
    let changed_at = changes.latest.get(destination);
    changed_at.map_or(changes.is_partial, |at| micros(*at) >= ran_at)
}
