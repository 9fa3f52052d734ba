//! Checks that no attempt is made before it is due, according to both the cluster's records and the receivers' clock.

use crate::checker::{IndexedHistory, RuleResult, Violation};
use crate::history::{AttemptRecord, EventArrival, History, Micros};
use crate::rules::Rule;

/// A retry delay that is measured on the receivers' clock may be shorter than required by this fraction. The tolerance
/// is needed because the cluster adjusts the speed of its own clock if the nodes' wall clocks differ.
const TOLERANCE: f64 = 0.2;
/// An extra tolerance for retry delays, which covers the time between a receiver's response and the recording of the
/// attempt.
const SLACK: Micros = 100_000;

/// The longest time that can pass between a leader change and its appearance in the history.
const SEEN_WITHIN: Micros = 2_000_000;

/// How long before or after an outbound fault an attempt may fail and still be retried early.
const NEAR_OUTBOUND_FAULT: Micros = 30_000_000;

/// The rule that retries wait for their full delay, unless the sending node's own network caused the failure.
pub(super) struct RetryDelayRule;

impl Rule for RetryDelayRule {
    fn guarantee(&self) -> &'static str {
        "No attempt is made before it is due"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let mut finding = RuleResult::default();
        let mut retries = 0;
        for (delivery_key, attempts) in &indexed.attempts {
            // A batch that was rejected because of one event does not count as an attempt for any of its events.
            let arrivals = indexed.delivery_arrivals(*delivery_key).iter().copied();
            let arrivals: Vec<_> = arrivals
                .filter(|arrival| !arrival.is_rejected_in_batch())
                .collect();
            // Check that the receiver's requests and the recorded attempts correspond one to one, by comparing their
            // batch sizes in order. Comparing only the lengths of the two lists is not enough. One attempt may have
            // been sent twice over a broken connection, while another attempt never got the response that rejected its
            // batch.
            let sizes = arrivals.iter().map(|arrival| arrival.together.max(1));
            let are_paired = sizes.eq(attempts.iter().map(|attempt| attempt.together.max(1)))
                && !attempts
                    .iter()
                    .any(|attempt| failed_in_outbound_fault(indexed.history, attempt));
            for (index, pair) in attempts.windows(2).enumerate() {
                let [before, after] = pair else { continue };
                // A new run starts at once if a dead letter is replayed, or if a node withdraws because of its network.
                let may_restart =
                    before.next_due.is_none() || failed_in_outbound_fault(indexed.history, before);
                if !before.effective || (before.run != after.run && may_restart) {
                    continue;
                }
                retries += 1;
                let seen = are_paired
                    .then(|| arrivals.get(index).copied().zip(arrivals.get(index + 1).copied()))
                    .flatten();
                let seen = seen.filter(|(first, next)| !has_new_leader(indexed, first.at, next.at));
                if let Some(reason) = describe_early_retry(before, after, seen) {
                    let (_, destination, event) = delivery_key;
                    let text = format!("{event} was retried at {destination} {reason}");
                    finding
                        .violations
                        .push(Violation::for_event(event, seen.map(|(_, next)| next.at), text));
                }
            }
        }
        finding.checked = RuleResult::new(retries, "retry").checked;
        finding
    }
}

/// Whether the attempt got no response, at about the time when its node could not connect to the receivers.
fn failed_in_outbound_fault(history: &History, attempt: &AttemptRecord) -> bool {
    let at = attempt.started.saturating_sub(history.run.began_unix);
    !attempt.delivered
        && attempt.status.is_none()
        && history.faults.iter().any(|fault| {
            fault.no_outbound == Some(attempt.node)
                && fault.began <= at + NEAR_OUTBOUND_FAULT
                && at <= fault.ended + NEAR_OUTBOUND_FAULT
        })
}

/// Returns whether the run had a clock fault and the leader changed in or near this interval. In that case the
/// cluster's time may have jumped ahead. A node that becomes leader without having followed another leader since it
/// started takes its time from the nodes' wall clocks, and the fault may have set those clocks ahead.
fn has_new_leader(indexed: &IndexedHistory<'_>, from: Micros, to: Micros) -> bool {
    if !indexed.history.faults.iter().any(|fault| fault.fault == "clock") {
        return false;
    }
    let mut leaders = indexed.history.leaders.iter();
    leaders.any(|leader| leader.at + SEEN_WITHIN >= from && leader.at <= to + SEEN_WITHIN)
}

