//! Tests paginated queries, and the queries that a shard's owner runs.

use std::collections::BTreeMap;

use pushrail_machine::command::{Command, StartJob};
use pushrail_machine::query;
use pushrail_machine::query::page::{Page, PageBudget};
use pushrail_machine::store::Direction;
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::Destination;
use pushrail_model::event::Event;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DeliveryId, EventSeq};
use pushrail_model::job::JobKind;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::{START_TIME, TestMachine};

/// A budget for pages of two rows.
const TWO_ROW_BUDGET: PageBudget = PageBudget { rows: 2, reads: 100 };

/// Returns a test state with two tenants, each with two destinations and five events a day apart.
fn machine_with_two_tenants() -> TestMachine {
    let mut machine = TestMachine::new();
    for tenant in ["acme", "globex"] {
        machine.run(samples::tenant(tenant, "r1"));
        for destination in ["hook", "bill"] {
            machine.run(samples::destination(tenant, destination, "r1"));
            machine.run(samples::route(tenant, destination, "**", destination, "r1"));
        }
    }
    for _ in 0..5 {
        for id in ["acme", "globex"] {
            let tenant = tenant(&machine, id);
            let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
            machine.run(samples::accept_events(&tenant, vec![event]));
        }
        machine.time = machine.time.plus(Span::DAY);
    }
    machine
}

fn tenant(machine: &TestMachine, id: &str) -> Tenant {
    query::config::tenant(&machine.store, &id.parse().unwrap())
        .unwrap()
        .unwrap()
}

fn hook_destination(machine: &TestMachine) -> Destination {
    let acme = tenant(machine, "acme");
    query::config::destination(&machine.store, &acme, &"hook".parse().unwrap())
        .unwrap()
        .unwrap()
}

fn hook_queue(machine: &TestMachine) -> QueueKey {
    let hook = hook_destination(machine);
    QueueKey {
        shard: hook.shard,
        tenant: tenant(machine, "acme").number,
        destination: hook.number,
    }
}

/// Returns the deliveries to `acme/hook`, oldest first.
fn deliveries(machine: &TestMachine) -> Vec<DeliveryKey> {
    let due = query::due::list_after(
        &machine.store,
        hook_queue(machine),
        (Timestamp::ZERO, EventSeq::ZERO),
        Timestamp::MAX,
        100,
    );
    let due = due.unwrap().into_iter();
    due.map(|(_, seq)| DeliveryKey {
        partition: hook_queue(machine).shard.partition(),
        tenant: hook_queue(machine).tenant,
        destination: hook_queue(machine).destination,
        seq,
    })
    .collect()
}

fn record_attempt(machine: &mut TestMachine, key: DeliveryKey, outcome: Outcome, verdict: Verdict) {
    let attempt = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
    machine.run(samples::record_attempts(vec![attempt]));
}

/// Calls `fetch_page` for one page after another, and collects all rows. Each page holds up to two rows.
fn collect_pages<T>(mut fetch_page: impl FnMut(Option<&[u8]>) -> Page<T>) -> Vec<T> {
    let mut rows = Vec::new();
    let mut next: Option<Vec<u8>> = None;
    loop {
        let page = fetch_page(next.as_deref());
        assert!(page.rows.len() <= 2);
        rows.extend(page.rows);
        next = page.next;
        if next.is_none() {
            return rows;
        }
    }
}

