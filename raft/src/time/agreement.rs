//! Determines whether the members' wall clocks agree, and computes their median. The functions are pure.
//!
//! Each clock is passed as an *offset*: the number of microseconds that it is ahead of the leader's monotonic clock. An
//! offset changes only when the clock is adjusted, so an older reading is as useful as a new one.
//! Invariant: a minority of clocks, however wrong, cannot move the median outside the range of the majority's clocks.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::ids::NodeId;

/// How far a wall clock is ahead of the leader's monotonic clock, in microseconds.
pub(crate) type ClockOffset = i64;

/// The clock offsets that a leader knows, including its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberClocks {
    pub(crate) leader: NodeId,
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) offsets: BTreeMap<NodeId, ClockOffset>,
    /// How far two clocks may differ and still agree, in microseconds.
    pub(crate) bound: u64,
}

/// Whether the members' clocks agree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClockAgreement {
    /// The result is not known yet, because fewer than a majority have reported their clocks.
    TooFewReports { reported: usize, needed: usize },
    /// The leader's clock agrees with the clocks of a majority.
    Agreed { median: ClockOffset },
    /// The leader's clock does not agree with a majority, so the leader must not propose. `transfer_candidates` are the
    /// members that could take over as leader, because their clocks do agree with a majority.
    Skewed {
        median: ClockOffset,
        transfer_candidates: BTreeSet<NodeId>,
    },
}

impl ClockAgreement {
    /// Returns the lower median of the clocks, if a majority has reported.
    pub(crate) fn median(&self) -> Option<ClockOffset> {
        match self {
            Self::TooFewReports { .. } => None,
            Self::Agreed { median } | Self::Skewed { median, .. } => Some(*median),
        }
    }
}

impl MemberClocks {
    /// Determines whether the leader's clock agrees with a majority.
    pub(crate) fn check_agreement(&self) -> ClockAgreement {
        let known = self.voter_offsets();
        let needed = self.voters.len() / 2 + 1;
        let (Some(median), true) = (median(known.values().copied()), known.len() >= needed) else {
            return ClockAgreement::TooFewReports {
                reported: known.len(),
                needed,
            };
        };
        let trusted: BTreeSet<NodeId> = known
            .iter()
            .filter(|(_, offset)| {
                let agreeing = known
                    .values()
                    .filter(|other| self.is_within_skew_limit(**offset, **other));
                agreeing.count() >= needed
            })
            .map(|(node, _)| *node)
            .collect();
        if trusted.contains(&self.leader) {
            ClockAgreement::Agreed { median }
        } else {
            ClockAgreement::Skewed {
                median,
                transfer_candidates: trusted,
            }
        }
    }

    /// Returns the members whose clocks differ from the median by more than the bound, with the difference in
    /// microseconds.
    pub(crate) fn skewed_members(&self) -> BTreeMap<NodeId, i64> {
        let Some(median) = self.check_agreement().median() else {
            return BTreeMap::new();
        };
        self.voter_offsets()
            .into_iter()
            .map(|(node, offset)| (node, offset.saturating_sub(median)))
            .filter(|(_, skew)| skew.unsigned_abs() > self.bound)
            .collect()
    }

    /// Returns the voters' offsets. The clocks of other members are ignored.
    fn voter_offsets(&self) -> BTreeMap<NodeId, ClockOffset> {
        let voting = |node: &NodeId| self.voters.contains(node);
        let known = self.offsets.iter().filter(|(node, _)| voting(node));
        known.map(|(node, offset)| (*node, *offset)).collect()
    }

    fn is_within_skew_limit(&self, first: ClockOffset, other: ClockOffset) -> bool {
        first.abs_diff(other) <= self.bound
    }
}

