//! Checks that every event that a receiver gets was published, was routed to that destination, and has a valid
//! signature.

use crate::checker::{IN_FLIGHT, IndexedHistory, RuleResult, Violation};
use crate::history::{EventArrival, PublishOutcome};
use crate::plan::is_routed;
use crate::rules::Rule;

/// The rule that receivers get only events that were published.
pub(super) struct OnlyPublishedEventsRule;

impl Rule for OnlyPublishedEventsRule {
    fn guarantee(&self) -> &'static str {
        "Receivers get only published events that were routed to them, unchanged and correctly signed"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let arrivals = &indexed.history.arrivals;
        let violations = arrivals.iter().filter_map(|arrival| {
            let reason = describe_unexpected_arrival(indexed, arrival)?;
            Some(Violation::for_event(&arrival.event, Some(arrival.at), reason))
        });
        RuleResult {
            violations: violations.collect(),
            ..RuleResult::new(arrivals.len(), "arrival")
        }
    }
}

fn describe_unexpected_arrival(indexed: &IndexedHistory<'_>, arrival: &EventArrival) -> Option<String> {
    let event = &arrival.event;
    let destination = &arrival.destination;
    if arrival.signed_by.is_empty() {
        return Some(format!(
            "{event} arrived at {destination} with an invalid signature or password"
        ));
    }
    if let Some(missing) =
        newest_secret(indexed, arrival).filter(|secret| !arrival.signed_by.contains(secret))
    {
        return Some(format!(
            "{event} arrived at {destination} without the signature of secret {missing}, whose rotation had been acknowledged"
        ));
    }
    let Some(calls) = indexed.bodies.get(arrival.body.as_str()) else {
        return Some(format!(
            "{event} arrived at {destination} with a payload that was never published"
        ));
    };
    let record = indexed
        .history
        .destinations
        .iter()
        .find(|record| record.tenant == arrival.tenant && record.destination == *destination);
    let routed = calls.iter().any(|call| {
        call.tenant == arrival.tenant
            && record.is_some_and(|record| is_routed(&call.event_type, &record.families))
    });
    if !routed {
        return Some(format!(
            "{event} arrived at {}/{destination}, but was not routed there",
            arrival.tenant
        ));
    }
    let may_be_published = calls.iter().any(|call| match &call.answer {
        PublishOutcome::Accepted { event: id, .. } => id == event,
        PublishOutcome::Unknown(_) => true,
        PublishOutcome::Refused(_) => false,
    });
    let accepted = calls
        .iter()
        .any(|call| matches!(call.answer, PublishOutcome::Accepted { .. }));
    match (may_be_published, accepted) {
        (true, _) => None,
        (false, true) => Some(format!(
            "{event} arrived at {destination} with the payload of another event"
        )),
        (false, false) => Some(format!(
            "{event} arrived at {destination}, but its publisher was told that the event was certainly not \
             accepted"
        )),
    }
}

/// Returns the index of the secret that must have signed this request: the secret from the last rotation that was
/// acknowledged before the request was sent.
fn newest_secret(indexed: &IndexedHistory<'_>, arrival: &EventArrival) -> Option<usize> {
    let rotations = indexed.history.commands.iter().filter(|order| {
        let same_destination = order.tenant == arrival.tenant && order.destination == arrival.destination;
        same_destination && order.acknowledged && order.ended + IN_FLIGHT < arrival.at
    });
    let was_suspended = indexed.was_sender_suspended(arrival);
    rotations
        .filter_map(|order| order.secret)
        .max()
        .filter(|_| !was_suspended)
}

#[cfg(test)]
mod tests {
    use crate::history::{CommandKind, DestinationCommand, PublishOutcome};
    use crate::rules::fixtures::{History, find_violations};

    fn violations_after(mutate: impl FnOnce(&mut History)) -> String {
        find_violations(&super::OnlyPublishedEventsRule, mutate).join("\n")
    }

    #[test]
    fn detects_unpublished_event() {
        assert!(
            violations_after(|history| history.arrivals[0].body = "other".to_owned())
                .contains("never published")
        );
    }

    #[test]
    fn detects_misrouted_event() {
        assert!(
            violations_after(|history| history.publishes[0].event_type = "refund.made".to_owned())
                .contains("not routed")
        );
        assert!(
            violations_after(|history| history.publishes[0].tenant = "globex".to_owned())
                .contains("not routed")
        );
    }

    #[test]
    fn detects_swapped_body() {
        let swap = |history: &mut History| history.arrivals[0].body = history.publishes[1].body.clone();

        assert!(violations_after(swap).contains("another event"));
    }

    #[test]
    fn detects_invalid_signature() {
        assert!(violations_after(|history| history.arrivals[0].signed_by.clear()).contains("signature"));
    }

    #[test]
    fn detects_unused_rotated_secret() {
        let rotated = |history: &mut History| {
            history.commands.push(DestinationCommand {
                began: 0,
                ended: 1,
                tenant: "acme".to_owned(),
                destination: "orders".to_owned(),
                what: CommandKind::Rotate,
                acknowledged: true,
                deliveries: Vec::new(),
                secret: Some(1),
            });
        };

        assert!(violations_after(rotated).contains("secret 1"));
    }

    #[test]
    fn detects_delivery_of_rejected_publish() {
        let reject = |history: &mut History| {
            history.publishes[0].answer = PublishOutcome::Refused("no quorum".to_owned())
        };

        assert!(violations_after(reject).contains("certainly not accepted"));
    }
}
