//! Checks that no event is delivered twice without a cause.

use crate::checker::{DeliveryKey, IndexedHistory, RuleResult, Violation, format_count};
use crate::history::{EventArrival, FaultRecord, History, Micros};
use crate::rules::Rule;

/// How long a node that is cut off from the majority may still start attempts: the length of its lease, plus a margin
/// for a loaded machine.
const LEASE: Micros = 3_000_000;
/// A fault can explain a duplicate only if the previous copy arrived no later than this long after the fault ended.
const IN_FLIGHT: Micros = 10_000_000;

/// The maximum delay before a leader change appears in the history.
const SEEN_WITHIN: Micros = 2_000_000;

/// The rule that a delivery is repeated only if it was in flight during a fault or its receiver responded too late.
pub(super) struct DuplicatesRule;

impl Rule for DuplicatesRule {
    fn guarantee(&self) -> &'static str {
        "Only deliveries that were in flight during a fault are repeated, and a node that is cut off from the \
         cluster stops sending"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let mut finding = RuleResult::default();
        let mut duplicates = 0;
        let mut late = 0;
        let mut inconclusive = 0;
        for (delivery_key, arrivals) in &indexed.arrivals {
            let accepted: Vec<&EventArrival> = arrivals
                .iter()
                .copied()
                .filter(|arrival| arrival.is_accepted())
                .collect();
            duplicates += accepted.len().saturating_sub(1);
            let pairs = accepted.iter().zip(accepted.iter().skip(1));
            let faults = &indexed.history.faults;
            let mut unexplained: Vec<_> = pairs
                .filter(|(first, second)| {
                    !faults
                        .iter()
                        .any(|fault| explains_duplicate(fault, first, second))
                })
                .collect();
            // A recorded attempt that got no response may still have reached the receiver, so each such attempt
            // explains one duplicate. Compare only the counts, because attempts cannot be paired with requests one by
            // one.
            let explained = count_attempts_without_response(indexed, *delivery_key).min(unexplained.len());
            late += explained;
            for (first, second) in unexplained.split_off(explained) {
                if !indexed.history.has_final_state() || has_new_leader(indexed.history, first.at, second.at)
                {
                    inconclusive += 1;
                    continue;
                }
                let (_, destination, event) = delivery_key;
                let text = format!("{event} was delivered to {destination} twice, and no fault explains it");
                finding
                    .violations
                    .push(Violation::for_event(event, Some(second.at), text));
            }
        }
        if inconclusive > 0 {
            let duplicates = format_count(inconclusive, "duplicate");
            finding.inconclusive.push(if indexed.history.has_final_state() {
                format!(
                    "{duplicates} coincided with a leader change that no injected fault caused: the machine may be \
                     too slow"
                )
            } else {
                format!("the cluster's records are missing, so the cause of {duplicates} cannot be determined")
            });
        }
        for fault in &indexed.history.faults {
            let late = indexed.history.arrivals.iter().filter(|arrival| {
                let cut_off = arrival
                    .sender
                    .is_some_and(|sender| fault.cut_off.contains(&sender));
                cut_off && arrival.at > fault.began + LEASE && arrival.at < fault.ended
            });
            for arrival in late {
                let text = format!(
                    "{} was sent to {} by a node that had been cut off for {} ms",
                    arrival.event,
                    arrival.destination,
                    (arrival.at - fault.began) / 1000
                );
                finding
                    .violations
                    .push(Violation::for_event(&arrival.event, Some(arrival.at), text));
            }
        }
        let arrivals = indexed.history.arrivals.len();
        finding.checked = (arrivals > 0).then(|| {
            let arrivals = format_count(arrivals, "arrival");
let duplicates = format_count(duplicates, "duplicate");
            match late {
                0 => format!("{arrivals}, {duplicates}"),
                _ => {
                    format!("{arrivals}, {duplicates}, of which {late} occurred because the receiver responded too late")
                }
            }
        });
        finding
    }
}

fn explains_duplicate(fault: &FaultRecord, first: &EventArrival, second: &EventArrival) -> bool {
    fault.began <= second.at && fault.ended + IN_FLIGHT >= first.at
}

/// Counts a delivery's recorded attempts that got no response. The receiver may still have accepted the event in such
/// an attempt.
fn count_attempts_without_response(indexed: &IndexedHistory<'_>, delivery_key: DeliveryKey<'_>) -> usize {
    let attempts = indexed.delivery_attempts(delivery_key).iter();
    attempts
        .filter(|attempt| !attempt.delivered && attempt.status.is_none())
        .count()
}

/// Whether the leader changed in this interval or shortly before it.
fn has_new_leader(history: &History, from: Micros, to: Micros) -> bool {
    let mut later = history.leaders.iter().skip(1);
    later.any(|leader| leader.at + IN_FLIGHT >= from && leader.at <= to + SEEN_WITHIN)
}

#[cfg(test)]
mod tests {
    use crate::checker::{IndexedHistory, Verdict, check_history};
    use crate::history::{FaultRecord, LeaderChange};
    use crate::rules::Rule as _;
    use crate::rules::fixtures::{History, find_violations, valid_history};

    fn add_duplicate(history: &mut History) {
        let mut again = history.arrivals[0].clone();
        again.at += 1_000;
        history.arrivals.push(again);
    }

    #[test]
    fn detects_duplicate_without_fault() {
        assert!(find_violations(&super::DuplicatesRule, add_duplicate)[0].contains("twice"));
    }

    #[test]
    fn fault_or_failure_explains_duplicate() {
        let with_a_fault = find_violations(&super::DuplicatesRule, |history| {
            add_duplicate(history);
            history.faults.push(FaultRecord {
                began: history.arrivals[0].at,
                ended: history.arrivals[0].at + 10,
                ..FaultRecord::default()
            });
        });
        let rejected = find_violations(&super::DuplicatesRule, |history| {
            add_duplicate(history);
            history.arrivals[0].status = Some(503);
        });

        assert_eq!(with_a_fault, [""; 0]);
        assert_eq!(rejected, [""; 0]);
    }

    #[test]
    fn late_response_explains_one_duplicate() {
        let late = |history: &mut History| {
            add_duplicate(history);
            let mut first = history.attempts[0].clone();
            (first.delivered, first.status) = (false, None);
            history.attempts.push(first);
        };
        let mut history = valid_history();
        late(&mut history);
        let finding = super::DuplicatesRule.check(&IndexedHistory::new(&history));
        let again = find_violations(&super::DuplicatesRule, |history| {
            late(history);
            add_duplicate(history);
        });

        assert_eq!(finding.violations, []);
        assert!(
            finding.description().contains("1 duplicate, of which 1"),
            "{}",
            finding.description()
        );
        assert_eq!(again.len(), 1);
    }

    #[test]
    fn unprompted_election_is_inconclusive() {
        let mut history = valid_history();
        add_duplicate(&mut history);
        let at = history.arrivals[0].at;
        let leader = |at, node| LeaderChange { at, node, term: node };
        history.leaders = vec![leader(0, 1), leader(at, 2)];
        history.attempts.push(history.attempts[0].clone());

        let verdict = check_history(&history).verdict;

        assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict:?}");
    }

    #[test]
    fn detects_sending_without_lease() {
        let found = find_violations(&super::DuplicatesRule, |history| {
            history.arrivals[0].at = 5_000_000;
            history.faults.push(FaultRecord {
                began: 1_000_000,
                ended: 9_000_000,
                cut_off: vec![1],
                ..FaultRecord::default()
            });
        });

        assert!(found[0].contains("cut off for 4000 ms"), "{found:?}");
    }
}
