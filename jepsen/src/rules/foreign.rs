//! Checks that every event that a receiver gets was published, was routed to that destination, and has a valid
//! signature.

use crate::history::{Answer, Arrival};
use crate::judge::{Evidence, Finding, IN_FLIGHT, Violation};
use crate::plan::is_routed;
use crate::rules::Rule;

/// The rule that receivers get only events that were published.
pub(super) struct NothingForeign;

impl Rule for NothingForeign {
    fn promise(&self) -> &'static str {
        "Receivers get only published events that were routed to them, unchanged and correctly signed"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let arrivals = &evidence.history.arrivals;
        let violations = arrivals.iter().filter_map(|arrival| {
            let why = foreign(evidence, arrival)?;
            Some(Violation::of(&arrival.event, Some(arrival.at), why))
        });
        Finding {
            violations: violations.collect(),
            ..Finding::of(arrivals.len(), "arrival")
        }
    }
}

fn foreign(evidence: &Evidence<'_>, arrival: &Arrival) -> Option<String> {
    let (event, destination) = (&arrival.event, &arrival.destination);
    if arrival.signed_by.is_empty() {
        return Some(format!(
            "{event} arrived at {destination} with an invalid signature or password"
        ));
    }
    if let Some(missing) =
        newest_secret(evidence, arrival).filter(|secret| !arrival.signed_by.contains(secret))
    {
        return Some(format!(
            "{event} arrived at {destination} without the signature of secret {missing}, whose rotation had been acknowledged"
        ));
    }
    let Some(calls) = evidence.bodies.get(arrival.body.as_str()) else {
        return Some(format!(
            "{event} arrived at {destination} with a payload that was never published"
        ));
    };
    let place = evidence
        .history
        .destinations
        .iter()
        .find(|place| place.tenant == arrival.tenant && place.destination == *destination);
    let routed = calls.iter().any(|call| {
        call.tenant == arrival.tenant
            && place.is_some_and(|place| is_routed(&call.event_type, &place.families))
    });
    if !routed {
        return Some(format!(
            "{event} arrived at {}/{destination}, but was not routed there",
            arrival.tenant
        ));
    }
    let may_be = calls.iter().any(|call| match &call.answer {
        Answer::Accepted { event: id, .. } => id == event,
        Answer::Unknown(_) => true,
        Answer::Refused(_) => false,
    });
    let accepted = calls
        .iter()
        .any(|call| matches!(call.answer, Answer::Accepted { .. }));
    match (may_be, accepted) {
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
fn newest_secret(evidence: &Evidence<'_>, arrival: &Arrival) -> Option<usize> {
    let rotations = evidence.history.orders.iter().filter(|order| {
        let here = order.tenant == arrival.tenant && order.destination == arrival.destination;
        here && order.acknowledged && order.ended + IN_FLIGHT < arrival.at
    });
    let slept = evidence.had_stopped(arrival);
    rotations
        .filter_map(|order| order.secret)
        .max()
        .filter(|_| !slept)
}

#[cfg(test)]
mod tests {
    use crate::history::{Answer, Order, What};
    use crate::rules::sound_history::{History, breaks};

    fn broken(doctor: impl FnOnce(&mut History)) -> String {
        breaks(&super::NothingForeign, doctor).join("\n")
    }

    #[test]
    fn what_nobody_published_is_found() {
        assert!(broken(|history| history.arrivals[0].body = "other".to_owned()).contains("never published"));
    }

    #[test]
    fn what_was_not_routed_there_is_found() {
        assert!(
            broken(|history| history.publishes[0].event_type = "refund.made".to_owned())
                .contains("not routed")
        );
        assert!(broken(|history| history.publishes[0].tenant = "globex".to_owned()).contains("not routed"));
    }

    #[test]
    fn the_body_of_another_event_is_found() {
        let swap = |history: &mut History| history.arrivals[0].body = history.publishes[1].body.clone();

        assert!(broken(swap).contains("another event"));
    }

    #[test]
    fn a_wrong_signature_is_found() {
        assert!(broken(|history| history.arrivals[0].signed_by.clear()).contains("signature"));
    }

    #[test]
    fn a_secret_that_does_not_sign_after_its_rotation_is_found() {
        let rotated = |history: &mut History| {
            history.orders.push(Order {
                began: 0,
                ended: 1,
                tenant: "acme".to_owned(),
                destination: "orders".to_owned(),
                what: What::Rotate,
                acknowledged: true,
                deliveries: Vec::new(),
                secret: Some(1),
            });
        };

        assert!(broken(rotated).contains("secret 1"));
    }

    #[test]
    fn a_refusal_that_was_not_true_is_found() {
        let refuse =
            |history: &mut History| history.publishes[0].answer = Answer::Refused("no quorum".to_owned());

        assert!(broken(refuse).contains("certainly not accepted"));
    }
}
