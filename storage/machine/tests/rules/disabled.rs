//! Tests the disabling of destinations that fail for days, and what happens to their waiting deliveries.

use pushrail_machine::command::{
    Command, DesiredState, DisableDestination, MoveKind, RaiseFormat, SetDestinationState,
};
use pushrail_machine::query::upkeep::{failing, held, tenant_retentions};
use pushrail_machine::query::{self, quota};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::format::{FORMAT_V3, FORMAT_V4};
use pushrail_model::ids::NodeId;
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{machine_in_format, publish, record_attempt, tenant};
use crate::samples;
use crate::test_machine::TestMachine;

fn record_failure(machine: &mut TestMachine, key: DeliveryKey) {
    let failed = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    let retry = Verdict::Retry {
        after: Span::HOUR,
        window: Span(100 * Span::DAY.0),
        retries_max: 100,
    };
    record_attempt(machine, key, failed, retry);
}

fn hook_destination(machine: &TestMachine) -> Destination {
    let hook = query::config::destination(&machine.store, &tenant(machine), &"hook".parse().unwrap());
    hook.unwrap().unwrap()
}

/// Returns a test state whose destination has failed every six hours for `days` days.
fn machine_failing_for_days(days: u64) -> (TestMachine, DeliveryKey) {
    let mut machine = machine_in_format(pushrail_model::format::FORMAT_V2);
    let key = publish(&mut machine);
    for _ in 0..days * 4 {
        record_failure(&mut machine, key);
        machine.time = machine.time.plus(Span(6 * Span::HOUR.0));
    }
    // Advance the clock, so that the next entry has a distinct time.
    machine.time = machine.time.plus(Span::from_secs(1));
    (machine, key)
}

fn disable(machine: &mut TestMachine) {
    let found = failing::find_destinations_to_disable(&machine.store, machine.time).unwrap();
    assert_eq!(found.len(), 1);
    let command = DisableDestination {
        partition: found[0].partition,
        tenant: found[0].tenant,
        destination: found[0].destination,
        failing_since: found[0].since,
        reason: "nothing arrived".to_owned(),
        actor: None,
    };
    machine.run(samples::with_actor(
        Command::DisableDestination(command),
        "pushrail",
    ));
}

#[test]
fn disables_destination_after_days_of_failure() {
    let (four, _) = machine_failing_for_days(4);
    let (mut five, _) = machine_failing_for_days(5);

    assert_eq!(
        failing::find_destinations_to_disable(&four.store, four.time).unwrap(),
        []
    );
    disable(&mut five);

    let state = hook_destination(&five).state;
    assert!(
        matches!(&state, DestinationState::Disabled { why: reason } if reason == "nothing arrived"),
        "{state:?}"
    );
    assert_eq!(
        quota::count_scheduled_deliveries(&five.store, &tenant(&five)).unwrap(),
        0
    );
}

#[test]
fn resume_restarts_disable_timer() {
    let (mut machine, key) = machine_failing_for_days(5);
    disable(&mut machine);
    machine.run(Command::SetDestinationState(SetDestinationState {
        tenant: "acme".parse().unwrap(),
        destination: "hook".parse().unwrap(),
        desired: DesiredState::Active,
        request_id: "r9".to_owned(),
        actor: None,
    }));
    record_failure(&mut machine, key);
    machine.time = machine.time.plus(Span::HOUR);

    let found = failing::find_destinations_to_disable(&machine.store, machine.time).unwrap();

    assert_eq!(found, []);
    assert_eq!(
        quota::count_scheduled_deliveries(&machine.store, &tenant(&machine)).unwrap(),
        1
    );
}

#[test]
fn separate_outages_do_not_disable_destination() {
    let (mut machine, key) = machine_failing_for_days(3);
    machine.time = machine.time.plus(Span(30 * Span::DAY.0));
    record_failure(&mut machine, key);

    assert_eq!(
        failing::find_destinations_to_disable(&machine.store, machine.time).unwrap(),
        []
    );
}

#[test]
fn held_deliveries_dead_letter_after_retention() {
    assert_eq!(expire_held_delivery(FORMAT_V3), (Cause::Expired, 21));
    assert_eq!(expire_held_delivery(FORMAT_V4), (Cause::Server, 20));
}

/// Returns the dead letter's cause and number of attempts.
fn expire_held_delivery(format: u32) -> (Cause, u32) {
    let (mut machine, key) = machine_failing_for_days(5);
    machine.run(Command::RaiseFormat(RaiseFormat { format }));
    let shard = hook_destination(&machine).shard;
    machine.run(samples::shard_move(shard, 0, 1, MoveKind::Give));
    disable(&mut machine);
    let find_expired = |machine: &TestMachine| {
        let retentions = tenant_retentions(&machine.store).unwrap();
        let disabled = held::list_disabled_destinations(&machine.store).unwrap()[0];
        let command = held::plan_held_delivery_dead_letters(
            &machine.store,
            &retentions,
            disabled,
            machine.time,
            NodeId(1),
        );
        Vec::from_iter(command.unwrap())
    };
    machine.time = machine.time.plus(Span(limits::DEAD_LETTER_RETENTION.0 - 1));
    assert_eq!(find_expired(&machine), []);

    machine.time = machine.time.plus(Span::HOUR);
    for command in find_expired(&machine) {
        machine.run(Command::RecordAttempts(command));
    }

    let delivery = query::delivery::delivery(&machine.store, &key).unwrap().unwrap();
    let dead = DeliveryState::Dead {
        at: machine.time,
        reason: DeathReason::WindowExhausted,
    };
    assert_eq!(delivery.state, dead);
    assert_eq!(find_expired(&machine), []);
    let letter = query::dead_letters::for_delivery(&machine.store, &key)
        .unwrap()
        .unwrap();
    (letter.cause, letter.attempts_made)
}
