//! Tests that searches through an index read few rows and return the same rows as a full scan, even if some of the data
//! was stored before the index existed.

use pushrail_machine::command::{Command, IndexAttempts, RaiseFormat};
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::query::upkeep::index::{self, AttemptIndexBackfillState};
use pushrail_machine::query::{attempts, config, events};
use pushrail_machine::store::Direction;
use pushrail_model::event::Event;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::DestinationNo;
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::time::Span;

use crate::lists::{self, acme_key, list_with_all_page_sizes};
use crate::samples;
use crate::test_machine::TestMachine;

fn raise_to_v2(machine: &mut TestMachine) {
    machine.run(Command::RaiseFormat(RaiseFormat { format: FORMAT_V2 }));
}

/// Runs one `IndexAttempts` step, which examines up to `read_max` attempts. Returns whether there was a step to run.
fn run_index_step(machine: &mut TestMachine, read_max: u32) -> bool {
    match index::next_index_backfill_step(&machine.store).unwrap() {
        AttemptIndexBackfillState::Step(step) => {
            machine.run(Command::IndexAttempts(IndexAttempts { read_max, ..step }));
            true
        }
        AttemptIndexBackfillState::NotYet | AttemptIndexBackfillState::Done => false,
    }
}

#[test]
fn finds_failed_attempts_at_every_indexing_stage() {
    let mut machine = lists::machine_with_two_tenants();
    let tenant_key = acme_key(&machine);
    let any = attempts::AttemptFilter::default;
    let filters = [
        attempts::AttemptFilter {
            outcome: Some(attempts::OutcomeKind::Failed),
            ..any()
        },
        attempts::AttemptFilter {
            cause: Some(Cause::Missing),
            ..any()
        },
        attempts::AttemptFilter {
            status: Some(401),
            destination: Some(DestinationNo(2)),
            ..any()
        },
        attempts::AttemptFilter {
            outcome: Some(attempts::OutcomeKind::Failed),
            event_type: Some("order.lost".parse().unwrap()),
            ..any()
        },
        attempts::AttemptFilter {
            status: Some(200),
            ..any()
        },
    ];
    let found = |machine: &TestMachine| {
        filters.clone().map(|filter| {
            list_with_all_page_sizes(|direction, from, budget| {
                attempts::list(&machine.store, tenant_key, &filter, direction, from, budget).unwrap()
            })
        })
    };
    let before = found(&machine);
    assert_eq!(before.each_ref().map(Vec::len), [12, 6, 3, 4, 6]);

    raise_to_v2(&mut machine);
    let mut steps = 0;
    while run_index_step(&mut machine, 7) {
        assert_eq!(found(&machine), before, "after step {steps}");
        steps += 1;
    }

    assert!(steps > 3, "{steps} steps");
    assert_eq!(found(&machine), before);
    lists::publish(&mut machine, "acme", 1);
    assert_eq!(found(&machine)[0].len(), 14, "new ones are there at once");
}

#[test]
fn rare_failure_search_needs_no_extra_reads() {
    let mut machine = lists::machine_with_two_tenants();
    raise_to_v2(&mut machine);
    while run_index_step(&mut machine, 100) {}
    let tenant_key = acme_key(&machine);
    let spent = |cause| {
        let filter = attempts::AttemptFilter {
            cause: Some(cause),
            ..attempts::AttemptFilter::default()
        };
        let mut budget = PageBudget {
            rows: 100,
            reads: 1000,
        };
        let page = attempts::list(
            &machine.store,
            tenant_key,
            &filter,
            Direction::Descending,
            None,
            &mut budget,
        );
        (page.unwrap().rows.len(), 1000 - budget.reads)
    };

    let frequent = spent(Cause::Auth);
    let none = spent(Cause::Throttle);

    assert_eq!((frequent.0, none.0), (6, 0));
    assert!(none.1 < frequent.1, "{none:?} and {frequent:?}");
}