#[test]
fn tenants_and_destinations_are_sorted_by_id() {
    let machine = machine_with_two_tenants();
    let acme = tenant(&machine, "acme");

    let first = query::config::tenants(&machine.store, None, 1).unwrap();
    let rest = query::config::tenants(&machine.store, Some(&first[0].id), 10).unwrap();
    let bill = query::config::destinations(&machine.store, &acme, None, 1).unwrap();
    let after = query::config::destinations(&machine.store, &acme, Some(&bill[0].id), 10).unwrap();

    let ids = |tenants: &[Tenant]| {
        tenants
            .iter()
            .map(|tenant| tenant.id.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (ids(&first), ids(&rest)),
        (vec!["acme".to_owned()], vec!["globex".to_owned()])
    );
    assert_eq!(
        (bill[0].id.as_str(), after[0].id.as_str(), after.len()),
        ("bill", "hook", 1)
    );
    assert_eq!(
        query::config::destinations(&machine.store, &acme, None, 0).unwrap(),
        []
    );
}

#[test]
fn destination_attempts_paginate_across_days() {
    let mut machine = machine_with_two_tenants();
    let start = machine.time;
    for (index, key) in deliveries(&machine).into_iter().enumerate() {
        machine.time = start.plus(Span(u64::try_from(index).unwrap() * Span::DAY.0 / 2));
        record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);
    }
    let acme = tenant(&machine, "acme");
    let hook = hook_destination(&machine);
    let starts = |since: Timestamp, until: Timestamp, direction: Direction| {
        let filter = query::attempts::AttemptFilter {
            destination: Some(hook.number),
            since,
            until,
            ..query::attempts::AttemptFilter::default()
        };
        let tenant_key = (Partition::for_tenant(&acme.id), acme.number);
        let rows = collect_pages(|from| {
            query::attempts::list(&machine.store, tenant_key, &filter, direction, from, &mut {
                TWO_ROW_BUDGET
            })
            .unwrap()
        });
        let half_days = |record: &AttemptRecord| record.attempt.start.since(start).0 / (Span::DAY.0 / 2);
        rows.iter().map(half_days).collect::<Vec<_>>()
    };

    let up = starts(Timestamp::ZERO, Timestamp::MAX, Direction::Ascending);
    let down = starts(Timestamp::ZERO, Timestamp::MAX, Direction::Descending);
    let cut = starts(
        start.plus(Span(1)),
        start.plus(Span(2 * Span::DAY.0)),
        Direction::Ascending,
    );
    let none = starts(Timestamp::MAX, Timestamp::ZERO, Direction::Ascending);

    assert_eq!(up, [0, 1, 2, 3, 4]);
    assert_eq!(down, [4, 3, 2, 1, 0]);
    assert_eq!(cut, [1, 2, 3]);
    assert!(none.is_empty(), "{none:?}");
}

/// Records two attempts at each of an event's two destinations, a minute apart. At each destination, the first attempt
/// fails and the second succeeds.
fn record_two_attempts_each(machine: &mut TestMachine) -> Event {
    let (tenant, id) = machine.events[0];
    let explained = query::event::load_with_delivery_history(&machine.store, tenant, id, usize::MAX).unwrap();
    let explained = explained.unwrap();
    let retry = Verdict::Retry {
        after: Span::from_secs(5),
        window: Span::DAY,
        retries_max: 3,
    };
    let failed = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    for (outcome, verdict) in [(failed, retry), (Outcome::Delivered, Verdict::Settle)] {
        for delivery in &explained.deliveries {
            machine.time = machine.time.plus(Span::from_secs(60));
            record_attempt(machine, delivery.key, outcome.clone(), verdict);
        }
    }
    explained.event
}

#[test]
fn event_attempts_paginate_in_both_directions() {
    let mut machine = machine_with_two_tenants();
    let event = record_two_attempts_each(&mut machine);
    let list = |filter: &query::attempts::AttemptFilter, direction: Direction| {
        let rows = collect_pages(|from| {
            query::attempts::list_for_event(&machine.store, &event, filter, direction, from, &mut {
                TWO_ROW_BUDGET
            })
            .unwrap()
        });
        let minutes = |record: &AttemptRecord| record.attempt.start.since(START_TIME).0 / 60_000_000 % 60;
        rows.iter().map(minutes).collect::<Vec<_>>()
    };
    let all = query::attempts::AttemptFilter::default();
    let delivered = query::attempts::AttemptFilter {
        outcome: Some(query::attempts::OutcomeKind::Delivered),
        ..all.clone()
    };
    let other_type = query::attempts::AttemptFilter {
        event_type: Some("order.shipped".parse().unwrap()),
        ..all.clone()
    };

    assert_eq!(list(&all, Direction::Ascending), [1, 2, 3, 4]);
    assert_eq!(list(&all, Direction::Descending), [4, 3, 2, 1]);
    assert_eq!(list(&delivered, Direction::Ascending), [3, 4]);
    assert!(list(&other_type, Direction::Ascending).is_empty());
}

