//! Checks that no acknowledged event is lost.

use crate::checker::{DeliveryKey, IndexedHistory, RuleResult, Violation, format_count};
use crate::history::{PublishCall, PublishOutcome};
use crate::plan::{RETRIES, is_routed};
use crate::rules::Rule;

/// The rule that each delivery of an acknowledged event either arrived or ended for a valid reason.
pub(super) struct NoLossRule;

impl Rule for NoLossRule {
    fn guarantee(&self) -> &'static str {
        "No acknowledged event is lost: each delivery arrived, or ended for a valid reason"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let mut finding = RuleResult::default();
        if !indexed.history.has_final_state() {
            return finding;
        }
        let mut deliveries = 0;
        for (event, publish) in &indexed.accepted {
            let destinations = indexed.history.destinations.iter().filter(|record| {
                record.tenant == publish.tenant && is_routed(&publish.event_type, &record.families)
            });
            let mut expected = 0;
            for record in destinations {
                expected += 1;
                if let Some(reason) = describe_loss(indexed, event, publish, &record.destination) {
                    finding
                        .violations
                        .push(Violation::for_event(event, Some(publish.ended), reason));
                }
            }
            deliveries += expected;
            if let PublishOutcome::Accepted { deliveries, .. } = &publish.answer
                && usize::try_from(*deliveries) != Ok(expected)
            {
                let text = format!(
                    "{event} was acknowledged with {deliveries} deliveries, but its routes require {expected}"
                );
                finding
                    .violations
                    .push(Violation::for_event(event, Some(publish.ended), text));
            }
        }
        let events = format_count(indexed.accepted.len(), "event");
        let deliveries = format_count(deliveries, "delivery");
        finding.checked = (!indexed.accepted.is_empty()).then(|| format!("{events}, {deliveries}"));
        finding
    }
}

fn describe_loss(
    indexed: &IndexedHistory<'_>,
    event: &str,
    publish: &PublishCall,
    destination: &str,
) -> Option<String> {
    let delivery_key = (publish.tenant.as_str(), destination, event);
    let Some(delivery) = indexed.deliveries.get(&delivery_key) else {
        return Some(format!(
            "{event} was acknowledged by node {}, but the cluster has no delivery to {destination}",
            publish.node
        ));
    };
    let arrivals = indexed.delivery_arrivals(delivery_key);
    let is_refused = arrivals.iter().any(|arrival| arrival.is_rejected_alone());
    let reason = match delivery.state.as_str() {
        "delivered" if !arrivals.iter().any(|arrival| arrival.is_accepted()) => {
            "the receiver never accepted it"
        }
        "dead" | "discarded" if !is_refused && !has_exhausted_retries(indexed, delivery_key) => {
            "the receiver never rejected it"
        }
        "dead" if delivery.reason.is_empty() => "records no reason",
        "discarded" if !indexed.discarded.contains(delivery.delivery.as_str()) => {
            "no client asked to discard it"
        }
        // A delivery cannot legitimately be cancelled or expire, because no destination is removed during a run and
        // every retention period is longer than a run.
        "cancelled" | "expired" => "nothing in this run should make a delivery expire or be cancelled",
        "delivered" | "dead" | "discarded" => return None,
        // The cluster was idle when it was read, so no delivery may still be pending.
        _ => "it should have finished by now",
    };
    let state = &delivery.state;
    Some(format!(
        "the cluster reports {event} as {state} at {destination}, but {reason}"
    ))
}

/// Whether the recorded attempts show that the delivery used up all of its retries and still failed.
fn has_exhausted_retries(indexed: &IndexedHistory<'_>, delivery_key: DeliveryKey<'_>) -> bool {
    let last = indexed.delivery_attempts(delivery_key).last();
    last.is_some_and(|last| {
        !last.delivered && usize::try_from(last.number).is_ok_and(|number| number > RETRIES)
    })
}

#[cfg(test)]
mod tests {
    use crate::rules::fixtures::{History, find_violations};

    fn violations_after(mutate: impl FnOnce(&mut History)) -> Vec<String> {
        find_violations(&super::NoLossRule, mutate)
    }

    #[test]
    fn detects_missing_acknowledged_event() {
        let found =
            violations_after(|history| history.deliveries.retain(|delivery| delivery.event != "evt_1"));

        assert!(
            found[0].contains("evt_1") && found[0].contains("no delivery"),
            "{found:?}"
        );
    }

    #[test]
    fn detects_delivery_that_never_arrived() {
        let found = violations_after(|history| history.arrivals.retain(|arrival| arrival.event != "evt_1"));

        assert!(found[0].contains("never accepted"), "{found:?}");
    }

    #[test]
    fn detects_pending_delivery_after_stall() {
        let found = violations_after(|history| {
            history.deliveries[0].state = "scheduled".to_owned();
            history.attempts.retain(|attempt| attempt.event != "evt_1");
            history.arrivals.retain(|arrival| arrival.event != "evt_1");
        });

        assert!(
            found[0].contains("scheduled") && found[0].contains("should have finished"),
            "{found:?}"
        );
    }

    #[test]
    fn batch_rejection_does_not_justify_dead_letter() {
        let found = violations_after(|history| {
            history.deliveries[0].state = "dead".to_owned();
            (history.arrivals[0].status, history.arrivals[0].together) = (Some(500), 12);
        });

        assert!(found[0].contains("never rejected"), "{found:?}");
    }

    #[test]
    fn timeouts_justify_dead_letter() {
        let died = |number| {
            violations_after(|history| {
                let delivery = &mut history.deliveries[0];
                (delivery.state, delivery.reason) = ("dead".to_owned(), "attempts_exhausted".to_owned());
                let attempt = &mut history.attempts[0];
                (attempt.delivered, attempt.status, attempt.number) = (false, None, number);
            })
        };

        assert_eq!(died(51), [""; 0]);
        assert!(died(50)[0].contains("never rejected"));
    }

    #[test]
    fn detects_unjustified_final_state() {
        for (state, reason) in [
            ("dead", "never rejected"),
            ("discarded", "never rejected"),
            ("expired", "nothing in this run"),
            ("cancelled", "nothing in this run"),
        ] {
            let found = violations_after(|history| history.deliveries[0].state = state.to_owned());
            assert!(found[0].contains(reason), "{found:?}");
        }
        for (state, reason) in [("dead", "no reason"), ("discarded", "no client asked")] {
            let found = violations_after(|history| {
                history.deliveries[0].state = state.to_owned();
                history.arrivals[0].status = Some(422);
            });
            assert!(found[0].contains(reason), "{found:?}");
        }
    }
}
