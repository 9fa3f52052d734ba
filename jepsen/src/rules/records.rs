//! Checks that the receivers' requests match the cluster's recorded attempts.

use crate::checker::{DeliveryKey, IndexedHistory, RuleResult, Violation, format_count};
use crate::history::{AttemptRecord, EventArrival};
use crate::rules::Rule;

/// The rule that the cluster recorded an attempt for each request that a receiver got, and that a receiver got a
/// request for each attempt that is recorded as successful.
pub(super) struct AttemptRecordsRule;

impl Rule for AttemptRecordsRule {
    fn guarantee(&self) -> &'static str {
        "Every request to a receiver is recorded unless its node died first, and every recorded success matches \
         a request"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        if !indexed.history.has_final_state() {
            return RuleResult::default();
        }
        let mut finding = RuleResult::new(indexed.history.attempts.len(), "attempt");
        for (delivery_key, arrivals) in &indexed.arrivals {
            let attempts = indexed.delivery_attempts(*delivery_key);
            let recorded: usize = attempts.iter().map(|attempt| 1 + attempt.refusals).sum();
            // Requests cannot be paired with recorded attempts one by one, so compare their numbers. Count only the
            // requests that the cluster must have recorded.
            let certain: Vec<_> = arrivals
                .iter()
                .filter(|arrival| {
                    !indexed.may_lack_record(arrival) && !is_lost_in_owner_change(arrival, arrivals)
                })
                .collect();
            if let Some(arrival) = certain.get(recorded) {
                let (_, destination, event) = delivery_key;
                let text = format!(
                    "{event} was sent to {destination} {}, with {} of them on record, although no fault affected the sender",
                    format_count(arrivals.len(), "time"),
                    recorded
                );
                finding
                    .violations
                    .push(Violation::for_event(event, Some(arrival.at), text));
            }
        }
        for (delivery_key, attempts) in &indexed.attempts {
            let delivered = attempts.iter().filter(|attempt| attempt.delivered).count();
            let accepted = indexed
                .delivery_arrivals(*delivery_key)
                .iter()
                .filter(|arrival| arrival.is_accepted());
            let accepted = accepted.count();
            if delivered > accepted {
                let (_, destination, event) = delivery_key;
                let text = format!(
                    "{event} has {delivered} successes recorded at {destination}, but the receiver accepted it {accepted} times"
                );
                finding.violations.push(Violation::for_event(event, None, text));
            } else if let Some(text) =
                describe_phantom_batch(*delivery_key, attempts, indexed.delivery_arrivals(*delivery_key))
            {
                finding
                    .violations
                    .push(Violation::for_event(delivery_key.2, None, text));
            }
        }
        finding
    }
}

/// Returns whether it is acceptable that the cluster has no record of the rejected batch `rejected`. The shard's owner
/// does not record a rejected batch until it records the event's next attempt. The record is therefore lost if another
/// node makes that attempt, or has already delivered the event.
fn is_lost_in_owner_change(rejected: &EventArrival, arrivals: &[&EventArrival]) -> bool {
    let later = arrivals.iter().filter(|arrival| arrival.at > rejected.at);
    let mut until_attempt = later.scan(false, |over, arrival| {
        let next = (!*over).then_some(arrival);
        *over |= !arrival.is_rejected_in_batch();
        next
    });
    let mut accepted = arrivals.iter().filter(|arrival| arrival.is_accepted());
    rejected.is_rejected_in_batch()
        && (until_attempt.any(|arrival| arrival.sender != rejected.sender)
            || accepted.any(|arrival| arrival.at < rejected.at && arrival.sender != rejected.sender))
}

/// Checks that the receiver really got each batch that the event's recorded attempts mention. If it did not get one,
/// returns a description of that batch.
fn describe_phantom_batch(
    (_, destination, event): DeliveryKey<'_>,
    attempts: &[&AttemptRecord],
    arrivals: &[&EventArrival],
) -> Option<String> {
    let recorded: usize = attempts.iter().map(|attempt| attempt.refusals).sum();
    let rejected = arrivals.iter().filter(|arrival| arrival.is_rejected_in_batch());
    let rejected = rejected.count();
    if recorded > rejected {
        return Some(format!(
            "the cluster recorded {recorded} rejected batches for {event} at {destination}, but the receiver \
             rejected only {rejected}"
        ));
    }
    let accepted: Vec<u32> = arrivals
        .iter()
        .filter(|arrival| arrival.is_accepted())
        .map(|arrival| arrival.together)
        .collect();
    let mut delivered = attempts.iter().filter(|attempt| attempt.delivered);
    let other = delivered.find(|attempt| !accepted.contains(&attempt.together))?;
    Some(format!(
        "{event} is recorded as delivered in a batch of {} events to {destination}, but arrived in batches of \
         these sizes: {accepted:?}",
        other.together
    ))
}

