//! Builds a state for the golden tests that has jobs in every state, discarded deliveries, and dead letters counted by
//! cause.

use bytes::Bytes;

use pushrail_machine::command::{
    AdvanceJob, CancelJob, Command, CountCauses, DiscardDeadLetters, MoveKind, StartJob,
};
use pushrail_machine::query;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::JobNo;
use pushrail_model::job::JobKind;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::world::World;

/// Returns a test state with eight dead letters, of which one was replayed, two were discarded and five remain.
pub(crate) fn asking_world() -> World {
    world_of(|command| command)
}

/// Builds the same state as `asking_world`, but first passes each command that a user would issue through `signed`,
/// which may add an actor to it.
pub(super) fn world_of(signed: impl Fn(Command) -> Command) -> World {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "d1"));
    world.run(samples::route("acme", "all", "**", "hook", "t1"));
    let acme = acme(&world);
    let hook = query::config::destination(&world.store, &acme, &"hook".parse().unwrap());
    let shard = hook.unwrap().unwrap().shard;
    world.run(samples::shard_move(shard, 0, 1, MoveKind::Give));
    world.run(Command::CountCauses(CountCauses {
        from: Bytes::new(),
        read_max: 1,
    }));
    let keys: Vec<DeliveryKey> = (0..8).map(|number| dead(&mut world, number)).collect();
    world.run(signed(Command::DiscardDeadLetters(DiscardDeadLetters {
        tenant: acme.id.clone(),
        former_actor: "ann".to_owned(),
        deliveries: vec![keys[0]],
        request_id: String::new(),
        actor: None,
    })));
    let jobs = [
        (JobKind::Replay, None),
        (JobKind::Discard, Some(Cause::Auth)),
        (JobKind::Replay, Some(Cause::Server)),
        (JobKind::Discard, None),
    ];
    for (place, (kind, cause)) in jobs.into_iter().enumerate() {
        world.run(signed(Command::StartJob(StartJob {
            tenant: acme.id.clone(),
            kind,
            destination: Some("hook".parse().unwrap()),
            cause,
            former_actor: "ann".to_owned(),
            request_id: format!("job-{place}"),
            actor: None,
            window: None,
            rate: 0,
            total: None,
            retransform: false,
            refilter: false,
            follow: false,
        })));
    }
    for (job, taken_max) in [(1, 1), (2, 1), (4, 0)] {
        advance(&mut world, job, taken_max);
    }
    world.run(signed(Command::CancelJob(CancelJob {
        tenant: acme.id,
        job: JobNo(4),
        former_actor: "bob".to_owned(),
        request_id: String::new(),
        actor: None,
    })));
    world
}

pub(super) fn acme(world: &World) -> Tenant {
    query::config::tenant(&world.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap()
}

/// Publishes an event and makes its delivery a dead letter. The cause is `Auth` if `number` is even, and `Missing` if
/// it is odd.
pub(super) fn dead(world: &mut World, number: usize) -> DeliveryKey {
    let tenant = acme(world);
    let event = samples::event(&world.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    world.run(samples::accept(&tenant, vec![event]));
    let (number_of_tenant, id) = *world.events.last().unwrap();
    let explained = query::event::explain(&world.store, number_of_tenant, id, usize::MAX).unwrap();
    let key = explained.unwrap().deliveries[0].key;
    let cause = [Cause::Auth, Cause::Missing][number % 2];
    let outcome = samples::failed(FailureClass::Permanent, cause);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let attempt = samples::attempt(&world.store, key, world.time, outcome, verdict);
    world.run(samples::record(vec![attempt]));
    world.time = world.time.plus(Span::from_secs(1));
    key
}

fn advance(world: &mut World, job: u64, taken_max: u32) {
    let acme = acme(world);
    let partition = Partition::for_tenant(&acme.id);
    let stands = query::jobs::job(&world.store, partition, acme.number, JobNo(job)).unwrap();
    world.run(Command::AdvanceJob(AdvanceJob {
        partition,
        tenant: acme.number,
        job: JobNo(job),
        from: stands.unwrap().cursor,
        taken_max,
        read_max: 3,
        passed_by: None,
    }));
}
