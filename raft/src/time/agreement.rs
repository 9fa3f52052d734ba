//! Determines whether the members' wall clocks agree, and computes their median. The functions are pure.
//!
//! Each clock is passed as an *offset*: the number of microseconds that it is ahead of the leader's monotonic clock. An
//! offset changes only when the clock is adjusted, so an older reading is as useful as a new one.
//! Invariant: a minority of clocks, however wrong, cannot move the median outside the range of the majority's clocks.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::ids::NodeId;

/// How far a wall clock is ahead of the leader's monotonic clock, in microseconds.
pub(crate) type Offset = i64;

/// The clock offsets that a leader knows, including its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Clocks {
    pub(crate) leader: NodeId,
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) offsets: BTreeMap<NodeId, Offset>,
    /// How far two clocks may differ and still agree, in microseconds.
    pub(crate) bound: u64,
}

/// Whether the members' clocks agree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Agreement {
    /// The result is not known yet, because fewer than a majority have reported their clocks.
    Unheard { heard: usize, needed: usize },
    /// The leader's clock agrees with the clocks of a majority.
    Agreed { median: Offset },
    /// The leader's clock does not agree with a majority, so the leader must not propose. `transfer_candidates` are the
    /// members that could take over as leader, because their clocks do agree with a majority.
    Apart {
        median: Offset,
        transfer_candidates: BTreeSet<NodeId>,
    },
}

impl Agreement {
    /// Returns the lower median of the clocks, if a majority has reported.
    pub(crate) fn median(&self) -> Option<Offset> {
        match self {
            Self::Unheard { .. } => None,
            Self::Agreed { median } | Self::Apart { median, .. } => Some(*median),
        }
    }
}

impl Clocks {
    /// Determines whether the leader's clock agrees with a majority.
    pub(crate) fn agreement(&self) -> Agreement {
        let known = self.known();
        let needed = self.voters.len() / 2 + 1;
        let (Some(median), true) = (median(known.values().copied()), known.len() >= needed) else {
            return Agreement::Unheard {
                heard: known.len(),
                needed,
            };
        };
        let trusted: BTreeSet<NodeId> = known
            .iter()
            .filter(|(_, offset)| {
                let agreeing = known.values().filter(|other| self.agree(**offset, **other));
                agreeing.count() >= needed
            })
            .map(|(node, _)| *node)
            .collect();
        if trusted.contains(&self.leader) {
            Agreement::Agreed { median }
        } else {
            Agreement::Apart {
                median,
                transfer_candidates: trusted,
            }
        }
    }

    /// Returns the members whose clocks differ from the median by more than the bound, with the difference in
    /// microseconds.
    pub(crate) fn off(&self) -> BTreeMap<NodeId, i64> {
        let Some(median) = self.agreement().median() else {
            return BTreeMap::new();
        };
        self.known()
            .into_iter()
            .map(|(node, offset)| (node, offset.saturating_sub(median)))
            .filter(|(_, off)| off.unsigned_abs() > self.bound)
            .collect()
    }

    /// Returns the voters' offsets. The clocks of other members are ignored.
    fn known(&self) -> BTreeMap<NodeId, Offset> {
        let voting = |node: &NodeId| self.voters.contains(node);
        let known = self.offsets.iter().filter(|(node, _)| voting(node));
        known.map(|(node, offset)| (*node, *offset)).collect()
    }

    fn agree(&self, one: Offset, other: Offset) -> bool {
        one.abs_diff(other) <= self.bound
    }
}

