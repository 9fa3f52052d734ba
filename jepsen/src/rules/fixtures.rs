//! A small valid history that tests modify to introduce violations.

use crate::checker::{IndexedHistory, check_history};
use crate::history::{
    AttemptRecord, DeliveryRecord, DestinationRecord, EventArrival, PublishCall, PublishOutcome,
    ReplicaSummary, RunParameters, SettleRecord,
};
use crate::rules::Rule;

pub(super) use crate::history::History;

/// Returns a history of twelve events of one tenant, published 100 ms apart and each delivered 10 ms later.
pub(crate) fn valid_history() -> History {
    let mut history = History {
        destinations: vec![DestinationRecord {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            families: vec!["order".to_owned()],
        }],
        run: RunParameters {
            nodes: 3,
            ..RunParameters::default()
        },
        rest: Some(SettleRecord {
            done: Some(20_000_000),
            nodes: vec![1, 2, 3],
            ..SettleRecord::default()
        }),
        replicas: (1..=3)
            .map(|node| ReplicaSummary {
                node,
                rows: 24,
                hash: "same".to_owned(),
                failed: None,
            })
            .collect(),
        ..History::default()
    };
    for number in 1..=12 {
        let event = format!("evt_{number}");
        let body = format!("body-{number}");
        let at = number * 100_000 + 1_000_000;
        history.publishes.push(PublishCall {
            began: at,
            ended: at + 5_000,
            node: 1,
            tenant: "acme".to_owned(),
            event_type: "order.paid".to_owned(),
            key: Some(format!("key-{number}")),
            body: body.clone(),
            answer: PublishOutcome::Accepted {
                event: event.clone(),
                duplicate: false,
                deliveries: 1,
            },
        });
        history.arrivals.push(EventArrival {
            at: at + 10_000,
            ended: at + 10_100,
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            event: event.clone(),
            body,
            together: 1,
            signed_by: vec![0],
            sender: Some(1),
            status: Some(200),
        });
        history.deliveries.push(DeliveryRecord {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            event: event.clone(),
            delivery: format!("dlv_{number}"),
            state: "delivered".to_owned(),
            reason: String::new(),
        });
        history.attempts.push(AttemptRecord {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            event,
            run: 1,
            number: 1,
            node: 1,
            started: 1_800_000_000_000_000 + at,
            delivered: true,
            status: Some(200),
            effective: true,
            together: 1,
            ..AttemptRecord::default()
        });
    }
    history
}

/// Adds an earlier request that sent the first event in a batch. The receiver rejected that batch because of another
/// event. Also adds the batch to the first event's recorded attempt.
pub(super) fn add_rejected_batch(history: &mut History) {
    let mut batch = history.arrivals[0].clone();
    batch.at -= 2_000;
    (batch.status, batch.together) = (Some(500), 12);
    history.arrivals.push(batch);
    history.attempts[0].refusals = 1;
}

/// Applies `mutate` to a valid history, and returns the violations that `rule` then finds. Asserts that the history was
/// valid before the change.
pub(super) fn find_violations(rule: &dyn Rule, mutate: impl FnOnce(&mut History)) -> Vec<String> {
    let mut history = valid_history();
    assert_eq!(check_history(&history).verdict, crate::checker::Verdict::Valid);
    mutate(&mut history);
    let found = rule.check(&IndexedHistory::new(&history)).violations;
    found.into_iter().map(|violation| violation.text).collect()
}
