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
use crate::test_machine::TestMachine;

/// Returns a test state with eight dead letters, of which one was replayed, two were discarded and five remain.
pub(crate) fn machine_with_jobs() -> TestMachine {
    build_jobs_machine(|command| command)
}

/// Builds the same state as `machine_with_jobs`, but first passes each command that a user would issue through
/// `add_actor`, which may add an actor to it.
pub(super) fn build_jobs_machine(add_actor: impl Fn(Command) -> Command) -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "d1"));
    machine.run(samples::route("acme", "all", "**", "hook", "t1"));
    let acme = acme_tenant(&machine);
    let hook = query::config::destination(&machine.store, &acme, &"hook".parse().unwrap());
    let shard = hook.unwrap().unwrap().shard;
    machine.run(samples::shard_move(shard, 0, 1, MoveKind::Give));
    machine.run(Command::CountCauses(CountCauses {
        from: Bytes::new(),
        read_max: 1,
    }));
    let keys: Vec<DeliveryKey> = (0..8)
        .map(|number| create_dead_letter(&mut machine, number))
        .collect();
    machine.run(add_actor(Command::DiscardDeadLetters(DiscardDeadLetters {
        tenant: acme.id.clone(),
        legacy_actor: "ann".to_owned(),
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
    for (index, (kind, cause)) in jobs.into_iter().enumerate() {
        machine.run(add_actor(Command::StartJob(StartJob {
            tenant: acme.id.clone(),
            kind,
            destination: Some("hook".parse().unwrap()),
            cause,
            legacy_actor: "ann".to_owned(),
            request_id: format!("job-{index}"),
            actor: None,
            window: None,
            rate: 0,
            total: None,
            retransform: false,
            refilter: false,
            follow: false,
            private_skipped: 0,
            event_type: None,
        })));
    }
    for (job, taken_max) in [(1, 1), (2, 1), (4, 0)] {
        advance_job(&mut machine, job, taken_max);
    }
    machine.run(add_actor(Command::CancelJob(CancelJob {
        tenant: acme.id,
        job: JobNo(4),
        legacy_actor: "bob".to_owned(),
        request_id: String::new(),
        actor: None,
    })));
    machine
}

pub(super) fn acme_tenant(machine: &TestMachine) -> Tenant {
    query::config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap()
}

/// Publishes an event and makes its delivery a dead letter. The cause is `Auth` if `number` is even, and `Missing` if
/// it is odd.
pub(super) fn create_dead_letter(machine: &mut TestMachine, number: usize) -> DeliveryKey {
    let tenant = acme_tenant(machine);
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    machine.run(samples::accept_events(&tenant, vec![event]));
    let (number_of_tenant, id) = *machine.events.last().unwrap();
    let explained =
        query::event::load_with_delivery_history(&machine.store, number_of_tenant, id, usize::MAX).unwrap();
    let key = explained.unwrap().deliveries[0].key;
    let cause = [Cause::Auth, Cause::Missing][number % 2];
    let outcome = samples::failed_outcome(FailureClass::Permanent, cause);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let attempt = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
    machine.run(samples::record_attempts(vec![attempt]));
    machine.time = machine.time.plus(Span::from_secs(1));
    key
}

fn advance_job(machine: &mut TestMachine, job: u64, taken_max: u32) {
    let acme = acme_tenant(machine);
    let partition = Partition::for_tenant(&acme.id);
    let current = query::jobs::job(&machine.store, partition, acme.number, JobNo(job)).unwrap();
    machine.run(Command::AdvanceJob(AdvanceJob {
        partition,
        tenant: acme.number,
        job: JobNo(job),
        from: current.unwrap().cursor,
        taken_max,
        read_max: 3,
        skipped_range: None,
    }));
}
