//! Tests pagination. For any page size and read budget, the pages together contain each matching row once and in order,
//! and every page makes progress.

use std::fmt::Debug;

use pushrail_machine::command::{Command, RaiseFormat};
use pushrail_machine::query::page::{Page, PageBudget};
use pushrail_machine::query::{attempts, config, dead_letters, deliveries, events};
use pushrail_machine::store::Direction;
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::format;
use pushrail_model::ids::{DestinationNo, LogIndex, TenantNo};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::{START_TIME, TestMachine};

const TYPES: [&str; 3] = ["order.paid", "order.lost", "user.made"];

/// Returns a test state with two tenants. Each tenant has two destinations and twelve events, published half a day
/// apart. The deliveries have a mix of outcomes.
pub(crate) fn machine_with_two_tenants() -> TestMachine {
    let mut machine = TestMachine::new();
    for tenant in ["acme", "globex"] {
        machine.run(samples::tenant(tenant, "r1"));
        for destination in ["hook", "bill"] {
            machine.run(samples::destination(tenant, destination, "r1"));
            machine.run(samples::route(tenant, destination, "**", destination, "r1"));
        }
    }
    for number in 0..12 {
        for id in ["acme", "globex"] {
            publish(&mut machine, id, number);
        }
        machine.time = machine.time.plus(Span(Span::DAY.0 / 2));
    }
    machine
}

pub(crate) fn publish(machine: &mut TestMachine, tenant: &str, number: usize) {
    let tenant = config::tenant(&machine.store, &tenant.parse().unwrap())
        .unwrap()
        .unwrap();
    let event_type = TYPES[number % 3].parse().unwrap();
    let event = samples::event(&machine.store, &tenant, &event_type, "x", None);
    machine.run(samples::accept_events(&tenant, vec![event]));
    let (tenant, id) = *machine.events.last().unwrap();
    let explained =
        pushrail_machine::query::event::load_with_delivery_history(&machine.store, tenant, id, usize::MAX)
            .unwrap();
    for (index, delivery) in explained.unwrap().deliveries.iter().enumerate() {
        let (outcome, verdict, status) = match (number + index) % 4 {
            0 => (Outcome::Delivered, Verdict::Settle, 200),
            1 => (
                samples::failed_outcome(FailureClass::Permanent, Cause::Auth),
                Verdict::DeadLetter(DeathReason::Permanent),
                401,
            ),
            2 => (
                samples::failed_outcome(FailureClass::Permanent, Cause::Missing),
                Verdict::DeadLetter(DeathReason::Permanent),
                404,
            ),
            _ => continue,
        };
        let mut attempt = samples::attempt(&machine.store, delivery.key, machine.time, outcome, verdict);
        attempt.observed.status = Some(status);
        machine.run(samples::record_attempts(vec![attempt]));
    }
}

pub(crate) fn acme_key(machine: &TestMachine) -> (Partition, TenantNo) {
    let acme = config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    (Partition::for_tenant(&acme.id), acme.number)
}

fn after_half_days(number: u64) -> Timestamp {
    START_TIME.plus(Span(number * Span::DAY.0 / 2))
}

