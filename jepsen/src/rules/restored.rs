//! Checks that backups are complete, and that a restored cluster sends nothing.

use crate::checker::{IndexedHistory, RuleResult, Violation, format_count};
use crate::history::{Micros, RESTORED_NODE, RestoreError, RestoredData};
use crate::rules::Rule;

/// The rule that each restore succeeds, and that the restored cluster contacts no receiver. The restored cluster must
/// also have an exact copy of every event from before the backup.
pub(super) struct RestoreRule;

impl Rule for RestoreRule {
    fn guarantee(&self) -> &'static str {
        "A cluster restored from a backup has every event that was acknowledged before the backup began, and \
         sends nothing to receivers"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let history = indexed.history;
        let mut finding = RuleResult::new(history.restores.len(), "restore");
        let mut waiting = 0;
        for restore in &history.restores {
            let started_at = restore.backup_began;
            match &restore.found {
                Ok(found) => {
                    waiting += found.waiting;
                    finding
                        .violations
                        .extend(find_missing_events(indexed, started_at, found));
                }
                Err(RestoreError::Failed(reason)) => {
                    let text = format!("a backup could not be restored: {reason}");
                    finding
                        .violations
                        .push(Violation::without_event(Some(started_at), text));
                }
                Err(RestoreError::Unknown(reason)) => finding
                    .inconclusive
                    .push(format!("a backup was not checked: {reason}")),
            }
        }
        for arrival in &history.arrivals {
            if arrival.sender == Some(RESTORED_NODE) {
                let text = format!(
                    "a restored cluster sent {} to {}",
                    arrival.event, arrival.destination
                );
                finding
                    .violations
                    .push(Violation::for_event(&arrival.event, Some(arrival.at), text));
            }
        }
        if let Some(checked) = &mut finding.checked {
            checked.push_str(&format!(" with {} waiting", format_count(waiting, "delivery")));
        }
        finding
    }
}

fn find_missing_events(
    indexed: &IndexedHistory<'_>,
    started_at: Micros,
    found: &RestoredData,
) -> Vec<Violation> {
    let earlier = indexed
        .accepted
        .iter()
        .filter(|(_, publish)| publish.ended < started_at);
    let missing = earlier.filter_map(|(event, publish)| {
        let problem = match found.events.get(*event) {
            Some(body) if *body == publish.body => return None,
            Some(_) => "has a different payload in the backup",
            None => "is missing from the backup",
        };
        let before = (started_at - publish.ended) / 1000;
        let text = format!("{event} was acknowledged {before} ms before a backup began, but {problem}");
        Some(Violation::for_event(event, Some(started_at), text))
    });
    missing.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::{Verdict, check_history};
    use crate::history::RestoreRecord;
    use crate::rules::fixtures::{find_violations, valid_history};

    /// Returns a `RestoreRecord` record with the result `found`. Its backup began while the third event was being
    /// published.
    fn restore_record(found: Result<RestoredData, RestoreError>) -> RestoreRecord {
        RestoreRecord {
            backup_began: valid_history().publishes[2].began + 1,
            found,
        }
    }

    fn check_restored_events(events: &[(&str, &str)]) -> Vec<String> {
        let events = events
            .iter()
            .map(|&(event, body)| (event.into(), body.into()))
            .collect();
        find_violations(&RestoreRule, |history| {
            history
                .restores
                .push(restore_record(Ok(RestoredData { events, waiting: 1 })))
        })
    }

    #[test]
    fn backup_must_hold_all_earlier_events() {
        let whole = check_restored_events(&[("evt_1", "body-1"), ("evt_2", "body-2")]);
        let found = check_restored_events(&[("evt_1", "other")]);

        assert_eq!(whole, [""; 0]);
        assert!(found[0].contains("different payload"), "{found:?}");
        assert!(found[1].contains("is missing"), "{found:?}");
    }

    #[test]
    fn detects_request_from_restored_cluster() {
        let found = find_violations(&RestoreRule, |history| {
            history.arrivals[0].sender = Some(RESTORED_NODE)
        });

        assert_eq!(found, ["a restored cluster sent evt_1 to orders"]);
    }

    #[test]
    fn failed_restore_invalid_slow_one_unknown() {
        let verdict = |reason| {
            let mut history = valid_history();
            history.restores.push(restore_record(Err(reason)));
            check_history(&history).verdict
        };

        let failed = verdict(RestoreError::Failed("damaged".to_owned()));
        let slow = verdict(RestoreError::Unknown("slow".to_owned()));

        assert_eq!(failed, Verdict::Invalid);
        assert!(matches!(slow, Verdict::Unknown(_)), "{slow:?}");
    }
}
