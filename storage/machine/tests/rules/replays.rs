//! Tests time-range replays: counting their deliveries per interval, and skipping deliveries that need no replay.

use pushrail_machine::command::{AdvanceJob, Command, StartJob};
use pushrail_machine::query;
use pushrail_machine::query::replays::{self, Counts, Wanted};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::{JobNo, TenantNo};
use pushrail_model::job::{JobKind, JobState};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::world::{BEGINNING, World};

/// Returns a test state with one destination and `events` events. The last event's delivery is a dead letter, and all
/// other events are delivered.
fn world(events: usize) -> (World, (Partition, TenantNo), Vec<DeliveryKey>) {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "d1"));
    world.run(samples::route("acme", "all", "**", "hook", "t1"));
    let acme = query::config::tenant(&world.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let event = samples::event(&world.store, &acme, &"order.paid".parse().unwrap(), "x", None);
    for start in (0..events).step_by(256) {
        let count = (events - start).min(256);
        world.run(samples::accept(&acme, vec![event.clone(); count]));
        world.time = world.time.plus(Span::from_secs(60));
    }
    let keys: Vec<DeliveryKey> = world
        .events
        .iter()
        .map(|(tenant, id)| query::event::owed(&world.store, *tenant, *id).unwrap().unwrap()[0])
        .collect();
    for chunk in keys.chunks(256) {
        let attempts = chunk.iter().map(|key| {
            let (outcome, verdict) = match Some(key) == keys.last() {
                true => (
                    samples::failed(FailureClass::Permanent, Cause::Auth),
                    Verdict::DeadLetter(DeathReason::Permanent),
                ),
                false => (Outcome::Delivered, Verdict::Settle),
            };
            samples::attempt(&world.store, *key, world.time, outcome, verdict)
        });
        let attempts = attempts.collect();
        world.run(samples::record(attempts));
    }
    (world, (Partition::for_tenant(&acme.id), acme.number), keys)
}

fn wanted(failed_only: bool) -> Wanted {
    Wanted {
        since: BEGINNING,
        until: BEGINNING.plus(Span::from_secs(240)),
        failed_only,
        cancelled_too: false,
        excluded_too: false,
    }
}

#[test]
fn a_count_has_every_delivery_in_its_part_however_often_it_pauses() {
    let (world, of, _) = world(600);
    let read = &world.store;

    let whole = replays::count(read, of, None, wanted(true), 4, None, 1000).unwrap();
    let mut pieces = vec![Counts::default(); 4];
    let (mut calls, mut next) = (0, None);
    loop {
        let piece = replays::count(read, of, None, wanted(true), 4, next.as_deref(), 100).unwrap();
        for (sum, part) in pieces.iter_mut().zip(&piece.parts) {
            sum.delivered += part.counts.delivered;
            sum.dead += part.counts.dead;
            sum.to_replay += part.counts.to_replay;
        }
        calls += 1;
        next = piece.next;
        if next.is_none() {
            break;
        }
    }

    let counts: Vec<Counts> = whole.parts.iter().map(|part| part.counts).collect();
    let delivered: Vec<u64> = counts.iter().map(|counts| counts.delivered).collect();
    assert_eq!(delivered, [256, 256, 87, 0]);
    assert_eq!((counts[2].dead, counts[2].to_replay), (1, 1));
    assert_eq!(whole.parts[1].start, BEGINNING.plus(Span::from_secs(60)));
    assert_eq!((pieces, calls), (counts, 6));
}

#[test]
fn one_failure_behind_many_deliveries_is_found_in_one_step() {
    let (mut world, of, keys) = world(1300);
    let to_the_end = Wanted {
        until: Timestamp::MAX,
        ..wanted(true)
    };
    let window = replays::window(&world.store, of, to_the_end).unwrap();
    world.run(Command::StartJob(StartJob {
        tenant: "acme".parse().unwrap(),
        kind: JobKind::Replay,
        destination: Some("hook".parse().unwrap()),
        cause: None,
        former_actor: String::new(),
        request_id: "r".to_owned(),
        actor: None,
        window: Some(window),
        rate: 0,
        total: Some(1),
        retransform: false,
        refilter: false,
        follow: false,
    }));
    let job = query::jobs::job(&world.store, of.0, of.1, JobNo(1))
        .unwrap()
        .unwrap();

    let passed_by = replays::passed_by(&world.store, of, &job, 10_000).unwrap();
    let step = Command::AdvanceJob(AdvanceJob {
        partition: of.0,
        tenant: of.1,
        job: job.number,
        from: job.cursor,
        taken_max: 9,
        read_max: 9,
        passed_by,
    });
    let answer = world.run(step);

    assert_eq!(passed_by.unwrap().deliveries, 1299);
    let done = JobState::Done;
    assert_eq!(
        answer,
        Response::Job {
            number: JobNo(1),
            state: done
        }
    );
    let job = query::jobs::job(&world.store, of.0, of.1, JobNo(1))
        .unwrap()
        .unwrap();
    assert_eq!((job.taken, job.passed), (1, 1299));
    let dead = query::delivery::delivery(&world.store, keys.last().unwrap());
    assert!(matches!(
        dead.unwrap().unwrap().state,
        DeliveryState::Scheduled { .. }
    ));
}