#[test]
fn explain_returns_newest_attempts_up_to_limit() {
    let mut machine = machine_with_two_tenants();
    let event = record_two_attempts_each(&mut machine);
    let outcomes = |attempts_max: usize| {
        let explained = query::event::load_with_delivery_history(
            &machine.store,
            event.new.tenant,
            event.id,
            attempts_max,
        )
        .unwrap();
        let deliveries = explained.unwrap().deliveries.into_iter();
        let delivered = |record: AttemptRecord| record.attempt.outcome == Outcome::Delivered;
        deliveries
            .map(|item| item.attempts.into_iter().map(delivered).collect::<Vec<_>>())
            .collect::<Vec<_>>()
    };

    assert_eq!(outcomes(4), [[false, true], [false, true]]);
    assert_eq!(outcomes(2), [[true], [true]]);
    assert_eq!(outcomes(1), [[true], [true]]);
}

#[test]
fn foreign_cursor_leaks_no_rows() {
    let mut machine = machine_with_two_tenants();
    let outcome = || samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    for key in deliveries(&machine) {
        record_attempt(
            &mut machine,
            key,
            outcome(),
            Verdict::DeadLetter(DeathReason::Permanent),
        );
    }
    let acme = tenant(&machine, "acme");
    let globex = tenant(&machine, "globex");
    let list = |tenant: &Tenant, from: Option<&[u8]>| {
        query::dead_letters::list(
            &machine.store,
            (Partition::for_tenant(&tenant.id), tenant.number),
            &query::dead_letters::DeadLetterFilter::default(),
            Direction::Descending,
            from,
            &mut { TWO_ROW_BUDGET },
        )
        .unwrap()
    };
    let cursor = list(&acme, None).next.unwrap();

    let foreign = list(&globex, Some(&cursor));

    assert_eq!(foreign.rows, []);
}

#[test]
fn dead_letters_are_listed_newest_first() {
    let mut machine = machine_with_two_tenants();
    for key in deliveries(&machine) {
        machine.time = machine.time.plus(Span::from_secs(60));
        let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
        record_attempt(
            &mut machine,
            key,
            outcome,
            Verdict::DeadLetter(DeathReason::Permanent),
        );
    }
    let acme = tenant(&machine, "acme");
    let tenant_key = (Partition::for_tenant(&acme.id), acme.number);
    let filter = query::dead_letters::DeadLetterFilter {
        destination: Some(hook_destination(&machine).number),
        ..query::dead_letters::DeadLetterFilter::default()
    };

    let letters = collect_pages(|from| {
        query::dead_letters::list(
            &machine.store,
            tenant_key,
            &filter,
            Direction::Descending,
            from,
            &mut { TWO_ROW_BUDGET },
        )
        .unwrap()
    });

    assert_eq!(letters.len(), 5);
    assert!(letters.is_sorted_by(|newer, older| newer.died > older.died));
}

#[test]
fn finds_queue_heads_and_following_deliveries() {
    let mut machine = machine_with_two_tenants();
    let keys = deliveries(&machine);
    record_attempt(&mut machine, keys[0], Outcome::Delivered, Verdict::Settle);
    let queue = hook_queue(&machine);

    let heads = query::due::queue_heads(&machine.store, queue.shard).unwrap();
    let own: Vec<_> = heads.iter().filter(|(head, _, _)| *head == queue).collect();
    let day = |days: u64| START_TIME.plus(Span(days * Span::DAY.0));
    let due = query::due::list_after(&machine.store, queue, (day(1), keys[1].seq), day(3), 100).unwrap();
    let behind = query::due::list_after(&machine.store, queue, (day(1), keys[2].seq), day(3), 1).unwrap();

    assert_eq!(own, [&(queue, day(1), keys[1].seq)]);
    assert_eq!(
        due,
        [
            (day(1), keys[1].seq),
            (day(2), keys[2].seq),
            (day(3), keys[3].seq)
        ]
    );
    assert_eq!(behind, [(day(2), keys[2].seq)]);
    let total: u64 = query::counts::scheduled_by_shard(&machine.store)
        .unwrap()
        .iter()
        .map(|(_, count)| count)
        .sum();
    assert_eq!(
        total, 19,
        "two tenants, two destinations, five events, one delivered"
    );
}

