//! Checks that no event is delivered twice without a cause.

use crate::history::{Arrival, Fault, History, Micros};
use crate::judge::{Evidence, Finding, Violation, Way, count};
use crate::rules::Rule;

/// How long a node that is cut off from the majority may still start attempts: the length of its lease, plus a margin
/// for a loaded machine.
const LEASE: Micros = 3_000_000;
/// A fault can explain a duplicate only if the previous copy arrived no later than this long after the fault ended.
const IN_FLIGHT: Micros = 10_000_000;

/// The maximum delay before a leader change appears in the history.
const SEEN_WITHIN: Micros = 2_000_000;

/// The rule that a delivery is repeated only if it was in flight during a fault or its receiver responded too late.
pub(super) struct Repeats;

impl Rule for Repeats {
    fn promise(&self) -> &'static str {
        "Only deliveries that were in flight during a fault are repeated, and a node that is cut off from the \
         cluster stops sending"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let mut finding = Finding::default();
        let (mut repeats, mut late, mut untold) = (0, 0, 0);
        for (way, arrivals) in &evidence.arrivals {
            let taken: Vec<&Arrival> = arrivals
                .iter()
                .copied()
                .filter(|arrival| arrival.is_taken())
                .collect();
            repeats += taken.len().saturating_sub(1);
            let pairs = taken.iter().zip(taken.iter().skip(1));
            let faults = &evidence.history.faults;
            let mut unexplained: Vec<_> = pairs
                .filter(|(first, second)| !faults.iter().any(|fault| explains(fault, first, second)))
                .collect();
            // A recorded attempt that got no response may still have reached the receiver, so each such attempt
            // explains one duplicate. Compare only the counts, because attempts cannot be paired with requests one by
            // one.
            let explained = unanswered(evidence, *way).min(unexplained.len());
            late += explained;
            for (first, second) in unexplained.split_off(explained) {
                if !evidence.history.is_told() || has_new_leader(evidence.history, first.at, second.at) {
                    untold += 1;
                    continue;
                }
                let (_, destination, event) = way;
                let text = format!("{event} was delivered to {destination} twice, and no fault explains it");
                finding
                    .violations
                    .push(Violation::of(event, Some(second.at), text));
            }
        }
        if untold > 0 {
            let repeats = count(untold, "duplicate");
            finding.untold.push(if evidence.history.is_told() {
                format!(
                    "{repeats} coincided with a leader change that no injected fault caused: the machine may be \
                     too slow"
                )
            } else {
                format!("the cluster's records are missing, so the cause of {repeats} cannot be determined")
            });
        }
        for fault in &evidence.history.faults {
            let late = evidence.history.arrivals.iter().filter(|arrival| {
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
                    .push(Violation::of(&arrival.event, Some(arrival.at), text));
            }
        }
        let arrivals = evidence.history.arrivals.len();
        finding.looked_at = (arrivals > 0).then(|| {
            let (arrivals, repeats) = (count(arrivals, "arrival"), count(repeats, "duplicate"));
            match late {
                0 => format!("{arrivals}, {repeats}"),
                _ => {
                    format!("{arrivals}, {repeats}, of which {late} occurred because the receiver responded too late")
                }
            }
        });
        finding
    }
}

fn explains(fault: &Fault, first: &Arrival, second: &Arrival) -> bool {
    fault.began <= second.at && fault.ended + IN_FLIGHT >= first.at
}

/// Counts a delivery's recorded attempts that got no response. The receiver may still have accepted the event in such
/// an attempt.
fn unanswered(evidence: &Evidence<'_>, way: Way<'_>) -> usize {
    let attempts = evidence.attempts_of(way).iter();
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
    use crate::history::{Fault, Leader};
    use crate::judge::{Evidence, Verdict, judge};
    use crate::rules::Rule as _;
    use crate::rules::sound_history::{History, breaks, sound};

    fn twice(history: &mut History) {
        let mut again = history.arrivals[0].clone();
        again.at += 1_000;
        history.arrivals.push(again);
    }

    #[test]
    fn a_repeat_without_a_fault_is_found() {
        assert!(breaks(&super::Repeats, twice)[0].contains("twice"));
    }

    #[test]
    fn a_fault_explains_it_and_so_does_a_first_request_that_was_not_taken() {
        let with_a_fault = breaks(&super::Repeats, |history| {
            twice(history);
            history.faults.push(Fault {
                began: history.arrivals[0].at,
                ended: history.arrivals[0].at + 10,
                ..Fault::default()
            });
        });
        let refused = breaks(&super::Repeats, |history| {
            twice(history);
            history.arrivals[0].status = Some(503);
        });

        assert_eq!(with_a_fault, [""; 0]);
        assert_eq!(refused, [""; 0]);
    }

    #[test]
    fn a_receiver_that_answered_too_late_explains_one_repeat_and_is_counted() {
        let late = |history: &mut History| {
            twice(history);
            let mut first = history.attempts[0].clone();
            (first.delivered, first.status) = (false, None);
            history.attempts.push(first);
        };
        let mut history = sound();
        late(&mut history);
        let finding = super::Repeats.check(&Evidence::new(&history));
        let again = breaks(&super::Repeats, |history| {
            late(history);
            twice(history);
        });

        assert_eq!(finding.violations, []);
        assert!(
            finding.words().contains("1 duplicate, of which 1"),
            "{}",
            finding.words()
        );
        assert_eq!(again.len(), 1);
    }

    #[test]
    fn with_a_new_leader_that_no_fault_made_nobody_can_say() {
        let mut history = sound();
        twice(&mut history);
        let at = history.arrivals[0].at;
        let leader = |at, node| Leader { at, node, term: node };
        history.leaders = vec![leader(0, 1), leader(at, 2)];
        history.attempts.push(history.attempts[0].clone());

        let verdict = judge(&history).verdict;

        assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict:?}");
    }

    #[test]
    fn a_node_that_sends_without_a_lease_is_found() {
        let found = breaks(&super::Repeats, |history| {
            history.arrivals[0].at = 5_000_000;
            history.faults.push(Fault {
                began: 1_000_000,
                ended: 9_000_000,
                cut_off: vec![1],
                ..Fault::default()
            });
        });

        assert!(found[0].contains("cut off for 4000 ms"), "{found:?}");
    }
}
