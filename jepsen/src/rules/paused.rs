//! Checks that nothing is sent to a paused destination.

use crate::history::What;
use crate::judge::{Evidence, Finding, IN_FLIGHT, Violation};
use crate::rules::Rule;

/// The rule that no attempt starts after a pause is acknowledged.
pub(super) struct Paused;

impl Rule for Paused {
    fn promise(&self) -> &'static str {
        "After a pause is acknowledged, nothing is sent to the destination until it is resumed"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let history = evidence.history;
        let mut finding = Finding::default();
        let pauses = history
            .orders
            .iter()
            .filter(|order| order.what == What::Pause && order.acknowledged);
        let mut number = 0;
        for pause in pauses {
            number += 1;
            let resumed = history
                .orders
                .iter()
                .filter(|order| {
                    let same = (&order.tenant, &order.destination) == (&pause.tenant, &pause.destination);
                    same && order.what == What::Resume && order.began >= pause.ended
                })
                .map(|order| order.began)
                .min();
            let sent = history.arrivals.iter().filter(|arrival| {
                let here = arrival.tenant == pause.tenant && arrival.destination == pause.destination;
                here && arrival.at > pause.ended + IN_FLIGHT
                    && resumed.is_none_or(|resumed| arrival.at < resumed)
                    && !evidence.had_stopped(arrival)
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
                    .push(Violation::of(&arrival.event, Some(arrival.at), text));
            }
        }
        finding.looked_at = Finding::of(number, "pause").looked_at;
        finding
    }
}

#[cfg(test)]
mod tests {
    use crate::history::{Fault, Order, What};
    use crate::rules::sound_history::{History, breaks};

    fn paused(history: &mut History) {
        let at = history.arrivals[0].at;
        let order = |what, ended| Order {
            began: ended,
            ended,
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            what,
            acknowledged: true,
            deliveries: Vec::new(),
            secret: None,
        };
        history.orders = vec![
            order(What::Pause, at - 600_000),
            order(What::Resume, at + 100_000),
        ];
    }

    #[test]
    fn a_request_after_a_pause_is_found() {
        let found = breaks(&super::Paused, paused);

        assert!(found[0].contains("600 ms after"), "{found:?}");
    }

    #[test]
    fn what_was_under_way_may_end_and_so_may_what_stood_still() {
        let resumed = breaks(&super::Paused, |history| {
            paused(history);
            history.orders[1].began -= 200_000;
        });
        let stopped = breaks(&super::Paused, |history| {
            paused(history);
            history.faults.push(Fault {
                began: 0,
                ended: history.arrivals[0].at - 100,
                stopped: vec![1],
                ..Fault::default()
            });
        });

        assert_eq!(resumed, [""; 0]);
        assert_eq!(stopped, [""; 0]);
    }
}
