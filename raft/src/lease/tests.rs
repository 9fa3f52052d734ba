//! Tests when a lease is valid, and how a node tracks time between the leader's responses.

use super::*;
use crate::config::{LEASE_DURATION, LEASE_MARGIN};
use crate::time::clock::TestClock;
use crate::time::state_clock::StateClock;

fn new_tracker() -> (Arc<TestClock>, LeaseTracker) {
    let clock = Arc::new(TestClock::new());
    let shared: Arc<dyn Clock> = Arc::<TestClock>::clone(&clock);
    (clock, LeaseTracker::new(shared))
}

fn grant(commit: u64, state_time: Timestamp) -> LeaseGrant {
    LeaseGrant {
        term: 1,
        state_time,
        time_of_day: Timestamp(1),
        commit: LogIndex(commit),
        length: LEASE_DURATION,
        disk_reserve_reached: None,
        delivery_lag: Duration::ZERO,
        log_positions: None,
    }
}

fn zero_length_grant(commit: u64) -> LeaseGrant {
    LeaseGrant {
        length: Duration::ZERO,
        ..grant(commit, Timestamp(1))
    }
}

#[test]
fn lease_starts_when_request_was_sent() {
    let (clock, tracker) = new_tracker();
    let sent = clock.monotonic();
    clock.advance(Duration::from_millis(1500));

    tracker.apply_grant(&grant(0, Timestamp(1)), sent);

    let lease = tracker.view(LogIndex(0), 0);
    assert!(lease.is_held());
    clock.advance(Duration::from_millis(500));
    assert!(!lease.is_held(), "two seconds after the question it is over");
}

#[test]
fn lease_invalid_until_commit_index_applied() {
    let (clock, tracker) = new_tracker();

    tracker.apply_grant(&grant(10, Timestamp(1)), clock.monotonic());

    assert!(!tracker.view(LogIndex(9), 0).is_held());
    assert!(tracker.view(LogIndex(10), 0).is_held());
}

#[test]
fn active_lease_renews_despite_apply_lag() {
    let (clock, tracker) = new_tracker();
    tracker.apply_grant(&grant(10, Timestamp(1)), clock.monotonic());

    tracker.apply_grant(&grant(20, Timestamp(2)), clock.monotonic());

    assert!(tracker.view(LogIndex(10), 0).is_held());
}

#[test]
fn expired_lease_resumes_only_after_catch_up() {
    let (clock, tracker) = new_tracker();
    tracker.apply_grant(&grant(10, Timestamp(1)), clock.monotonic());
    clock.advance(LEASE_DURATION);

    tracker.apply_grant(&grant(20, Timestamp(2)), clock.monotonic());

    assert!(!tracker.view(LogIndex(19), 0).is_held());
    assert!(tracker.view(LogIndex(20), 0).is_held());
}

#[test]
fn response_reveals_expiry_during_clock_freeze() {
    let (clock, tracker) = new_tracker();
    let noon = Timestamp(Span::DAY.0 / 2);
    tracker.apply_grant(&grant(10, noon), clock.monotonic());
    assert!(tracker.view(LogIndex(10), 0).is_held());

    // Simulate a paused virtual machine, whose clocks miss the minute that has passed on the leader.
    let later = noon.plus(Span::from_secs(60));
    tracker.apply_grant(&grant(50, later), clock.monotonic());

    assert!(!tracker.view(LogIndex(50), 0).is_held(), "others have its shards");
    assert!(
        tracker.is_behind(LogIndex(49)),
        "it asks for none before it has caught up"
    );
    assert!(!tracker.is_behind(LogIndex(50)));
    tracker.apply_grant(&grant(51, later.plus(Span::from_millis(300))), clock.monotonic());
    assert!(!tracker.view(LogIndex(50), 0).is_held());
    assert!(tracker.view(LogIndex(51), 0).is_held());
}