#[test]
fn finds_failures_between_days_without_any() {
    let mut machine = lists::machine_with_two_tenants();
    raise_to_v2(&mut machine);
    while run_index_step(&mut machine, 100) {}
    for day in 1..=20 {
        machine.time = machine.time.plus(Span::DAY);
        lists::publish(&mut machine, "globex", 1);
        if [4, 5, 13].contains(&day) {
            lists::publish(&mut machine, "acme", 1);
        }
    }
    let list = |outcome| {
        let filter = attempts::AttemptFilter {
            outcome,
            ..attempts::AttemptFilter::default()
        };
        list_with_all_page_sizes(|direction, from, budget| {
            attempts::list(
                &machine.store,
                acme_key(&machine),
                &filter,
                direction,
                from,
                budget,
            )
            .unwrap()
        })
    };

    let failed = list(Some(attempts::OutcomeKind::Failed));

    let mut expected = list(None);
    expected.retain(|record| record.attempt.outcome != Outcome::Delivered);
    assert_eq!(failed.len(), 12 + 3 * 2);
    assert_eq!(failed, expected);
}

/// Publishes three events: a plain event, one with an idempotency key, and one that no route matches. If `attributes`
/// is true, each event also gets two attributes.
fn publish(machine: &mut TestMachine, round: usize, attributes: bool) {
    let tenant = config::tenant(&machine.store, &"acme".parse().unwrap());
    let tenant = tenant.unwrap().unwrap();
    machine.time = machine.time.plus(Span::from_secs(1));
    let key = format!("k{round}");
    for (number, event_type, key) in [
        (0, "order.paid", None),
        (1, "order.lost", Some(key.as_str())),
        (2, "user.made", None),
    ] {
        let event_type = event_type.parse().unwrap();
        let mut event = samples::event(&machine.store, &tenant, &event_type, "x", key);
        if attributes {
            let pairs = [("order", round % 3), ("place", number % 2)];
            let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_string()));
            event.details.attributes.extend(pairs);
        }
        machine.run(samples::accept_events(&tenant, vec![event]));
    }
}

fn search_events(machine: &TestMachine, filter: &events::EventFilter) -> Vec<Event> {
    let tenant_key = acme_key(machine);
    list_with_all_page_sizes(|direction, from, budget| {
        events::list(&machine.store, tenant_key, filter, direction, from, budget, Some).unwrap()
    })
}

#[test]
fn search_finds_indexed_and_unindexed_events() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "r1"));
    machine.run(samples::route("acme", "all", "order.*", "hook", "r1"));
    for round in 0..4 {
        publish(&mut machine, round, false);
    }
    raise_to_v2(&mut machine);
    publish(&mut machine, 4, true);
    run_index_step(&mut machine, 100);
    for round in 5..12 {
        publish(&mut machine, round, true);
    }
    let all = search_events(&machine, &events::EventFilter::default());
    let any = events::EventFilter::default;
    let attributes = |pairs: &[(&str, &str)]| {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    };

    let counts = [
        events::EventFilter {
            unrouted: true,
            ..any()
        },
        events::EventFilter {
            idempotency_key: Some("k2".to_owned()),
            ..any()
        },
        events::EventFilter {
            idempotency_key: Some("k7".to_owned()),
            ..any()
        },
        events::EventFilter {
            attributes: attributes(&[("order", "1")]),
            ..any()
        },
        events::EventFilter {
            attributes: attributes(&[("order", "1"), ("place", "1")]),
            ..any()
        },
        events::EventFilter {
            attributes: attributes(&[("order", "1")]),
            unrouted: true,
            since: all[20].accepted,
            ..any()
        },
        events::EventFilter {
            attributes: attributes(&[("order", "2")]),
            patterns: vec!["*.lost".parse().unwrap()],
            ..any()
        },
        events::EventFilter {
            attributes: attributes(&[("order", "3")]),
            ..any()
        },
    ]
    .map(|filter| search_events(&machine, &filter).len());

    // The attribute `order` is 1 in rounds 4, 7 and 10, and 2 in rounds 5, 8 and 11.
    assert_eq!(all.len(), 36);
    assert_eq!(counts, [12, 1, 1, 9, 3, 2, 3, 0]);
}
