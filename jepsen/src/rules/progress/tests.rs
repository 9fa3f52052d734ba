//! Tests the progress rule with histories in which node 3 is impaired for 100 seconds.

use super::*;
use crate::history::{DestinationCommand, StarvedPeriod};
use crate::rules::fixtures::valid_history;

/// The fixture's last event is acknowledged at 2.2 s, after the fault has begun.
fn check(change: impl FnOnce(&mut History)) -> RuleResult {
    let mut history = valid_history();
    history.rest.as_mut().unwrap().ended = Some(102 * SECOND);
    history.faults.push(FaultRecord {
        began: 2 * SECOND,
        ended: 102 * SECOND,
        impaired: Some(vec![3]),
        ..FaultRecord::default()
    });
    change(&mut history);
    ProgressRule.check(&IndexedHistory::new(&history))
}

fn is_broken(change: impl FnOnce(&mut History)) -> bool {
    check(change).has_passed() == Some(false)
}

fn add_call(history: &mut History, node: u64, second: u64) -> &mut PublishOutcome {
    let mut call = history.publishes[0].clone();
    (call.node, call.began, call.ended) = (node, second * SECOND, second * SECOND);
    history.publishes.push(call);
    &mut history.publishes.last_mut().unwrap().answer
}

fn fail_call(history: &mut History, node: u64, second: u64) {
    *add_call(history, node, second) = PublishOutcome::Refused(String::new());
}

fn deliver_at(history: &mut History, second: u64) {
    history.arrivals[0].at = second * SECOND;
}

#[test]
fn counts_periods_that_are_long_enough() {
    let finding = check(|history| history.faults[0].ended = 20 * SECOND);

    assert_eq!(finding.has_passed(), Some(true));
    assert_eq!(
        finding.description(),
        "2 periods for acknowledgements, 1 for deliveries"
    );
}

#[test]
fn healthy_nodes_must_acknowledge_within_15_seconds() {
    assert!(!is_broken(|history| fail_call(history, 1, 17)));
    assert!(is_broken(|history| fail_call(history, 1, 18)));
    assert!(!is_broken(|history| fail_call(history, 3, 18)));
}

#[test]
fn acknowledgement_restarts_only_its_nodes_time() {
    let after_acknowledgement = |node, second| {
        is_broken(|history| {
            add_call(history, 1, 10);
            fail_call(history, node, second);
        })
    };

    assert!(!after_acknowledgement(1, 25));
    assert!(after_acknowledgement(1, 26));
    assert!(after_acknowledgement(2, 25));
}

#[test]
fn due_delivery_must_arrive_within_30_seconds() {
    assert!(!is_broken(|history| deliver_at(history, 32)));
    assert!(is_broken(|history| deliver_at(history, 33)));
    assert!(is_broken(|history| history.arrivals.truncate(11)));
}

#[test]
fn outbound_fault_allows_60_seconds() {
    let delivered_at = |second| {
        is_broken(|history| {
            history.faults[0].no_outbound = Some(3);
            deliver_at(history, second);
        })
    };

    assert!(!delivered_at(62));
    assert!(delivered_at(63));
}

#[test]
fn retry_is_due_after_its_delay_but_dead_letter_is_not() {
    let repeated = |status, second| {
        is_broken(|history| {
            let mut first = history.arrivals[0].clone();
            first.status = Some(status);
            history.arrivals.push(first);
            deliver_at(history, second);
        })
    };

    assert!(!repeated(503, 41));
    assert!(repeated(503, 42));
    assert!(!repeated(422, 42));
}

#[test]
fn paused_destination_is_not_checked() {
    assert!(!is_broken(|history| {
        deliver_at(history, 90);
        history.commands.push(DestinationCommand {
            began: 0,
            ended: 0,
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            what: CommandKind::Pause,
            acknowledged: true,
            deliveries: Vec::new(),
            secret: None,
        });
    }));
}

#[test]
fn times_count_from_last_change_of_faults() {
    let resumed = |failed, delivered| {
        is_broken(|history| {
            history.faults[0].ended = 12 * SECOND;
            fail_call(history, 1, failed);
            deliver_at(history, delivered);
        })
    };

    assert!(!resumed(27, 42));
    assert!(resumed(28, 42));
    assert!(resumed(27, 43));
}

#[test]
fn checks_nothing_without_known_majority() {
    assert_eq!(check(|history| history.faults[0].impaired = None).checked, None);
    assert_eq!(
        check(|history| history.faults.push(history.faults[0].clone())).checked,
        None
    );
}

#[test]
fn starvation_makes_only_concurrent_miss_inconclusive() {
    let starved = |from, delivered| {
        check(|history| {
            deliver_at(history, delivered);
            history.starved.push(StarvedPeriod {
                began: from * SECOND,
                ended: (from + 10) * SECOND,
            });
        })
    };

    assert_eq!(starved(5, 50).has_passed(), None);
    assert_eq!(starved(30, 50).has_passed(), Some(false));
    assert_eq!(starved(5, 20).has_passed(), Some(true));
}
