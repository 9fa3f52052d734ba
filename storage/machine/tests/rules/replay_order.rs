//! Tests that recoveries and replays send the events of an ordering key in the order of acceptance.

use pushrail_machine::command::{
    AdvanceJob, CancelJob, Command, DesiredState, RaiseFormat, SetJobState, StartJob, StartReplay,
};
use pushrail_machine::query;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::format::{FORMAT_V3, FORMAT_V4};
use pushrail_model::hint::{Hint, QueueKey};
use pushrail_model::ids::JobNo;
use pushrail_model::job::{JobKind, JobState};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::replay::ReplayScope;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::backfill::{newest_job, start_job_command};
use crate::ordering::{
    deliver, delivery_state, fail_permanently, is_blocked, machine_with_destination, publish,
};
use crate::samples;
use crate::test_machine::TestMachine;

const DEAD: Verdict = Verdict::DeadLetter(DeathReason::Permanent);
const RETRY: Verdict = Verdict::Retry {
    after: Span::HOUR,
    window: Span::DAY,
    retries_max: 10,
};

fn machine_in_format(format: u32, hold_behind_dead: bool) -> TestMachine {
    let mut machine = machine_with_destination(hold_behind_dead);
    machine.run(Command::RaiseFormat(RaiseFormat { format }));
    machine
}

/// Returns four events of one key: the first died after the second, and the fourth waits for the third's retry.
fn outage(format: u32) -> (TestMachine, Vec<DeliveryKey>) {
    let mut machine = machine_in_format(format, false);
    let mut keys = publish(&mut machine, &["a", "a"]);
    fail(&mut machine, &keys, DEAD);
    replay(&mut machine, &keys[..1]);
    fail(&mut machine, &keys[..1], DEAD);
    keys.extend(publish(&mut machine, &["a", "a"]));
    fail(&mut machine, &keys[2..3], RETRY);
    (machine, keys)
}

fn fail(machine: &mut TestMachine, keys: &[DeliveryKey], verdict: Verdict) {
    let failed = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    let attempts = keys
        .iter()
        .map(|key| samples::attempt(&machine.store, *key, machine.time, failed.clone(), verdict));
    let command = samples::record_attempts(attempts.collect());
    machine.run(command);
    machine.time = machine.time.plus(Span::from_secs(1));
}

fn replay(machine: &mut TestMachine, keys: &[DeliveryKey]) {
    machine.run(Command::StartReplay(StartReplay {
        tenant: "acme".parse().unwrap(),
        request_id: String::new(),
        deliveries: keys.to_vec(),
        content_hash: 0,
        actor: None,
        by_destination: true,
        scope: ReplayScope::Ended,
        retransform: false,
        refilter: false,
        working_key: None,
    }));
}

fn start(machine: &mut TestMachine, kind: JobKind) {
    machine.run(Command::StartJob(start_job_command("acme", kind, "hook")));
}

/// Returns a step of one delivery for each running job.
fn next_steps(machine: &TestMachine) -> Vec<Command> {
    let running = query::jobs::list_running(&machine.store, None, 8).unwrap();
    let steps = running.into_iter().map(|(partition, tenant, job)| AdvanceJob {
        partition,
        tenant,
        job: job.number,
        from: job.cursor,
        taken_max: 1,
        read_max: 1024,
        skipped_range: None,
    });
    steps.map(Command::AdvanceJob).collect()
}

/// Applies commands, and returns whether they make the owner read the queue again.
fn apply(machine: &mut TestMachine, commands: Vec<Command>) -> bool {
    let batch = machine.batch(commands);
    let hints = machine.apply(vec![batch]).hints;
    hints
        .iter()
        .any(|hint| matches!(hint, Hint::Due { only: None, .. }))
}

fn can_send(machine: &TestMachine, key: &DeliveryKey) -> bool {
    let delivery = query::delivery::delivery(&machine.store, key).unwrap().unwrap();
    matches!(delivery.state, DeliveryState::Scheduled { due } if due <= machine.clock())
        && query::jobs::holding_recovery(&machine.store, key, &delivery)
            .unwrap()
            .is_none()
}

/// Runs all jobs to their end, and delivers whatever can be sent before each step, latest first. Returns the events in
/// the order of arrival, numbered from 1.
fn arrivals(machine: &mut TestMachine, keys: &[DeliveryKey]) -> Vec<usize> {
    let mut arrived = Vec::new();
    loop {
        while let Some(index) = keys.iter().rposition(|key| can_send(machine, key)) {
            deliver(machine, &keys[index]);
            arrived.push(index + 1);
        }
        let steps = next_steps(machine);
        if steps.is_empty() {
            return arrived;
        }
        apply(machine, steps);
    }
}

#[test]
fn jobs_keep_order_from_format_4() {
    use JobKind::{Recover, Replay, Retry};
    let cases: [(u32, &[JobKind], &[usize]); 5] = [
        (FORMAT_V3, &[Recover], &[3, 4, 5, 2, 1]),
        (FORMAT_V4, &[Recover], &[1, 2, 3, 4, 5]),
        (FORMAT_V4, &[Replay], &[1, 2]),
        (FORMAT_V4, &[Replay, Recover], &[1, 2, 3, 4, 5]),
        (FORMAT_V4, &[Recover, Retry, Recover], &[1, 2, 3, 4, 5]),
    ];
    for (format, kinds, expected) in cases {
        let (mut machine, mut keys) = outage(format);

        kinds.iter().for_each(|kind| start(&mut machine, *kind));
        keys.extend(publish(&mut machine, &["a"]));

        assert_eq!(arrivals(&mut machine, &keys), expected, "{format} {kinds:?}");
    }
}

