//! Tests that listing attempts in recording order returns each attempt exactly once.

use pushrail_machine::query::attempts::{Came, Filter};
use pushrail_machine::query::page::Budget;
use pushrail_machine::query::recorded::{End, list};
use pushrail_machine::query::{self, event};
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{LogIndex, TenantNo};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::world::World;

fn world() -> World {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "r1"));
    world.run(samples::route("acme", "all", "**", "hook", "r1"));
    world
}

fn acme(world: &World) -> (Partition, TenantNo) {
    let id = "acme".parse().unwrap();
    let tenant = query::config::tenant(&world.store, &id).unwrap().unwrap();
    (Partition::for_tenant(&id), tenant.number)
}

fn publish(world: &mut World) -> DeliveryKey {
    let tenant = query::config::tenant(&world.store, &"acme".parse().unwrap());
    let tenant = tenant.unwrap().unwrap();
    let event = samples::event(&world.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    world.run(samples::accept(&tenant, vec![event]));
    let (number, id) = *world.events.last().unwrap();
    let explained = event::explain(&world.store, number, id, usize::MAX).unwrap();
    explained.unwrap().deliveries[0].key
}

/// Records attempts that began at `start`, in one entry.
fn deliver(world: &mut World, keys: &[DeliveryKey], start: Timestamp) {
    let attempts = keys
        .iter()
        .map(|key| samples::attempt(&world.store, *key, start, Outcome::Delivered, Verdict::Settle));
    let command = samples::record(attempts.collect());
    world.run(command);
}

/// Reads all attempts after the cursor `from`, in pages of `rows`. Returns the attempts and the cursor to continue
/// from.
fn follow(
    world: &World,
    filter: &Filter,
    from: Option<Vec<u8>>,
    rows: usize,
) -> (Vec<AttemptRecord>, Vec<u8>) {
    let (mut found, mut from) = (Vec::new(), from);
    let applied = LogIndex(u64::try_from(world.entries.len()).unwrap());
    loop {
        let mut budget = Budget { rows, reads: 1000 };
        let page = list(&world.store, acme(world), filter, from.as_deref(), &mut budget).unwrap();
        assert!(page.rows.len() <= rows);
        found.extend(page.rows);
        from = page.next;
        if from.is_none() {
            let end = End::of(&world.store, acme(world)).unwrap();
            return (found, end.place(applied));
        }
    }
}

fn keys(records: &[AttemptRecord]) -> Vec<DeliveryKey> {
    records.iter().map(|record| record.attempt.delivery).collect()
}

#[test]
fn a_slow_attempt_is_shown_after_a_quick_one_that_began_later() {
    let mut world = world();
    world.run(samples::raise_format());
    let (slow, quick) = (publish(&mut world), publish(&mut world));
    let begun = world.time;
    world.time = begun.plus(Span::from_secs(5));
    let (_, from) = follow(&world, &Filter::default(), None, 10);

    deliver(&mut world, &[quick], begun.plus(Span::from_secs(4)));
    let (first, from) = follow(&world, &Filter::default(), Some(from), 10);
    deliver(&mut world, &[slow], begun);
    let (second, from) = follow(&world, &Filter::default(), Some(from), 10);
    let (third, _) = follow(&world, &Filter::default(), Some(from), 10);

    assert_eq!((keys(&first), keys(&second)), (vec![quick], vec![slow]));
    assert_eq!(third, []);
}

#[test]
fn pages_of_any_size_hold_each_attempt_once_over_entries_days_and_formats() {
    let mut world = world();
    let mut wanted = Vec::new();
    for day in 0..4 {
        if day == 1 {
            world.run(samples::raise_format());
        }
        for count in [1, 3, 2] {
            let keys: Vec<_> = (0..count).map(|_| publish(&mut world)).collect();
            let start = world.time;
            // Some attempts start before midnight and end after it.
            world.time = world.time.plus(Span::from_secs(5 * 3600));
            deliver(&mut world, &keys, start);
            wanted.extend(keys);
        }
        world.time = world.time.plus(Span::from_secs(9 * 3600));
    }

    for rows in [1, 2, 5, 100] {
        let (found, _) = follow(&world, &Filter::default(), None, rows);
        assert_eq!(keys(&found), wanted, "in pages of {rows}");
    }
}

#[test]
fn spans_of_time_that_meet_hold_each_attempt_once() {
    let mut world = world();
    let (mut wanted, mut moments) = (Vec::new(), Vec::new());
    for number in 0..8 {
        if number == 3 {
            world.run(samples::raise_format());
        }
        let key = publish(&mut world);
        let start = world.time;
        world.time = world.time.plus(Span::from_secs(7 * 3600));
        deliver(&mut world, &[key], start);
        wanted.push(key);
        moments.push(world.clock());
    }

    for moment in moments {
        let until = Filter {
            until: moment,
            ..Filter::default()
        };
        let since = Filter {
            since: moment,
            ..Filter::default()
        };
        let (mut found, _) = follow(&world, &until, None, 2);
        found.extend(follow(&world, &since, None, 2).0);
        assert_eq!(keys(&found), wanted, "cut at {moment:?}");
    }
}

#[test]
fn a_filter_narrows_what_is_followed() {
    let mut world = world();
    world.run(samples::raise_format());
    let (good, bad) = (publish(&mut world), publish(&mut world));
    let now = world.time;
    deliver(&mut world, &[good], now);
    let outcome = samples::failed(FailureClass::Permanent, Cause::Auth);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let failed = samples::attempt(&world.store, bad, world.time, outcome, verdict);
    world.run(samples::record(vec![failed]));

    let failed = Filter {
        outcome: Some(Came::Failed),
        ..Filter::default()
    };
    let of_event = Filter {
        event: Some(good.seq),
        ..Filter::default()
    };
    let of_type = Filter {
        event_type: Some("order.lost".parse().unwrap()),
        ..Filter::default()
    };

    assert_eq!(keys(&follow(&world, &failed, None, 10).0), [bad]);
    assert_eq!(keys(&follow(&world, &of_event, None, 10).0), [good]);
    assert_eq!(follow(&world, &of_type, None, 10).0, []);
}
