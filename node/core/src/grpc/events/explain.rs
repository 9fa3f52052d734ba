//! Builds the explanation of an event from the state: its routing, deliveries, attempts and next steps. The functions
//! are pure so that every case can be tested.

use pushrail_api::v1::next_step::{self, Step};
use pushrail_api::v1::{
    self, DecisionReason as Reason, ExplainEventResponse, ExplainedDelivery, NextStep, Owner, RoutingDecision,
};
use pushrail_machine::query::counts::DestinationCounts;
use pushrail_machine::query::event::{self, ExplainedEvent};
use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::delivery::{Delivery, DeliveryState, FilteringState};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::ids::{DeliveryId, EventId, JobId, TenantId};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::retention::Retention;
use pushrail_model::route::{DecisionReason, Route};
use pushrail_model::shard::Ownership;
use pushrail_model::time::Timestamp;

use crate::convert;
use crate::delivery::waits::Wait;

/// The maximum number of attempts in an event's explanation. This keeps the response below the message size limit of
/// gRPC clients.
pub(in crate::grpc) const ATTEMPTS_MAX: usize = 1000;
/// The target for the total size of the receivers' responses in an event's explanation. Each attempt gets an equal
/// share of these bytes, so the responses are shown in full if there are few attempts.
const EXCERPTS_BYTES_TARGET: usize = 2 * 1024 * 1024;
/// A receiver's response is never truncated to fewer than this many bytes.
const EXCERPT_BYTES_MIN: usize = 1024;
/// The maximum number of a route's patterns that are shown in a routing decision. An explanation contains one decision
/// for each route.
const PATTERNS_SHOWN_MAX: usize = 5;

/// The data from which an event's explanation is built.
pub(super) struct ExplainInput {
    pub(super) explained: ExplainedEvent,
    /// The routes as they were when the event was routed.
    pub(super) routes: Vec<Route>,
    /// A `DestinationContext` for each delivery's destination, in the same order as the deliveries.
    pub(super) contexts: Vec<DestinationContext>,
    /// The current time on the replicated state's clock.
    pub(super) now: Timestamp,
}

/// The information about a destination, other than its settings, that an event's explanation needs.
pub(in crate::grpc) struct DestinationContext {
    pub(in crate::grpc) counts: DestinationCounts,
    pub(in crate::grpc) ownership: Option<Ownership>,
    /// The tenant's retention.
    pub(in crate::grpc) retention: Retention,
    /// Why this node cannot decrypt the destination's credential, or an empty string if it can.
    pub(in crate::grpc) locked: String,
    /// What the delivery waits for.
    pub(in crate::grpc) wait: Wait,
    /// The delivery's dead letter, if it is one.
    pub(in crate::grpc) dead_letter: Option<DeadLetter>,
    /// The request of each of the delivery's attempts, in order.
    pub(in crate::grpc) requests: Vec<Option<v1::RequestHead>>,
}

/// Builds the explanation of an event. The caller fills in `applied` and `age`, which describe the state that was read.
pub(super) fn explain(tenant: &TenantId, input: &ExplainInput) -> ExplainEventResponse {
    let event = &input.explained.event;
    let deliveries = &input.explained.deliveries;
    let attempts = deliveries
        .iter()
        .map(|explained_delivery| explained_delivery.attempts.len())
        .sum();
    ExplainEventResponse {
        event: Some(convert::event_to_proto(tenant, event, bytes::Bytes::new())),
        payload_bytes: event.new.payload.plain_bytes,
        decisions: routing_decisions(input),
        deliveries: deliveries
            .iter()
            .zip(&input.contexts)
            .map(|(explained_delivery, context)| {
                explain_delivery(tenant, event.id, explained_delivery, context, attempts)
            })
            .collect(),
        now: convert::moment(input.now),
        applied: String::new(),
        age: None,
    }
}

