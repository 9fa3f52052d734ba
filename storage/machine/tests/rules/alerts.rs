//! Tests a destination's health and its alerts through outages, pauses and passing time.

use pushrail_machine::command::{
    ClearFault, Command, DesiredState, DisableDestination, SetDestinationState, UpdateRoute,
};
use pushrail_machine::query::alerts::{Sweep, next_step};
use pushrail_machine::query::notices::NoticeDetails;
use pushrail_machine::query::upkeep::failing::find_destinations_to_disable;
use pushrail_machine::query::{config, health};
use pushrail_model::alert::Alert;
use pushrail_model::alert::AlertKind::{self, DeadLettersExpiring, Degraded, Disabling, Failing, Recovered};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::Destination;
use pushrail_model::format::{FORMAT_V3, FORMAT_V4};
use pushrail_model::health::{Health, HealthInputs, Reason};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{machine_in_format, publish, publish_with, record_attempt, tenant};
use crate::samples;
use crate::test_machine::TestMachine;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Lets time pass, and returns the alerts that a new leader then publishes.
pub(crate) fn alerts_after(machine: &mut TestMachine, seconds: u64) -> Vec<Alert> {
    machine.time = machine.time.plus(Span::from_secs(seconds));
    let mut alerts = Vec::new();
    for destination in Sweep::default().advance(&machine.store, machine.time).unwrap() {
        while let Some(step) = next_step(&machine.store, destination, machine.time).unwrap() {
            if let Some(NoticeDetails::Alert(alert)) = step.notice.map(|notice| notice.details) {
                alerts.push(alert);
            }
            machine.run(Command::RecordAlerts(step.command));
        }
    }
    alerts
}

/// Returns each alert's kind, and whether it sends an email.
fn reported_after(machine: &mut TestMachine, seconds: u64) -> Vec<(AlertKind, bool)> {
    let alerts = alerts_after(machine, seconds);
    alerts
        .iter()
        .map(|alert| (alert.kind, alert.sends_email))
        .collect()
}

fn hook(machine: &TestMachine) -> Destination {
    let found = config::destination(&machine.store, &tenant(machine), &"hook".parse().unwrap());
    found.unwrap().unwrap()
}

fn inputs(machine: &TestMachine) -> HealthInputs {
    let hook = hook(machine);
    health::read_inputs(
        &machine.store,
        hook.shard.partition(),
        tenant(machine).number,
        &hook,
        machine.time,
    )
    .unwrap()
}

fn deliver_one(machine: &mut TestMachine) {
    let key = publish(machine);
    record_attempt(machine, key, Outcome::Delivered, Verdict::Settle);
}

pub(crate) fn lose_one(machine: &mut TestMachine, cause: Cause) -> DeliveryKey {
    let key = publish(machine);
    lose(machine, key, cause);
    key
}

fn lose(machine: &mut TestMachine, key: DeliveryKey, cause: Cause) {
    let failed = samples::failed_outcome(FailureClass::Permanent, cause);
    record_attempt(machine, key, failed, Verdict::DeadLetter(DeathReason::Permanent));
}

fn retry_in_an_hour(machine: &mut TestMachine, key: DeliveryKey) {
    let verdict = Verdict::Retry {
        after: Span::HOUR,
        window: Span::from_secs(30 * DAY),
        retries_max: 100,
    };
    record_attempt(
        machine,
        key,
        samples::failed_outcome(FailureClass::Transient, Cause::Server),
        verdict,
    );
}

fn set_state(machine: &mut TestMachine, desired: DesiredState) {
    machine.run(Command::SetDestinationState(SetDestinationState {
        tenant: tenant(machine).id,
        destination: hook(machine).id,
        desired,
        request_id: String::new(),
        actor: None,
    }));
}

pub(crate) fn passed_test(machine: &TestMachine) -> Command {
    let hook = hook(machine);
    Command::ClearFault(ClearFault {
        partition: hook.shard.partition(),
        tenant: tenant(machine).number,
        destination: hook.number,
        version: hook.version,
    })
}

#[test]
fn only_failures_degrade_at_once_but_are_reported_later() {
    let mut machine = machine_in_format(FORMAT_V4);

    lose_one(&mut machine, Cause::Rejected);

    assert_eq!(inputs(&machine).evaluate(), (Health::Degraded, Reason::Failures));
    assert_eq!(reported_after(&mut machine, 4 * MINUTE), []);
    assert_eq!(reported_after(&mut machine, 2 * MINUTE), [(Degraded, true)]);
    assert_eq!(reported_after(&mut machine, DAY), []);
    deliver_one(&mut machine);
    assert_eq!(reported_after(&mut machine, 1), [(Recovered, true)]);
}

