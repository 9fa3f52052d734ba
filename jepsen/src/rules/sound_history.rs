//! A small valid history that tests modify to introduce violations.

use crate::history::{Answer, Arrival, Attempt, Delivery, Destination, Publish, Replica, Rest, Run};
use crate::judge::{Evidence, judge};
use crate::rules::Rule;

pub(super) use crate::history::History;

/// Returns a history of twelve events of one tenant, published 100 ms apart and each delivered 10 ms later.
pub(crate) fn sound() -> History {
    let mut history = History {
        destinations: vec![Destination {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            families: vec!["order".to_owned()],
        }],
        run: Run {
            nodes: 3,
            ..Run::default()
        },
        rest: Some(Rest {
            done: Some(20_000_000),
            nodes: vec![1, 2, 3],
            ..Rest::default()
        }),
        replicas: (1..=3)
            .map(|node| Replica {
                node,
                rows: 24,
                hash: "same".to_owned(),
                failed: None,
            })
            .collect(),
        ..History::default()
    };
    for number in 1..=12 {
        let (event, body, at) = (
            format!("evt_{number}"),
            format!("body-{number}"),
            number * 100_000 + 1_000_000,
        );
        history.publishes.push(Publish {
            began: at,
            ended: at + 5_000,
            node: 1,
            tenant: "acme".to_owned(),
            event_type: "order.paid".to_owned(),
            key: Some(format!("key-{number}")),
            body: body.clone(),
            answer: Answer::Accepted {
                event: event.clone(),
                duplicate: false,
                deliveries: 1,
            },
        });
        history.arrivals.push(Arrival {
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
        history.deliveries.push(Delivery {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            event: event.clone(),
            delivery: format!("dlv_{number}"),
            state: "delivered".to_owned(),
            reason: String::new(),
        });
        history.attempts.push(Attempt {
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
            ..Attempt::default()
        });
    }
    history
}

/// Adds an earlier request that sent the first event in a batch. The receiver rejected that batch because of another
/// event. Also adds the batch to the first event's recorded attempt.
pub(super) fn refused_before(history: &mut History) {
    let mut batch = history.arrivals[0].clone();
    batch.at -= 2_000;
    (batch.status, batch.together) = (Some(500), 12);
    history.arrivals.push(batch);
    history.attempts[0].refusals = 1;
}

/// Applies `doctor` to a valid history, and returns the violations that `rule` then finds. Asserts that the history was
/// valid before the change.
pub(super) fn breaks(rule: &dyn Rule, doctor: impl FnOnce(&mut History)) -> Vec<String> {
    let mut history = sound();
    assert_eq!(judge(&history).verdict, crate::judge::Verdict::Valid);
    doctor(&mut history);
    let found = rule.check(&Evidence::new(&history)).violations;
    found.into_iter().map(|violation| violation.text).collect()
}
