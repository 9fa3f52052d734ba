//! Checks that reads are as fresh as their consistency level requires.

use crate::checker::{IndexedHistory, RuleResult, Violation};
use crate::history::{CommandKind, ConsistencyLevel, ReadCall, ReadOutcome};
use crate::rules::Rule;

/// The rule that a read sees the writes that were acknowledged before it began.
pub(super) struct ReadConsistencyRule;

impl Rule for ReadConsistencyRule {
    fn guarantee(&self) -> &'static str {
        "A read sees the writes that were acknowledged before it began, if its consistency level requires that"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let reads = &indexed.history.reads;
        let completed = reads
            .iter()
            .filter(|read| !matches!(read.saw, ReadOutcome::Nothing(_)));
        let violations = reads.iter().filter_map(|read| {
            let reason = describe_stale_read(indexed, read)?;
            let event = match &read.saw {
                ReadOutcome::Event { event, .. } => Some(event.clone()),
                ReadOutcome::Destination { .. } | ReadOutcome::Nothing(_) => None,
            };
            Some(Violation {
                text: format!("node {} {reason}", read.node),
                event,
                at: Some(read.began),
            })
        });
        RuleResult {
            violations: violations.collect(),
            ..RuleResult::new(completed.count(), "read")
        }
    }
}

fn describe_stale_read(indexed: &IndexedHistory<'_>, read: &ReadCall) -> Option<String> {
    match &read.saw {
        ReadOutcome::Nothing(_) => None,
        ReadOutcome::Event {
            event, found: None, ..
        } => (read.level != ConsistencyLevel::Local).then(|| {
            format!(
                "did not find {event}, which had been acknowledged (consistency level {:?})",
                read.level
            )
        }),
        ReadOutcome::Event {
            event,
            published,
            found: Some(found),
        } => (found != published).then(|| format!("returned {event} with a different payload")),
        ReadOutcome::Destination { destination, paused } => {
            let expected = is_paused(indexed, read, destination)?;
            let state_name = |paused| if paused { "paused" } else { "active" };
            (expected != *paused).then(|| {
                format!(
                    "reported {}/{destination} as {}, but it was already {}",
                    read.tenant,
                    state_name(*paused),
                    state_name(expected)
                )
            })
        }
    }
}

/// Whether the destination was paused for the whole read, or `None` if its state during the read is uncertain.
fn is_paused(indexed: &IndexedHistory<'_>, read: &ReadCall, destination: &str) -> Option<bool> {
    let commands = indexed.history.commands.iter().filter(|order| {
        let same_destination = order.tenant == read.tenant && order.destination == destination;
        same_destination
            && matches!(order.what, CommandKind::Pause | CommandKind::Resume)
            && order.began < read.ended
    });
    let last = commands.max_by_key(|order| order.began)?;
    (last.acknowledged && last.ended <= read.began).then_some(last.what == CommandKind::Pause)
}

#[cfg(test)]
mod tests {
    use crate::history::{CommandKind, ConsistencyLevel, DestinationCommand, ReadCall, ReadOutcome};
    use crate::rules::fixtures::{History, find_violations};

    fn add_read(history: &mut History, level: ConsistencyLevel, outcome: ReadOutcome) {
        history.reads.push(ReadCall {
            began: 5_000_000,
            ended: 5_001_000,
            node: 2,
            level,
            tenant: "acme".to_owned(),
            saw: outcome,
        });
    }

    fn event_outcome(found: Option<&str>) -> ReadOutcome {
        ReadOutcome::Event {
            event: "evt_1".to_owned(),
            published: "body-1".to_owned(),
            found: found.map(str::to_owned),
        }
    }

    #[test]
    fn detects_stale_read() {
        for level in [ConsistencyLevel::AtLeast, ConsistencyLevel::Linearizable] {
            let found = find_violations(&super::ReadConsistencyRule, |history| {
                add_read(history, level, event_outcome(None))
            });
            assert!(found[0].contains("did not find evt_1"), "{found:?}");
        }
        let local = find_violations(&super::ReadConsistencyRule, |history| {
            add_read(history, ConsistencyLevel::Local, event_outcome(None))
        });
        assert_eq!(local, [""; 0]);
    }

    #[test]
    fn detects_read_of_wrong_payload() {
        let found = find_violations(&super::ReadConsistencyRule, |history| {
            add_read(history, ConsistencyLevel::Local, event_outcome(Some("body-2")))
        });

        assert!(found[0].contains("different payload"), "{found:?}");
    }

    #[test]
    fn detects_read_that_misses_pause() {
        let found = find_violations(&super::ReadConsistencyRule, |history| {
            history.commands.push(DestinationCommand {
                began: 4_000_000,
                ended: 4_500_000,
                tenant: "acme".to_owned(),
                destination: "orders".to_owned(),
                what: CommandKind::Pause,
                acknowledged: true,
                deliveries: Vec::new(),
                secret: None,
            });
            let outcome = ReadOutcome::Destination {
                destination: "orders".to_owned(),
                paused: false,
            };
            add_read(history, ConsistencyLevel::Linearizable, outcome);
        });

        assert!(found[0].contains("as active"), "{found:?}");
    }
}