/// Lists all rows several times, with various small page sizes and read budgets, and in both directions. Checks that
/// every listing returns the same rows.
pub(crate) fn list_with_all_page_sizes<T: Clone + PartialEq + Debug>(
    mut fetch_page: impl FnMut(Direction, Option<&[u8]>, &mut PageBudget) -> Page<T>,
) -> Vec<T> {
    let mut collect_all = |direction, rows, reads| {
        let mut found = Vec::new();
        let mut next: Option<Vec<u8>> = None;
        for _ in 0..400 {
            let mut budget = PageBudget { rows, reads };
            let page = fetch_page(direction, next.as_deref(), &mut budget);
            assert!(
                page.rows.len() <= rows,
                "a page of {rows} has {}",
                page.rows.len()
            );
            found.extend(page.rows);
            if page.next.is_none() {
                return found;
            }
            assert_ne!(page.next, next, "a page goes on from the one before");
            next = page.next;
        }
        panic!("the list does not end in pages of {rows}, reading {reads}");
    };
    let ascending = collect_all(Direction::Ascending, 1000, 10_000);
    let mut descending = collect_all(Direction::Descending, 1000, 10_000);
    descending.reverse();
    assert_eq!(ascending, descending, "both ways show the same");
    for rows in [1, 2, 3, 7] {
        for reads in [1, 2, 3, 5, 100] {
            assert_eq!(collect_all(Direction::Ascending, rows, reads), ascending);
            let mut back = collect_all(Direction::Descending, rows, reads);
            back.reverse();
            assert_eq!(back, ascending);
        }
    }
    ascending
}

#[test]
fn attempt_pages_are_complete_for_any_filter() {
    let machine = machine_with_two_tenants();
    let tenant_key = acme_key(&machine);
    let filters = [
        attempts::AttemptFilter::default(),
        attempts::AttemptFilter {
            destination: Some(DestinationNo(2)),
            ..attempts::AttemptFilter::default()
        },
        attempts::AttemptFilter {
            outcome: Some(attempts::OutcomeKind::Failed),
            cause: Some(Cause::Auth),
            ..attempts::AttemptFilter::default()
        },
        attempts::AttemptFilter {
            status: Some(404),
            event_type: Some("order.lost".parse().unwrap()),
            ..attempts::AttemptFilter::default()
        },
        attempts::AttemptFilter {
            since: after_half_days(3),
            until: after_half_days(8),
            ..attempts::AttemptFilter::default()
        },
        attempts::AttemptFilter {
            cause: Some(Cause::Throttle),
            ..attempts::AttemptFilter::default()
        },
    ];
    let all = list_with_all_page_sizes(|direction, from, budget| {
        attempts::list(&machine.store, tenant_key, &filters[0], direction, from, budget).unwrap()
    });
    assert_eq!(all.len(), 18);
    assert!(all.is_sorted_by_key(|record| record.attempt.start));

    let lost: Vec<_> = machine
        .events
        .iter()
        .filter(|(tenant, id)| {
            let event = pushrail_machine::query::event::event(&machine.store, *tenant, *id).unwrap();
            event.unwrap().new.event_type == "order.lost".parse().unwrap()
        })
        .map(|(_, id)| id.seq)
        .collect();
    let mut counts = Vec::new();
    for filter in &filters {
        let found = list_with_all_page_sizes(|direction, from, budget| {
            attempts::list(&machine.store, tenant_key, filter, direction, from, budget).unwrap()
        });
        let is_match = |record: &&AttemptRecord| {
            filter.matches(record)
                && (filter.event_type.is_none() || lost.contains(&record.attempt.delivery.seq))
        };
        let mut expected: Vec<AttemptRecord> = all.iter().filter(is_match).cloned().collect();
        // Attempts at two destinations can start at the same time, so sort by destination as well.
        expected.sort_by_key(|record| (record.attempt.start, record.attempt.delivery.destination));
        assert_eq!(found, expected, "{filter:?}");
        counts.push(found.len());
    }
    assert_eq!(counts, [18, 9, 6, 2, 7, 0], "the filters let something through");
}

