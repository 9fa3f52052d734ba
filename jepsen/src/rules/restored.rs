//! Checks that backups are complete, and that a restored cluster sends nothing.

use crate::history::{Micros, NotRestored, RESTORED_NODE, Restored};
use crate::judge::{Evidence, Finding, Violation, count};
use crate::rules::Rule;

/// The rule that each restore succeeds, and that the restored cluster contacts no receiver. The restored cluster must
/// also have an exact copy of every event from before the backup.
pub(super) struct Restores;

impl Rule for Restores {
    fn promise(&self) -> &'static str {
        "A cluster restored from a backup has every event that was acknowledged before the backup began, and \
         sends nothing to receivers"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let history = evidence.history;
        let mut finding = Finding::of(history.restores.len(), "restore");
        let mut waiting = 0;
        for restore in &history.restores {
            let began = restore.backup_began;
            match &restore.found {
                Ok(found) => {
                    waiting += found.waiting;
                    finding.violations.extend(missing(evidence, began, found));
                }
                Err(NotRestored::Failed(why)) => {
                    let text = format!("a backup could not be restored: {why}");
                    finding.violations.push(Violation::general(Some(began), text));
                }
                Err(NotRestored::Unknown(why)) => {
                    finding.untold.push(format!("a backup was not checked: {why}"))
                }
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
                    .push(Violation::of(&arrival.event, Some(arrival.at), text));
            }
        }
        if let Some(looked_at) = &mut finding.looked_at {
            looked_at.push_str(&format!(" with {} waiting", count(waiting, "delivery")));
        }
        finding
    }
}

fn missing(evidence: &Evidence<'_>, began: Micros, found: &Restored) -> Vec<Violation> {
    let earlier = evidence
        .accepted
        .iter()
        .filter(|(_, publish)| publish.ended < began);
    let missing = earlier.filter_map(|(event, publish)| {
        let wrong = match found.events.get(*event) {
            Some(body) if *body == publish.body => return None,
            Some(_) => "has a different payload in the backup",
            None => "is missing from the backup",
        };
        let before = (began - publish.ended) / 1000;
        let text = format!("{event} was acknowledged {before} ms before a backup began, but {wrong}");
        Some(Violation::of(event, Some(began), text))
    });
    missing.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Restore;
    use crate::judge::{Verdict, judge};
    use crate::rules::sound_history::{breaks, sound};

    /// Returns a `Restore` record with the result `found`. Its backup began while the third event was being published.
    fn restore(found: Result<Restored, NotRestored>) -> Restore {
        Restore {
            backup_began: sound().publishes[2].began + 1,
            found,
        }
    }

    fn judged(events: &[(&str, &str)]) -> Vec<String> {
        let events = events
            .iter()
            .map(|&(event, body)| (event.into(), body.into()))
            .collect();
        breaks(&Restores, |history| {
            history
                .restores
                .push(restore(Ok(Restored { events, waiting: 1 })))
        })
    }

    #[test]
    fn an_earlier_event_that_is_missing_or_changed_is_found_and_later_ones_may_be_missing() {
        let whole = judged(&[("evt_1", "body-1"), ("evt_2", "body-2")]);
        let found = judged(&[("evt_1", "other")]);

        assert_eq!(whole, [""; 0]);
        assert!(found[0].contains("different payload"), "{found:?}");
        assert!(found[1].contains("is missing"), "{found:?}");
    }

    #[test]
    fn a_request_of_a_restored_cluster_is_found() {
        let found = breaks(&Restores, |history| {
            history.arrivals[0].sender = Some(RESTORED_NODE)
        });

        assert_eq!(found, ["a restored cluster sent evt_1 to orders"]);
    }

    #[test]
    fn a_restore_that_fails_breaks_the_promise_and_one_that_is_too_slow_proves_nothing() {
        let verdict = |why| {
            let mut history = sound();
            history.restores.push(restore(Err(why)));
            judge(&history).verdict
        };

        let failed = verdict(NotRestored::Failed("damaged".to_owned()));
        let slow = verdict(NotRestored::Unknown("slow".to_owned()));

        assert_eq!(failed, Verdict::Invalid);
        assert!(matches!(slow, Verdict::Unknown(_)), "{slow:?}");
    }
}
