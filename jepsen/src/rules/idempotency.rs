//! Checks that an idempotency key creates only one event, and that no event ID is used twice.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::{IndexedHistory, RuleResult, Violation};
use crate::history::PublishOutcome;
use crate::rules::Rule;

/// The rule that one publish creates one event.
pub(super) struct IdempotencyRule;

impl Rule for IdempotencyRule {
    fn guarantee(&self) -> &'static str {
        "An idempotency key creates only one event, and no event ID is used twice"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let mut finding = RuleResult::default();
        let mut keys: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
        let mut ids: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for publish in &indexed.history.publishes {
            let PublishOutcome::Accepted { event, .. } = &publish.answer else {
                continue;
            };
            ids.entry(event).or_default().insert(&publish.body);
            if let Some(key) = &publish.key {
                keys.entry((&publish.tenant, key)).or_default().insert(event);
            }
        }
        // Also check the events that reached a receiver. An idempotency key may have created an event whose ID never
        // appeared in a publish response.
        for arrival in &indexed.history.arrivals {
            let calls = indexed.bodies.get(arrival.body.as_str()).into_iter().flatten();
            for key in calls.filter_map(|call| call.key.as_deref()) {
                keys.entry((&arrival.tenant, key))
                    .or_default()
                    .insert(&arrival.event);
            }
        }
        for ((_, key), events) in keys.iter().filter(|(_, events)| events.len() > 1) {
            let all: Vec<&str> = events.iter().copied().collect();
            let text = format!("the idempotency key {key} created {}", all.join(" and "));
            finding.violations.push(Violation::for_event(
                all.first().copied().unwrap_or_default(),
                None,
                text,
            ));
        }
        for (event, bodies) in ids.iter().filter(|(_, bodies)| bodies.len() > 1) {
            let text = format!("{event} is the ID of {} different events", bodies.len());
            finding.violations.push(Violation::for_event(event, None, text));
        }
        finding.checked = RuleResult::new(keys.len(), "key").checked;
        finding
    }
}

#[cfg(test)]
mod tests {
    use crate::history::PublishOutcome;
    use crate::rules::fixtures::{History, find_violations};

    fn violations_after(mutate: impl FnOnce(&mut History)) -> String {
        find_violations(&super::IdempotencyRule, mutate).join("\n")
    }

    fn accepted_outcome(event: &str) -> PublishOutcome {
        PublishOutcome::Accepted {
            event: event.to_owned(),
            duplicate: false,
            deliveries: 1,
        }
    }

    #[test]
    fn detects_two_events_for_one_key() {
        let again = |history: &mut History| {
            let mut publish = history.publishes[0].clone();
            publish.answer = accepted_outcome("evt_9");
            history.publishes.push(publish);
        };

        assert!(violations_after(again).contains("evt_1 and evt_9"));
    }

    #[test]
    fn detects_unacknowledged_duplicate_event() {
        assert!(
            violations_after(|history| {
                let mut arrival = history.arrivals[0].clone();
                arrival.event = "evt_9".to_owned();
                history.arrivals.push(arrival);
            })
            .contains("evt_1 and evt_9")
        );
    }

    #[test]
    fn detects_reused_event_id() {
        assert!(
            violations_after(|history| history.publishes[1].answer = accepted_outcome("evt_1"))
                .contains("the ID of 2")
        );
    }
}
