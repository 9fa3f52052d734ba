//! Tests when a leader provides the time, which time it provides, and the errors it returns when it cannot.

use super::*;
use crate::time::clock::TestClock;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const YEAR: Duration = Duration::from_secs(365 * 86_400);

struct TestLeader {
    clock: Arc<TestClock>,
    leader_clock: LeaderClock,
}

impl TestLeader {
    /// Creates a test setup in which node 1 is the leader in term 5, and the two other nodes have not reported their
    /// clocks.
    fn newly_elected() -> Self {
        let clock = Arc::new(TestClock::new());
        let shared: Arc<dyn Clock> = Arc::<TestClock>::clone(&clock);
        let leader_clock = LeaderClock::new(NodeId(1), shared, Duration::from_secs(10));
        leader_clock.become_leader(5, (1..=3).map(NodeId).collect());
        Self { clock, leader_clock }
    }

    /// Like `newly_elected`, but node 2 has reported its clock and all entries of earlier terms are applied.
    fn with_started_clock() -> Self {
        let fixture = Self::newly_elected();
        fixture.report_clock(2, Duration::ZERO);
        fixture.leader_clock.start_term(5, Timestamp::ZERO, None);
        fixture
    }

    /// Reports a clock reading for `node`: the system time plus `ahead`. Adjustments of the test clock do not affect
    /// it.
    fn report_clock(&self, node: u64, ahead: Duration) {
        let true_time = crate::time::clock::SystemClock.wall();
        let wall = true_time.plus(Span::from_duration(ahead));
        self.leader_clock
            .record_member_wall_time(NodeId(node), wall, self.clock.monotonic());
    }

    fn time(&self) -> Timestamp {
        self.leader_clock.try_timestamp(None).unwrap().time
    }
}

fn is_within_one_second(first: Timestamp, other: Timestamp) -> bool {
    first.0.abs_diff(other.0) < Span::from_secs(1).0
}

#[test]
fn timestamp_needs_majority_and_applied_log() {
    let fixture = TestLeader::newly_elected();
    let missing = |fixture: &TestLeader| match fixture.leader_clock.try_timestamp(None) {
        Err(TimestampError::NotReady { reason }) => reason,
        other => panic!("{other:?}"),
    };
    assert!(missing(&fixture).contains("1 of the 2"));

    fixture.report_clock(3, Duration::ZERO);
    assert!(missing(&fixture).contains("applied"));
    fixture.leader_clock.start_term(5, Timestamp::ZERO, None);

    assert!(is_within_one_second(fixture.time(), fixture.clock.wall()));
    assert_eq!(fixture.leader_clock.try_timestamp(Some(5)).unwrap().term, 5);
    assert_eq!(
        fixture.leader_clock.try_timestamp(Some(4)),
        Err(TimestampError::NotLeading)
    );
    fixture.leader_clock.resign();
    assert_eq!(
        fixture.leader_clock.try_timestamp(None),
        Err(TimestampError::NotLeading)
    );
}

#[test]
fn time_starts_at_median_and_ignores_jumps() {
    let fixture = TestLeader::with_started_clock();
    let first = fixture.time();

    // Move all wall clocks forward by a year. The state's time must not jump.
    fixture.clock.jump_wall(YEAR);
    fixture.report_clock(2, YEAR);
    fixture.report_clock(3, YEAR);
    fixture.clock.advance(HOUR);

    let passed = fixture.time().since(first).as_duration();
    assert!(passed >= HOUR && passed < HOUR + 5 * SECOND, "{passed:?}");
}

#[test]
fn skewed_follower_is_reported_and_ignored() {
    let fixture = TestLeader::with_started_clock();
    let first = fixture.time();

    fixture.report_clock(3, YEAR);
    fixture.report_clock(2, Duration::ZERO);

    assert!(is_within_one_second(fixture.time(), first));
    let observation = fixture.leader_clock.observe_clocks().unwrap();
    assert_eq!(observation.skewed.keys().collect::<Vec<_>>(), [&NodeId(3)]);
    assert_eq!(observation.skew_message, None);
    assert!(observation.ahead[&NodeId(3)] > 364 * 86_400 * 1_000_000);
}

