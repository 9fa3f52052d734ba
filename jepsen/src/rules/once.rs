//! Checks that an idempotency key creates only one event, and that no event ID is used twice.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::Answer;
use crate::judge::{Evidence, Finding, Violation};
use crate::rules::Rule;

/// The rule that one publish creates one event.
pub(super) struct Once;

impl Rule for Once {
    fn promise(&self) -> &'static str {
        "An idempotency key creates only one event, and no event ID is used twice"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let mut finding = Finding::default();
        let mut keys: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
        let mut ids: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for publish in &evidence.history.publishes {
            let Answer::Accepted { event, .. } = &publish.answer else {
                continue;
            };
            ids.entry(event).or_default().insert(&publish.body);
            if let Some(key) = &publish.key {
                keys.entry((&publish.tenant, key)).or_default().insert(event);
            }
        }
        // Also check the events that reached a receiver. An idempotency key may have created an event whose ID never
        // appeared in a publish response.
        for arrival in &evidence.history.arrivals {
            let calls = evidence.bodies.get(arrival.body.as_str()).into_iter().flatten();
            for key in calls.filter_map(|call| call.key.as_deref()) {
                keys.entry((&arrival.tenant, key))
                    .or_default()
                    .insert(&arrival.event);
            }
        }
        for ((_, key), events) in keys.iter().filter(|(_, events)| events.len() > 1) {
            let all: Vec<&str> = events.iter().copied().collect();
            let text = format!("the idempotency key {key} created {}", all.join(" and "));
            finding.violations.push(Violation::of(
                all.first().copied().unwrap_or_default(),
                None,
                text,
            ));
        }
        for (event, bodies) in ids.iter().filter(|(_, bodies)| bodies.len() > 1) {
            let text = format!("{event} is the ID of {} different events", bodies.len());
            finding.violations.push(Violation::of(event, None, text));
        }
        finding.looked_at = Finding::of(keys.len(), "key").looked_at;
        finding
    }
}

#[cfg(test)]
mod tests {
    use crate::history::Answer;
    use crate::rules::sound_history::{History, breaks};

    fn broken(doctor: impl FnOnce(&mut History)) -> String {
        breaks(&super::Once, doctor).join("\n")
    }

    fn accepted(event: &str) -> Answer {
        Answer::Accepted {
            event: event.to_owned(),
            duplicate: false,
            deliveries: 1,
        }
    }

    #[test]
    fn a_key_that_made_two_events_is_found() {
        let again = |history: &mut History| {
            let mut publish = history.publishes[0].clone();
            publish.answer = accepted("evt_9");
            history.publishes.push(publish);
        };

        assert!(broken(again).contains("evt_1 and evt_9"));
    }

    #[test]
    fn so_is_one_of_which_no_answer_speaks() {
        assert!(
            broken(|history| {
                let mut arrival = history.arrivals[0].clone();
                arrival.event = "evt_9".to_owned();
                history.arrivals.push(arrival);
            })
            .contains("evt_1 and evt_9")
        );
    }

    #[test]
    fn an_id_that_was_given_twice_is_found() {
        assert!(broken(|history| history.publishes[1].answer = accepted("evt_1")).contains("the ID of 2"));
    }
}
