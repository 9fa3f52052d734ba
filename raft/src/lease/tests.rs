//! Tests when a lease is valid, and how a node tracks time between the leader's responses.

use super::*;
use crate::config::{LEASE, LEASE_MARGIN};
use crate::time::clock::TestClock;
use crate::time::state_clock::StateClock;

fn keeper() -> (Arc<TestClock>, LeaseKeeper) {
    let clock = Arc::new(TestClock::new());
    let shared: Arc<dyn Clock> = Arc::<TestClock>::clone(&clock);
    (clock, LeaseKeeper::new(shared))
}

fn grant(commit: u64, state_time: Timestamp) -> Grant {
    Grant {
        term: 1,
        state_time,
        time_of_day: Timestamp(1),
        commit: LogIndex(commit),
        length: LEASE,
        disk_reserve_reached: None,
        delivery_lag: Duration::ZERO,
    }
}

fn no_lease(commit: u64) -> Grant {
    Grant {
        length: Duration::ZERO,
        ..grant(commit, Timestamp(1))
    }
}

#[test]
fn a_lease_runs_from_when_the_question_was_sent() {
    let (clock, keeper) = keeper();
    let sent = clock.monotonic();
    clock.advance(Duration::from_millis(1500));

    keeper.take(&grant(0, Timestamp(1)), sent);

    let lease = keeper.view(LogIndex(0), 0);
    assert!(lease.is_held());
    clock.advance(Duration::from_millis(500));
    assert!(!lease.is_held(), "two seconds after the question it is over");
}

#[test]
fn no_lease_counts_before_what_was_committed_is_applied() {
    let (clock, keeper) = keeper();

    keeper.take(&grant(10, Timestamp(1)), clock.monotonic());

    assert!(!keeper.view(LogIndex(9), 0).is_held());
    assert!(keeper.view(LogIndex(10), 0).is_held());
}

#[test]
fn a_running_lease_does_not_wait_for_what_was_committed_meanwhile() {
    let (clock, keeper) = keeper();
    keeper.take(&grant(10, Timestamp(1)), clock.monotonic());

    keeper.take(&grant(20, Timestamp(2)), clock.monotonic());

    assert!(keeper.view(LogIndex(10), 0).is_held());
}

#[test]
fn a_lapsed_lease_comes_back_only_with_the_present_state() {
    let (clock, keeper) = keeper();
    keeper.take(&grant(10, Timestamp(1)), clock.monotonic());
    clock.advance(LEASE);

    keeper.take(&grant(20, Timestamp(2)), clock.monotonic());

    assert!(!keeper.view(LogIndex(19), 0).is_held());
    assert!(keeper.view(LogIndex(20), 0).is_held());
}

#[test]
fn a_lease_that_ended_while_all_clocks_stood_still_ends_with_the_first_answer() {
    let (clock, keeper) = keeper();
    let noon = Timestamp(Span::DAY.0 / 2);
    keeper.take(&grant(10, noon), clock.monotonic());
    assert!(keeper.view(LogIndex(10), 0).is_held());

    // Simulate a paused virtual machine, whose clocks miss the minute that has passed on the leader.
    let later = noon.plus(Span::from_secs(60));
    keeper.take(&grant(50, later), clock.monotonic());

    assert!(!keeper.view(LogIndex(50), 0).is_held(), "others have its shards");
    assert!(
        keeper.is_behind(LogIndex(49)),
        "it asks for none before it has caught up"
    );
    assert!(!keeper.is_behind(LogIndex(50)));
    keeper.take(&grant(51, later.plus(Span::from_millis(300))), clock.monotonic());
    assert!(!keeper.view(LogIndex(50), 0).is_held());
    assert!(keeper.view(LogIndex(51), 0).is_held());
}

