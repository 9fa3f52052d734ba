//! Checks that the cluster becomes idle after the last fault, that its nodes agree, and that no node exits without
//! cause.

use crate::history::{End, History};
use crate::judge::{Evidence, Finding, Violation};
use crate::rules::Rule;

/// The rule that all due deliveries finish and all nodes end up with the same data. Slowness alone is not a violation,
/// as long as the cluster makes progress.
pub(super) struct Rest;

impl Rule for Rest {
    fn promise(&self) -> &'static str {
        "After the last fault, all due deliveries finish and all nodes have the same data; no node exits unexpectedly"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let history = evidence.history;
        let mut finding = Finding::of(history.replicas.len(), "node");
        if let Some(rest) = &history.rest {
            if rest.done.is_none() {
                let why = rest.untold.clone().unwrap_or_else(|| rest.waiting.join(", "));
                finding
                    .untold
                    .push(format!("the cluster did not become idle: {why}"));
            } else if !rest.waiting.is_empty() {
                let text = format!(
                    "the cluster got stuck with unfinished work: {}",
                    rest.waiting.join(", ")
                );
                finding
                    .violations
                    .push(Violation::general(Some(rest.healed), text));
            }
        }
        finding.untold.extend(unread(history));
        let mut read = history.replicas.iter().filter(|replica| replica.failed.is_none());
        if let Some(first) = read.next().filter(|_| history.is_told()) {
            for other in read.filter(|other| other.hash != first.hash) {
                let text = format!(
                    "the nodes' data differs: node {} has {} deliveries and attempts, and node {} has {}",
                    first.node, first.rows, other.node, other.rows
                );
                finding.violations.push(Violation::general(None, text));
            }
        }
        for life in &history.lives {
            if let End::Unasked(why) = &life.end {
                let text = format!("node {} exited unexpectedly: {why}", life.node);
                finding
                    .violations
                    .push(Violation::general(Some(life.ended), text));
            }
        }
        for fault in &history.faults {
            if let Some(unmet) = &fault.unmet {
                finding
                    .violations
                    .push(Violation::general(Some(fault.ended), unmet.clone()));
            }
        }
        finding
    }
}

/// Describes the nodes whose data could not be read.
fn unread(history: &History) -> Vec<String> {
    let mut unread: Vec<String> = history
        .replicas
        .iter()
        .filter_map(|replica| {
            let why = replica.failed.as_ref()?;
            Some(format!(
                "the data of node {} could not be read: {why}",
                replica.node
            ))
        })
        .collect();
    let told = |node: &u64| history.replicas.iter().any(|replica| replica.node == *node);
    let at_rest = history.rest.iter().filter(|rest| rest.done.is_some());
    let asked = at_rest.flat_map(|rest| &rest.nodes);
    let missing: Vec<String> = asked.filter(|node| !told(node)).map(u64::to_string).collect();
    let nodes = usize::try_from(history.run.nodes).unwrap_or_default();
    if !missing.is_empty() {
        unread.push(format!(
            "the history lacks the data of these nodes: {}",
            missing.join(", ")
        ));
    } else if history.is_told() && history.replicas.len() < nodes {
        let of = history.replicas.len();
        unread.push(format!("the history has the data of only {of} of {nodes} nodes"));
    }
    unread
}

#[cfg(test)]
mod tests {
    use crate::history::{End, Fault, Life};
    use crate::judge::{Verdict, judge};
    use crate::rules::sound_history::{History, breaks, sound};

    fn broken(doctor: impl FnOnce(&mut History)) -> String {
        breaks(&super::Rest, doctor).join("\n")
    }

    /// Applies `doctor` to a valid history, and returns the reason why the verdict is then inconclusive.
    fn untold(doctor: impl FnOnce(&mut History)) -> String {
        let mut history = sound();
        doctor(&mut history);
        match judge(&history).verdict {
            Verdict::Unknown(why) => why,
            verdict @ (Verdict::Valid | Verdict::Invalid) => format!("{verdict:?}"),
        }
    }

    #[test]
    fn work_that_stands_still_is_found() {
        let stuck = |history: &mut History| {
            history.rest.as_mut().unwrap().waiting = vec!["3 deliveries to acme/orders".to_owned()];
        };

        assert!(broken(stuck).contains("3 deliveries"));
    }

    #[test]
    fn of_work_that_still_went_on_nobody_can_say_whether_it_would_have_been_done() {
        let slow = |history: &mut History| {
            let rest = history.rest.as_mut().unwrap();
            (rest.done, rest.untold) = (None, Some("still working after 600 s".to_owned()));
            // Add inconsistencies that the rule must ignore. In a busy cluster, the nodes' data can differ simply
            // because it was read at different moments.
            history.replicas[1].hash = "other".to_owned();
            history.attempts.pop();
            history.deliveries[0].state = "scheduled".to_owned();
        };

        assert!(untold(slow).contains("still working"));
    }

    #[test]
    fn replicas_that_differ_are_found() {
        assert!(broken(|history| history.replicas[1].hash = "other".to_owned()).contains("node 2"));
    }

    #[test]
    fn one_node_that_says_what_it_holds_does_not_speak_for_the_others() {
        let named = untold(|history| history.replicas.truncate(1));
        let counted = untold(|history| {
            history.replicas.truncate(1);
            history.rest.as_mut().unwrap().nodes.clear();
        });
        let failed = untold(|history| history.replicas[2].failed = Some("timeout".to_owned()));

        assert!(named.contains("these nodes: 2, 3"), "{named}");
        assert!(counted.contains("1 of 3 nodes"), "{counted}");
        assert!(failed.contains("node 3 could not be read"), "{failed}");
    }

    #[test]
    fn a_node_that_ended_by_itself_is_found_and_so_is_one_that_should_have() {
        let ended = |history: &mut History| {
            history.lives.push(Life {
                node: 3,
                began: 0,
                ended: 1,
                end: End::Unasked("exit status: 101".to_owned()),
            });
        };
        let went_on = |history: &mut History| {
            history.faults.push(Fault {
                unmet: Some("node 3 did not stop".to_owned()),
                ..Fault::default()
            });
        };

        assert!(broken(ended).contains("exit status: 101"));
        assert!(broken(went_on).contains("did not stop"));
    }
}