#[test]
fn settled_delivery_is_not_dispatched() {
    let mut machine = machine_with_two_tenants();
    let keys = deliveries(&machine);
    record_attempt(&mut machine, keys[0], Outcome::Delivered, Verdict::Settle);

    let settled = query::due::load_for_dispatch(&machine.store, hook_queue(&machine), keys[0].seq).unwrap();
    let due = query::due::load_for_dispatch(&machine.store, hook_queue(&machine), keys[1].seq)
        .unwrap()
        .unwrap();

    assert_eq!(settled, None);
    assert_eq!(due.destination, hook_destination(&machine));
    assert_eq!(due.event.new.payload.bytes.as_ref(), b"x");
}

#[test]
fn delivery_id_resolves_only_within_tenant() {
    let machine = machine_with_two_tenants();
    let (tenant, event) = machine.events[0];
    let explained = query::event::load_with_delivery_history(&machine.store, tenant, event, usize::MAX)
        .unwrap()
        .unwrap();
    let found = |index| {
        query::delivery::resolve_key(
            &machine.store,
            tenant,
            DeliveryId {
                event,
                destination_index: index,
            },
        )
        .unwrap()
    };

    assert_eq!(found(1), Some(explained.deliveries[1].key));
    assert_eq!(found(2), None);
    let foreign = pushrail_model::ids::TenantNo(tenant.0 + 1);
    assert_eq!(query::event::event(&machine.store, foreign, event).unwrap(), None);
}

#[test]
fn running_jobs_are_listed_round_robin() {
    let mut machine = machine_with_two_tenants();
    for (tenant, event) in machine.events.clone() {
        let explained = query::event::load_with_delivery_history(&machine.store, tenant, event, usize::MAX)
            .unwrap()
            .unwrap();
        for delivery in explained.deliveries {
            let dead = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
            let verdict = Verdict::DeadLetter(DeathReason::Permanent);
            let attempt = samples::attempt(&machine.store, delivery.key, machine.time, dead, verdict);
            machine.run(samples::record_attempts(vec![attempt]));
        }
    }
    let mut started = 0;
    for tenant in ["acme", "globex"] {
        for destination in ["hook", "bill"] {
            let job = StartJob {
                tenant: tenant.parse().unwrap(),
                kind: JobKind::Replay,
                destination: Some(destination.parse().unwrap()),
                cause: None,
                legacy_actor: String::new(),
                actor: None,
                window: None,
                rate: 0,
                total: None,
                request_id: format!("{tenant}-{destination}"),
                retransform: false,
                refilter: false,
                follow: false,
                private_skipped: 0,
                event_type: None,
            };
            machine.run(Command::StartJob(job));
            started += 1;
        }
    }
    let mut turns = Vec::new();
    let mut last = None;
    for _ in 0..started {
        let next = query::jobs::list_running(&machine.store, last, 3).unwrap();
        assert_eq!(next.len(), 3);
        turns.extend(
            next.iter()
                .map(|(partition, tenant, job)| (*partition, *tenant, job.number)),
        );
        last = turns.last().copied();
    }

    // The four calls returned twelve results for four jobs, so each job must have been returned three times.
    let mut times = BTreeMap::new();
    for turn in turns {
        *times.entry(turn).or_insert(0) += 1;
    }
    assert_eq!(times.into_values().collect::<Vec<_>>(), [3, 3, 3, 3]);
    let all = query::jobs::list_running(&machine.store, last, 100).unwrap();
    assert_eq!(all.len(), 4, "and none is told twice");
}