fn routing_decisions(input: &ExplainInput) -> Vec<RoutingDecision> {
    let decisions = input.explained.event.new.decisions_with_filter_errors();
    decisions
        .map(|(decision, error)| {
            let route = input.routes.iter().find(|route| route.number == decision.route);
            let reason = match decision.reason {
                DecisionReason::Matched => Reason::Matched,
                DecisionReason::AlreadyChosen => Reason::AlreadyChosen,
                DecisionReason::TypeDiffers => Reason::TypeDiffers,
                DecisionReason::FilterFalse => Reason::FilterFalse,
                DecisionReason::FilterFailed => Reason::FilterFailed,
                DecisionReason::RouteDisabled => Reason::RouteDisabled,
            };
            let patterns = route.map(|route| route.patterns.as_slice()).unwrap_or_default();
            let event_type = &input.explained.event.new.event_type;
            let matching = patterns.iter().find(|pattern| pattern.matches(event_type));
            let matching = matching.filter(|_| reason != Reason::TypeDiffers);
            RoutingDecision {
                route: route.map(|route| route.id.to_string()).unwrap_or_default(),
                pattern: matching
                    .or(patterns.first())
                    .map(ToString::to_string)
                    .unwrap_or_default(),
                patterns: patterns
                    .iter()
                    .take(PATTERNS_SHOWN_MAX)
                    .map(ToString::to_string)
                    .collect(),
                pattern_count: u32::try_from(patterns.len()).unwrap_or(u32::MAX),
                destination: route
                    .map(|route| route.destination_id.to_string())
                    .unwrap_or_default(),
                reason: i32::from(reason),
                filter: route
                    .map(|route| format!("{:.1024}", route.filter))
                    .unwrap_or_default(),
                filter_error: error.unwrap_or_default().to_owned(),
                backfill_job: decision
                    .backfill
                    .map(|job| JobId(job).to_string())
                    .unwrap_or_default(),
            }
        })
        .collect()
}

/// Explains one delivery of an event. `attempts` is the number of attempts in the whole explanation.
pub(in crate::grpc) fn explain_delivery(
    tenant: &TenantId,
    event: EventId,
    explained_delivery: &event::ExplainedDelivery,
    context: &DestinationContext,
    attempts: usize,
) -> ExplainedDelivery {
    let id = DeliveryId {
        event,
        destination_index: explained_delivery.delivery.destination_index,
    };
    let destination = explained_delivery.destination.id.as_str();
    let share = EXCERPTS_BYTES_TARGET / attempts.max(1);
    let excerpt_bytes = share.clamp(EXCERPT_BYTES_MIN, limits::EXCERPT_FAILED_BYTES_MAX);
    let owner = context.ownership;
    let is_removed = matches!(
        explained_delivery.destination.state,
        DestinationState::Removed { .. }
    );
    ExplainedDelivery {
        delivery: Some(convert::delivery_to_proto(
            id,
            destination,
            &explained_delivery.delivery,
        )),
        destination: Some(convert::destination::to_proto(
            tenant,
            &explained_delivery.destination,
            context.counts,
            owner.map(|ownership| ownership.owner),
            None,
        )),
        attempts: explained_delivery
            .attempts
            .iter()
            .zip(&context.requests)
            .map(|(record, request)| v1::Attempt {
                request: request.clone(),
                ..convert::attempt_to_proto(record, id, destination, excerpt_bytes)
            })
            .map(|attempt| add_destination_failure(attempt, context.dead_letter.as_ref()))
            .collect(),
        next: Some(NextStep {
            step: Some(match explained_delivery.blocked_by {
                Some(event) if !is_removed => waiting_step(event, context),
                Some(_) | None => determine_next_step(
                    &explained_delivery.delivery,
                    &explained_delivery.destination,
                    context,
                ),
            }),
        }),
        owner: Some(Owner {
            shard: u32::from(explained_delivery.destination.shard.number()),
            node: owner.map_or(0, |ownership| ownership.owner.0),
            epoch: owner.map_or(0, |ownership| ownership.epoch.0),
            moving_to: owner
                .and_then(|ownership| ownership.moving_to)
                .map_or(0, |node| node.0),
        }),
    }
}

/// Adds the destination's last failure to the record of a delivery that ran out of time while it waited.
fn add_destination_failure(mut attempt: v1::Attempt, letter: Option<&DeadLetter>) -> v1::Attempt {
    if let (Some(failure), Some(letter)) = (&mut attempt.failure, letter)
        && failure.cause() == v1::Cause::Expired
        && letter.cause != Cause::Expired
        && letter.run.0 == attempt.run
    {
        let name = convert::cause(letter.cause).as_str_name();
        let cause = name.trim_start_matches("CAUSE_").to_lowercase();
        let status = letter.status.map(|status| format!(", status {status}"));
        failure.why += &format!(
            "; the destination's last failure: {cause}{}",
            status.unwrap_or_default()
        );
    }
    attempt
}

