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

use crate::health::{attempt, publish, tenant, world};
use crate::samples;
use crate::world::World;

const DEAD: Verdict = Verdict::DeadLetter(DeathReason::Permanent);
const RETRY: Verdict = Verdict::Retry {
    after: Span::from_secs(60),
    window: Span::DAY,
    retries_max: 10,
};

fn fail(world: &mut World, key: DeliveryKey, verdict: Verdict) {
    let outcome = samples::failed(FailureClass::Permanent, Cause::Script);
    attempt(world, key, outcome, verdict);
}

fn replay(world: &mut World, key: DeliveryKey, of: ReplayScope, refilter: bool) -> ReplayOutcome {
    let command = Command::StartReplay(StartReplay {
        tenant: tenant(world).id,
        request_id: String::new(),
        deliveries: vec![key],
        content_hash: 0,
        actor: None,
        by_destination: true,
        of,
        retransform: false,
        refilter,
        working_key: None,
    });
    assert_eq!(command.format() == FORMAT_V3, refilter);
    let Response::Replay(answers) = world.run(command) else {
        panic!("the replay was rejected")
    };
    answers[0]
}

fn filtering(world: &World, key: DeliveryKey) -> FilteringState {
    let delivery = query::delivery::delivery(&world.store, &key);
    delivery.unwrap().unwrap().filtering
}

/// Changes the settings of the destination `hook`, and returns its new version.
fn update(world: &mut World, settings: &'static str) -> u64 {
    let tenant = tenant(world);
    let hook = query::config::destination(&world.store, &tenant, &"hook".parse().unwrap());
    let hook = hook.unwrap().unwrap();
    world.run(Command::UpdateDestination(UpdateDestination {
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
fn an_excluded_delivery_is_replayed_only_with_refilter() {
    let mut world = world(FORMAT_V3);
    let key = publish(&mut world);
    fail(&mut world, key, DEAD);
    replay(&mut world, key, ReplayScope::DeadLetters, true);

    fail(&mut world, key, Verdict::Exclude);

    assert_eq!(
        replay(&mut world, key, ReplayScope::Ended, false),
        ReplayOutcome::Excluded
    );
    assert_eq!(
        replay(&mut world, key, ReplayScope::Ended, true),
        ReplayOutcome::Started
    );
    assert_eq!(filtering(&world, key), FilteringState::Pending);
}

#[test]
fn the_filters_stay_pending_until_the_event_is_sent_or_replayed_without_them() {
    let mut world = world(FORMAT_V3);
    let key = publish(&mut world);
    fail(&mut world, key, DEAD);
    replay(&mut world, key, ReplayScope::DeadLetters, true);

    fail(&mut world, key, RETRY);
    assert_eq!(
        replay(&mut world, key, ReplayScope::Waiting, false),
        ReplayOutcome::Started
    );
    assert_eq!(filtering(&world, key), FilteringState::Pending);

    fail(&mut world, key, DEAD);
    replay(&mut world, key, ReplayScope::DeadLetters, false);
    assert_eq!(filtering(&world, key), FilteringState::AsPublished);

    fail(&mut world, key, DEAD);
    replay(&mut world, key, ReplayScope::DeadLetters, true);
    let outcome = samples::failed(FailureClass::Transient, Cause::Server);
    let mut sent = samples::attempt(&world.store, key, world.time, outcome, RETRY);
    sent.sent = Some(RequestProvenance::default());
    world.run(samples::record(vec![sent]));
    assert_eq!(filtering(&world, key), FilteringState::AsPublished);
}

#[test]
fn the_settings_of_each_version_are_kept_from_format_3_on() {
    for (format, expected) in [
        (FORMAT_V2, ["c", "c", "c", "c"]),
        (FORMAT_V3, ["a", "a", "b", "c"]),
    ] {
        let mut world = world(format);
        let key = publish(&mut world);

        let versions = ["a", "a", "b", "c"].map(|settings| update(&mut world, settings));

        let found = versions.map(|version| query::delivery::settings_at(&world.store, &key, version));
        assert_eq!(found.map(|found| found.unwrap().unwrap().1), expected);
    }
}

#[test]
fn former_settings_are_deleted_with_their_tenant() {
    let mut world = world(FORMAT_V3);
    for settings in ["a", "b"] {
        update(&mut world, settings);
    }
    let id = tenant(&world).id;
    world.run(Command::RemoveDestination(RemoveDestination {
        tenant: id.clone(),
        id: "hook".parse().unwrap(),
        version: 0,
        request_id: "r4".to_owned(),
        actor: None,
    }));

    world.run(Command::RemoveTenant(RemoveTenant {
        id: id.clone(),
        version: 0,
        request_id: "r5".to_owned(),
        actor: None,
    }));

    assert!(query::config::tenant(&world.store, &id).unwrap().is_none());
    assert_eq!(invariants::check(&world.store), Ok(()));
}

/// Returns a state with replaced settings, an attempt that records its destination's version, an excluded delivery,
/// and a delivery whose filters are pending.
pub(crate) fn refiltered_world() -> World {
    let mut world = world(FORMAT_V3);
    let [excluded, pending] = [publish(&mut world), publish(&mut world)];
    let destination_version = update(&mut world, "a");
    let outcome = samples::failed(FailureClass::Permanent, Cause::Auth);
    let mut sent = samples::attempt(&world.store, pending, world.time, outcome, DEAD);
    sent.sent = Some(RequestProvenance {
        destination_version,
        url_changed: true,
        method_changed: false,
        headers_changed: true,
    });
    world.run(samples::record(vec![sent]));
    fail(&mut world, excluded, DEAD);
    for key in [excluded, pending] {
        replay(&mut world, key, ReplayScope::DeadLetters, true);
    }
    fail(&mut world, excluded, Verdict::Exclude);
    assert_eq!(filtering(&world, excluded), FilteringState::Excluded);
    assert_eq!(filtering(&world, pending), FilteringState::Pending);
    world
}