#[test]
fn dead_letter_pages_are_complete_for_any_filter() {
    let machine = machine_with_two_tenants();
    let tenant_key = acme_key(&machine);
    let list = |filter: dead_letters::DeadLetterFilter| {
        list_with_all_page_sizes(|direction, from, budget| {
            dead_letters::list(&machine.store, tenant_key, &filter, direction, from, budget).unwrap()
        })
    };
    let all = list(dead_letters::DeadLetterFilter::default());
    let filters = [
        dead_letters::DeadLetterFilter {
            destination: Some(DestinationNo(1)),
            since: after_half_days(2),
            until: after_half_days(9),
            ..dead_letters::DeadLetterFilter::default()
        },
        dead_letters::DeadLetterFilter {
            cause: Some(Cause::Missing),
            since: after_half_days(2),
            ..dead_letters::DeadLetterFilter::default()
        },
        dead_letters::DeadLetterFilter {
            status: Some(401),
            event_type: Some("user.made".parse().unwrap()),
            ..dead_letters::DeadLetterFilter::default()
        },
    ];

    let counts = filters.map(|filter| list(filter).len());

    assert_eq!(all.len(), 12);
    assert!(all.is_sorted_by_key(|letter| (letter.delivery.destination, letter.died)));
    assert_eq!(counts, [3, 5, 2]);
}

#[test]
fn delivery_pages_are_complete_for_any_filter() {
    let machine = machine_with_two_tenants();
    let tenant_key = acme_key(&machine);
    let list = |filter: deliveries::DeliveryFilter| {
        list_with_all_page_sizes(|direction, from, budget| {
            deliveries::list(&machine.store, tenant_key, &filter, direction, from, budget).unwrap()
        })
    };
    let all = list(deliveries::DeliveryFilter::default());
    let filters = [
        deliveries::DeliveryFilter {
            destination: Some(DestinationNo(1)),
            ..deliveries::DeliveryFilter::default()
        },
        deliveries::DeliveryFilter {
            state: Some(deliveries::DeliveryStatus::Dead),
            ..deliveries::DeliveryFilter::default()
        },
        deliveries::DeliveryFilter {
            event_type: Some("order.paid".parse().unwrap()),
            state: Some(deliveries::DeliveryStatus::Scheduled),
            ..deliveries::DeliveryFilter::default()
        },
        deliveries::DeliveryFilter {
            since: after_half_days(3),
            until: after_half_days(7),
            ..deliveries::DeliveryFilter::default()
        },
        deliveries::DeliveryFilter {
            destination: Some(DestinationNo(2)),
            since: after_half_days(3).plus(Span(1)),
            until: after_half_days(7).plus(Span(1)),
            ..deliveries::DeliveryFilter::default()
        },
        deliveries::DeliveryFilter {
            since: after_half_days(100),
            ..deliveries::DeliveryFilter::default()
        },
    ];

    let counts = filters.map(|filter| list(filter).len());

    assert_eq!(all.len(), 24);
    assert!(all.is_sorted_by_key(|found| (found.key.seq, found.delivery.destination_index)));
    assert_eq!(counts, [12, 12, 2, 8, 4, 0]);
}

#[test]
fn time_range_search_consumes_read_budget() {
    let machine = machine_with_two_tenants();
    let tenant_key = acme_key(&machine);
    let spent = |filter: deliveries::DeliveryFilter| {
        let mut budget = PageBudget { rows: 1, reads: 100 };
        let page = deliveries::list(
            &machine.store,
            tenant_key,
            &filter,
            Direction::Ascending,
            None,
            &mut budget,
        );
        assert_eq!(page.unwrap().rows.len(), 1);
        100 - budget.reads
    };

    let all = spent(deliveries::DeliveryFilter::default());
    let between = spent(deliveries::DeliveryFilter {
        since: after_half_days(3),
        until: after_half_days(8),
        ..deliveries::DeliveryFilter::default()
    });

    // The binary search for each end of the time range reads the first event, the last event and some events in
    // between.
    assert!(between >= all + 8, "{between} rows and {all}");
}