#[test]
fn leader_clock_jump_blocks_timestamps() {
    let fixture = TestLeader::with_started_clock();
    fixture.report_clock(3, SECOND);
    fixture.time();

    fixture.clock.jump_wall(HOUR);

    let Err(TimestampError::ClockSkew { reason }) = fixture.leader_clock.try_timestamp(None) else {
        panic!("it went on");
    };
    assert!(
        reason.contains("node 1 +3") && reason.contains("node 2 ") && reason.contains("10s"),
        "{reason}"
    );
    let observation = fixture.leader_clock.observe_clocks().unwrap();
    let ClockAgreement::Skewed {
        transfer_candidates, ..
    } = &observation.agreement
    else {
        panic!("{observation:?}");
    };
    assert_eq!(transfer_candidates.len(), 2);
    // Check only the first digit of the offset. This message is created slightly later than `reason`, so the exact
    // offset may differ.
    let message = observation.skew_message.unwrap_or_default();
    assert!(message.contains("node 1 +3"), "{message}");

    fixture.clock.turn_wall_back(HOUR);
    assert!(
        fixture.leader_clock.try_timestamp(None).is_ok(),
        "it is right again"
    );
}

#[test]
fn clock_reading_still_counts_after_node_stops() {
    let fixture = TestLeader::with_started_clock();
    fixture.clock.advance(HOUR);

    // Node 2 is down, and node 3 reports a clock that is off by a year.
    fixture.leader_clock.record_member_wall_time(
        NodeId(3),
        fixture.clock.wall().plus(Span::from_duration(YEAR)),
        fixture.clock.monotonic(),
    );

    assert!(fixture.leader_clock.try_timestamp(None).is_ok());
}

#[test]
fn new_term_continues_previous_leaders_time() {
    let fixture = TestLeader::newly_elected();
    let followed = fixture.clock.wall();
    fixture.clock.jump_wall(YEAR);
    fixture.report_clock(2, YEAR);
    fixture.report_clock(3, Duration::ZERO);

    fixture
        .leader_clock
        .start_term(5, Timestamp::ZERO, Some(followed));

    assert!(is_within_one_second(fixture.time(), followed));
    let ahead = fixture.leader_clock.observe_clocks().unwrap().time_ahead.unwrap();
    assert!(ahead < -364 * 86_400 * 1_000_000, "{ahead}");
}

#[test]
fn new_leader_does_not_jump_to_faster_clocks() {
    let fixture = TestLeader::newly_elected();
    fixture.report_clock(2, Duration::ZERO);
    let followed = fixture.clock.wall().minus(Span::from_secs(5));

    fixture
        .leader_clock
        .start_term(5, Timestamp::ZERO, Some(followed));

    assert!(
        is_within_one_second(fixture.time(), followed),
        "a retry would come 5 s early"
    );
}

#[test]
fn time_advances_when_ahead_of_all_clocks() {
    let fixture = TestLeader::newly_elected();
    fixture.report_clock(2, Duration::ZERO);
    let state = fixture.clock.wall().plus(Span::from_duration(YEAR));
    fixture.leader_clock.start_term(5, state, None);
    let first = fixture.time();
    assert!(first >= state);

    fixture.clock.advance(HOUR);

    let passed = fixture.time().since(first).as_duration();
    assert!(passed >= HOUR * 8 / 10 && passed <= HOUR, "{passed:?}");
}

#[tokio::test]
async fn timestamp_request_waits_for_clock_readings() {
    let fixture = TestLeader::newly_elected();
    let waiting = fixture
        .leader_clock
        .wait_for_timestamp(None, Duration::from_secs(30));
    let report = async {
        fixture.report_clock(2, Duration::ZERO);
        fixture.leader_clock.start_term(5, Timestamp::ZERO, None);
    };

    let (timestamp, ()) = tokio::join!(waiting, report);

    assert!(timestamp.is_ok());
    let other = TestLeader::newly_elected();
    let too_soon = other
        .leader_clock
        .wait_for_timestamp(None, Duration::from_millis(1))
        .await;
    assert!(matches!(too_soon, Err(TimestampError::NotReady { .. })));
}

#[test]
fn formats_offset_with_sign() {
    assert_eq!(format_signed_offset(3_600_000_400), "+3600s");
    assert_eq!(format_signed_offset(-1_500_000), "-1.5s");
}
