//! Tests that listing attempts in recording order returns each attempt exactly once.

use pushrail_machine::query::attempts::{AttemptFilter, OutcomeKind};
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::query::recorded::{AttemptsEndPosition, list_attempts_in_recording_order};
use pushrail_machine::query::{self, event};
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{LogIndex, TenantNo};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;

fn machine_with_route() -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "r1"));
    machine.run(samples::route("acme", "all", "**", "hook", "r1"));
    machine
}

fn acme_key(machine: &TestMachine) -> (Partition, TenantNo) {
    let id = "acme".parse().unwrap();
    let tenant = query::config::tenant(&machine.store, &id).unwrap().unwrap();
    (Partition::for_tenant(&id), tenant.number)
}

fn publish(machine: &mut TestMachine) -> DeliveryKey {
    let tenant = query::config::tenant(&machine.store, &"acme".parse().unwrap());
    let tenant = tenant.unwrap().unwrap();
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    machine.run(samples::accept_events(&tenant, vec![event]));
    let (number, id) = *machine.events.last().unwrap();
    let explained = event::load_with_delivery_history(&machine.store, number, id, usize::MAX).unwrap();
    explained.unwrap().deliveries[0].key
}

/// Records attempts that began at `start`, in one entry.
fn deliver(machine: &mut TestMachine, keys: &[DeliveryKey], start: Timestamp) {
    let attempts = keys
        .iter()
        .map(|key| samples::attempt(&machine.store, *key, start, Outcome::Delivered, Verdict::Settle));
    let command = samples::record_attempts(attempts.collect());
    machine.run(command);
}

/// Reads all attempts after the cursor `from`, in pages of `rows`. Returns the attempts and the cursor to continue
/// from.
fn read_from_cursor(
    machine: &TestMachine,
    filter: &AttemptFilter,
    from: Option<Vec<u8>>,
    rows: usize,
) -> (Vec<AttemptRecord>, Vec<u8>) {
    let mut found = Vec::new();
    let mut from = from;
    let applied = LogIndex(u64::try_from(machine.entries.len()).unwrap());
    loop {
        let mut budget = PageBudget { rows, reads: 1000 };
        let page = list_attempts_in_recording_order(
            &machine.store,
            acme_key(machine),
            filter,
            from.as_deref(),
            &mut budget,
        )
        .unwrap();
        assert!(page.rows.len() <= rows);
        found.extend(page.rows);
        from = page.next;
        if from.is_none() {
            let end = AttemptsEndPosition::from_view(&machine.store, acme_key(machine)).unwrap();
            return (found, end.cursor_for_later_attempts(applied));
        }
    }
}

fn delivery_keys(records: &[AttemptRecord]) -> Vec<DeliveryKey> {
    records.iter().map(|record| record.attempt.delivery).collect()
}

#[test]
fn attempts_are_listed_in_recording_order() {
    let mut machine = machine_with_route();
    machine.run(samples::raise_format());
    let slow = publish(&mut machine);
    let quick = publish(&mut machine);
    let started_at = machine.time;
    machine.time = started_at.plus(Span::from_secs(5));
    let (_, from) = read_from_cursor(&machine, &AttemptFilter::default(), None, 10);

    deliver(&mut machine, &[quick], started_at.plus(Span::from_secs(4)));
    let (first, from) = read_from_cursor(&machine, &AttemptFilter::default(), Some(from), 10);
    deliver(&mut machine, &[slow], started_at);
    let (second, from) = read_from_cursor(&machine, &AttemptFilter::default(), Some(from), 10);
    let (third, _) = read_from_cursor(&machine, &AttemptFilter::default(), Some(from), 10);

    assert_eq!(
        (delivery_keys(&first), delivery_keys(&second)),
        (vec![quick], vec![slow])
    );
    assert_eq!(third, []);
}

#[test]
fn any_page_size_lists_each_attempt_once() {
    let mut machine = machine_with_route();
    let mut expected = Vec::new();
    for day in 0..4 {
        if day == 1 {
            machine.run(samples::raise_format());
        }
        for count in [1, 3, 2] {
            let keys: Vec<_> = (0..count).map(|_| publish(&mut machine)).collect();
            let start = machine.time;
            // Some attempts start before midnight and end after it.
            machine.time = machine.time.plus(Span::from_secs(5 * 3600));
            deliver(&mut machine, &keys, start);
            expected.extend(keys);
        }
        machine.time = machine.time.plus(Span::from_secs(9 * 3600));
    }

    for rows in [1, 2, 5, 100] {
        let (found, _) = read_from_cursor(&machine, &AttemptFilter::default(), None, rows);
        assert_eq!(delivery_keys(&found), expected, "in pages of {rows}");
    }
}

#[test]
fn adjacent_time_ranges_list_each_attempt_once() {
    let mut machine = machine_with_route();
    let mut expected = Vec::new();
    let mut timestamps = Vec::new();
    for number in 0..8 {
        if number == 3 {
            machine.run(samples::raise_format());
        }
        let key = publish(&mut machine);
        let start = machine.time;
        machine.time = machine.time.plus(Span::from_secs(7 * 3600));
        deliver(&mut machine, &[key], start);
        expected.push(key);
        timestamps.push(machine.clock());
    }

    for timestamp in timestamps {
        let until = AttemptFilter {
            until: timestamp,
            ..AttemptFilter::default()
        };
        let since = AttemptFilter {
            since: timestamp,
            ..AttemptFilter::default()
        };
        let (mut found, _) = read_from_cursor(&machine, &until, None, 2);
        found.extend(read_from_cursor(&machine, &since, None, 2).0);
        assert_eq!(delivery_keys(&found), expected, "cut at {timestamp:?}");
    }
}

#[test]
fn filter_narrows_tailed_attempts() {
    let mut machine = machine_with_route();
    machine.run(samples::raise_format());
    let good = publish(&mut machine);
    let bad = publish(&mut machine);
    let now = machine.time;
    deliver(&mut machine, &[good], now);
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let failed = samples::attempt(&machine.store, bad, machine.time, outcome, verdict);
    machine.run(samples::record_attempts(vec![failed]));

    let failed = AttemptFilter {
        outcome: Some(OutcomeKind::Failed),
        ..AttemptFilter::default()
    };
    let event_filter = AttemptFilter {
        event: Some(good.seq),
        ..AttemptFilter::default()
    };
    let type_filter = AttemptFilter {
        event_type: Some("order.lost".parse().unwrap()),
        ..AttemptFilter::default()
    };

    assert_eq!(
        delivery_keys(&read_from_cursor(&machine, &failed, None, 10).0),
        [bad]
    );
    assert_eq!(
        delivery_keys(&read_from_cursor(&machine, &event_filter, None, 10).0),
        [good]
    );
    assert_eq!(read_from_cursor(&machine, &type_filter, None, 10).0, []);
}
