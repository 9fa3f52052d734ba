//! Tests backfills, which add a destination to stored events, and their effect on retention and erasure.

use pushrail_machine::command::{
    AdvanceBackfill, Command, ExpungeTenant, SelectedEvent, StartJob, UpdateTenant,
};
use pushrail_machine::invariants;
use pushrail_machine::query::{self, backfill, upkeep};
use pushrail_model::change::Actor;
use pushrail_model::delivery::{DeliveryKey, DeliveryState, NEVER};
use pushrail_model::event::{Event, NewEvent};
use pushrail_model::format::FORMAT_V3;
use pushrail_model::ids::{DestinationNo, EventSeq, RouteNo};
use pushrail_model::job::{Job, JobKind, JobState, JobWindow, SkipCounts};
use pushrail_model::limits;
use pushrail_model::outcome::Outcome;
use pushrail_model::payload::Encoding;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::Verdict;

use crate::health::{attempt, publish, tenant, world};
use crate::samples;
use crate::upkeep::run_upkeep;
use crate::world::World;

/// Returns a command that starts a job with outcome tracking. If the job is a backfill, it covers all events.
pub(crate) fn start(tenant: &str, kind: JobKind, destination: &str) -> StartJob {
    let all = JobWindow {
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        failed_only: false,
        first: EventSeq::ZERO,
        end: EventSeq {
            index: u64::MAX,
            position: 0,
        },
        include_cancelled: false,
        include_excluded: false,
    };
    StartJob {
        tenant: tenant.parse().unwrap(),
        kind,
        destination: Some(destination.parse().unwrap()),
        cause: None,
        former_actor: String::new(),
        request_id: String::new(),
        actor: None,
        window: (kind == JobKind::Backfill).then_some(all),
        rate: 0,
        total: None,
        retransform: false,
        refilter: false,
        follow: true,
    }
}

/// Returns a step that selects the job's next `limit` events without checking whether they can be backfilled. This
/// leaves the check to `apply`.
pub(crate) fn step(world: &World, tenant: &Tenant, job: &Job, limit: usize) -> AdvanceBackfill {
    let range = (job.cursor.seq, job.window.unwrap().end);
    let found =
        backfill::candidates(&world.store, tenant, job.destination, range, limit, world.time).unwrap();
    let seqs: Vec<EventSeq> = found.events.iter().map(|(event, _)| event.id.seq).collect();
    let selected = |&seq: &EventSeq| SelectedEvent {
        seq,
        route: RouteNo(1),
        filter_error: None,
    };
    AdvanceBackfill {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        job: job.number,
        from: job.cursor.seq,
        to: seqs.last().map_or(job.cursor.seq, |last| EventSeq {
            position: last.position + 1,
            ..*last
        }),
        last: found.last,
        routing_revision: tenant.routing_revision,
        events: seqs.iter().map(selected).collect(),
        skipped: SkipCounts::default(),
    }
}

/// Returns the newest job of the tenant `acme`.
pub(crate) fn job(world: &World) -> Job {
    let tenant = tenant(world);
    let jobs = query::jobs::list(&world.store, Partition::for_tenant(&tenant.id), tenant.number);
    jobs.unwrap().remove(0)
}

/// Creates the destination `lake` and starts its backfill. Returns the step for its first `limit` events.
pub(crate) fn begin(world: &mut World, limit: usize) -> AdvanceBackfill {
    world.run(samples::destination("acme", "lake", "r4"));
    world.run(Command::StartJob(start("acme", JobKind::Backfill, "lake")));
    step(world, &tenant(world), &job(world), limit)
}