#[test]
fn long_pause_and_expired_events_degrade_without_email() {
    let mut machine = machine_in_format(FORMAT_V4);
    set_state(&mut machine, DesiredState::Paused);
    assert_eq!(reported_after(&mut machine, DAY), []);

    let key = publish(&mut machine);

    assert_eq!(reported_after(&mut machine, 59 * MINUTE), []);
    assert_eq!(reported_after(&mut machine, 2 * MINUTE), [(Degraded, false)]);
    assert_eq!(inputs(&machine).evaluate().1, Reason::Paused);
    set_state(&mut machine, DesiredState::Active);
    lose(&mut machine, key, Cause::Expired);
    assert_eq!(reported_after(&mut machine, DAY), []);
    assert_eq!(inputs(&machine).evaluate().1, Reason::Expired);
    deliver_one(&mut machine);
    assert_eq!(reported_after(&mut machine, 1), [(Recovered, false)]);
}

#[test]
fn waits_are_found_among_events_scheduled_for_later() {
    let mut machine = machine_in_format(FORMAT_V4);
    for delay in [30 * MINUTE, 20 * DAY] {
        let at = machine.time.plus(Span::from_secs(delay));
        for key in 0..20 {
            publish_with(&mut machine, |event| {
                event.details.deliver_at = Some(at);
                event.details.ordering_key = format!("{delay}/{key}");
            });
        }
    }
    assert_eq!(reported_after(&mut machine, 6 * MINUTE), []);

    let key = publish(&mut machine);
    retry_in_an_hour(&mut machine, key);
    deliver_one(&mut machine);
    assert_eq!(reported_after(&mut machine, 4 * MINUTE), []);
    assert_eq!(reported_after(&mut machine, 2 * MINUTE), [(Degraded, false)]);
    assert_eq!(inputs(&machine).evaluate().1, Reason::Retrying);

    let stalled = format!("{}/3", 20 * DAY);
    publish_with(&mut machine, |event| {
        event.details.ordering_key.clone_from(&stalled)
    });
    assert_eq!(inputs(&machine).stalled_key, None);
    assert_eq!(reported_after(&mut machine, 6 * MINUTE), []);
    assert_eq!(inputs(&machine).evaluate().1, Reason::Ordering);
    assert_eq!(inputs(&machine).stalled_key, Some(stalled));

    set_state(&mut machine, DesiredState::Paused);
    assert_eq!(reported_after(&mut machine, 1), [], "a pause is not a recovery");

    set_state(&mut machine, DesiredState::Active);
    lose_one(&mut machine, Cause::Server);
    assert_eq!(reported_after(&mut machine, HOUR), [(Degraded, true)]);
    assert_eq!(reported_after(&mut machine, HOUR), []);
}

#[test]
fn time_behind_earlier_event_counts_as_waiting() {
    let mut machine = machine_in_format(FORMAT_V4);
    let [first, second] =
        [(); 2].map(|()| publish_with(&mut machine, |event| event.details.ordering_key = "a".into()));
    machine.time = machine.time.plus(Span::HOUR);

    record_attempt(&mut machine, first, Outcome::Delivered, Verdict::Settle);
    assert_eq!(inputs(&machine).evaluate().0, Health::Degraded);
    retry_in_an_hour(&mut machine, second);
    deliver_one(&mut machine);

    assert_eq!(inputs(&machine).evaluate(), (Health::Degraded, Reason::Retrying));
}

#[test]
fn high_failure_rate_is_reported_once() {
    let mut machine = machine_in_format(FORMAT_V4);
    let mut reported = Vec::new();

    for attempt in 0..40 {
        if attempt % 5 == 0 {
            deliver_one(&mut machine);
        } else {
            lose_one(&mut machine, Cause::Server);
        }
        reported.extend(reported_after(&mut machine, 1));
    }

    assert_eq!(reported, [(Failing, true)]);
    machine.run(passed_test(&machine));
    assert_eq!(inputs(&machine).evaluate().0, Health::Healthy);
}

#[test]
fn flapping_is_damped_and_ends_on_true_state() {
    let story = [
        (Failing, true),
        (Recovered, true),
        (Failing, true),
        (Recovered, true),
    ];
    for (changes, during, in_the_end) in [(1, 1, 1), (4, 2, 2), (5, 2, 3), (61, 3, 3), (62, 3, 4)] {
        let mut machine = machine_in_format(FORMAT_V4);
        let mut reported = Vec::new();

        for change in 0..changes {
            if change % 2 == 0 {
                lose_one(&mut machine, Cause::Missing);
            } else {
                deliver_one(&mut machine);
            }
            reported.extend(reported_after(&mut machine, MINUTE));
        }

        assert_eq!(reported, story[..during]);
        reported.extend((0..60).flat_map(|_| reported_after(&mut machine, MINUTE)));
        assert_eq!(reported, story[..in_the_end]);
    }
}