#[test]
fn detects_expiry_despite_slowed_state_clock() {
    let expires_after = Span::from_duration(LEASE_DURATION + LEASE_MARGIN);
    let noon = Timestamp(Span::DAY.0 / 2);
    let year = Span::from_secs(365 * 86_400);
    // The clocks of a majority are a year behind.
    let mut state_clock = StateClock::start_at(noon.plus(year), 0);
    let before = state_clock.time_at(0, Some(noon));

    let after = state_clock.time_at(expires_after.0, Some(noon.plus(expires_after)));

    assert!(after.since(before).as_duration() >= LAPSE_THRESHOLD);
}

#[test]
fn lease_survives_slow_responses() {
    let (clock, tracker) = new_tracker();
    let mut time = Timestamp(Span::DAY.0 / 2);
    tracker.apply_grant(&grant(10, time), clock.monotonic());

    for _ in 0..10 {
        clock.advance(Duration::from_millis(1500));
        time = time.plus(Span::from_millis(1500));
        tracker.apply_grant(&grant(20, time), clock.monotonic());
        assert!(tracker.view(LogIndex(10), 0).is_held());
    }
}

#[test]
fn node_catches_up_before_requesting_lease() {
    let (clock, tracker) = new_tracker();
    assert!(tracker.is_behind(LogIndex(0)), "it was told nothing yet");

    tracker.apply_grant(&zero_length_grant(10), clock.monotonic());

    assert!(!tracker.view(LogIndex(10), 0).is_held());
    assert!(tracker.is_behind(LogIndex(9)));
    assert!(!tracker.is_behind(LogIndex(10)));
    // The leader committed more entries before it granted the lease. The node no longer counts as behind, but it must
    // apply those entries before it starts an attempt.
    tracker.apply_grant(&grant(12, Timestamp(1)), clock.monotonic());
    assert!(!tracker.view(LogIndex(11), 0).is_held());
    assert!(!tracker.is_behind(LogIndex(11)));
    clock.advance(LEASE_DURATION);
    assert!(tracker.is_behind(LogIndex(12)), "it has lapsed");
}

#[test]
fn wall_time_follows_leader_not_local_clock() {
    let (clock, tracker) = new_tracker();
    let hour = Duration::from_secs(3600);
    let noon = Timestamp(Span::DAY.0 * 20_000);
    let now = || tracker.view(LogIndex(0), 0).wall_time_now();
    assert!(
        now().0.abs_diff(clock.wall().0) < Span::from_secs(1).0,
        "none was told"
    );

    let response = LeaseGrant {
        time_of_day: noon,
        ..grant(0, Timestamp(1))
    };
    tracker.apply_grant(&response, clock.monotonic());
    clock.jump_wall(hour);
    clock.advance(Duration::from_secs(60));

    let passed = now().since(noon).as_duration();
    assert!((60..62).contains(&passed.as_secs()), "{passed:?}");
}

#[test]
fn staleness_counts_from_last_applied_grant() {
    let (clock, tracker) = new_tracker();
    assert_eq!(tracker.max_staleness(LogIndex(9)), None);
    tracker.apply_grant(&grant(5, Timestamp(1)), clock.monotonic());
    clock.advance(Duration::from_secs(3));
    tracker.apply_grant(&grant(9, Timestamp(1)), clock.monotonic());

    assert!(tracker.max_staleness(LogIndex(8)).unwrap() >= Duration::from_secs(3));
    assert!(tracker.max_staleness(LogIndex(9)).unwrap() < Duration::from_secs(1));
    assert_eq!(tracker.max_staleness(LogIndex(4)), None, "nothing is known");
}

#[test]
fn state_time_advances_monotonically() {
    let (clock, tracker) = new_tracker();
    let hour = Timestamp(Span::HOUR.0);
    tracker.apply_grant(&grant(0, hour), clock.monotonic());
    clock.advance(Duration::from_secs(60));
    let before = tracker.view(LogIndex(0), 0).state_time_now();
    assert!(before >= hour.plus(Span::from_secs(60)));

    // A new leader announces an earlier time.
    tracker.apply_grant(&grant(0, hour), clock.monotonic());

    assert!(tracker.view(LogIndex(0), 0).state_time_now() >= before);
}
