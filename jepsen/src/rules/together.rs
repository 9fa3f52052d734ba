//! Checks that the events of a batch succeed or fail individually.

use crate::history::is_refusal;
use crate::judge::{Evidence, Finding, Violation, count};
use crate::rules::Rule;

/// The rule that an event does not use up an attempt when its batch is rejected because of another event.
pub(super) struct Together;

impl Rule for Together {
    fn promise(&self) -> &'static str {
        "A rejected event does not make other events in its batch fail or use up their attempts"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        if !evidence.history.is_told() {
            return Finding::default();
        }
        let mut finding = Finding::default();
        let mut events = 0;
        for (way, arrivals) in &evidence.arrivals {
            if !arrivals.iter().any(|arrival| arrival.is_refused_together()) {
                continue;
            }
            events += 1;
            let alone = arrivals.iter().filter(|arrival| arrival.is_refused()).count();
            let attempts = evidence.attempts_of(*way).iter();
            let refused = attempts.filter(|attempt| {
                let status = attempt.status.and_then(|status| u16::try_from(status).ok());
                status.is_some_and(is_refusal)
            });
            let refused = refused.count();
            if refused > alone {
                let (_, destination, event) = way;
                let text = format!(
                    "{event} used up {refused} attempts at {destination} on rejections, but the receiver \
                     rejected it only {alone} times when it was sent on its own"
                );
                finding.violations.push(Violation::of(event, None, text));
            }
        }
        finding.looked_at = (events > 0).then(|| format!("{} in rejected batches", count(events, "event")));
        finding
    }
}

#[cfg(test)]
mod tests {
    use crate::rules::sound_history::{History, breaks, refused_before};

    fn broken(doctor: impl FnOnce(&mut History)) -> Vec<String> {
        breaks(&super::Together, |history| {
            refused_before(history);
            doctor(history);
        })
    }

    /// Adds a recorded attempt in which the receiver rejected the first event.
    fn uses_up_an_attempt(history: &mut History) {
        let mut refused = history.attempts[0].clone();
        (refused.delivered, refused.status) = (false, Some(500));
        history.attempts.push(refused);
    }

    #[test]
    fn an_event_that_goes_again_without_a_loss_breaks_nothing() {
        assert_eq!(broken(|_| {}), [""; 0]);
    }

    #[test]
    fn an_attempt_that_an_event_used_up_for_another_is_found() {
        assert!(broken(uses_up_an_attempt)[0].contains("evt_1 used up 1 attempts"));
    }

    #[test]
    fn the_one_that_is_refused_alone_has_to() {
        let found = broken(|history| {
            uses_up_an_attempt(history);
            let mut alone = history.arrivals[0].clone();
            alone.status = Some(500);
            history.arrivals.push(alone);
        });

        assert_eq!(found, [""; 0]);
    }
}