/// Returns the lower median.
fn median(offsets: impl Iterator<Item = Offset>) -> Option<Offset> {
    let mut sorted: Vec<Offset> = offsets.collect();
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
    fn clocks(offsets: &[Option<Offset>]) -> Clocks {
        let nodes = (1..).map(NodeId);
        Clocks {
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
    fn one_wrong_clock_of_three_changes_nothing() {
        for wrong in [HOUR, -HOUR, YEAR, -YEAR] {
            let told = clocks(&[Some(0), Some(wrong), Some(SECOND)]);

            let Agreement::Agreed { median } = told.agreement() else {
                panic!("{told:?}");
            };
            assert!((0..=SECOND).contains(&median), "{median}");
            let off = told.off();
            assert_eq!(off.keys().collect::<Vec<_>>(), [&NodeId(2)]);
        }
    }

    #[test]
    fn a_leader_with_a_wrong_clock_proposes_nothing_and_knows_its_heirs() {
        for wrong in [HOUR, -HOUR, YEAR, -YEAR] {
            let told = clocks(&[Some(wrong), Some(0), Some(SECOND)]);

            let Agreement::Apart {
                median,
                transfer_candidates: found,
            } = told.agreement()
            else {
                panic!("{told:?}");
            };
            assert!((0..=SECOND).contains(&median), "{median}");
            assert_eq!(found, transfer_candidates(&[2, 3]));
            assert_eq!(told.off().keys().collect::<Vec<_>>(), [&NodeId(1)]);
        }
    }

    #[test]
    fn where_no_two_clocks_agree_nobody_may_lead() {
        let told = clocks(&[Some(0), Some(HOUR), Some(YEAR)]);

        assert_eq!(
            told.agreement(),
            Agreement::Apart {
                median: HOUR,
                transfer_candidates: transfer_candidates(&[])
            }
        );
    }

    #[test]
    fn two_of_three_that_agree_are_a_majority() {
        assert_eq!(
            clocks(&[Some(0), Some(HOUR), Some(HOUR)]).agreement(),
            Agreement::Apart {
                median: HOUR,
                transfer_candidates: transfer_candidates(&[2, 3])
            }
        );
        assert_eq!(
            clocks(&[Some(HOUR), Some(0), Some(HOUR)]).agreement(),
            Agreement::Agreed { median: HOUR }
        );
    }

    #[test]
    fn a_majority_is_heard_before_anything_is_said() {
        assert_eq!(
            clocks(&[Some(0), None, None]).agreement(),
            Agreement::Unheard { heard: 1, needed: 2 }
        );
        assert_eq!(
            clocks(&[Some(SECOND), Some(0), None]).agreement(),
            Agreement::Agreed { median: 0 },
            "the lower middle of an even number"
        );
        assert_eq!(clocks(&[Some(7)]).agreement(), Agreement::Agreed { median: 7 });
    }

    #[test]
    fn who_does_not_vote_is_not_asked() {
        let mut told = clocks(&[Some(0), Some(SECOND), None]);
        told.offsets.insert(NodeId(9), YEAR);

        assert_eq!(told.agreement(), Agreement::Agreed { median: 0 });
        assert!(told.off().is_empty());
    }

    fn any_offset() -> impl Strategy<Value = Offset> {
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
            wrong in prop::collection::vec(any_offset(), 0..4),
            leader in 0_usize..5,
        ) {
            prop_assume!(wrong.len() < good.len());
            let leader = leader % good.len();
            let mut all = good.clone();
            all.swap(0, leader);
            all.extend(&wrong);
            let told = clocks(&all.iter().copied().map(Some).collect::<Vec<_>>());

            let (low, high) = (good.iter().min().unwrap(), good.iter().max().unwrap());
            match told.agreement() {
                Agreement::Agreed { median } => prop_assert!((low..=high).contains(&&median)),
                Agreement::Unheard { .. } | Agreement::Apart { .. } => prop_assert!(false, "{:?}", told),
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
            let told = clocks(&offsets);
            match told.agreement() {
                Agreement::Unheard { heard, needed } => prop_assert!(heard < needed),
                Agreement::Agreed { median } => {
                    prop_assert!(told.offsets[&NodeId(1)].abs_diff(median) <= BOUND);
                    prop_assert!(!told.off().contains_key(&NodeId(1)));
                }
                Agreement::Apart { transfer_candidates, .. } => {
                    prop_assert!(!transfer_candidates.contains(&NodeId(1)));
                    for candidate in transfer_candidates {
                        let there = Clocks { leader: candidate, ..told.clone() };
                        let agreed = matches!(there.agreement(), Agreement::Agreed { .. });
                        prop_assert!(agreed, "a transfer candidate may propose");
                    }
                }
            }
        }
    }
}
