//! Golden tests for the search indexes of events and failed attempts.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{Command, RaiseFormat};
use pushrail_machine::query;
use pushrail_machine::query::upkeep::index::{self, Indexing};
use pushrail_machine::store::Table;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::golden::{batch_of, golden, name_of, rows_of};
use crate::samples;
use crate::upkeep::run_upkeep;
use crate::world::World;

/// The index tables, which are written from data format 2 on.
pub(super) const TABLES: [Table; 2] = [Table::EventIndex, Table::FailedAttempts];

/// Returns a test state with an event that has an attribute and an idempotency key, an unrouted event and a failed
/// attempt.
fn searched_world() -> World {
    let mut world = World::new();
    world.run(Command::RaiseFormat(RaiseFormat { format: FORMAT_V2 }));
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "r1"));
    world.run(samples::route("acme", "all", "order.*", "hook", "r1"));
    let acme = query::config::tenant(&world.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let event = |world: &World, name: &str, key| {
        samples::event(&world.store, &acme, &name.parse().unwrap(), "x", key)
    };
    let mut paid = event(&world, "order.paid", Some("k1"));
    let order = ("order".to_owned(), "4711".to_owned());
    paid.details.attributes.extend([order]);
    let lost = event(&world, "user.lost", None);
    world.run(samples::accept(&acme, vec![paid, lost]));
    let (tenant, id) = world.events[0];
    let explained = query::event::explain(&world.store, tenant, id, 1)
        .unwrap()
        .unwrap();
    let mut attempt = samples::attempt(
        &world.store,
        explained.deliveries[0].key,
        world.time,
        samples::failed(FailureClass::Permanent, Cause::Auth),
        Verdict::DeadLetter(DeathReason::Permanent),
    );
    attempt.observed.status = Some(401);
    world.run(samples::record(vec![attempt]));
    if let Indexing::Step(step) = index::next_step(&world.store).unwrap() {
        world.run(Command::IndexAttempts(step));
    }
    world
}

#[test]
fn what_is_searched_is_written_as_it_was_and_goes_with_its_event() {
    let mut world = searched_world();
    for table in TABLES {
        let comes = rows_of(&world.store, table);
        golden(&format!("searched-table-{table:?}.bin").to_lowercase(), &comes);
        assert!(!comes.is_empty(), "{table:?} has a row");
    }
    assert_eq!(index::next_step(&world.store).unwrap(), Indexing::Done);

    for _ in 0..2 {
        world.time = world.time.plus(Span(100 * Span::DAY.0));
        run_upkeep(&mut world);
    }

    for table in TABLES {
        assert!(rows_of(&world.store, table).is_empty(), "{table:?} is empty");
    }
    let commands = world.entries.iter().flat_map(|entry| &entry.batches);
    let commands = commands.flat_map(|batch| &batch.commands);
    let speaks_of_it = |command: &&Command| {
        matches!(command, Command::IndexAttempts(_))
            || matches!(command, Command::DropEvents(drop) if !drop.index.is_empty())
    };
    let mut names = Vec::new();
    for command in commands.filter(speaks_of_it) {
        let name = name_of(command);
        names.push(name);
        let batch = batch_of(command.clone());
        let place = names.iter().filter(|other| **other == name).count();
        let kept = golden(&format!("searched-{name}-{place}.bin"), &encode_batch(&batch));
        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    assert!(
        names.contains(&"index_attempts") && names.contains(&"drop_events"),
        "{names:?}"
    );
}