/// Returns the lower median.
fn median(offsets: impl Iterator<Item = ClockOffset>) -> Option<ClockOffset> {
    let mut sorted: Vec<ClockOffset> = offsets.collect();
    sorted.sort_unstable();
    let middle = sorted.len().checked_sub(1)? / 2;
    sorted.get(middle).copied()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: i64 = 1_000_000;
    const HOUR: i64 = 3600 * SECOND;
    const YEAR: i64 = 365 * 24 * HOUR;
    const BOUND: u64 = 10_000_000;

    /// Returns clocks with node 1 as the leader. `None` means that a node has not reported.
    fn clocks(offsets: &[Option<ClockOffset>]) -> MemberClocks {
        let nodes = (1..).map(NodeId);
        MemberClocks {
            leader: NodeId(1),
            voters: nodes.clone().take(offsets.len()).collect(),
            offsets: nodes
                .zip(offsets)
                .filter_map(|(node, offset)| Some((node, (*offset)?)))
                .collect(),
            bound: BOUND,
        }
    }

    fn transfer_candidates(nodes: &[u64]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn tolerates_one_skewed_clock_of_three() {
        for error in [HOUR, -HOUR, YEAR, -YEAR] {
            let readings = clocks(&[Some(0), Some(error), Some(SECOND)]);

            let ClockAgreement::Agreed { median } = readings.check_agreement() else {
                panic!("{readings:?}");
            };
            assert!((0..=SECOND).contains(&median), "{median}");
            let skew = readings.skewed_members();
            assert_eq!(skew.keys().collect::<Vec<_>>(), [&NodeId(2)]);
        }
    }

    #[test]
    fn skewed_leader_lists_transfer_candidates() {
        for error in [HOUR, -HOUR, YEAR, -YEAR] {
            let readings = clocks(&[Some(error), Some(0), Some(SECOND)]);

            let ClockAgreement::Skewed {
                median,
                transfer_candidates: found,
            } = readings.check_agreement()
            else {
                panic!("{readings:?}");
            };
            assert!((0..=SECOND).contains(&median), "{median}");
            assert_eq!(found, transfer_candidates(&[2, 3]));
            assert_eq!(readings.skewed_members().keys().collect::<Vec<_>>(), [&NodeId(1)]);
        }
    }

    #[test]
    fn no_candidates_when_all_clocks_disagree() {
        let readings = clocks(&[Some(0), Some(HOUR), Some(YEAR)]);

        assert_eq!(
            readings.check_agreement(),
            ClockAgreement::Skewed {
                median: HOUR,
                transfer_candidates: transfer_candidates(&[])
            }
        );
    }

    #[test]
    fn two_agreeing_clocks_of_three_suffice() {
        assert_eq!(
            clocks(&[Some(0), Some(HOUR), Some(HOUR)]).check_agreement(),
            ClockAgreement::Skewed {
                median: HOUR,
                transfer_candidates: transfer_candidates(&[2, 3])
            }
        );
        assert_eq!(
            clocks(&[Some(HOUR), Some(0), Some(HOUR)]).check_agreement(),
            ClockAgreement::Agreed { median: HOUR }
        );
    }

    #[test]
    fn agreement_needs_reports_from_majority() {
        assert_eq!(
            clocks(&[Some(0), None, None]).check_agreement(),
            ClockAgreement::TooFewReports {
                reported: 1,
                needed: 2
            }
        );
        assert_eq!(
            clocks(&[Some(SECOND), Some(0), None]).check_agreement(),
            ClockAgreement::Agreed { median: 0 },
            "the lower middle of an even number"
        );
        assert_eq!(
            clocks(&[Some(7)]).check_agreement(),
            ClockAgreement::Agreed { median: 7 }
        );
    }

    #[test]
    fn ignores_clocks_of_non_voters() {
        let mut readings = clocks(&[Some(0), Some(SECOND), None]);
        readings.offsets.insert(NodeId(9), YEAR);

        assert_eq!(readings.check_agreement(), ClockAgreement::Agreed { median: 0 });
        assert!(readings.skewed_members().is_empty());
    }

    fn any_offset() -> impl Strategy<Value = ClockOffset> {
        prop_oneof![
            -20 * SECOND..20 * SECOND,
            -2 * HOUR..2 * HOUR,
            -2 * YEAR..2 * YEAR,
            Just(i64::MIN),
            Just(i64::MAX)
        ]
    }

    proptest! {
        /// Whatever a minority reports, the median stays within the range of the majority's clocks.
        #[test]
        fn no_minority_moves_the_median_out_of_the_majoritys_range(
            good in prop::collection::vec(0..BOUND as i64, 2..5),
            error in prop::collection::vec(any_offset(), 0..4),
            leader in 0_usize..5,
        ) {
            prop_assume!(error.len() < good.len());
            let leader = leader % good.len();
            let mut all = good.clone();
            all.swap(0, leader);
            all.extend(&error);
            let readings = clocks(&all.iter().copied().map(Some).collect::<Vec<_>>());

            let (low, high) = (good.iter().min().unwrap(), good.iter().max().unwrap());
            match readings.check_agreement() {
                ClockAgreement::Agreed { median } => prop_assert!((low..=high).contains(&&median)),
                ClockAgreement::TooFewReports { .. } | ClockAgreement::Skewed { .. } => prop_assert!(false, "{:?}", readings),
            }
        }

        /// If the leader may propose, its clock is close to the median: they differ by at most `bound`. If it may not
        /// propose, each of the `transfer_candidates` would be allowed to after taking over as leader.
        #[test]
        fn who_agrees_is_near_the_median_and_who_does_not_gives_way(
            offsets in prop::collection::vec(prop::option::of(any_offset()), 1..8),
        ) {
            let mut offsets = offsets;
            offsets[0] = offsets[0].or(Some(0));
            let readings = clocks(&offsets);
            match readings.check_agreement() {
                ClockAgreement::TooFewReports { reported, needed } => prop_assert!(reported < needed),
                ClockAgreement::Agreed { median } => {
                    prop_assert!(readings.offsets[&NodeId(1)].abs_diff(median) <= BOUND);
                    prop_assert!(!readings.skewed_members().contains_key(&NodeId(1)));
                }
                ClockAgreement::Skewed { transfer_candidates, .. } => {
                    prop_assert!(!transfer_candidates.contains(&NodeId(1)));
                    for candidate in transfer_candidates {
                        let there = MemberClocks { leader: candidate, ..readings.clone() };
                        let agreed = matches!(there.check_agreement(), ClockAgreement::Agreed { .. });
                        prop_assert!(agreed, "a transfer candidate may propose");
                    }
                }
            }
        }
    }
}
