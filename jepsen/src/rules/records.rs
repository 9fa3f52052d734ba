//! Checks that the receivers' requests match the cluster's recorded attempts.

use crate::history::{Arrival, Attempt};
use crate::judge::{Evidence, Finding, Violation, Way, count};
use crate::rules::Rule;

/// The rule that the cluster recorded an attempt for each request that a receiver got, and that a receiver got a
/// request for each attempt that is recorded as successful.
pub(super) struct Records;

impl Rule for Records {
    fn promise(&self) -> &'static str {
        "Every request to a receiver is recorded unless its node died first, and every recorded success matches \
         a request"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        if !evidence.history.is_told() {
            return Finding::default();
        }
        let mut finding = Finding::of(evidence.history.attempts.len(), "attempt");
        for (way, arrivals) in &evidence.arrivals {
            let attempts = evidence.attempts_of(*way);
            let recorded: usize = attempts.iter().map(|attempt| 1 + attempt.refusals).sum();
            // Requests cannot be paired with recorded attempts one by one, so compare their numbers. Count only the
            // requests that the cluster must have recorded.
            let certain: Vec<_> = arrivals
                .iter()
                .filter(|arrival| {
                    !evidence.may_lack_record(arrival) && !went_with_its_owner(arrival, arrivals)
                })
                .collect();
            if let Some(arrival) = certain.get(recorded) {
                let (_, destination, event) = way;
                let text = format!(
                    "{event} was sent to {destination} {}, with {} of them on record, although no fault affected the sender",
                    count(arrivals.len(), "time"),
                    recorded
                );
                finding
                    .violations
                    .push(Violation::of(event, Some(arrival.at), text));
            }
        }
        for (way, attempts) in &evidence.attempts {
            let delivered = attempts.iter().filter(|attempt| attempt.delivered).count();
            let taken = evidence
                .arrivals_of(*way)
                .iter()
                .filter(|arrival| arrival.is_taken());
            let taken = taken.count();
            if delivered > taken {
                let (_, destination, event) = way;
                let text = format!(
                    "{event} has {delivered} successes recorded at {destination}, but the receiver accepted it {taken} times"
                );
                finding.violations.push(Violation::of(event, None, text));
            } else if let Some(text) = untrue(*way, attempts, evidence.arrivals_of(*way)) {
                finding.violations.push(Violation::of(way.2, None, text));
            }
        }
        finding
    }
}

/// Returns whether it is acceptable that the cluster has no record of the rejected batch `refused`. The shard's owner
/// does not record a rejected batch until it records the event's next attempt. The record is therefore lost if another
/// node makes that attempt, or has already delivered the event.
fn went_with_its_owner(refused: &Arrival, arrivals: &[&Arrival]) -> bool {
    let later = arrivals.iter().filter(|arrival| arrival.at > refused.at);
    let mut until_attempt = later.scan(false, |over, arrival| {
        let next = (!*over).then_some(arrival);
        *over |= !arrival.is_refused_together();
        next
    });
    let mut taken = arrivals.iter().filter(|arrival| arrival.is_taken());
    refused.is_refused_together()
        && (until_attempt.any(|arrival| arrival.sender != refused.sender)
            || taken.any(|arrival| arrival.at < refused.at && arrival.sender != refused.sender))
}

/// Checks that the receiver really got each batch that the event's recorded attempts mention. If it did not get one,
/// returns a description of that batch.
fn untrue((_, destination, event): Way<'_>, attempts: &[&Attempt], arrivals: &[&Arrival]) -> Option<String> {
    let recorded: usize = attempts.iter().map(|attempt| attempt.refusals).sum();
    let refused = arrivals.iter().filter(|arrival| arrival.is_refused_together());
    let refused = refused.count();
    if recorded > refused {
        return Some(format!(
            "the cluster recorded {recorded} rejected batches for {event} at {destination}, but the receiver \
             rejected only {refused}"
        ));
    }
    let taken: Vec<u32> = arrivals
        .iter()
        .filter(|arrival| arrival.is_taken())
        .map(|arrival| arrival.together)
        .collect();
    let mut delivered = attempts.iter().filter(|attempt| attempt.delivered);
    let other = delivered.find(|attempt| !taken.contains(&attempt.together))?;
    Some(format!(
        "{event} is recorded as delivered in a batch of {} events to {destination}, but arrived in batches of \
         these sizes: {taken:?}",
        other.together
    ))
}