#[test]
fn delivery_scan_is_bounded_over_unrouted_events() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    for number in 0..12 {
        let tenant = config::tenant(&machine.store, &"acme".parse().unwrap())
            .unwrap()
            .unwrap();
        let event_type = TYPES[number % 3].parse().unwrap();
        let event = samples::event(&machine.store, &tenant, &event_type, "x", None);
        machine.run(samples::accept_events(&tenant, vec![event]));
    }
    let tenant_key = acme_key(&machine);
    let list = |direction, from: Option<&[u8]>, budget: &mut PageBudget| {
        let all = deliveries::DeliveryFilter::default();
        deliveries::list(&machine.store, tenant_key, &all, direction, from, budget).unwrap()
    };

    let mut budget = PageBudget { rows: 10, reads: 8 };
    let page = list(Direction::Descending, None, &mut budget);
    let whole = list_with_all_page_sizes(list);

    assert!(page.rows.is_empty() && page.next.is_some());
    assert_eq!(budget.reads, 0);
    assert!(whole.is_empty());
}

#[test]
fn event_pages_are_complete_for_any_filter() {
    let machine = machine_with_two_tenants();
    let tenant_key = acme_key(&machine);
    let list = |filter: events::EventFilter| {
        list_with_all_page_sizes(|direction, from, budget| {
            events::list(&machine.store, tenant_key, &filter, direction, from, budget, Some).unwrap()
        })
    };
    let all = list(events::EventFilter::default());
    let patterns = |patterns: &[&str]| patterns.iter().map(|pattern| pattern.parse().unwrap()).collect();
    let filters = [
        events::EventFilter {
            patterns: patterns(&["order.*"]),
            ..events::EventFilter::default()
        },
        events::EventFilter {
            patterns: patterns(&["order.lost", "user.**"]),
            since: after_half_days(3),
            until: after_half_days(7),
            ..events::EventFilter::default()
        },
        events::EventFilter {
            since: after_half_days(3).plus(Span(1)),
            until: after_half_days(7).plus(Span(1)),
            ..events::EventFilter::default()
        },
        events::EventFilter {
            after: Some(all[4].id.seq),
            ..events::EventFilter::default()
        },
        events::EventFilter {
            after: Some(all[4].id.seq),
            until: after_half_days(3),
            ..events::EventFilter::default()
        },
        events::EventFilter {
            since: after_half_days(100),
            ..events::EventFilter::default()
        },
    ];

    let counts = filters.map(|filter| list(filter).len());

    assert_eq!(all.len(), 12);
    assert!(all.is_sorted_by_key(|event| event.id.seq));
    assert!(all.iter().all(|event| event.new.tenant == tenant_key.1));
    assert_eq!(counts, [8, 2, 4, 7, 0, 0]);
}

#[test]
fn end_cursor_returns_only_newer_events() {
    let mut machine = machine_with_two_tenants();
    let tenant_key = acme_key(&machine);
    let filter = events::EventFilter {
        since: after_half_days(3),
        ..events::EventFilter::default()
    };
    let list_after = |machine: &TestMachine, from: &[u8]| {
        let mut budget = PageBudget { rows: 9, reads: 99 };
        let ascending = Direction::Ascending;
        let page = events::list(
            &machine.store,
            tenant_key,
            &filter,
            ascending,
            Some(from),
            &mut budget,
            Some,
        );
        page.unwrap()
            .rows
            .into_iter()
            .map(|event| event.id)
            .collect::<Vec<_>>()
    };

    // Test each way in which ids are assigned. In format 1, ids follow the log index. Raising the format makes the
    // number in the ids jump to the cluster time in microseconds, and each new leader makes it jump again.
    for format in [format::FORMAT_V1, format::FORMAT_V2, format::FORMAT_V2] {
        machine.run(Command::RaiseFormat(RaiseFormat { format }));
        publish(&mut machine, "acme", 1);
        let applied = LogIndex(machine.entries.len().try_into().unwrap());
        let end = events::EventsEndPosition::from_view(&machine.store, tenant_key)
            .unwrap()
            .cursor_for_later_events(applied);
        assert_eq!(list_after(&machine, &end), []);

        publish(&mut machine, "globex", 1);
        publish(&mut machine, "acme", 2);
        assert_eq!(list_after(&machine, &end), [machine.events.last().unwrap().1]);
        machine.term += 1;
    }
}