#[test]
fn new_leader_publishes_raised_alert_once() {
    let mut machine = machine_in_format(FORMAT_V4);
    let key = lose_one(&mut machine, Cause::Auth);
    let step = next_step(
        &machine.store,
        (key.partition, key.tenant, key.destination),
        machine.time,
    );
    let raise = Command::RecordAlerts(step.unwrap().unwrap().command);

    machine.run(raise.clone());
    deliver_one(&mut machine);

    assert_eq!(
        reported_after(&mut machine, DAY),
        [(Failing, true), (Recovered, true)]
    );
    machine.run(raise);
    assert_eq!(reported_after(&mut machine, 1), []);
}

#[test]
fn warns_a_day_before_disabling_unless_failures_have_gaps() {
    for (hours_apart, is_disabled) in [(6, true), (50, false)] {
        let mut machine = machine_in_format(FORMAT_V4);
        let key = publish(&mut machine);
        let mut alerts = Vec::new();

        for hour in 0..121 {
            if hour % hours_apart == 0 {
                retry_in_an_hour(&mut machine, key);
            }
            alerts.extend(alerts_after(&mut machine, HOUR));
        }

        alerts.retain(|alert| alert.kind == Disabling);
        let disabled = find_destinations_to_disable(&machine.store, machine.time).unwrap();
        assert_eq!([alerts.len(), disabled.len()], [usize::from(is_disabled); 2]);
        for (alert, disabled) in alerts.iter().zip(disabled) {
            let deadline = disabled.since.plus(disabled.after);
            assert_eq!(alert.deadline, Some(deadline));
            assert!(deadline.since(alert.at) >= Span::from_secs(23 * HOUR));
            machine.run(Command::DisableDestination(DisableDestination {
                partition: key.partition,
                tenant: key.tenant,
                destination: key.destination,
                failing_since: disabled.since,
                reason: "it kept failing".to_owned(),
                actor: None,
            }));
            assert_eq!(reported_after(&mut machine, 1), [(AlertKind::Disabled, true)]);
            assert_eq!(reported_after(&mut machine, HOUR), []);
        }
    }
}

#[test]
fn warns_before_dead_letters_expire_but_not_about_notices() {
    let mut machine = machine_in_format(FORMAT_V4);
    let start = machine.time;
    let mut warnings = Vec::new();

    for day in 0..30 {
        if [0, 1, 2, 7].contains(&day) {
            lose_one(&mut machine, Cause::Rejected);
        } else if day == 14 {
            let key = publish(&mut machine);
            let failed = samples::failed_outcome(FailureClass::Permanent, Cause::Rejected);
            let verdict = Verdict::DeadLetter(DeathReason::Permanent);
            let mut attempt = samples::attempt(&machine.store, key, machine.time, failed, verdict);
            attempt.event_type = "pushrail.dead_letter.expiring".parse().ok();
            machine.run(samples::record_attempts(vec![attempt]));
        }
        warnings.extend(alerts_after(&mut machine, DAY + 1));
    }

    warnings.retain(|alert| alert.kind == DeadLettersExpiring);
    let days = warnings
        .iter()
        .map(|alert| [alert.at, alert.deadline.unwrap()].map(|at| at.day() - start.day()));
    assert_eq!(days.collect::<Vec<_>>(), [[11, 14], [18, 21]]);
}

#[test]
fn test_event_clears_fault_of_tested_version() {
    let mut machine = machine_in_format(FORMAT_V4);
    lose_one(&mut machine, Cause::Auth);
    let outdated = passed_test(&machine);
    set_state(&mut machine, DesiredState::Paused);

    machine.run(outdated);
    assert_eq!(inputs(&machine).evaluate().0, Health::Failing);

    machine.run(passed_test(&machine));
    assert_eq!(inputs(&machine).evaluate().0, Health::Healthy);
    assert_eq!(inputs(&machine).latest.delivered, None);
}

#[test]
fn changed_filter_clears_only_script_failures_from_format_v4() {
    let set_filter = |machine: &mut TestMachine, filter: &str| {
        let route = config::routes(&machine.store, &tenant(machine))
            .unwrap()
            .remove(0);
        machine.run(Command::UpdateRoute(UpdateRoute {
            tenant: tenant(machine).id,
            id: route.id,
            patterns: route.patterns,
            disabled: false,
            filter: filter.to_owned(),
            destination: route.destination_id,
            version: route.version,
            request_id: String::new(),
            content_hash: 0,
            actor: None,
        }));
    };
    for (format, cause, expected) in [
        (FORMAT_V4, Cause::Script, Health::Healthy),
        (FORMAT_V4, Cause::Server, Health::Degraded),
        (FORMAT_V3, Cause::Script, Health::Degraded),
    ] {
        let mut machine = machine_in_format(format);
        set_filter(&mut machine, "data.a.b");
        lose_one(&mut machine, cause);
        if expected == Health::Healthy {
            machine.run(passed_test(&machine));
        }
        assert_eq!(inputs(&machine).evaluate().0, Health::Degraded);

        set_filter(&mut machine, "data.a?.b");

        assert_eq!(inputs(&machine).evaluate().0, expected);
    }
}