fn publish_with(world: &mut World, change: impl FnOnce(&mut NewEvent)) {
    let tenant = tenant(world);
    let mut event = samples::event(&world.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    change(&mut event);
    world.run(samples::accept(&tenant, vec![event]));
}

fn event(world: &World, number: usize) -> Option<Event> {
    let (tenant, id) = world.events[number];
    query::event::event(&world.store, tenant, id).unwrap()
}

fn at_lake(world: &World, number: usize) -> (DeliveryKey, DeliveryState) {
    let (tenant, id) = world.events[number];
    let key = DeliveryKey {
        partition: id.partition,
        tenant,
        destination: job(world).destination,
        seq: id.seq,
    };
    (
        key,
        query::delivery::delivery(&world.store, &key)
            .unwrap()
            .unwrap()
            .state,
    )
}

fn keep_events(world: &mut World, days: u64) {
    let tenant = tenant(world);
    world.run(Command::UpdateTenant(UpdateTenant {
        retention: Retention {
            events: Some(Span(days * Span::DAY.0)),
            ..Retention::default()
        },
        id: tenant.id,
        description: tenant.description,
        quota: tenant.quota,
        version: tenant.version,
        request_id: "keep".to_owned(),
        content_hash: 0,
        actor: None,
        recipients: tenant.recipients,
        profile: tenant.profile,
    }));
}

#[test]
fn a_step_appends_the_destination_once_however_often_it_is_applied() {
    let mut world = world(FORMAT_V3);
    let first = publish(&mut world);
    publish(&mut world);
    let mut step = begin(&mut world, 1);
    step.events[0].filter_error = Some("it failed".to_owned());

    world.run(Command::AdvanceBackfill(step.clone()));
    world.run(Command::AdvanceBackfill(step));

    let (job, new) = (job(&world), event(&world, 0).unwrap().new);
    assert_eq!(new.destinations, [first.destination, job.destination]);
    assert_eq!(new.filter_error(job.destination), Some("it failed"));
    assert_eq!((job.state, job.taken, job.passed), (JobState::Running, 1, 0));
}

#[test]
fn a_backfilled_event_leaves_the_index_of_unrouted_events() {
    let mut world = world(FORMAT_V3);
    publish_with(&mut world, |event| {
        event.destinations.clear();
        event.decisions.clear();
    });
    let step = begin(&mut world, 9);

    world.run(Command::AdvanceBackfill(step));

    assert_eq!(job(&world).taken, 1);
    assert_eq!(invariants::check(&world.store), Ok(()));
}

#[test]
fn backfills_recoveries_and_outcomes_need_the_third_format() {
    let format = |kind, follow| {
        let command = StartJob {
            follow,
            ..start("acme", kind, "hook")
        };
        Command::StartJob(command).format()
    };

    assert_eq!(format(JobKind::Backfill, false), FORMAT_V3);
    assert_eq!(format(JobKind::Recover, false), FORMAT_V3);
    assert_eq!(format(JobKind::Replay, true), FORMAT_V3);
    assert!(format(JobKind::Replay, false) < FORMAT_V3);
}

#[test]
fn a_step_has_no_effect_once_the_routes_have_changed() {
    let mut world = world(FORMAT_V3);
    publish(&mut world);
    let step = begin(&mut world, 9);
    let before = job(&world);

    world.run(samples::route("acme", "more", "user.*", "lake", "r5"));
    world.run(Command::AdvanceBackfill(step));

    assert_eq!(job(&world), before);
}

#[test]
fn events_that_cannot_be_sent_are_skipped_and_counted() {
    let mut world = world(FORMAT_V3);
    publish(&mut world);
    world.run(Command::ExpungeTenant(ExpungeTenant {
        tenant: tenant(&world).id,
        request_id: "erase".to_owned(),
        actor: Actor::default(),
    }));
    world.time = world.time.plus(Span::HOUR);
    let soon = world.time.plus(Span(1));
    publish_with(&mut world, |event| event.details.expires_at = Some(soon));
    publish_with(&mut world, |event| event.payload.encoding = Encoding::Age);
    world.run(samples::destination("acme", "lake", "r4"));
    publish_with(&mut world, |event| event.destinations.push(DestinationNo(2)));
    let most = u32::try_from(limits::EVENT_DESTINATIONS_MAX).unwrap();
    let others = (0..most).map(|number| samples::destination("acme", &format!("other-{number}"), "r5"));
    let batch = world.batch(others.collect());
    world.apply(vec![batch]);
    publish_with(&mut world, |event| {
        event.destinations = (3..most + 3).map(DestinationNo).collect()
    });
    publish(&mut world);
    world.time = world.time.plus(Span::HOUR);

    let step = begin(&mut world, 9);
    world.run(Command::AdvanceBackfill(step));

    let expected = SkipCounts {
        erased: 1,
        expired: 1,
        private: 1,
        already_routed: 1,
        too_many_destinations: 1,
        ..SkipCounts::default()
    };
    let job = job(&world);
    assert_eq!(
        (job.state, job.taken, job.skipped),
        (JobState::Done, 1, Some(expected))
    );
}

#[test]
fn events_with_one_ordering_key_are_sent_in_order() {
    let mut world = world(FORMAT_V3);
    for _ in 0..2 {
        publish_with(&mut world, |event| {
            event.details.ordering_key = "order-17".to_owned()
        });
    }
    let step = begin(&mut world, 9);
    world.run(Command::AdvanceBackfill(step));
    assert_eq!(at_lake(&world, 1).1, DeliveryState::Scheduled { due: NEVER });

    let (first, _) = at_lake(&world, 0);
    attempt(&mut world, first, Outcome::Delivered, Verdict::Settle);

    assert_eq!(
        at_lake(&world, 1).1,
        DeliveryState::Scheduled { due: world.clock() }
    );
}

#[test]
fn a_deletion_that_was_proposed_before_a_backfill_keeps_the_payload() {
    let mut world = world(FORMAT_V3);
    let key = publish(&mut world);
    attempt(&mut world, key, Outcome::Delivered, Verdict::Settle);
    let later = world.time.plus(Span(31 * Span::DAY.0));
    let keeper = upkeep::keepers(&world.store).unwrap().remove(0);
    let stale = upkeep::events::over(&world.store, &keeper, later)
        .unwrap()
        .unwrap();
    let step = begin(&mut world, 9);
    world.run(Command::AdvanceBackfill(step));

    world.time = later;
    world.run(Command::DropEvents(stale));
    run_upkeep(&mut world);

    assert_eq!(event(&world, 0).unwrap().stripped, None);
    let (owed, _) = at_lake(&world, 0);
    attempt(&mut world, owed, Outcome::Delivered, Verdict::Settle);
    run_upkeep(&mut world);
    assert_eq!(event(&world, 0), None);
}

#[test]
fn a_retained_event_is_skipped_even_if_the_retention_is_extended() {
    let mut world = world(FORMAT_V3);
    publish(&mut world);
    world.time = world.time.plus(Span(31 * Span::DAY.0));
    run_upkeep(&mut world);
    keep_events(&mut world, 90);

    let step = begin(&mut world, 9);
    world.run(Command::AdvanceBackfill(step));

    let job = job(&world);
    assert_eq!((job.taken, job.skipped.unwrap().expired), (0, 1));
}
