//! Tests time-range replays: counting their deliveries per interval, and skipping deliveries that need no replay.

use pushrail_machine::command::{AdvanceJob, Command, RaiseFormat, StartJob};
use pushrail_machine::query;
use pushrail_machine::query::replays::{self, DeliveryCountsByState, ReplaySelection};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::{JobNo, TenantNo};
use pushrail_model::job::{JobKind, JobState};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::backfill::{newest_job, start_job_command};
use crate::samples;
use crate::test_machine::{START_TIME, TestMachine};

/// Returns a test state with one destination and `events` events. The last event's delivery is a dead letter, and all
/// other events are delivered.
fn machine_with_events(events: usize) -> (TestMachine, (Partition, TenantNo), Vec<DeliveryKey>) {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "d1"));
    machine.run(samples::route("acme", "all", "**", "hook", "t1"));
    let acme = query::config::tenant(&machine.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let event = samples::event(&machine.store, &acme, &"order.paid".parse().unwrap(), "x", None);
    for start in (0..events).step_by(256) {
        let count = (events - start).min(256);
        machine.run(samples::accept_events(&acme, vec![event.clone(); count]));
        machine.time = machine.time.plus(Span::from_secs(60));
    }
    let keys: Vec<DeliveryKey> = machine
        .events
        .iter()
        .map(|(tenant, id)| {
            query::event::find_delivery_keys(&machine.store, *tenant, *id)
                .unwrap()
                .unwrap()[0]
        })
        .collect();
    for chunk in keys.chunks(256) {
        let attempts = chunk.iter().map(|key| {
            let (outcome, verdict) = if Some(key) == keys.last() {
                (
                    samples::failed_outcome(FailureClass::Permanent, Cause::Auth),
                    Verdict::DeadLetter(DeathReason::Permanent),
                )
            } else {
                (Outcome::Delivered, Verdict::Settle)
            };
            samples::attempt(&machine.store, *key, machine.time, outcome, verdict)
        });
        let attempts = attempts.collect();
        machine.run(samples::record_attempts(attempts));
    }
    (machine, (Partition::for_tenant(&acme.id), acme.number), keys)
}

fn replay_selection(failed_only: bool) -> ReplaySelection {
    ReplaySelection {
        since: START_TIME,
        until: START_TIME.plus(Span::from_secs(240)),
        failed_only,
        include_cancelled: false,
        include_excluded: false,
        event_type: None,
    }
}

#[test]
fn resumed_count_matches_single_pass() {
    let (machine, tenant_key, _) = machine_with_events(600);
    let read = &machine.store;

    let whole =
        replays::count_deliveries(read, tenant_key, None, &replay_selection(true), 4, None, 1000).unwrap();
    let mut pieces = vec![DeliveryCountsByState::default(); 4];
    let mut calls = 0;
    let mut next = None;
    loop {
        let piece = replays::count_deliveries(
            read,
            tenant_key,
            None,
            &replay_selection(true),
            4,
            next.as_deref(),
            100,
        )
        .unwrap();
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

    let counts: Vec<DeliveryCountsByState> = whole.parts.iter().map(|part| part.counts).collect();
    let delivered: Vec<u64> = counts.iter().map(|counts| counts.delivered).collect();
    assert_eq!(delivered, [256, 256, 87, 0]);
    assert_eq!((counts[2].dead, counts[2].to_replay), (1, 1));
    assert_eq!(whole.parts[1].start, START_TIME.plus(Span::from_secs(60)));
    assert_eq!((pieces, calls), (counts, 6));
}

#[test]
fn one_step_skips_ahead_to_failed_delivery() {
    let (mut machine, tenant_key, keys) = machine_with_events(1300);
    let to_the_end = ReplaySelection {
        until: Timestamp::MAX,
        ..replay_selection(true)
    };
    let window = replays::resolve_window(&machine.store, tenant_key, &to_the_end).unwrap();
    machine.run(Command::StartJob(StartJob {
        tenant: "acme".parse().unwrap(),
        kind: JobKind::Replay,
        destination: Some("hook".parse().unwrap()),
        cause: None,
        legacy_actor: String::new(),
        request_id: "r".to_owned(),
        actor: None,
        window: Some(window),
        rate: 0,
        total: Some(1),
        retransform: false,
        refilter: false,
        follow: false,
        private_skipped: 0,
        event_type: None,
    }));
    let job = query::jobs::job(&machine.store, tenant_key.0, tenant_key.1, JobNo(1))
        .unwrap()
        .unwrap();

    let passed_by = replays::find_skipped_range(&machine.store, tenant_key, &job, 10_000).unwrap();
    let step = Command::AdvanceJob(AdvanceJob {
        partition: tenant_key.0,
        tenant: tenant_key.1,
        job: job.number,
        from: job.cursor,
        taken_max: 9,
        read_max: 9,
        skipped_range: passed_by,
    });
    let response = machine.run(step);

    assert_eq!(passed_by.unwrap().deliveries, 1299);
    let done = JobState::Done;
    assert_eq!(
        response,
        Response::Job {
            number: JobNo(1),
            state: done
        }
    );
    let job = query::jobs::job(&machine.store, tenant_key.0, tenant_key.1, JobNo(1))
        .unwrap()
        .unwrap();
    assert_eq!((job.taken, job.passed), (1, 1299));
    let dead = query::delivery::delivery(&machine.store, keys.last().unwrap());
    assert!(matches!(
        dead.unwrap().unwrap().state,
        DeliveryState::Scheduled { .. }
    ));
}

#[test]
fn looking_up_event_types_shortens_steps() {
    let (mut machine, tenant_key, _) = machine_with_events(300);
    machine.run(Command::RaiseFormat(RaiseFormat { format: FORMAT_V4 }));
    let window = replays::resolve_window(&machine.store, tenant_key, &replay_selection(false)).unwrap();
    let start = Command::StartJob(StartJob {
        window: Some(window),
        total: None,
        event_type: Some("user.*".parse().unwrap()),
        ..start_job_command("acme", JobKind::Replay, "hook")
    });
    assert_eq!(start.required_format(), FORMAT_V4);
    machine.run(start);
    let job = newest_job(&machine);

    let ahead = replays::find_skipped_range(&machine.store, tenant_key, &job, 1100).unwrap();
    machine.run(Command::AdvanceJob(AdvanceJob {
        partition: tenant_key.0,
        tenant: tenant_key.1,
        job: job.number,
        from: job.cursor,
        taken_max: 9,
        read_max: 40,
        skipped_range: ahead,
    }));

    let job = newest_job(&machine);
    assert_eq!(
        (job.state, job.taken, job.passed),
        (JobState::Running, 0, 275 + 10)
    );
}
