//! Checks that the events of a batch succeed or fail individually.

use crate::checker::{IndexedHistory, RuleResult, Violation, format_count};
use crate::history::is_permanent_rejection;
use crate::rules::Rule;

/// The rule that an event does not use up an attempt when its batch is rejected because of another event.
pub(super) struct BatchIsolationRule;

impl Rule for BatchIsolationRule {
    fn guarantee(&self) -> &'static str {
        "A rejected event does not make other events in its batch fail or use up their attempts"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        if !indexed.history.has_final_state() {
            return RuleResult::default();
        }
        let mut finding = RuleResult::default();
        let mut events = 0;
        for (delivery_key, arrivals) in &indexed.arrivals {
            if !arrivals.iter().any(|arrival| arrival.is_rejected_in_batch()) {
                continue;
            }
            events += 1;
            let alone = arrivals
                .iter()
                .filter(|arrival| arrival.is_rejected_alone())
                .count();
            let attempts = indexed.delivery_attempts(*delivery_key).iter();
            let rejected = attempts.filter(|attempt| {
                let status = attempt.status.and_then(|status| u16::try_from(status).ok());
                status.is_some_and(is_permanent_rejection)
            });
            let rejected = rejected.count();
            if rejected > alone {
                let (_, destination, event) = delivery_key;
                let text = format!(
                    "{event} used up {rejected} attempts at {destination} on rejections, but the receiver \
                     rejected it only {alone} times when it was sent on its own"
                );
                finding.violations.push(Violation::for_event(event, None, text));
            }
        }
        finding.checked =
            (events > 0).then(|| format!("{} in rejected batches", format_count(events, "event")));
        finding
    }
}

#[cfg(test)]
mod tests {
    use crate::rules::fixtures::{History, add_rejected_batch, find_violations};

    fn violations_after(mutate: impl FnOnce(&mut History)) -> Vec<String> {
        find_violations(&super::BatchIsolationRule, |history| {
            add_rejected_batch(history);
            mutate(history);
        })
    }

    /// Adds a recorded attempt in which the receiver rejected the first event.
    fn add_rejected_attempt(history: &mut History) {
        let mut rejected = history.attempts[0].clone();
        (rejected.delivered, rejected.status) = (false, Some(500));
        history.attempts.push(rejected);
    }

    #[test]
    fn accepts_resend_that_costs_no_attempt() {
        assert_eq!(violations_after(|_| {}), [""; 0]);
    }

    #[test]
    fn detects_attempt_charged_for_other_event() {
        assert!(violations_after(add_rejected_attempt)[0].contains("evt_1 used up 1 attempts"));
    }

    #[test]
    fn event_rejected_alone_uses_attempt() {
        let found = violations_after(|history| {
            add_rejected_attempt(history);
            let mut alone = history.arrivals[0].clone();
            alone.status = Some(500);
            history.arrivals.push(alone);
        });

        assert_eq!(found, [""; 0]);
    }
}
