//! Checks that no acknowledged event is lost.

use crate::history::{Answer, Publish};
use crate::judge::{Evidence, Finding, Violation, Way, count};
use crate::plan::{RETRIES, is_routed};
use crate::rules::Rule;

/// The rule that each delivery of an acknowledged event either arrived or ended for a valid reason.
pub(super) struct NothingLost;

impl Rule for NothingLost {
    fn promise(&self) -> &'static str {
        "No acknowledged event is lost: each delivery arrived, or ended for a valid reason"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let mut finding = Finding::default();
        if !evidence.history.is_told() {
            return finding;
        }
        let mut deliveries = 0;
        for (event, publish) in &evidence.accepted {
            let places = evidence.history.destinations.iter().filter(|place| {
                place.tenant == publish.tenant && is_routed(&publish.event_type, &place.families)
            });
            let mut expected = 0;
            for place in places {
                expected += 1;
                if let Some(why) = lost(evidence, event, publish, &place.destination) {
                    finding
                        .violations
                        .push(Violation::of(event, Some(publish.ended), why));
                }
            }
            deliveries += expected;
            if let Answer::Accepted { deliveries, .. } = &publish.answer
                && usize::try_from(*deliveries) != Ok(expected)
            {
                let text = format!(
                    "{event} was acknowledged with {deliveries} deliveries, but its routes require {expected}"
                );
                finding
                    .violations
                    .push(Violation::of(event, Some(publish.ended), text));
            }
        }
        let (events, deliveries) = (
            count(evidence.accepted.len(), "event"),
            count(deliveries, "delivery"),
        );
        finding.looked_at = (!evidence.accepted.is_empty()).then(|| format!("{events}, {deliveries}"));
        finding
    }
}

fn lost(evidence: &Evidence<'_>, event: &str, publish: &Publish, destination: &str) -> Option<String> {
    let way = (publish.tenant.as_str(), destination, event);
    let Some(delivery) = evidence.deliveries.get(&way) else {
        return Some(format!(
            "{event} was acknowledged by node {}, but the cluster has no delivery to {destination}",
            publish.node
        ));
    };
    let arrivals = evidence.arrivals_of(way);
    let is_refused = arrivals.iter().any(|arrival| arrival.is_refused());
    let why = match delivery.state.as_str() {
        "delivered" if !arrivals.iter().any(|arrival| arrival.is_taken()) => "the receiver never accepted it",
        "dead" | "discarded" if !is_refused && !has_no_retries(evidence, way) => {
            "the receiver never rejected it"
        }
        "dead" if delivery.reason.is_empty() => "records no reason",
        "discarded" if !evidence.discarded.contains(delivery.delivery.as_str()) => {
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
        "the cluster reports {event} as {state} at {destination}, but {why}"
    ))
}

/// Whether the recorded attempts show that the delivery used up all of its retries and still failed.
fn has_no_retries(evidence: &Evidence<'_>, way: Way<'_>) -> bool {
    let last = evidence.attempts_of(way).last();
    last.is_some_and(|last| {
        !last.delivered && usize::try_from(last.number).is_ok_and(|number| number > RETRIES)
    })
}

#[cfg(test)]
mod tests {
    use crate::rules::sound_history::{History, breaks};

    fn broken(doctor: impl FnOnce(&mut History)) -> Vec<String> {
        breaks(&super::NothingLost, doctor)
    }

    #[test]
    fn an_acknowledged_event_that_nobody_knows_is_found() {
        let found = broken(|history| history.deliveries.retain(|delivery| delivery.event != "evt_1"));

        assert!(
            found[0].contains("evt_1") && found[0].contains("no delivery"),
            "{found:?}"
        );
    }

    #[test]
    fn a_delivery_that_never_arrived_is_found() {
        let found = broken(|history| history.arrivals.retain(|arrival| arrival.event != "evt_1"));

        assert!(found[0].contains("never accepted"), "{found:?}");
    }

    #[test]
    fn a_delivery_that_is_still_owed_when_nothing_moves_any_more_is_found() {
        let found = broken(|history| {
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
    fn an_event_that_was_refused_only_together_with_others_has_no_cause_to_die() {
        let found = broken(|history| {
            history.deliveries[0].state = "dead".to_owned();
            (history.arrivals[0].status, history.arrivals[0].together) = (Some(500), 12);
        });

        assert!(found[0].contains("never rejected"), "{found:?}");
    }

    #[test]
    fn a_delivery_may_die_of_receivers_that_never_answered_in_time() {
        let died = |number| {
            broken(|history| {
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
    fn an_end_without_a_cause_is_found() {
        for (state, why) in [
            ("dead", "never rejected"),
            ("discarded", "never rejected"),
            ("expired", "nothing in this run"),
            ("cancelled", "nothing in this run"),
        ] {
            let found = broken(|history| history.deliveries[0].state = state.to_owned());
            assert!(found[0].contains(why), "{found:?}");
        }
        for (state, why) in [("dead", "no reason"), ("discarded", "no client asked")] {
            let found = broken(|history| {
                history.deliveries[0].state = state.to_owned();
                history.arrivals[0].status = Some(422);
            });
            assert!(found[0].contains(why), "{found:?}");
        }
    }
}