/// Returns what happens next to a delivery, based on its state and the state of its destination.
fn determine_next_step(delivery: &Delivery, destination: &Destination, context: &DestinationContext) -> Step {
    let due = match delivery.state {
        DeliveryState::Scheduled { due } => due,
        DeliveryState::Delivered { at } => {
            return Step::Delivered(next_step::Delivered {
                at: convert::moment(at),
            });
        }
        DeliveryState::Discarded { at } => {
            return Step::Discarded(next_step::Discarded {
                at: convert::moment(at),
                by: delivery.discarded_by.clone(),
            });
        }
        DeliveryState::Dead { at, reason } => {
            return Step::Dead(next_step::Dead {
                at: convert::moment(at),
                reason: i32::from(convert::dead_letter_reason_to_proto(reason)),
                kept_until: convert::moment(at.plus(context.retention.dead_letters())),
            });
        }
        DeliveryState::Expired { at, died, reason } => {
            return Step::Expired(next_step::Expired {
                at: convert::moment(at),
                died: convert::moment(died),
                reason: i32::from(convert::dead_letter_reason_to_proto(reason)),
            });
        }
        DeliveryState::Cancelled { at } if delivery.filtering == FilteringState::Excluded => {
            return Step::Cancelled(next_step::Cancelled {
                at: convert::moment(at),
                by_filter: true,
                ..Default::default()
            });
        }
        DeliveryState::Cancelled { at } if delivery.cancelled_by_transform => {
            return Step::Cancelled(next_step::Cancelled {
                at: convert::moment(at),
                by_transform: true,
                ..Default::default()
            });
        }
        DeliveryState::Cancelled { at } => {
            return match &destination.state {
                DestinationState::Removed { at: removed, by } => cancelled_step(Some(at), *removed, by),
                DestinationState::Active | DestinationState::Paused | DestinationState::Disabled { .. } => {
                    cancelled_step(Some(at), at, "")
                }
            };
        }
    };
    if let DestinationState::Removed { at, by } = &destination.state {
        return cancelled_step(None, *at, by);
    }
    let attempt = next_step::Attempt {
        due: convert::moment(due),
        // The first attempt is not a retry, so the number of the next retry equals the number of attempts made.
        retry: delivery.attempts_made,
        retries_max: destination.spec.retry.retries_max(),
        locked: context.locked.clone(),
        waits_for: context.wait.reason.into(),
        waits_until: context.wait.until.and_then(convert::moment),
    };
    let (state, reason) = match &destination.state {
        DestinationState::Active => return Step::Attempt(attempt),
        DestinationState::Paused => (v1::DestinationState::Paused, String::new()),
        DestinationState::Disabled { why: reason } => (v1::DestinationState::Disabled, reason.clone()),
        DestinationState::Removed { .. } => (v1::DestinationState::Removed, String::new()),
    };
    Step::Held(next_step::Held {
        state: i32::from(state),
        why: reason,
        since: destination.held_since.and_then(convert::moment),
        then: Some(attempt),
    })
}

fn waiting_step(earlier: EventId, context: &DestinationContext) -> Step {
    let (dead_letter, died) = context.wait.dead_letter.unzip();
    let kept_until = died.map(|died| died.plus(context.retention.dead_letters()));
    Step::Waiting(next_step::Waiting {
        event: earlier.to_string(),
        until: context.wait.until.and_then(convert::moment),
        dead_letter: dead_letter.map(|id| id.to_string()).unwrap_or_default(),
        dead_letter_kept_until: kept_until.and_then(convert::moment),
    })
}

fn cancelled_step(at: Option<Timestamp>, removed: Timestamp, by: &str) -> Step {
    Step::Cancelled(next_step::Cancelled {
        at: at.and_then(convert::moment),
        removed: convert::moment(removed),
        by: by.to_owned(),
        by_transform: false,
        by_filter: false,
    })
}

#[cfg(test)]
mod tests {
    use pushrail_model::delivery::PayloadState;
    use pushrail_model::destination::DestinationSpec;
    use pushrail_model::ids::{DestinationNo, Run};
    use pushrail_model::retry::RetryPolicy;
    use pushrail_model::shard::ShardId;
    use pushrail_model::time::Span;
    use pushrail_model::verdict::DeathReason;

    use super::*;

    const DUE: Timestamp = Timestamp(5_000_000);

