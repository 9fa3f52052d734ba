//! Tests the per-minute attempt counters, and the health that is derived from them.

use pushrail_machine::command::{Command, RaiseFormat};
use pushrail_machine::query::{self, stats};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::format;
use pushrail_model::health::{AttemptCounters, Health, LatestAttempts, Reason};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::upkeep::run_upkeep;
use crate::world::World;

const RETRY: Verdict = Verdict::Retry {
    after: Span::from_secs(1),
    window: Span::DAY,
    retries_max: 10,
};

pub(crate) fn world(format: u32) -> World {
    let mut world = World::new();
    world.run(Command::RaiseFormat(RaiseFormat { format }));
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "r2"));
    world.run(samples::route("acme", "all", "**", "hook", "r3"));
    world
}

pub(crate) fn tenant(world: &World) -> Tenant {
    let tenant = query::config::tenant(&world.store, &"acme".parse().unwrap());
    tenant.unwrap().unwrap()
}

pub(crate) fn publish(world: &mut World) -> DeliveryKey {
    let tenant = tenant(world);
    let event = samples::event(&world.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    let destination = event.destinations[0];
    world.run(samples::accept(&tenant, vec![event]));
    let (tenant, id) = world.events.last().unwrap();
    DeliveryKey {
        partition: id.partition,
        tenant: *tenant,
        destination,
        seq: id.seq,
    }
}

pub(crate) fn attempt(world: &mut World, key: DeliveryKey, outcome: Outcome, verdict: Verdict) {
    let attempt = samples::attempt(&world.store, key, world.time, outcome, verdict);
    world.run(samples::record(vec![attempt]));
}

fn counted(world: &World, since: Timestamp) -> AttemptCounters {
    let mut sum = AttemptCounters::default();
    stats::minutes(
        &world.store,
        stats::Scope::default(),
        since,
        Timestamp::MAX,
        |minute| {
            sum = sum.merge(minute.counted);
            std::ops::ControlFlow::Continue(())
        },
    )
    .unwrap();
    sum
}

fn judged(world: &World) -> (Health, Reason, LatestAttempts) {
    let tenant = tenant(world);
    let hook = query::config::destination(&world.store, &tenant, &"hook".parse().unwrap());
    let partition = Partition::for_tenant(&tenant.id);
    let (hook, now) = (hook.unwrap().unwrap(), world.time);
    let signs = query::health::signs(&world.store, partition, tenant.number, &hook, now).unwrap();
    let (health, reason) = signs.evaluate();
    (health, reason, signs.latest)
}

/// Returns a test state with counters for one successful and one failed attempt.
pub(crate) fn counted_world() -> World {
    let mut world = world(format::FORMAT_V2);
    let first = publish(&mut world);
    attempt(&mut world, first, Outcome::Delivered, Verdict::Settle);
    world.time = world.time.plus(Span::from_secs(120));
    let second = publish(&mut world);
    let failed = samples::failed(FailureClass::Transient, Cause::Server);
    attempt(&mut world, second, failed, RETRY);
    world
}

#[test]
fn attempts_count_in_the_minute_in_which_they_are_recorded() {
    let mut world = world(format::FORMAT_V2);
    let first = publish(&mut world);
    let begun = world.time;
    let failed = || samples::failed(FailureClass::Transient, Cause::Server);
    attempt(&mut world, first, failed(), RETRY);
    world.time = world.time.plus(Span::from_secs(120));
    attempt(&mut world, first, Outcome::Delivered, Verdict::Settle);
    let second = publish(&mut world);
    let refused = samples::failed(FailureClass::Permanent, Cause::Rejected);
    attempt(
        &mut world,
        second,
        refused,
        Verdict::DeadLetter(DeathReason::Permanent),
    );

    let all = counted(&world, begun);
    assert_eq!((all.delivered, all.dead, all.failed), (1, 1, 2));
    assert_eq!(
        (all.total_duration, all.slowest),
        (Span::from_millis(60), Span::from_millis(20))
    );
    let later = counted(&world, world.time);
    assert_eq!((later.delivered, later.dead, later.failed), (1, 1, 1));

    // Recording the same attempt again does not change the counters.
    let batch = world.entries.last().unwrap().batches[0].commands.clone();
    world.run(batch[0].clone());
    assert_eq!(counted(&world, begun), all);
}

#[test]
fn health_counts_a_quarter_of_an_hour_at_every_minute_of_an_hour() {
    let mut world = world(format::FORMAT_V2);
    let partition = Partition::for_tenant(&tenant(&world).id);

    for minutes in 1..=80 {
        world.time = world.time.plus(Span::from_secs(60));
        let key = publish(&mut world);
        attempt(&mut world, key, Outcome::Delivered, Verdict::Settle);

        let recent =
            query::health::recent(&world.store, (partition, key.tenant), key.destination, world.time);
        // The recent counters cover 15 full minutes plus the current minute, so they include at most 16 deliveries.
        assert_eq!(recent.unwrap().delivered, minutes.min(16));
    }
}

#[test]
fn destinations_are_judged_together_as_each_is_alone() {
    let mut world = world(format::FORMAT_V2);
    world.run(samples::destination("acme", "idle", "r4"));
    world.run(samples::destination("acme", "flaky", "r5"));
    world.run(samples::route("acme", "more", "**", "flaky", "r6"));
    let tenant = tenant(&world);
    let [flaky, idle, hook] = ["flaky", "idle", "hook"].map(|id| {
        let found = query::config::destination(&world.store, &tenant, &id.parse().unwrap());
        found.unwrap().unwrap()
    });
    // The destinations are deliberately not in key order.
    let asked = [&flaky, &idle, &hook].map(|one| (Partition::for_tenant(&tenant.id), tenant.number, one));

    let mut degraded = 0;
    for step in 0..240 {
        world.time = world.time.plus(Span::from_secs(20));
        let key = publish(&mut world);
        let to = |destination| DeliveryKey { destination, ..key };
        // The destination `flaky` fails in three bursts, each at a different second of the minute. A success follows
        // each burst, so the destination can be degraded only because of its failure rate, and not because of
        // consecutive failures.
        for _ in 0..if step % 70 == 30 { 5 } else { 0 } {
            let failed = samples::failed(FailureClass::Transient, Cause::Server);
            attempt(&mut world, to(flaky.number), failed, RETRY);
        }
        attempt(&mut world, to(flaky.number), Outcome::Delivered, Verdict::Settle);
        attempt(&mut world, to(hook.number), Outcome::Delivered, Verdict::Settle);

        let alone = asked.map(|(partition, tenant, one)| {
            let signs = query::health::signs(&world.store, partition, tenant, one, world.time);
            signs.unwrap().evaluate().0
        });
        let together = query::health::of_all(&world.store, &asked, world.time).unwrap();
        assert_eq!(together, alone, "step {step}");
        assert_eq!(together[1..], [Health::Healthy; 2]);
        degraded += usize::from(together[0] == Health::Degraded);
    }
    // Each of the three bursts makes the destination degraded for 15 to 16 minutes, which is 45 to 48 steps of 20 s.
    assert!((3 * 45..=3 * 48).contains(&degraded), "{degraded}");
}

#[test]
fn health_follows_the_attempts() {
    let mut world = world(format::FORMAT_V2);
    assert_eq!(judged(&world).0, Health::Healthy);
    let key = publish(&mut world);
    for _ in 0..10 {
        let failed = samples::failed(FailureClass::Transient, Cause::Server);
        attempt(&mut world, key, failed, RETRY);
    }
    let (health, reason, latest) = judged(&world);
    assert_eq!(
        (health, reason, latest.failures),
        (Health::Failing, Reason::Failures, 10)
    );

    attempt(&mut world, key, Outcome::Delivered, Verdict::Settle);
    assert_eq!(judged(&world).2.failures, 0);
    assert_eq!(judged(&world).0, Health::Healthy);

    publish(&mut world);
    world.time = world.time.plus(Span::from_secs(600));
    assert!(matches!(judged(&world).1, Reason::Overdue(late) if late >= Span::from_secs(599)));
}

#[test]
fn minutes_go_after_a_month_and_the_first_format_has_none() {
    let mut world = world(format::FORMAT_V2);
    let key = publish(&mut world);
    attempt(&mut world, key, Outcome::Delivered, Verdict::Settle);
    world.time = world.time.plus(limits::MINUTE_COUNTS_RETENTION.plus(Span::HOUR));
    assert_eq!(counted(&world, Timestamp::ZERO).delivered, 1);
    world.time = world.time.plus(Span::HOUR);
    run_upkeep(&mut world);
    assert_eq!(counted(&world, Timestamp::ZERO), AttemptCounters::default());

    let mut old = self::world(format::FORMAT_V1);
    let key = publish(&mut old);
    attempt(&mut old, key, Outcome::Delivered, Verdict::Settle);
    assert_eq!(counted(&old, Timestamp::ZERO), AttemptCounters::default());
    assert_eq!(judged(&old).2, LatestAttempts::default());
}