#[cfg(test)]
mod tests {
    use crate::history::{FaultRecord, ProcessExit, ProcessLifetime};
    use crate::rules::fixtures::{History, add_rejected_batch, find_violations};

    /// Adds a rejected batch that contains the first event, but leaves the batch out of the event's recorded attempt.
    fn add_unrecorded_batch(history: &mut History) {
        add_rejected_batch(history);
        history.attempts[0].refusals = 0;
    }

    fn violations_after(mutate: impl FnOnce(&mut History)) -> Vec<String> {
        find_violations(&super::AttemptRecordsRule, mutate)
    }

    fn remove_first_attempt(history: &mut History) {
        history.attempts.retain(|attempt| attempt.event != "evt_1");
    }

    #[test]
    fn detects_unrecorded_request() {
        assert!(violations_after(remove_first_attempt)[0].contains("evt_1"));
    }

    /// Returns the violations for a history in which the first event has no recorded attempt and its sender was killed.
    /// `at` computes the time of the kill from the time at which the event arrived.
    fn violations_after_kill(at: impl Fn(u64) -> u64) -> Vec<String> {
        violations_after(|history| {
            remove_first_attempt(history);
            let at = at(history.arrivals[0].at);
            history.faults.push(FaultRecord {
                began: at,
                ended: at + 1_000,
                ..FaultRecord::default()
            });
            history.lifetimes.push(ProcessLifetime {
                node: 1,
                began: 0,
                ended: at,
                end: ProcessExit::Killed,
            });
        })
    }

    #[test]
    fn killed_node_may_omit_record() {
        assert_eq!(violations_after_kill(|arrived| arrived + 1_000), [""; 0]);
    }

    #[test]
    fn request_read_after_kill_needs_no_record() {
        assert_eq!(violations_after_kill(|arrived| arrived - 8_000), [""; 0]);
        assert_eq!(
            violations_after_kill(|arrived| arrived - 1_100_000).len(),
            1,
            "the next process sent it"
        );
    }

    #[test]
    fn surviving_node_must_record_attempt() {
        let found = violations_after(|history| {
            remove_first_attempt(history);
            history.lifetimes.push(ProcessLifetime {
                node: 1,
                began: 0,
                ended: 60_000_000,
                end: ProcessExit::Killed,
            });
        });

        assert_eq!(found.len(), 1);
    }

    #[test]
    fn detects_success_without_request() {
        let found = violations_after(|history| history.arrivals.retain(|arrival| arrival.event != "evt_1"));

        assert!(found[0].contains("1 successes"), "{found:?}");
    }

    #[test]
    fn rejected_batch_must_be_recorded() {
        assert_eq!(violations_after(add_rejected_batch), [""; 0]);
        assert!(violations_after(add_unrecorded_batch)[0].contains("1 of them on record"));
    }

    #[test]
    fn batch_record_optional_if_delivered_elsewhere() {
        let found = violations_after(|history| {
            add_unrecorded_batch(history);
            let last = history.arrivals.len() - 1;
            history.arrivals[last].at += 10_000;
            history.arrivals[0].sender = Some(2);
        });

        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn batch_record_optional_after_owner_change() {
        let found = violations_after(|history| {
            add_unrecorded_batch(history);
            history.arrivals[0].sender = Some(2);
        });

        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn detects_recorded_batch_never_received() {
        let rejected = violations_after(|history| history.attempts[0].refusals = 1);
        let delivered = violations_after(|history| history.attempts[0].together = 12);

        assert!(rejected[0].contains("1 rejected batches"), "{rejected:?}");
        assert!(delivered[0].contains("batch of 12"), "{delivered:?}");
    }
}
