//! Checks that the cluster becomes idle after the last fault, that its nodes agree, and that no node exits without
//! cause.

use crate::checker::{IndexedHistory, RuleResult, Violation};
use crate::history::{History, ProcessExit};
use crate::rules::Rule;

/// The rule that all due deliveries finish and all nodes end up with the same data. Slowness alone is not a violation,
/// as long as the cluster makes progress.
pub(super) struct ConvergenceRule;

impl Rule for ConvergenceRule {
    fn guarantee(&self) -> &'static str {
        "After the last fault, all due deliveries finish and all nodes have the same data; no node exits unexpectedly"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let history = indexed.history;
        let mut finding = RuleResult::new(history.replicas.len(), "node");
        if let Some(rest) = &history.rest {
            if rest.done.is_none() {
                let reason = rest.untold.clone().unwrap_or_else(|| rest.waiting.join(", "));
                finding
                    .inconclusive
                    .push(format!("the cluster did not become idle: {reason}"));
            } else if !rest.waiting.is_empty() {
                let text = format!(
                    "the cluster got stuck with unfinished work: {}",
                    rest.waiting.join(", ")
                );
                finding
                    .violations
                    .push(Violation::without_event(Some(rest.healed), text));
            }
        }
        finding.inconclusive.extend(describe_unread_nodes(history));
        let mut read = history.replicas.iter().filter(|replica| replica.failed.is_none());
        if let Some(first) = read.next()
            && history.has_final_state()
        {
            for other in read.filter(|other| other.hash != first.hash) {
                let text = format!(
                    "the nodes' data differs: node {} has {} deliveries and attempts, and node {} has {}",
                    first.node, first.rows, other.node, other.rows
                );
                finding.violations.push(Violation::without_event(None, text));
            }
        }
        for lifetime in &history.lifetimes {
            if let ProcessExit::Unasked(reason) = &lifetime.end {
                let text = format!("node {} exited unexpectedly: {reason}", lifetime.node);
                finding
                    .violations
                    .push(Violation::without_event(Some(lifetime.ended), text));
            }
        }
        for fault in &history.faults {
            if let Some(unmet) = &fault.unmet {
                finding
                    .violations
                    .push(Violation::without_event(Some(fault.ended), unmet.clone()));
            }
        }
        finding
    }
}

/// Describes the nodes whose data could not be read.
fn describe_unread_nodes(history: &History) -> Vec<String> {
    let mut unread: Vec<String> = history
        .replicas
        .iter()
        .filter_map(|replica| {
            let reason = replica.failed.as_ref()?;
            Some(format!(
                "the data of node {} could not be read: {reason}",
                replica.node
            ))
        })
        .collect();
    let has_replica = |node: &u64| history.replicas.iter().any(|replica| replica.node == *node);
    let idle = history.rest.iter().filter(|rest| rest.done.is_some());
    let queried = idle.flat_map(|rest| &rest.nodes);
    let missing: Vec<String> = queried
        .filter(|node| !has_replica(node))
        .map(u64::to_string)
        .collect();
    let nodes = usize::try_from(history.run.nodes).unwrap_or_default();
    if !missing.is_empty() {
        unread.push(format!(
            "the history lacks the data of these nodes: {}",
            missing.join(", ")
        ));
    } else if history.has_final_state() && history.replicas.len() < nodes {
        let total = history.replicas.len();
        unread.push(format!(
            "the history has the data of only {total} of {nodes} nodes"
        ));
    }
    unread
}

#[cfg(test)]
mod tests {
    use crate::checker::{Verdict, check_history};
    use crate::history::{FaultRecord, ProcessExit, ProcessLifetime};
    use crate::rules::fixtures::{History, find_violations, valid_history};

    fn violations_after(mutate: impl FnOnce(&mut History)) -> String {
        find_violations(&super::ConvergenceRule, mutate).join("\n")
    }

    /// Applies `mutate` to a valid history, and returns the reason why the verdict is then inconclusive.
    fn inconclusive_reason_after(mutate: impl FnOnce(&mut History)) -> String {
        let mut history = valid_history();
        mutate(&mut history);
        match check_history(&history).verdict {
            Verdict::Unknown(reason) => reason,
            verdict @ (Verdict::Valid | Verdict::Invalid) => format!("{verdict:?}"),
        }
    }

    #[test]
    fn detects_stalled_backlog() {
        let stuck = |history: &mut History| {
            history.rest.as_mut().unwrap().waiting = vec!["3 deliveries to acme/orders".to_owned()];
        };

        assert!(violations_after(stuck).contains("3 deliveries"));
    }

    #[test]
    fn still_draining_backlog_is_inconclusive() {
        let slow = |history: &mut History| {
            let rest = history.rest.as_mut().unwrap();
            (rest.done, rest.untold) = (None, Some("still working after 600 s".to_owned()));
            // Add inconsistencies that the rule must ignore. In a busy cluster, the nodes' data can differ simply
            // because it was read at different moments.
            history.replicas[1].hash = "other".to_owned();
            history.attempts.pop();
            history.deliveries[0].state = "scheduled".to_owned();
        };

        assert!(inconclusive_reason_after(slow).contains("still working"));
    }

    #[test]
    fn detects_diverged_replicas() {
        assert!(violations_after(|history| history.replicas[1].hash = "other".to_owned()).contains("node 2"));
    }

    #[test]
    fn missing_replicas_are_inconclusive() {
        let named = inconclusive_reason_after(|history| history.replicas.truncate(1));
        let counted = inconclusive_reason_after(|history| {
            history.replicas.truncate(1);
            history.rest.as_mut().unwrap().nodes.clear();
        });
        let failed =
            inconclusive_reason_after(|history| history.replicas[2].failed = Some("timeout".to_owned()));

        assert!(named.contains("these nodes: 2, 3"), "{named}");
        assert!(counted.contains("1 of 3 nodes"), "{counted}");
        assert!(failed.contains("node 3 could not be read"), "{failed}");
    }

    #[test]
    fn detects_unexpected_and_missing_exits() {
        let ended = |history: &mut History| {
            history.lifetimes.push(ProcessLifetime {
                node: 3,
                began: 0,
                ended: 1,
                end: ProcessExit::Unasked("exit status: 101".to_owned()),
            });
        };
        let kept_running = |history: &mut History| {
            history.faults.push(FaultRecord {
                unmet: Some("node 3 did not stop".to_owned()),
                ..FaultRecord::default()
            });
        };

        assert!(violations_after(ended).contains("exit status: 101"));
        assert!(violations_after(kept_running).contains("did not stop"));
    }
}
