//! Decides when the nodes compare their states, how much they compare, and whether they are late. The logic is pure.
//!
//! Invariant: a slice is covered only once every member has computed the same digest for it.

use std::time::Duration;

use pushrail_machine::command::{Command, RecordVerification, VerifySlice, VerifyState};
use pushrail_machine::query::{VerificationPoint, VerificationRound};
use pushrail_model::format::{FORMAT_V2, FORMAT_V4};
use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;
use pushrail_raft::state::verification::{ComparisonOutcome, StateComparison};

/// The number of periods over which a round is spread.
const ROUND_PERIODS: u64 = 10;
/// A round is late after this many periods. The margin allows for outages, growth and a low estimate of the size.
const ROUND_PERIODS_MAX: u32 = 30;
/// The comparison is also late after this many periods without progress, so that a single missed one raises no alert.
const STALLED_PERIODS_MAX: u32 = 3;
/// The smallest slice, which covers a nearly empty state at once.
const SLICE_BYTES_MIN: u64 = 1 << 20;
/// The largest slice, which takes a few minutes. Its view delays compaction, and an interruption wastes its work.
const SLICE_BYTES_MAX: u64 = 4 << 30;

/// What the replicated state records about comparisons.
pub(super) struct Progress {
    pub(super) now: Timestamp,
    pub(super) format: u32,
    pub(super) created: Timestamp,
    pub(super) last: Option<VerificationPoint>,
    pub(super) round: Option<VerificationRound>,
}

/// What only the leader knows.
pub(super) struct LeaderStatus {
    pub(super) latest: Option<StateComparison>,
    pub(super) file_bytes: u64,
    pub(super) all_members_live: bool,
}

pub(super) struct Schedule {
    period: Duration,
    /// Whether an interrupted slice may be repeated early. Only one repeat is allowed, which bounds the work.
    can_repeat: bool,
}

impl Schedule {
    pub(super) fn new(period: Duration) -> Self {
        Self {
            period,
            can_repeat: true,
        }
    }

    /// Returns the command that the leader should propose now, if any.
    pub(super) fn next_command(&mut self, progress: &Progress, leader: &LeaderStatus) -> Option<Command> {
        if progress.format < FORMAT_V2 || leader.latest.as_ref().is_some_and(|latest| !latest.finished) {
            return None;
        }
        let previous = progress.last.map_or(LogIndex(0), |last| last.index);
        let latest = leader.latest.as_ref().filter(|latest| latest.index == previous);
        let outcome = latest.map(StateComparison::outcome);
        let was_slice = progress.last.is_some_and(|last| last.slice_bytes > 0);
        let elapsed = progress.age_of_last();
        // After an unresolved mismatch somewhere in the state, a slice that agrees would wrongly clear the alert.
        if progress.format < FORMAT_V4 || (!was_slice && outcome == Some(ComparisonOutcome::NoMajority)) {
            return (elapsed >= self.period).then_some(Command::VerifyState(VerifyState));
        }
        let is_unrecorded = progress
            .round
            .as_ref()
            .is_some_and(|round| round.agreed_index != previous);
        if is_unrecorded && outcome == Some(ComparisonOutcome::Agreed) {
            return Some(Command::RecordVerification(RecordVerification {
                index: previous,
                next: latest?.next.clone(),
            }));
        }
        // The files are compressed, so the rounds themselves can show that the state is larger.
        let measured = progress
            .round
            .as_ref()
            .map_or(0, |round| round.bytes.max(round.previous_bytes));
        let share = (leader.file_bytes.max(measured) / ROUND_PERIODS).max(SLICE_BYTES_MIN);
        let slices = u32::try_from(share.div_ceil(SLICE_BYTES_MAX)).unwrap_or(u32::MAX);
        let is_due = elapsed
            >= if was_slice {
                self.period / slices
            } else {
                self.period
            };
        let should_repeat = was_slice && is_unrecorded && self.can_repeat && leader.all_members_live;
        if !is_due && !should_repeat {
            return None;
        }
        self.can_repeat = is_due;
        Some(Command::VerifySlice(VerifySlice {
            previous,
            bytes: share / u64::from(slices),
        }))
    }

