//! Tests pagination. For any page size and read budget, the pages together contain each matching row once and in order,
//! and every page makes progress.

use std::fmt::Debug;

use pushrail_machine::command::{Command, RaiseFormat};
use pushrail_machine::query::page::{Budget, Page};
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
use crate::world::{BEGINNING, World};

const TYPES: [&str; 3] = ["order.paid", "order.lost", "user.made"];

/// Returns a test state with two tenants. Each tenant has two destinations and twelve events, published half a day
/// apart. The deliveries have a mix of outcomes.
pub(crate) fn world() -> World {
    let mut world = World::new();
    for tenant in ["acme", "globex"] {
        world.run(samples::tenant(tenant, "r1"));
        for destination in ["hook", "bill"] {
            world.run(samples::destination(tenant, destination, "r1"));
            world.run(samples::route(tenant, destination, "**", destination, "r1"));
        }
    }
    for number in 0..12 {
        for id in ["acme", "globex"] {
            publish(&mut world, id, number);
        }
        world.time = world.time.plus(Span(Span::DAY.0 / 2));
    }
    world
}

pub(crate) fn publish(world: &mut World, tenant: &str, number: usize) {
    let tenant = config::tenant(&world.store, &tenant.parse().unwrap())
        .unwrap()
        .unwrap();
    let event_type = TYPES[number % 3].parse().unwrap();
    let event = samples::event(&world.store, &tenant, &event_type, "x", None);
    world.run(samples::accept(&tenant, vec![event]));
    let (tenant, id) = *world.events.last().unwrap();
    let explained = pushrail_machine::query::event::explain(&world.store, tenant, id, usize::MAX).unwrap();
    for (place, delivery) in explained.unwrap().deliveries.iter().enumerate() {
        let (outcome, verdict, status) = match (number + place) % 4 {
            0 => (Outcome::Delivered, Verdict::Settle, 200),
            1 => (
                samples::failed(FailureClass::Permanent, Cause::Auth),
                Verdict::DeadLetter(DeathReason::Permanent),
                401,
            ),
            2 => (
                samples::failed(FailureClass::Permanent, Cause::Missing),
                Verdict::DeadLetter(DeathReason::Permanent),
                404,
            ),
            _ => continue,
        };
        let mut attempt = samples::attempt(&world.store, delivery.key, world.time, outcome, verdict);
        attempt.observed.status = Some(status);
        world.run(samples::record(vec![attempt]));
    }
}