#[cfg(test)]
mod tests {
    use crate::history::{End, Fault, Life};
    use crate::rules::sound_history::{History, breaks, refused_before};

    /// Adds a rejected batch that contains the first event, but leaves the batch out of the event's recorded attempt.
    fn forget_the_batch(history: &mut History) {
        refused_before(history);
        history.attempts[0].refusals = 0;
    }

    fn broken(doctor: impl FnOnce(&mut History)) -> Vec<String> {
        breaks(&super::Records, doctor)
    }

    fn forget(history: &mut History) {
        history.attempts.retain(|attempt| attempt.event != "evt_1");
    }

    #[test]
    fn a_request_without_a_record_is_found() {
        assert!(broken(forget)[0].contains("evt_1"));
    }

    /// Returns the violations for a history in which the first event has no recorded attempt and its sender was killed.
    /// `at` computes the time of the kill from the time at which the event arrived.
    fn killed(at: impl Fn(u64) -> u64) -> Vec<String> {
        broken(|history| {
            forget(history);
            let at = at(history.arrivals[0].at);
            history.faults.push(Fault {
                began: at,
                ended: at + 1_000,
                ..Fault::default()
            });
            history.lives.push(Life {
                node: 1,
                began: 0,
                ended: at,
                end: End::Killed,
            });
        })
    }

    #[test]
    fn a_node_that_died_at_once_may_leave_no_record() {
        assert_eq!(killed(|arrived| arrived + 1_000), [""; 0]);
    }

    #[test]
    fn so_may_one_whose_request_was_read_after_its_death() {
        assert_eq!(killed(|arrived| arrived - 8_000), [""; 0]);
        assert_eq!(
            killed(|arrived| arrived - 1_100_000).len(),
            1,
            "the next process sent it"
        );
    }

    #[test]
    fn a_node_that_lived_on_has_to() {
        let found = broken(|history| {
            forget(history);
            history.lives.push(Life {
                node: 1,
                began: 0,
                ended: 60_000_000,
                end: End::Killed,
            });
        });

        assert_eq!(found.len(), 1);
    }

    #[test]
    fn a_success_without_a_request_is_found() {
        let found = broken(|history| history.arrivals.retain(|arrival| arrival.event != "evt_1"));

        assert!(found[0].contains("1 successes"), "{found:?}");
    }

    #[test]
    fn a_refused_batch_stands_in_the_record_of_the_next_attempt_or_is_found() {
        assert_eq!(broken(refused_before), [""; 0]);
        assert!(broken(forget_the_batch)[0].contains("1 of them on record"));
    }

    #[test]
    fn it_is_gone_where_the_event_had_arrived_through_another_node() {
        let found = broken(|history| {
            forget_the_batch(history);
            let last = history.arrivals.len() - 1;
            history.arrivals[last].at += 10_000;
            history.arrivals[0].sender = Some(2);
        });

        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn it_went_with_its_owner_where_another_node_made_that_attempt() {
        let found = broken(|history| {
            forget_the_batch(history);
            history.arrivals[0].sender = Some(2);
        });

        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn a_batch_on_record_that_never_came_is_found() {
        let refused = broken(|history| history.attempts[0].refusals = 1);
        let delivered = broken(|history| history.attempts[0].together = 12);

        assert!(refused[0].contains("1 rejected batches"), "{refused:?}");
        assert!(delivered[0].contains("batch of 12"), "{delivered:?}");
    }
}