    /// Returns how late the comparison is, or zero if it is on time.
    pub(super) fn overdue(&self, progress: &Progress) -> Duration {
        let late = |age: Duration, periods| age.saturating_sub(self.period * periods);
        match &progress.round {
            Some(round) => late(progress.age_of(round.agreed_at), STALLED_PERIODS_MAX)
                .max(late(progress.age_of(round.started), ROUND_PERIODS_MAX)),
            None if progress.format < FORMAT_V2 => Duration::ZERO,
            None => late(progress.age_of_last(), STALLED_PERIODS_MAX),
        }
    }
}

impl Progress {
    fn age_of_last(&self) -> Duration {
        self.age_of(self.last.map_or(self.created, |last| last.at))
    }

    fn age_of(&self, time: Timestamp) -> Duration {
        self.now.since(time).as_duration()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use pushrail_machine::digest::StateDigest;
    use pushrail_model::ids::NodeId;

    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    /// Returns the situation some minutes after a slice of a 2 TB state. A digest of 0 stands for a missing one.
    fn after_slice(minutes: u64, digests: [u128; 3]) -> (Progress, LeaderStatus) {
        let index = LogIndex(7);
        let progress = Progress {
            now: Timestamp(minutes * 60_000_000),
            format: FORMAT_V4,
            created: Timestamp::ZERO,
            last: Some(VerificationPoint {
                index,
                at: Timestamp::ZERO,
                slice_bytes: 1,
            }),
            round: Some(VerificationRound {
                started: Timestamp::ZERO,
                agreed_index: LogIndex(0),
                agreed_at: Timestamp::ZERO,
                position: Bytes::new(),
                bytes: 0,
                previous_bytes: 0,
            }),
        };
        let digests = digests.map(|digest| (digest > 0).then_some(StateDigest(digest)));
        let leader = LeaderStatus {
            latest: Some(StateComparison {
                index,
                voters: (1..=3).map(NodeId).collect(),
                digests: (1..).map(NodeId).zip(digests).collect(),
                finished: true,
                next: Bytes::new(),
            }),
            file_bytes: 1920 << 30,
            all_members_live: true,
        };
        (progress, leader)
    }

    #[test]
    fn incomplete_slice_is_repeated_once_and_not_recorded() {
        let mut schedule = Schedule::new(DAY);
        let mut next = |minutes, digests| {
            let (progress, leader) = after_slice(minutes, digests);
            schedule.next_command(&progress, &leader)
        };
        let slice = Some(Command::VerifySlice(VerifySlice {
            previous: LogIndex(7),
            bytes: 4 << 30,
        }));

        assert_eq!(next(1, [5, 5, 0]), slice);
        assert_eq!(next(29, [5, 5, 0]), None);
        assert_eq!(next(30, [5, 5, 0]), slice);
        assert!(matches!(next(1, [5, 5, 5]), Some(Command::RecordVerification(_))));
    }

    #[test]
    fn long_round_is_overdue_despite_progress() {
        let (mut progress, _) = after_slice(31 * 24 * 60, [5, 5, 5]);
        assert_eq!(Schedule::new(DAY).overdue(&progress), 28 * DAY);

        progress.round.as_mut().unwrap().agreed_at = progress.now;

        assert_eq!(Schedule::new(DAY).overdue(&progress), DAY);
    }

    #[test]
    fn older_format_and_unresolved_mismatch_compare_everything() {
        let mut older = after_slice(24 * 60, [5, 5, 5]);
        older.0.format = FORMAT_V4 - 1;
        let mut mismatch = after_slice(24 * 60, [5, 6, 7]);
        mismatch.0.last.as_mut().unwrap().slice_bytes = 0;

        for (progress, leader) in [older, mismatch] {
            let command = Schedule::new(DAY).next_command(&progress, &leader);

            assert_eq!(command, Some(Command::VerifyState(VerifyState)));
        }
    }
}
