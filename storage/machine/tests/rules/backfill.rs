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

use crate::health::{machine_in_format, publish, record_attempt, tenant};
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

/// Returns a command that starts a job with outcome tracking. If the job is a backfill, it covers all events.
pub(crate) fn start_job_command(tenant: &str, kind: JobKind, destination: &str) -> StartJob {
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
        legacy_actor: String::new(),
        request_id: String::new(),
        actor: None,
        window: (kind == JobKind::Backfill).then_some(all),
        rate: 0,
        total: None,
        retransform: false,
        refilter: false,
        follow: true,
        private_skipped: 0,
        event_type: None,
    }
}

/// Returns a step that selects the job's next `limit` events without checking whether they can be backfilled. This
/// leaves the check to `apply`.
pub(crate) fn next_step_command(
    machine: &TestMachine,
    tenant: &Tenant,
    job: &Job,
    limit: usize,
) -> AdvanceBackfill {
    let range = (job.cursor.seq, job.window.unwrap().end);
    let found = backfill::read_candidates(
        &machine.store,
        tenant,
        job.destination,
        range,
        limit,
        machine.time,
    )
    .unwrap();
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
pub(crate) fn newest_job(machine: &TestMachine) -> Job {
    let tenant = tenant(machine);
    let jobs = query::jobs::list(&machine.store, Partition::for_tenant(&tenant.id), tenant.number);
    jobs.unwrap().remove(0)
}

/// Creates the destination `lake` and starts its backfill. Returns the step for its first `limit` events.
pub(crate) fn start_backfill(machine: &mut TestMachine, limit: usize) -> AdvanceBackfill {
    machine.run(samples::destination("acme", "lake", "r4"));
    machine.run(Command::StartJob(start_job_command(
        "acme",
        JobKind::Backfill,
        "lake",
    )));
    next_step_command(machine, &tenant(machine), &newest_job(machine), limit)
}

fn publish_with(machine: &mut TestMachine, change: impl FnOnce(&mut NewEvent)) {
    let tenant = tenant(machine);
    let mut event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    change(&mut event);
    machine.run(samples::accept_events(&tenant, vec![event]));
}

fn event(machine: &TestMachine, number: usize) -> Option<Event> {
    let (tenant, id) = machine.events[number];
    query::event::event(&machine.store, tenant, id).unwrap()
}

fn backfilled_delivery(machine: &TestMachine, number: usize) -> (DeliveryKey, DeliveryState) {
    let (tenant, id) = machine.events[number];
    let key = DeliveryKey {
        partition: id.partition,
        tenant,
        destination: newest_job(machine).destination,
        seq: id.seq,
    };
    (
        key,
        query::delivery::delivery(&machine.store, &key)
            .unwrap()
            .unwrap()
            .state,
    )
}

fn set_event_retention(machine: &mut TestMachine, days: u64) {
    let tenant = tenant(machine);
    machine.run(Command::UpdateTenant(UpdateTenant {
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
fn repeated_step_appends_destination_once() {
    let mut machine = machine_in_format(FORMAT_V3);
    let first = publish(&mut machine);
    publish(&mut machine);
    let mut step = start_backfill(&mut machine, 1);
    step.events[0].filter_error = Some("it failed".to_owned());

    machine.run(Command::AdvanceBackfill(step.clone()));
    machine.run(Command::AdvanceBackfill(step));

    let job = newest_job(&machine);
    let new = event(&machine, 0).unwrap().new;
    assert_eq!(new.destinations, [first.destination, job.destination]);
    assert_eq!(new.filter_error(job.destination), Some("it failed"));
    assert_eq!((job.state, job.taken, job.passed), (JobState::Running, 1, 0));
}

#[test]
fn backfilled_event_leaves_unrouted_index() {
    let mut machine = machine_in_format(FORMAT_V3);
    publish_with(&mut machine, |event| {
        event.destinations.clear();
        event.decisions.clear();
    });
    let step = start_backfill(&mut machine, 9);

    machine.run(Command::AdvanceBackfill(step));

    assert_eq!(newest_job(&machine).taken, 1);
    assert_eq!(invariants::check(&machine.store), Ok(()));
}

#[test]
fn backfill_and_recovery_require_format_v3() {
    let format = |kind, follow| {
        let command = StartJob {
            follow,
            ..start_job_command("acme", kind, "hook")
        };
        Command::StartJob(command).required_format()
    };

    assert_eq!(format(JobKind::Backfill, false), FORMAT_V3);
    assert_eq!(format(JobKind::Recover, false), FORMAT_V3);
    assert_eq!(format(JobKind::Replay, true), FORMAT_V3);
    assert!(format(JobKind::Replay, false) < FORMAT_V3);
}

#[test]
fn step_is_ignored_after_route_change() {
    let mut machine = machine_in_format(FORMAT_V3);
    publish(&mut machine);
    let step = start_backfill(&mut machine, 9);
    let before = newest_job(&machine);

    machine.run(samples::route("acme", "more", "user.*", "lake", "r5"));
    machine.run(Command::AdvanceBackfill(step));

    assert_eq!(newest_job(&machine), before);
}

#[test]
fn unsendable_events_are_skipped_and_counted() {
    let mut machine = machine_in_format(FORMAT_V3);
    publish(&mut machine);
    machine.run(Command::ExpungeTenant(ExpungeTenant {
        tenant: tenant(&machine).id,
        request_id: "erase".to_owned(),
        actor: Actor::default(),
    }));
    machine.time = machine.time.plus(Span::HOUR);
    let soon = machine.time.plus(Span(1));
    publish_with(&mut machine, |event| event.details.expires_at = Some(soon));
    publish_with(&mut machine, |event| event.payload.encoding = Encoding::Age);
    machine.run(samples::destination("acme", "lake", "r4"));
    publish_with(&mut machine, |event| event.destinations.push(DestinationNo(2)));
    let most = u32::try_from(limits::EVENT_DESTINATIONS_MAX).unwrap();
    let others = (0..most).map(|number| samples::destination("acme", &format!("other-{number}"), "r5"));
    let batch = machine.batch(others.collect());
    machine.apply(vec![batch]);
    publish_with(&mut machine, |event| {
        event.destinations = (3..most + 3).map(DestinationNo).collect()
    });
    publish(&mut machine);
    machine.time = machine.time.plus(Span::HOUR);

    let step = start_backfill(&mut machine, 9);
    machine.run(Command::AdvanceBackfill(step));

    let expected = SkipCounts {
        erased: 1,
        expired: 1,
        private: 1,
        already_routed: 1,
        too_many_destinations: 1,
        ..SkipCounts::default()
    };
    let job = newest_job(&machine);
    assert_eq!(
        (job.state, job.taken, job.skipped),
        (JobState::Done, 1, Some(expected))
    );
}

#[test]
fn backfill_preserves_ordering_key_order() {
    let mut machine = machine_in_format(FORMAT_V3);
    for _ in 0..2 {
        publish_with(&mut machine, |event| {
            event.details.ordering_key = "order-17".to_owned()
        });
    }
    let step = start_backfill(&mut machine, 9);
    machine.run(Command::AdvanceBackfill(step));
    assert_eq!(
        backfilled_delivery(&machine, 1).1,
        DeliveryState::Scheduled { due: NEVER }
    );

    let (first, _) = backfilled_delivery(&machine, 0);
    record_attempt(&mut machine, first, Outcome::Delivered, Verdict::Settle);

    assert_eq!(
        backfilled_delivery(&machine, 1).1,
        DeliveryState::Scheduled { due: machine.clock() }
    );
}

#[test]
fn stale_deletion_keeps_backfilled_payload() {
    let mut machine = machine_in_format(FORMAT_V3);
    let key = publish(&mut machine);
    record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);
    let later = machine.time.plus(Span(31 * Span::DAY.0));
    let tenant_retention = upkeep::tenant_retentions(&machine.store).unwrap().remove(0);
    let stale = upkeep::events::ExpiredEventSearch::new(later)
        .next_step(&machine.store, &tenant_retention)
        .unwrap()
        .map(|step| step.command)
        .unwrap();
    let step = start_backfill(&mut machine, 9);
    machine.run(Command::AdvanceBackfill(step));

    machine.time = later;
    machine.run(Command::DropEvents(stale));
    run_upkeep(&mut machine);

    assert_eq!(event(&machine, 0).unwrap().stripped, None);
    let (pending, _) = backfilled_delivery(&machine, 0);
    record_attempt(&mut machine, pending, Outcome::Delivered, Verdict::Settle);
    run_upkeep(&mut machine);
    assert_eq!(event(&machine, 0), None);
}

#[test]
fn skips_retained_event_after_retention_grows() {
    let mut machine = machine_in_format(FORMAT_V3);
    publish(&mut machine);
    machine.time = machine.time.plus(Span(31 * Span::DAY.0));
    run_upkeep(&mut machine);
    set_event_retention(&mut machine, 90);

    let step = start_backfill(&mut machine, 9);
    machine.run(Command::AdvanceBackfill(step));

    let job = newest_job(&machine);
    assert_eq!((job.taken, job.skipped.unwrap().expired), (0, 1));
}
