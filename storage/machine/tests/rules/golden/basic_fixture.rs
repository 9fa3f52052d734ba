//! Builds the main state for the golden tests, using only the basic commands.

use bytes::Bytes;

use pushrail_machine::command::{
    Command, DesiredState, InitCluster, MoveKind, SetDestinationState, StartReplay,
};
use pushrail_machine::query;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::retry::RetryDelays;
use pushrail_model::shard::ShardId;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;

/// Returns a test state with rows in the basic tables.
pub(crate) fn machine_with_basic_rows() -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(Command::InitCluster(InitCluster {
        cluster: 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef,
        hash_key: 77,
        format: 1,
    }));
    machine.run(samples::tenant("acme", "r1"));
    for (index, name) in ["hook", "bill", "lake"].into_iter().enumerate() {
        let mut command = samples::destination("acme", name, &format!("d{index}"));
        if let (Command::PutDestination(put), 1) = (&mut command, index) {
            put.spec.retry.waits = RetryDelays::Explicit(vec![Span::from_secs(1), Span::from_secs(60)]);
        }
        machine.run(command);
        machine.run(samples::route(
            "acme",
            name,
            "order.*",
            name,
            &format!("t{index}"),
        ));
    }
    machine.run(Command::SetDestinationState(SetDestinationState {
        tenant: "acme".parse().unwrap(),
        destination: "bill".parse().unwrap(),
        desired: DesiredState::Paused,
        request_id: "p1".to_owned(),
        actor: None,
    }));
    let hook = destination_shard(&machine, "hook");
    machine.run(samples::shard_move(hook, 0, 1, MoveKind::Give));
    machine.run(samples::shard_move(hook, 1, 2, MoveKind::Ask));
    machine.time = machine.time.plus(Span::from_secs(3));
    publish(&mut machine, "one", Some("k1"));
    publish(&mut machine, "two", None);
    publish(&mut machine, "three", None);
    fail_and_replay(&mut machine);
    machine
}

fn acme_tenant(machine: &TestMachine) -> Tenant {
    query::config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap()
}

fn destination_shard(machine: &TestMachine, name: &str) -> ShardId {
    let found = query::config::destination(&machine.store, &acme_tenant(machine), &name.parse().unwrap());
    found.unwrap().unwrap().shard
}

fn publish(machine: &mut TestMachine, body: &str, key: Option<&str>) {
    let tenant = acme_tenant(machine);
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), body, key);
    machine.run(samples::accept_events(&tenant, vec![event]));
}

/// Returns the delivery keys of the event at index `event` in `machine.events`.
fn delivery_keys(machine: &TestMachine, event: usize) -> Vec<DeliveryKey> {
    let (tenant, id) = machine.events[event];
    let explained = query::event::load_with_delivery_history(&machine.store, tenant, id, usize::MAX)
        .unwrap()
        .unwrap();
    explained
        .deliveries
        .into_iter()
        .map(|delivery| delivery.key)
        .collect()
}

fn fail_and_replay(machine: &mut TestMachine) {
    let retry = Verdict::Retry {
        after: Span::from_secs(5),
        window: Span::DAY,
        retries_max: 10,
    };
    let attempts = [
        (0, 0, Outcome::Delivered, Verdict::Settle),
        (
            0,
            1,
            samples::failed_outcome(FailureClass::Transient, Cause::Timeout),
            retry,
        ),
        (
            0,
            2,
            samples::failed_outcome(FailureClass::Permanent, Cause::Auth),
            Verdict::DeadLetter(DeathReason::Permanent),
        ),
        (
            1,
            2,
            samples::failed_outcome(FailureClass::Permanent, Cause::Missing),
            Verdict::DeadLetter(DeathReason::Permanent),
        ),
    ];
    for (event, index, outcome, verdict) in attempts {
        let key = delivery_keys(machine, event)[index];
        let mut attempt = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
        attempt.observed.status = Some(503);
        attempt.observed.detail = "upstream".to_owned();
        attempt.observed.excerpt = Bytes::from_static(b"try later");
        attempt.observed.excerpt_cut = true;
        attempt.observed.retry_after = Some(Span::from_secs(5));
        attempt.observed.remote = "127.0.0.1:9".to_owned();
        if let Outcome::Failed(failure) = &mut attempt.outcome {
            failure.slow_down = true;
            failure.disables = event == 1;
        }
        machine.run(samples::record_attempts(vec![attempt]));
    }
    let dead = delivery_keys(machine, 1)[2];
    machine.run(Command::StartReplay(StartReplay {
        tenant: "acme".parse().unwrap(),
        request_id: "again".to_owned(),
        deliveries: vec![dead, delivery_keys(machine, 0)[0]],
        content_hash: 0,
        actor: None,
        by_destination: false,
        scope: Default::default(),
        retransform: false,
        refilter: false,
        working_key: None,
    }));
}