#[test]
fn a_lease_that_the_leader_takes_for_over_is_noticed_however_slowly_the_states_time_goes() {
    let over_after = Span::from_duration(LEASE + LEASE_MARGIN);
    let (noon, year) = (Timestamp(Span::DAY.0 / 2), Span::from_secs(365 * 86_400));
    // The clocks of a majority are a year behind.
    let mut state_clock = StateClock::begin(noon.plus(year), 0);
    let before = state_clock.at(0, Some(noon));

    let after = state_clock.at(over_after.0, Some(noon.plus(over_after)));

    assert!(after.since(before).as_duration() >= LAPSED);
}

#[test]
fn a_lease_goes_on_while_answers_come_slowly() {
    let (clock, keeper) = keeper();
    let mut time = Timestamp(Span::DAY.0 / 2);
    keeper.take(&grant(10, time), clock.monotonic());

    for _ in 0..10 {
        clock.advance(Duration::from_millis(1500));
        time = time.plus(Span::from_millis(1500));
        keeper.take(&grant(20, time), clock.monotonic());
        assert!(keeper.view(LogIndex(10), 0).is_held());
    }
}

#[test]
fn a_node_asks_for_no_lease_before_it_has_applied_what_it_was_told_of() {
    let (clock, keeper) = keeper();
    assert!(keeper.is_behind(LogIndex(0)), "it was told nothing yet");

    keeper.take(&no_lease(10), clock.monotonic());

    assert!(!keeper.view(LogIndex(10), 0).is_held());
    assert!(keeper.is_behind(LogIndex(9)));
    assert!(!keeper.is_behind(LogIndex(10)));
    // The leader committed more entries before it granted the lease. The node no longer counts as behind, but it must
    // apply those entries before it starts an attempt.
    keeper.take(&grant(12, Timestamp(1)), clock.monotonic());
    assert!(!keeper.view(LogIndex(11), 0).is_held());
    assert!(!keeper.is_behind(LogIndex(11)));
    clock.advance(LEASE);
    assert!(keeper.is_behind(LogIndex(12)), "it has lapsed");
}

#[test]
fn the_time_of_day_is_the_leaders_and_counted_on_whatever_the_own_clock_does() {
    let (clock, keeper) = keeper();
    let (hour, noon) = (Duration::from_secs(3600), Timestamp(Span::DAY.0 * 20_000));
    let now = || keeper.view(LogIndex(0), 0).wall_now();
    assert!(
        now().0.abs_diff(clock.wall().0) < Span::from_secs(1).0,
        "none was told"
    );

    let said = Grant {
        time_of_day: noon,
        ..grant(0, Timestamp(1))
    };
    keeper.take(&said, clock.monotonic());
    clock.jump_wall(hour);
    clock.advance(Duration::from_secs(60));

    let passed = now().since(noon).as_duration();
    assert!((60..62).contains(&passed.as_secs()), "{passed:?}");
}

#[test]
fn a_state_is_as_old_as_the_last_answer_that_it_has_caught_up_with() {
    let (clock, keeper) = keeper();
    assert_eq!(keeper.age(LogIndex(9)), None);
    keeper.take(&grant(5, Timestamp(1)), clock.monotonic());
    clock.advance(Duration::from_secs(3));
    keeper.take(&grant(9, Timestamp(1)), clock.monotonic());

    assert!(keeper.age(LogIndex(8)).unwrap() >= Duration::from_secs(3));
    assert!(keeper.age(LogIndex(9)).unwrap() < Duration::from_secs(1));
    assert_eq!(keeper.age(LogIndex(4)), None, "nothing is known");
}

#[test]
fn the_states_time_is_counted_on_and_never_falls() {
    let (clock, keeper) = keeper();
    let hour = Timestamp(Span::HOUR.0);
    keeper.take(&grant(0, hour), clock.monotonic());
    clock.advance(Duration::from_secs(60));
    let before = keeper.view(LogIndex(0), 0).state_now();
    assert!(before >= hour.plus(Span::from_secs(60)));

    // A new leader announces an earlier time.
    keeper.take(&grant(0, hour), clock.monotonic());

    assert!(keeper.view(LogIndex(0), 0).state_now() >= before);
}
