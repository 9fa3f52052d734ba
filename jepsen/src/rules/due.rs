//! Checks that no attempt is made before it is due, according to both the cluster's records and the receivers' clock.

use crate::history::{Arrival, Attempt, Micros};
use crate::judge::{Evidence, Finding, Violation};
use crate::rules::Rule;

/// A retry delay that is measured on the receivers' clock may be shorter than required by this fraction. The tolerance
/// is needed because the cluster adjusts the speed of its own clock if the nodes' wall clocks differ.
const TOLERANCE: f64 = 0.2;
/// An extra tolerance for retry delays, which covers the time between a receiver's response and the recording of the
/// attempt.
const SLACK: Micros = 100_000;

/// The longest time that can pass between a leader change and its appearance in the history.
const SEEN_WITHIN: Micros = 2_000_000;

/// The rule that retries wait for their full delay.
pub(super) struct NotBeforeDue;

impl Rule for NotBeforeDue {
    fn promise(&self) -> &'static str {
        "No attempt is made before it is due"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let mut finding = Finding::default();
        let mut retries = 0;
        for (way, attempts) in &evidence.attempts {
            // A batch that was rejected because of one event does not count as an attempt for any of its events.
            let arrivals = evidence.arrivals_of(*way).iter().copied();
            let arrivals: Vec<_> = arrivals
                .filter(|arrival| !arrival.is_refused_together())
                .collect();
            // Check that the receiver's requests and the recorded attempts correspond one to one, by comparing their
            // batch sizes in order. Comparing only the lengths of the two lists is not enough. One attempt may have
            // been sent twice over a broken connection, while another attempt never got the response that rejected its
            // batch.
            let sizes = arrivals.iter().map(|arrival| arrival.together.max(1));
            let are_paired = sizes.eq(attempts.iter().map(|attempt| attempt.together.max(1)));
            for (place, pair) in attempts.windows(2).enumerate() {
                let [before, after] = pair else { continue };
                if before.run != after.run || !before.effective {
                    continue;
                }
                retries += 1;
                let seen = are_paired
                    .then(|| arrivals.get(place).copied().zip(arrivals.get(place + 1).copied()))
                    .flatten();
                let seen = seen.filter(|(first, next)| !has_new_leader(evidence, first.at, next.at));
                if let Some(why) = early(before, after, seen) {
                    let (_, destination, event) = way;
                    let text = format!("{event} was retried at {destination} {why}");
                    finding
                        .violations
                        .push(Violation::of(event, seen.map(|(_, next)| next.at), text));
                }
            }
        }
        finding.looked_at = Finding::of(retries, "retry").looked_at;
        finding
    }
}

/// Returns whether the run had a clock fault and the leader changed in or near this interval. In that case the
/// cluster's time may have jumped ahead. A node that becomes leader without having followed another leader since it
/// started takes its time from the nodes' wall clocks, and the fault may have set those clocks ahead.
fn has_new_leader(evidence: &Evidence<'_>, from: Micros, to: Micros) -> bool {
    if !evidence.history.faults.iter().any(|fault| fault.fault == "clock") {
        return false;
    }
    let mut leaders = evidence.history.leaders.iter();
    leaders.any(|leader| leader.at + SEEN_WITHIN >= from && leader.at <= to + SEEN_WITHIN)
}

fn early(before: &Attempt, after: &Attempt, seen: Option<(&Arrival, &Arrival)>) -> Option<String> {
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
    let least = std::time::Duration::from_micros(wait).mul_f64(1.0 - TOLERANCE);
    let least = Micros::try_from(least.as_micros())
        .unwrap_or(Micros::MAX)
        .saturating_sub(SLACK);
    (waited < least).then(|| {
        format!(
            "after only {} ms, although the retry delay was {} ms",
            waited / 1000,
            wait / 1000
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::history::{Fault, Leader};
    use crate::rules::sound_history::{History, breaks, refused_before};

    /// Makes the first event fail once and be retried.
    fn retried(history: &mut History) {
        let mut second = history.attempts[0].clone();
        let first = &mut history.attempts[0];
        (first.delivered, first.status) = (false, Some(503));
        (first.retry_after, first.next_due) = (Some(1_000_000), Some(first.started + 1_000_000));
        (second.number, second.started) = (2, second.started + 1_100_000);
        history.attempts.push(second);
        let mut again = history.arrivals[0].clone();
        history.arrivals[0].status = Some(503);
        again.at += 1_100_000;
        again.ended += 1_100_000;
        history.arrivals.push(again);
    }

    #[test]
    fn a_retry_in_time_is_none() {
        assert_eq!(breaks(&super::NotBeforeDue, retried), [""; 0]);
    }

    #[test]
    fn a_retry_that_was_begun_too_early_is_found() {
        let found = breaks(&super::NotBeforeDue, |history| {
            retried(history);
            history.attempts.last_mut().unwrap().started -= 500_000;
        });

        assert!(found[0].contains("400 ms before"), "{found:?}");
    }

    #[test]
    fn so_is_one_that_only_the_receiver_saw_too_early() {
        let found = breaks(&super::NotBeforeDue, |history| {
            retried(history);
            history.arrivals.last_mut().unwrap().at -= 900_000;
        });

        assert!(found[0].contains("after only 200 ms"), "{found:?}");
    }

    #[test]
    fn a_request_of_another_size_is_not_taken_for_the_retry() {
        let found = breaks(&super::NotBeforeDue, |history| {
            retried(history);
            history.arrivals.last_mut().unwrap().at -= 900_000;
            history.attempts.last_mut().unwrap().together = 7;
        });

        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn a_batch_that_was_refused_because_of_another_event_goes_again_at_once() {
        let retried_in_a_batch = |history: &mut History| {
            retried(history);
            refused_before(history);
        };
        let in_time = breaks(&super::NotBeforeDue, retried_in_a_batch);
        let early = breaks(&super::NotBeforeDue, |history| {
            retried_in_a_batch(history);
            history.arrivals[12].at -= 900_000;
        });

        assert_eq!(in_time, [""; 0]);
        assert!(early[0].contains("after only 200 ms"), "{early:?}");
    }

    #[test]
    fn with_clocks_set_wrong_and_a_new_leader_the_cluster_s_own_account_counts() {
        let led_anew = |history: &mut History| {
            retried(history);
            let at = history.arrivals.last().unwrap().at - 900_000;
            history.arrivals.last_mut().unwrap().at = at;
            history.leaders.push(Leader { at, node: 2, term: 3 });
        };
        let right = breaks(&super::NotBeforeDue, led_anew);
        let wrong = breaks(&super::NotBeforeDue, |history| {
            led_anew(history);
            history.faults.push(Fault {
                fault: "clock".to_owned(),
                ..Fault::default()
            });
        });

        assert!(right[0].contains("after only 200 ms"), "{right:?}");
        assert_eq!(wrong, [""; 0]);
    }
}