pub(crate) fn acme(world: &World) -> (Partition, TenantNo) {
    let acme = config::tenant(&world.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    (Partition::for_tenant(&acme.id), acme.number)
}

fn half_day(number: u64) -> Timestamp {
    BEGINNING.plus(Span(number * Span::DAY.0 / 2))
}

/// Lists all rows several times, with various small page sizes and read budgets, and in both directions. Checks that
/// every listing returns the same rows.
pub(crate) fn in_any_pages<T: Clone + PartialEq + Debug>(
    mut ask: impl FnMut(Direction, Option<&[u8]>, &mut Budget) -> Page<T>,
) -> Vec<T> {
    let mut whole = |direction, rows, reads| {
        let mut found = Vec::new();
        let mut next: Option<Vec<u8>> = None;
        for _ in 0..400 {
            let mut budget = Budget { rows, reads };
            let page = ask(direction, next.as_deref(), &mut budget);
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
    let ascending = whole(Direction::Ascending, 1000, 10_000);
    let mut descending = whole(Direction::Descending, 1000, 10_000);
    descending.reverse();
    assert_eq!(ascending, descending, "both ways show the same");
    for rows in [1, 2, 3, 7] {
        for reads in [1, 2, 3, 5, 100] {
            assert_eq!(whole(Direction::Ascending, rows, reads), ascending);
            let mut back = whole(Direction::Descending, rows, reads);
            back.reverse();
            assert_eq!(back, ascending);
        }
    }
    ascending
}

#[test]
fn attempts_come_whole_in_any_pages_under_any_filter() {
    let world = world();
    let of = acme(&world);
    let filters = [
        attempts::Filter::default(),
        attempts::Filter {
            destination: Some(DestinationNo(2)),
            ..attempts::Filter::default()
        },
        attempts::Filter {
            outcome: Some(attempts::Came::Failed),
            cause: Some(Cause::Auth),
            ..attempts::Filter::default()
        },
        attempts::Filter {
            status: Some(404),
            event_type: Some("order.lost".parse().unwrap()),
            ..attempts::Filter::default()
        },
        attempts::Filter {
            since: half_day(3),
            until: half_day(8),
            ..attempts::Filter::default()
        },
        attempts::Filter {
            cause: Some(Cause::Throttle),
            ..attempts::Filter::default()
        },
    ];
    let all = in_any_pages(|direction, from, budget| {
        attempts::list(&world.store, of, &filters[0], direction, from, budget).unwrap()
    });
    assert_eq!(all.len(), 18);
    assert!(all.is_sorted_by_key(|record| record.attempt.start));

    let lost: Vec<_> = world
        .events
        .iter()
        .filter(|(tenant, id)| {
            let event = pushrail_machine::query::event::event(&world.store, *tenant, *id).unwrap();
            event.unwrap().new.event_type == "order.lost".parse().unwrap()
        })
        .map(|(_, id)| id.seq)
        .collect();
    let mut counts = Vec::new();
    for filter in &filters {
        let found = in_any_pages(|direction, from, budget| {
            attempts::list(&world.store, of, filter, direction, from, budget).unwrap()
        });
        let wanted = |record: &&AttemptRecord| {
            filter.matches(record)
                && (filter.event_type.is_none() || lost.contains(&record.attempt.delivery.seq))
        };
        let mut wanted: Vec<AttemptRecord> = all.iter().filter(wanted).cloned().collect();
        // Attempts at two destinations can start at the same time, so sort by destination as well.
        wanted.sort_by_key(|record| (record.attempt.start, record.attempt.delivery.destination));
        assert_eq!(found, wanted, "{filter:?}");
        counts.push(found.len());
    }
    assert_eq!(counts, [18, 9, 6, 2, 7, 0], "the filters let something through");
}

#[test]
fn dead_letters_come_whole_in_any_pages_under_any_filter() {
    let world = world();
    let of = acme(&world);
    let list = |filter: dead_letters::Filter| {
        in_any_pages(|direction, from, budget| {
            dead_letters::list(&world.store, of, &filter, direction, from, budget).unwrap()
        })
    };
    let all = list(dead_letters::Filter::default());
    let filters = [
        dead_letters::Filter {
            destination: Some(DestinationNo(1)),
            since: half_day(2),
            until: half_day(9),
            ..dead_letters::Filter::default()
        },
        dead_letters::Filter {
            cause: Some(Cause::Missing),
            since: half_day(2),
            ..dead_letters::Filter::default()
        },
        dead_letters::Filter {
            status: Some(401),
            event_type: Some("user.made".parse().unwrap()),
            ..dead_letters::Filter::default()
        },
    ];

    let counts = filters.map(|filter| list(filter).len());

    assert_eq!(all.len(), 12);
    assert!(all.is_sorted_by_key(|letter| (letter.delivery.destination, letter.died)));
    assert_eq!(counts, [3, 5, 2]);
}

#[test]
fn deliveries_come_whole_in_any_pages_under_any_filter() {
    let world = world();
    let of = acme(&world);
    let list = |filter: deliveries::Filter| {
        in_any_pages(|direction, from, budget| {
            deliveries::list(&world.store, of, &filter, direction, from, budget).unwrap()
        })
    };
    let all = list(deliveries::Filter::default());
    let filters = [
        deliveries::Filter {
            destination: Some(DestinationNo(1)),
            ..deliveries::Filter::default()
        },
        deliveries::Filter {
            state: Some(deliveries::Standing::Dead),
            ..deliveries::Filter::default()
        },
        deliveries::Filter {
            event_type: Some("order.paid".parse().unwrap()),
            state: Some(deliveries::Standing::Scheduled),
            ..deliveries::Filter::default()
        },
        deliveries::Filter {
            since: half_day(3),
            until: half_day(7),
            ..deliveries::Filter::default()
        },
        deliveries::Filter {
            destination: Some(DestinationNo(2)),
            since: half_day(3).plus(Span(1)),
            until: half_day(7).plus(Span(1)),
            ..deliveries::Filter::default()
        },
        deliveries::Filter {
            since: half_day(100),
            ..deliveries::Filter::default()
        },
    ];

    let counts = filters.map(|filter| list(filter).len());

    assert_eq!(all.len(), 24);
    assert!(all.is_sorted_by_key(|found| (found.key.seq, found.delivery.destination_index)));
    assert_eq!(counts, [12, 12, 2, 8, 4, 0]);
}

#[test]
fn finding_a_span_of_time_is_part_of_what_a_page_of_deliveries_may_read() {
    let world = world();
    let of = acme(&world);
    let spent = |filter: deliveries::Filter| {
        let mut budget = Budget { rows: 1, reads: 100 };
        let page = deliveries::list(&world.store, of, &filter, Direction::Ascending, None, &mut budget);
        assert_eq!(page.unwrap().rows.len(), 1);
        100 - budget.reads
    };

    let all = spent(deliveries::Filter::default());
    let between = spent(deliveries::Filter {
        since: half_day(3),
        until: half_day(8),
        ..deliveries::Filter::default()
    });

    // The binary search for each end of the time range reads the first event, the last event and some events in
    // between.
    assert!(between >= all + 8, "{between} rows and {all}");
}

#[test]
fn events_that_went_nowhere_make_no_page_of_deliveries_endless() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    for number in 0..12 {
        let tenant = config::tenant(&world.store, &"acme".parse().unwrap())
            .unwrap()
            .unwrap();
        let event_type = TYPES[number % 3].parse().unwrap();
        let event = samples::event(&world.store, &tenant, &event_type, "x", None);
        world.run(samples::accept(&tenant, vec![event]));
    }
    let of = acme(&world);
    let list = |direction, from: Option<&[u8]>, budget: &mut Budget| {
        let all = deliveries::Filter::default();
        deliveries::list(&world.store, of, &all, direction, from, budget).unwrap()
    };

    let mut budget = Budget { rows: 10, reads: 8 };
    let page = list(Direction::Descending, None, &mut budget);
    let whole = in_any_pages(list);

    assert!(page.rows.is_empty() && page.next.is_some());
    assert_eq!(budget.reads, 0);
    assert!(whole.is_empty());
}

#[test]
fn events_come_whole_in_any_pages_under_any_filter() {
    let world = world();
    let of = acme(&world);
    let list = |filter: events::Filter| {
        in_any_pages(|direction, from, budget| {
            events::list(&world.store, of, &filter, direction, from, budget, Some).unwrap()
        })
    };
    let all = list(events::Filter::default());
    let patterns = |patterns: &[&str]| patterns.iter().map(|pattern| pattern.parse().unwrap()).collect();
    let filters = [
        events::Filter {
            patterns: patterns(&["order.*"]),
            ..events::Filter::default()
        },
        events::Filter {
            patterns: patterns(&["order.lost", "user.**"]),
            since: half_day(3),
            until: half_day(7),
            ..events::Filter::default()
        },
        events::Filter {
            since: half_day(3).plus(Span(1)),
            until: half_day(7).plus(Span(1)),
            ..events::Filter::default()
        },
        events::Filter {
            after: Some(all[4].id.seq),
            ..events::Filter::default()
        },
        events::Filter {
            after: Some(all[4].id.seq),
            until: half_day(3),
            ..events::Filter::default()
        },
        events::Filter {
            since: half_day(100),
            ..events::Filter::default()
        },
    ];

    let counts = filters.map(|filter| list(filter).len());

    assert_eq!(all.len(), 12);
    assert!(all.is_sorted_by_key(|event| event.id.seq));
    assert!(all.iter().all(|event| event.new.tenant == of.1));
    assert_eq!(counts, [8, 2, 4, 7, 0, 0]);
}

#[test]
fn who_has_seen_a_state_to_its_end_is_shown_what_came_after_it_and_nothing_twice() {
    let mut world = world();
    let of = acme(&world);
    let wanted = events::Filter {
        since: half_day(3),
        ..events::Filter::default()
    };
    let behind = |world: &World, from: &[u8]| {
        let mut budget = Budget { rows: 9, reads: 99 };
        let ascending = Direction::Ascending;
        let page = events::list(
            &world.store,
            of,
            &wanted,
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
        world.run(Command::RaiseFormat(RaiseFormat { format }));
        publish(&mut world, "acme", 1);
        let applied = LogIndex(world.entries.len().try_into().unwrap());
        let end = events::End::of(&world.store, of).unwrap().place(applied);
        assert_eq!(behind(&world, &end), []);

        publish(&mut world, "globex", 1);
        publish(&mut world, "acme", 2);
        assert_eq!(behind(&world, &end), [world.events.last().unwrap().1]);
        world.term += 1;
    }
}