fn describe_early_retry(
    before: &AttemptRecord,
    after: &AttemptRecord,
    seen: Option<(&EventArrival, &EventArrival)>,
) -> Option<String> {
    if let Some(due) = before.next_due.filter(|due| after.started < *due) {
        return Some(format!("{} ms before it was due", (due - after.started) / 1000));
    }
    let (first, next) = seen?;
    let wait = before.retry_after?;
    let waited = next.at.saturating_sub(first.at);
    #[allow(
        clippy::cast_precision_loss,
        reason = "the delays are short enough to be exact"
    )]
    let min_delay = std::time::Duration::from_micros(wait).mul_f64(1.0 - TOLERANCE);
    let min_delay = Micros::try_from(min_delay.as_micros())
        .unwrap_or(Micros::MAX)
        .saturating_sub(SLACK);
    (waited < min_delay).then(|| {
        format!(
            "after only {} ms, although the retry delay was {} ms",
            waited / 1000,
            wait / 1000
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::history::{FaultRecord, LeaderChange};
    use crate::rules::fixtures::{History, add_rejected_batch, find_violations};

    /// Makes the first event fail once and be retried.
    fn add_retry(history: &mut History) {
        let mut second = history.attempts[0].clone();
        let first = &mut history.attempts[0];
        (first.delivered, first.status) = (false, Some(503));
        (first.retry_after, first.next_due) = (Some(1_000_000), Some(first.started + 1_000_000));
        (second.number, second.started) = (2, second.started + 1_100_000);
        history.attempts.push(second);
        let mut retry = history.arrivals[0].clone();
        history.arrivals[0].status = Some(503);
        retry.at += 1_100_000;
        retry.ended += 1_100_000;
        history.arrivals.push(retry);
    }

    #[test]
    fn accepts_retry_after_full_delay() {
        assert_eq!(find_violations(&super::RetryDelayRule, add_retry), [""; 0]);
    }

    #[test]
    fn detects_retry_started_early() {
        let found = find_violations(&super::RetryDelayRule, |history| {
            add_retry(history);
            history.attempts.last_mut().unwrap().started -= 500_000;
        });

        assert!(found[0].contains("400 ms before"), "{found:?}");
    }

    #[test]
    fn only_outbound_failure_may_restart_early() {
        let violations = |node, status| {
            let found = find_violations(&super::RetryDelayRule, |history| {
                add_retry(history);
                history.run.began_unix = history.attempts[0].started;
                history.attempts[0].status = status;
                let retry = history.attempts.last_mut().unwrap();
                (retry.run, retry.started) = (2, retry.started - 500_000);
                history.faults.push(FaultRecord {
                    no_outbound: Some(node),
                    ..FaultRecord::default()
                });
            });
            found.len()
        };

        assert_eq!(violations(1, None), 0);
        assert_eq!(violations(2, None), 1);
        assert_eq!(violations(1, Some(503)), 1);
    }

    #[test]
    fn detects_retry_received_early() {
        let found = find_violations(&super::RetryDelayRule, |history| {
            add_retry(history);
            history.arrivals.last_mut().unwrap().at -= 900_000;
        });

        assert!(found[0].contains("after only 200 ms"), "{found:?}");
    }

    #[test]
    fn other_batch_size_is_not_paired_as_retry() {
        let found = find_violations(&super::RetryDelayRule, |history| {
            add_retry(history);
            history.arrivals.last_mut().unwrap().at -= 900_000;
            history.attempts.last_mut().unwrap().together = 7;
        });

        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn rejected_batch_may_be_resent_at_once() {
        let retried_in_a_batch = |history: &mut History| {
            add_retry(history);
            add_rejected_batch(history);
        };
        let in_time = find_violations(&super::RetryDelayRule, retried_in_a_batch);
        let early = find_violations(&super::RetryDelayRule, |history| {
            retried_in_a_batch(history);
            history.arrivals[12].at -= 900_000;
        });

        assert_eq!(in_time, [""; 0]);
        assert!(early[0].contains("after only 200 ms"), "{early:?}");
    }

    #[test]
    fn skew_and_new_leader_use_recorded_times() {
        let change_leader = |history: &mut History| {
            add_retry(history);
            let at = history.arrivals.last().unwrap().at - 900_000;
            history.arrivals.last_mut().unwrap().at = at;
            history.leaders.push(LeaderChange { at, node: 2, term: 3 });
        };
        let without_skew = find_violations(&super::RetryDelayRule, change_leader);
        let with_skew = find_violations(&super::RetryDelayRule, |history| {
            change_leader(history);
            history.faults.push(FaultRecord {
                fault: "clock".to_owned(),
                ..FaultRecord::default()
            });
        });

        assert!(without_skew[0].contains("after only 200 ms"), "{without_skew:?}");
        assert_eq!(with_skew, [""; 0]);
    }
}
