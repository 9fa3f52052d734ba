//! Tests replays that run the filters again, and the settings that are kept for recorded attempts.

use pushrail_machine::command::{Command, RemoveDestination, RemoveTenant, StartReplay, UpdateDestination};
use pushrail_machine::{invariants, query};
use pushrail_model::attempt::RequestProvenance;
use pushrail_model::delivery::{DeliveryKey, FilteringState};
use pushrail_model::destination::DestinationSpec;
use pushrail_model::format::{FORMAT_V2, FORMAT_V3};
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::replay::{ReplayOutcome, ReplayScope};
use pushrail_model::response::Response;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{machine_in_format, publish, record_attempt, tenant};
use crate::samples;
use crate::test_machine::TestMachine;

const DEAD: Verdict = Verdict::DeadLetter(DeathReason::Permanent);
const RETRY: Verdict = Verdict::Retry {
    after: Span::from_secs(60),
    window: Span::DAY,
    retries_max: 10,
};

fn record_failure(machine: &mut TestMachine, key: DeliveryKey, verdict: Verdict) {
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Script);
    record_attempt(machine, key, outcome, verdict);
}

fn replay(machine: &mut TestMachine, key: DeliveryKey, scope: ReplayScope, refilter: bool) -> ReplayOutcome {
    let command = Command::StartReplay(StartReplay {
        tenant: tenant(machine).id,
        request_id: String::new(),
        deliveries: vec![key],
        content_hash: 0,
        actor: None,
        by_destination: true,
        scope,
        retransform: false,
        refilter,
        working_key: None,
    });
    assert_eq!(command.required_format() == FORMAT_V3, refilter);
    let Response::Replay(responses) = machine.run(command) else {
        panic!("the replay was rejected")
    };
    responses[0]
}

fn filtering_state(machine: &TestMachine, key: DeliveryKey) -> FilteringState {
    let delivery = query::delivery::delivery(&machine.store, &key);
    delivery.unwrap().unwrap().filtering
}

/// Changes the settings of the destination `hook`, and returns its new version.
fn update_settings(machine: &mut TestMachine, settings: &'static str) -> u64 {
    let tenant = tenant(machine);
    let hook = query::config::destination(&machine.store, &tenant, &"hook".parse().unwrap());
    let hook = hook.unwrap().unwrap();
    machine.run(Command::UpdateDestination(UpdateDestination {
        tenant: tenant.id,
        id: hook.id,
        spec: DestinationSpec {
            settings: settings.into(),
            ..hook.spec
        },
        version: hook.version,
        request_id: format!("update-{}", hook.version),
        content_hash: 0,
        actor: None,
    }));
    hook.version + 1
}

#[test]
fn excluded_delivery_replays_only_with_refilter() {
    let mut machine = machine_in_format(FORMAT_V3);
    let key = publish(&mut machine);
    record_failure(&mut machine, key, DEAD);
    replay(&mut machine, key, ReplayScope::DeadLetters, true);

    record_failure(&mut machine, key, Verdict::Exclude);

    assert_eq!(
        replay(&mut machine, key, ReplayScope::Ended, false),
        ReplayOutcome::Excluded
    );
    assert_eq!(
        replay(&mut machine, key, ReplayScope::Ended, true),
        ReplayOutcome::Started
    );
    assert_eq!(filtering_state(&machine, key), FilteringState::Pending);
}

#[test]
fn refilter_stays_pending_until_sent_or_reset() {
    let mut machine = machine_in_format(FORMAT_V3);
    let key = publish(&mut machine);
    record_failure(&mut machine, key, DEAD);
    replay(&mut machine, key, ReplayScope::DeadLetters, true);

    record_failure(&mut machine, key, RETRY);
    assert_eq!(
        replay(&mut machine, key, ReplayScope::Waiting, false),
        ReplayOutcome::Started
    );
    assert_eq!(filtering_state(&machine, key), FilteringState::Pending);

    record_failure(&mut machine, key, DEAD);
    replay(&mut machine, key, ReplayScope::DeadLetters, false);
    assert_eq!(filtering_state(&machine, key), FilteringState::AsPublished);

    record_failure(&mut machine, key, DEAD);
    replay(&mut machine, key, ReplayScope::DeadLetters, true);
    let outcome = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    let mut sent = samples::attempt(&machine.store, key, machine.time, outcome, RETRY);
    sent.sent = Some(RequestProvenance::default());
    machine.run(samples::record_attempts(vec![sent]));
    assert_eq!(filtering_state(&machine, key), FilteringState::AsPublished);
}

#[test]
fn format_v3_keeps_settings_of_each_version() {
    for (format, expected) in [
        (FORMAT_V2, ["c", "c", "c", "c"]),
        (FORMAT_V3, ["a", "a", "b", "c"]),
    ] {
        let mut machine = machine_in_format(format);
        let key = publish(&mut machine);

        let versions = ["a", "a", "b", "c"].map(|settings| update_settings(&mut machine, settings));

        let found = versions
            .map(|version| query::delivery::destination_settings_at_version(&machine.store, &key, version));
        assert_eq!(found.map(|found| found.unwrap().unwrap().1), expected);
    }
}

#[test]
fn previous_settings_are_deleted_with_tenant() {
    let mut machine = machine_in_format(FORMAT_V3);
    for settings in ["a", "b"] {
        update_settings(&mut machine, settings);
    }
    let id = tenant(&machine).id;
    machine.run(Command::RemoveDestination(RemoveDestination {
        tenant: id.clone(),
        id: "hook".parse().unwrap(),
        version: 0,
        request_id: "r4".to_owned(),
        actor: None,
    }));

    machine.run(Command::RemoveTenant(RemoveTenant {
        id: id.clone(),
        version: 0,
        request_id: "r5".to_owned(),
        actor: None,
    }));

    assert!(query::config::tenant(&machine.store, &id).unwrap().is_none());
    assert_eq!(invariants::check(&machine.store), Ok(()));
}

/// Returns a state with replaced settings, an attempt that records its destination's version, an excluded delivery,
/// and a delivery whose filters are pending.
pub(crate) fn machine_with_refiltered_replay() -> TestMachine {
    let mut machine = machine_in_format(FORMAT_V3);
    let [excluded, pending] = [publish(&mut machine), publish(&mut machine)];
    let destination_version = update_settings(&mut machine, "a");
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    let mut sent = samples::attempt(&machine.store, pending, machine.time, outcome, DEAD);
    sent.sent = Some(RequestProvenance {
        destination_version,
        url_changed: true,
        method_changed: false,
        headers_changed: true,
    });
    machine.run(samples::record_attempts(vec![sent]));
    record_failure(&mut machine, excluded, DEAD);
    for key in [excluded, pending] {
        replay(&mut machine, key, ReplayScope::DeadLetters, true);
    }
    record_failure(&mut machine, excluded, Verdict::Exclude);
    assert_eq!(filtering_state(&machine, excluded), FilteringState::Excluded);
    assert_eq!(filtering_state(&machine, pending), FilteringState::Pending);
    machine
}
