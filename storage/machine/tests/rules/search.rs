//! Tests that searches through an index read few rows and return the same rows as a full scan, even if some of the data
//! was stored before the index existed.

use pushrail_machine::command::{Command, IndexAttempts, RaiseFormat};
use pushrail_machine::query::page::Budget;
use pushrail_machine::query::upkeep::index::{self, Indexing};
use pushrail_machine::query::{attempts, config, events};
use pushrail_machine::store::Direction;
use pushrail_model::event::Event;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::DestinationNo;
use pushrail_model::outcome::Cause;
use pushrail_model::time::Span;

use crate::lists::{self, acme, in_any_pages};
use crate::samples;
use crate::world::World;

fn raise(world: &mut World) {
    world.run(Command::RaiseFormat(RaiseFormat { format: FORMAT_V2 }));
}

/// Runs one `IndexAttempts` step, which examines up to `read_max` attempts. Returns whether there was a step to run.
fn index(world: &mut World, read_max: u32) -> bool {
    match index::next_step(&world.store).unwrap() {
        Indexing::Step(step) => {
            world.run(Command::IndexAttempts(IndexAttempts { read_max, ..step }));
            true
        }
        Indexing::NotYet | Indexing::Done => false,
    }
}

#[test]
fn failed_attempts_are_found_before_and_while_and_after_they_are_indexed() {
    let mut world = lists::world();
    let of = acme(&world);
    let any = attempts::Filter::default;
    let filters = [
        attempts::Filter {
            outcome: Some(attempts::Came::Failed),
            ..any()
        },
        attempts::Filter {
            cause: Some(Cause::Missing),
            ..any()
        },
        attempts::Filter {
            status: Some(401),
            destination: Some(DestinationNo(2)),
            ..any()
        },
        attempts::Filter {
            outcome: Some(attempts::Came::Failed),
            event_type: Some("order.lost".parse().unwrap()),
            ..any()
        },
        attempts::Filter {
            status: Some(200),
            ..any()
        },
    ];
    let found = |world: &World| {
        filters.clone().map(|filter| {
            in_any_pages(|direction, from, budget| {
                attempts::list(&world.store, of, &filter, direction, from, budget).unwrap()
            })
        })
    };
    let before = found(&world);
    assert_eq!(before.each_ref().map(Vec::len), [12, 6, 3, 4, 6]);

    raise(&mut world);
    let mut steps = 0;
    while index(&mut world, 7) {
        assert_eq!(found(&world), before, "after step {steps}");
        steps += 1;
    }

    assert!(steps > 3, "{steps} steps");
    assert_eq!(found(&world), before);
    lists::publish(&mut world, "acme", 1);
    assert_eq!(found(&world)[0].len(), 14, "new ones are there at once");
}

#[test]
fn a_failure_that_is_rare_costs_no_more_than_one_that_is_frequent() {
    let mut world = lists::world();
    raise(&mut world);
    while index(&mut world, 100) {}
    let of = acme(&world);
    let spent = |cause| {
        let filter = attempts::Filter {
            cause: Some(cause),
            ..attempts::Filter::default()
        };
        let mut budget = Budget {
            rows: 100,
            reads: 1000,
        };
        let page = attempts::list(
            &world.store,
            of,
            &filter,
            Direction::Descending,
            None,
            &mut budget,
        );
        (page.unwrap().rows.len(), 1000 - budget.reads)
    };

    let (frequent, none) = (spent(Cause::Auth), spent(Cause::Throttle));

    assert_eq!((frequent.0, none.0), (6, 0));
    assert!(none.1 < frequent.1, "{none:?} and {frequent:?}");
}

/// Publishes three events: a plain event, one with an idempotency key, and one that no route matches. If `attributes`
/// is true, each event also gets two attributes.
fn publish(world: &mut World, round: usize, attributes: bool) {
    let tenant = config::tenant(&world.store, &"acme".parse().unwrap());
    let tenant = tenant.unwrap().unwrap();
    world.time = world.time.plus(Span::from_secs(1));
    let key = format!("k{round}");
    for (number, event_type, key) in [
        (0, "order.paid", None),
        (1, "order.lost", Some(key.as_str())),
        (2, "user.made", None),
    ] {
        let event_type = event_type.parse().unwrap();
        let mut event = samples::event(&world.store, &tenant, &event_type, "x", key);
        if attributes {
            let of_event = [("order", round % 3), ("place", number % 2)];
            let of_event = of_event.map(|(name, value)| (name.to_owned(), value.to_string()));
            event.details.attributes.extend(of_event);
        }
        world.run(samples::accept(&tenant, vec![event]));
    }
}

fn found(world: &World, filter: &events::Filter) -> Vec<Event> {
    let of = acme(world);
    in_any_pages(|direction, from, budget| {
        events::list(&world.store, of, filter, direction, from, budget, Some).unwrap()
    })
}

#[test]
fn events_are_found_by_what_is_known_of_them_whenever_they_were_accepted() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "r1"));
    world.run(samples::route("acme", "all", "order.*", "hook", "r1"));
    for round in 0..4 {
        publish(&mut world, round, false);
    }
    raise(&mut world);
    publish(&mut world, 4, true);
    index(&mut world, 100);
    for round in 5..12 {
        publish(&mut world, round, true);
    }
    let all = found(&world, &events::Filter::default());
    let any = events::Filter::default;
    let attributes = |pairs: &[(&str, &str)]| {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    };

    let counts = [
        events::Filter {
            unrouted: true,
            ..any()
        },
        events::Filter {
            idempotency_key: Some("k2".to_owned()),
            ..any()
        },
        events::Filter {
            idempotency_key: Some("k7".to_owned()),
            ..any()
        },
        events::Filter {
            attributes: attributes(&[("order", "1")]),
            ..any()
        },
        events::Filter {
            attributes: attributes(&[("order", "1"), ("place", "1")]),
            ..any()
        },
        events::Filter {
            attributes: attributes(&[("order", "1")]),
            unrouted: true,
            since: all[20].accepted,
            ..any()
        },
        events::Filter {
            attributes: attributes(&[("order", "2")]),
            patterns: vec!["*.lost".parse().unwrap()],
            ..any()
        },
        events::Filter {
            attributes: attributes(&[("order", "3")]),
            ..any()
        },
    ]
    .map(|filter| found(&world, &filter).len());

    // The attribute `order` is 1 in rounds 4, 7 and 10, and 2 in rounds 5, 8 and 11.
    assert_eq!(all.len(), 36);
    assert_eq!(counts, [12, 1, 1, 9, 3, 2, 3, 0]);
}
