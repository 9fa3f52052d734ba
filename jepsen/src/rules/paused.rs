//! Checks that nothing is sent to a paused destination.

use crate::checker::{IN_FLIGHT, IndexedHistory, RuleResult, Violation};
use crate::history::CommandKind;
use crate::rules::Rule;

/// The rule that no attempt starts after a pause is acknowledged.
pub(super) struct PauseRule;

impl Rule for PauseRule {
    fn guarantee(&self) -> &'static str {
        "After a pause is acknowledged, nothing is sent to the destination until it is resumed"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let history = indexed.history;
        let mut finding = RuleResult::default();
        let pauses = history
            .commands
            .iter()
            .filter(|order| order.what == CommandKind::Pause && order.acknowledged);
        let mut number = 0;
        for pause in pauses {
            number += 1;
            let resumed = history
                .commands
                .iter()
                .filter(|order| {
                    let same = (&order.tenant, &order.destination) == (&pause.tenant, &pause.destination);
                    same && order.what == CommandKind::Resume && order.began >= pause.ended
                })
                .map(|order| order.began)
                .min();
            let sent = history.arrivals.iter().filter(|arrival| {
                let same_destination =
                    arrival.tenant == pause.tenant && arrival.destination == pause.destination;
                same_destination
                    && arrival.at > pause.ended + IN_FLIGHT
                    && resumed.is_none_or(|resumed| arrival.at < resumed)
                    && !indexed.was_sender_suspended(arrival)
            });
            for arrival in sent {
                let text = format!(
                    "{} was sent to {} {} ms after the pause was acknowledged",
                    arrival.event,
                    arrival.destination,
                    (arrival.at - pause.ended) / 1000
                );
                finding
                    .violations
                    .push(Violation::for_event(&arrival.event, Some(arrival.at), text));
            }
        }
        finding.checked = RuleResult::new(number, "pause").checked;
        finding
    }
}

#[cfg(test)]
mod tests {
    use crate::history::{CommandKind, DestinationCommand, FaultRecord};
    use crate::rules::fixtures::{History, find_violations};

    fn add_pause(history: &mut History) {
        let at = history.arrivals[0].at;
        let order = |kind, ended| DestinationCommand {
            began: ended,
            ended,
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            what: kind,
            acknowledged: true,
            deliveries: Vec::new(),
            secret: None,
        };
        history.commands = vec![
            order(CommandKind::Pause, at - 600_000),
            order(CommandKind::Resume, at + 100_000),
        ];
    }

    #[test]
    fn detects_request_after_pause() {
        let found = find_violations(&super::PauseRule, add_pause);

        assert!(found[0].contains("600 ms after"), "{found:?}");
    }

    #[test]
    fn allows_in_flight_and_suspended_requests() {
        let resumed = find_violations(&super::PauseRule, |history| {
            add_pause(history);
            history.commands[1].began -= 200_000;
        });
        let stopped = find_violations(&super::PauseRule, |history| {
            add_pause(history);
            history.faults.push(FaultRecord {
                began: 0,
                ended: history.arrivals[0].at - 100,
                stopped: vec![1],
                ..FaultRecord::default()
            });
        });

        assert_eq!(resumed, [""; 0]);
        assert_eq!(stopped, [""; 0]);
    }
}