    fn scheduled_delivery(attempts_made: u32) -> Delivery {
        Delivery {
            destination_index: 0,
            state: DeliveryState::Scheduled { due: DUE },
            run: Run(1),
            attempts_made,
            first_due: Timestamp::ZERO,
            held_before: Span::ZERO,
            retries_max: 0,
            marks: Vec::new(),
            discarded_by: String::new(),
            order_group: None,
            cancelled_by_transform: false,
            filtering: FilteringState::AsPublished,
            content: PayloadState::Plain,
            transformed_by: None,
            tracked_by: None,
            waiting_since: None,
        }
    }

    fn destination(state: DestinationState) -> Destination {
        Destination {
            id: "hook".parse().unwrap(),
            number: DestinationNo(1),
            shard: ShardId::default(),
            spec: DestinationSpec {
                kind: "webhook".to_owned(),
                settings: bytes::Bytes::new(),
                credential: bytes::Bytes::new(),
                retry: RetryPolicy::default(),
                concurrency: 1,
                ..DestinationSpec::default()
            },
            held_since: state.is_on_hold().then_some(Timestamp(1_000_000)),
            state,
            held: Span::ZERO,
            version: 1,
            created: Timestamp::ZERO,
            credential_version: 1,
            credential_revision: 0,
            previous: Vec::new(),
        }
    }

    fn context() -> DestinationContext {
        DestinationContext {
            counts: DestinationCounts::default(),
            ownership: None,
            retention: Retention::default(),
            locked: String::new(),
            wait: Wait::default(),
            dead_letter: None,
            requests: Vec::new(),
        }
    }

    #[test]
    fn second_retry_follows_two_attempts() {
        let step = determine_next_step(
            &scheduled_delivery(2),
            &destination(DestinationState::Active),
            &context(),
        );

        assert_eq!(
            step,
            Step::Attempt(next_step::Attempt {
                due: convert::moment(DUE),
                retry: 2,
                retries_max: 10,
                ..Default::default()
            })
        );
    }

    #[test]
    fn reports_waiting_for_key() {
        let context = DestinationContext {
            locked: "no such key".to_owned(),
            ..context()
        };

        let step = determine_next_step(
            &scheduled_delivery(0),
            &destination(DestinationState::Active),
            &context,
        );

        assert!(matches!(step, Step::Attempt(attempt) if attempt.locked == "no such key"));
    }

    #[test]
    fn held_destination_has_no_next_attempt() {
        let disabled = DestinationState::Disabled {
            why: "gone".to_owned(),
        };

        let step = determine_next_step(&scheduled_delivery(0), &destination(disabled), &context());

        let Step::Held(held) = step else {
            panic!("{step:?}");
        };
        assert_eq!(held.state(), v1::DestinationState::Disabled);
        assert_eq!(held.why, "gone");
        assert_eq!(held.since, convert::moment(Timestamp(1_000_000)));
        assert_eq!(held.then.unwrap().retry, 0);
    }

    #[test]
    fn dead_letter_expiry_uses_tenant_retention() {
        let mut delivery = scheduled_delivery(1);
        delivery.state = DeliveryState::Dead {
            at: DUE,
            reason: DeathReason::Permanent,
        };

        let kept = Span(3 * Span::DAY.0);
        let retention = Retention {
            dead_letters: Some(kept),
            ..Retention::default()
        };
        let context = DestinationContext {
            retention,
            ..context()
        };

        let step = determine_next_step(&delivery, &destination(DestinationState::Active), &context);

        let Step::Dead(dead) = step else {
            panic!("{step:?}");
        };
        assert_eq!(dead.reason(), v1::DeathReason::Permanent);
        assert_eq!(dead.kept_until, convert::moment(DUE.plus(kept)));
    }

    #[test]
    fn expired_dead_letter_keeps_time_and_reason() {
        let mut delivery = scheduled_delivery(1);
        let at = DUE.plus(Span::DAY);
        delivery.state = DeliveryState::Expired {
            at,
            died: DUE,
            reason: DeathReason::WindowExhausted,
        };

        let step = determine_next_step(&delivery, &destination(DestinationState::Active), &context());

        let Step::Expired(expired) = step else {
            panic!("{step:?}");
        };
        assert_eq!(
            (expired.at, expired.died),
            (convert::moment(at), convert::moment(DUE))
        );
        assert_eq!(expired.reason(), v1::DeathReason::WindowExhausted);
    }
}