#[test]
fn recovery_orders_events_that_were_replayed_singly() {
    let (mut machine, keys) = outage(FORMAT_V4);
    replay(&mut machine, &keys[1..2]);

    start(&mut machine, JobKind::Recover);

    assert_eq!(arrivals(&mut machine, &keys), [1, 2, 3, 4]);
    assert_eq!(newest_job(&machine).outcome.unwrap().delivered, 4);
}

#[test]
fn batch_excludes_held_deliveries() {
    let (mut machine, keys) = outage(FORMAT_V4);
    let DeliveryKey {
        partition,
        tenant,
        destination,
        seq,
    } = keys[0];
    let row = query::config::destination_by_number(&machine.store, partition, tenant, destination);
    let queue = QueueKey {
        shard: row.unwrap().unwrap().shard,
        tenant,
        destination,
    };
    start(&mut machine, JobKind::Recover);
    while !can_send(&machine, &keys[0]) {
        machine.run(next_steps(&machine).remove(0));
    }
    let head = query::delivery::delivery(&machine.store, &keys[0])
        .unwrap()
        .unwrap();

    let batch =
        query::due::ordering_group_members(&machine.store, queue, head.order_group.unwrap(), None, 10);

    assert_eq!(batch.unwrap(), [seq]);
}

#[test]
fn hold_ends_when_recovery_stops_or_has_nothing_to_replay() {
    let pause = Command::SetJobState(SetJobState {
        tenant: "acme".parse().unwrap(),
        job: JobNo(1),
        desired: DesiredState::Paused,
        request_id: String::new(),
        actor: None,
    });
    let cancel = Command::CancelJob(CancelJob {
        tenant: "acme".parse().unwrap(),
        job: JobNo(1),
        legacy_actor: String::new(),
        request_id: String::new(),
        actor: None,
    });
    for stop in [Some(pause), Some(cancel), None] {
        let mut machine = machine_in_format(FORMAT_V4, false);
        let keys = publish(&mut machine, &["a", "a", "b", ""]);
        fail_permanently(&mut machine, &keys[0]);
        start(&mut machine, JobKind::Recover);
        machine.run(next_steps(&machine).remove(0));
        if stop.is_none() {
            deliver(&mut machine, &keys[0]);
        }
        assert_eq!(
            [1, 2, 3].map(|index| can_send(&machine, &keys[index])),
            [false, true, true]
        );

        let commands = stop.map_or_else(|| next_steps(&machine), |stop| vec![stop]);
        let wakes_owner = apply(&mut machine, commands);

        assert!(wakes_owner && can_send(&machine, &keys[1]));
    }
}

#[test]
fn recovery_holds_all_keys_until_it_has_sorted() {
    let mut machine = machine_in_format(FORMAT_V4, false);
    for _ in 0..limits::JOB_STEP_READ_MAX / 128 {
        let keys = publish(&mut machine, &[""; 128]);
        fail(&mut machine, &keys, DEAD);
    }
    let keys = publish(&mut machine, &["a", "a", "b", ""]);
    fail_permanently(&mut machine, &keys[0]);
    start(&mut machine, JobKind::Recover);
    assert_eq!(
        [1, 2, 3].map(|index| can_send(&machine, &keys[index])),
        [false, false, true]
    );

    let steps = next_steps(&machine);
    assert_eq!(steps[0].required_format(), FORMAT_V4);
    let wakes_owner = apply(&mut machine, steps);

    assert!(wakes_owner);
    assert_eq!(
        [1, 2, 3].map(|index| can_send(&machine, &keys[index])),
        [false, true, true]
    );
}

#[test]
fn result_of_displaced_head_makes_nothing_due() {
    for (failure, expected) in [(None, &[1, 3][..]), (Some(DEAD), &[1, 3]), (Some(RETRY), &[1])] {
        let mut machine = machine_in_format(FORMAT_V4, false);
        let keys = publish(&mut machine, &["a"; 3]);
        fail_permanently(&mut machine, &keys[0]);
        replay(&mut machine, &keys[..1]);

        match failure {
            Some(verdict) => fail(&mut machine, &keys[1..2], verdict),
            None => deliver(&mut machine, &keys[1]),
        }
        let due = machine.clock().plus(Span::HOUR);

        assert!(is_blocked(&machine, &keys[2]));
        assert_eq!(arrivals(&mut machine, &keys), expected);
        let is_retried = delivery_state(&machine, &keys[1]) == DeliveryState::Scheduled { due };
        assert_eq!(is_retried, failure == Some(RETRY));
    }
}

#[test]
fn replayed_events_go_before_blocking_dead_letter() {
    for by_job in [false, true] {
        let mut machine = machine_in_format(FORMAT_V4, true);
        let keys = publish(&mut machine, &["a"; 4]);
        deliver(&mut machine, &keys[0]);
        deliver(&mut machine, &keys[1]);
        fail_permanently(&mut machine, &keys[2]);

        if by_job {
            let all = start_job_command("acme", JobKind::Backfill, "hook");
            machine.run(Command::StartJob(StartJob {
                kind: JobKind::Replay,
                ..all
            }));
            while newest_job(&machine).state == JobState::Running {
                machine.run(next_steps(&machine).remove(0));
            }
        } else {
            replay(&mut machine, &[keys[1], keys[2], keys[0]]);
        }

        assert_eq!(arrivals(&mut machine, &keys), [1, 2, 3, 4]);
    }
}
