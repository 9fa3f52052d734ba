//! Tests of the printed explanation for every state of a delivery.

use pushrail_api::v1::{Attempt, verdict};
use pushrail_api::v1::{
    Cause, DeathReason, Delivery, DeliveryState, Destination, Failure, FailureClass, NextStep, Verdict,
};

use super::*;
use crate::times::tests::{fixed_formatter, proto_timestamp};

fn proto_duration(seconds: i64, millis: i32) -> Option<prost_types::Duration> {
    Some(prost_types::Duration {
        seconds,
        nanos: millis * 1_000_000,
    })
}

fn decision(route: &str, pattern: &str, destination: &str, reason: DecisionReason) -> RoutingDecision {
    RoutingDecision {
        route: route.to_owned(),
        pattern: pattern.to_owned(),
        destination: destination.to_owned(),
        reason: i32::from(reason),
        ..RoutingDecision::default()
    }
}

fn failed_attempt(number: u32, started: &str, status: u32, next_due: &str, wait: i64) -> Attempt {
    Attempt {
        run: 1,
        number,
        node: 3,
        started: proto_timestamp(started),
        took: proto_duration(0, 12),
        status: Some(status),
        failure: Some(Failure {
            class: i32::from(FailureClass::Transient),
            cause: i32::from(Cause::Server),
            why: "the receiver failed".to_owned(),
            disables_destination: false,
        }),
        excerpt: "{\"error\":\n\"no\"}".into(),
        verdict: Some(Verdict {
            verdict: Some(verdict::Verdict::Retry(verdict::Retry {
                after: proto_duration(wait, 0),
                retries_max: 10,
            })),
        }),
        effective: true,
        next_due: proto_timestamp(next_due),
        destination_version: Some(1),
        request: Some(pushrail_api::v1::RequestHead {
            url: "https://old.example/in".to_owned(),
            method: "POST".to_owned(),
            ..Default::default()
        }),
        ..Attempt::default()
    }
}

fn delivery(id: &str, destination: &str, state: DeliveryState) -> ExplainedDelivery {
    ExplainedDelivery {
        delivery: Some(Delivery {
            delivery: id.to_owned(),
            destination: destination.to_owned(),
            state: i32::from(state),
            run: 1,
            ..Delivery::default()
        }),
        destination: Some(Destination {
            kind: "webhook".to_owned(),
            settings: format!("{{\"url\":\"https://{destination}.example/in\"}}"),
            ..Destination::default()
        }),
        owner: Some(Owner {
            shard: 532,
            node: 3,
            epoch: 4,
            moving_to: 0,
        }),
        ..ExplainedDelivery::default()
    }
}

fn step(step: next_step::Step) -> Option<NextStep> {
    Some(NextStep { step: Some(step) })
}

#[test]
fn explains_routing_attempts_and_next_step() {
    let mut hooks = delivery("dlv_1", "hooks", DeliveryState::Scheduled);
    hooks.attempts = vec![
        failed_attempt(1, "2026-11-24T12:00:00Z", 500, "2026-11-24T12:00:04Z", 4),
        failed_attempt(2, "2026-11-24T12:00:04Z", 503, "2026-11-24T12:07:23Z", 439),
    ];
    hooks.attempts[0].exchange = Some(pushrail_api::v1::Exchange {
        events: 3,
        ..Default::default()
    });
    hooks.attempts[1].retry_after = proto_duration(439, 0);
    hooks.next = step(next_step::Step::Attempt(next_step::Attempt {
        due: proto_timestamp("2026-11-24T12:07:23Z"),
        retry: 2,
        retries_max: 10,
        ..Default::default()
    }));
    let mut ledger = delivery("dlv_2", "ledger", DeliveryState::Dead);
    ledger.attempts = vec![Attempt {
        run: 1,
        number: 1,
        node: 1,
        started: proto_timestamp("2026-11-24T12:00:00Z"),
        took: proto_duration(0, 3),
        status: Some(401),
        failure: Some(Failure {
            class: i32::from(FailureClass::Permanent),
            cause: i32::from(Cause::Auth),
            why: "the receiver does not accept the credential".to_owned(),
            disables_destination: false,
        }),
        effective: true,
        ..Attempt::default()
    }];
    ledger.next = step(next_step::Step::Dead(next_step::Dead {
        at: proto_timestamp("2026-11-24T12:00:01Z"),
        reason: i32::from(DeathReason::Permanent),
        kept_until: proto_timestamp("2026-12-08T12:00:01Z"),
    }));
    let explanation = ExplainEventResponse {
        event: Some(Event {
            tenant: "acme".to_owned(),
            event: "evt_1".to_owned(),
            event_type: "order.paid".to_owned(),
            content_type: "application/json".to_owned(),
            idempotency_key: "order-17".to_owned(),
            accepted: proto_timestamp("2026-11-24T11:59:59Z"),
            door_node: 2,
            ..Event::default()
        }),
        payload_bytes: 1229,
        decisions: vec![
            decision("all", "**", "hooks", DecisionReason::AlreadyChosen),
            decision("invoices", "invoice.*", "billing", DecisionReason::TypeDiffers),
            decision("orders", "order.*", "hooks", DecisionReason::Matched),
            decision("paid", "order.paid", "ledger", DecisionReason::Matched),
        ],
        deliveries: vec![hooks, ledger],
        ..ExplainEventResponse::default()
    };

    assert_eq!(
        render(&explanation, RoutingDecisionFilter::All, &fixed_formatter()),
        "\
evt_1  order.paid  (application/json, 1.2 KiB)
tenant     acme
accepted   13:59:59 +02:00, 3 m 12 s ago, through node 2
key        \"order-17\"
routing    3 of 4 routes matched
  + all       **         → hooks    matched; another route already selected this destination
  - invoices  invoice.*  → billing  the type does not match
  + orders    order.*    → hooks    matched
  + paid      order.paid → ledger   matched

dlv_1 → hooks  (webhook https://hooks.example/in)
  #1  14:00:00 +02:00  500 transient (server), took 12 ms, by node 3
      POST https://old.example/in
      sent in a batch with 2 other events
      the receiver failed
      response: {\"error\": \"no\"}
      retry after 4.0 s, due at 14:00:04 +02:00
  #2  14:00:04 +02:00  503 transient (server), took 12 ms, by node 3
      the receiver failed
      response: {\"error\": \"no\"}
      the receiver asked to wait 7 m 19 s before the next attempt
      retry after 7 m 19 s, due at 14:07:23 +02:00
  ⇒ retry 2 of 10, next at 14:07:23 +02:00, in 4 m 12 s, by node 3 (shard 532, epoch 4)

dlv_2 → ledger  (webhook https://ledger.example/in)
  #1  14:00:00 +02:00  401 permanent (auth), took 3 ms, by node 1
      URL (not recorded)
      the receiver does not accept the credential
  ⇒ dead since 14:00:01 +02:00, 3 m 10 s ago: the failure was permanent; kept until 2026-12-08 14:00:01 +02:00; to replay it: pushrail dlq replay dlv_2 --tenant acme
"
    );
}

#[test]
fn explains_hold_late_attempt_and_replay() {
    let mut held = delivery("dlv_1", "hooks", DeliveryState::Scheduled);
    let mut late = failed_attempt(1, "2026-11-24T12:00:00Z", 500, "2026-11-24T12:00:04Z", 4);
    late.effective = false;
    held.attempts = vec![late];
    if let Some(delivery) = &mut held.delivery {
        delivery.run = 2;
    }
    held.next = step(next_step::Step::Held(next_step::Held {
        state: i32::from(DestinationState::Paused),
        why: String::new(),
        since: proto_timestamp("2026-11-24T12:02:11Z"),
        then: Some(next_step::Attempt {
            due: proto_timestamp("2026-11-24T12:01:00Z"),
            retry: 0,
            retries_max: 10,
            ..Default::default()
        }),
    }));
    let mut text = String::new();

    write_delivery(&mut text, "acme", &held, &fixed_formatter());

    assert_eq!(
        text,
        "\
dlv_1 → hooks  (webhook https://hooks.example/in)
  #1  14:00:00 +02:00  500 transient (server), took 12 ms, by node 3
      POST https://old.example/in
      the receiver failed
      response: {\"error\": \"no\"}
      this attempt was recorded too late to affect the delivery
  replayed: run 2, no attempt recorded yet
  ⇒ on hold: the destination has been paused since 14:02:11 +02:00, 1 m ago; next when resumed: first attempt
"
    );
}

#[test]
fn explains_event_without_routes() {
    let mut text = String::new();

    write_routing(&mut text, &[], RoutingDecisionFilter::Matched);

    assert_eq!(text, "routing    the tenant had no routes\n");
}

#[test]
fn unmatched_routes_are_hidden_by_default() {
    let decisions = [
        decision("invoices", "invoice.*", "billing", DecisionReason::TypeDiffers),
        decision("paid", "order.paid", "ledger", DecisionReason::Matched),
        decision("returns", "return.**", "billing", DecisionReason::TypeDiffers),
    ];
    let mut text = String::new();

    write_routing(&mut text, &decisions, RoutingDecisionFilter::Matched);

    assert_eq!(
        text,
        "\
routing    1 of 3 routes matched; --all shows the other 2
  + paid  order.paid → ledger  matched
"
    );
}

#[test]
fn shows_detail_of_successful_attempt() {
    let attempt = Attempt {
        detail: "superseded by a later event with the same key".to_owned(),
        effective: true,
        ..Attempt::default()
    };
    let mut text = String::new();

    attempt::write_attempt(&mut text, "acme", &attempt, None, &fixed_formatter());

    assert!(
        text.ends_with("\n      superseded by a later event with the same key\n"),
        "{text}"
    );
}

#[test]
fn due_attempt_is_marked_maybe_running() {
    let mut due = delivery("dlv_1", "hooks", DeliveryState::Scheduled);
    due.next = step(next_step::Step::Attempt(next_step::Attempt {
        due: proto_timestamp("2026-11-24T12:03:01Z"),
        retry: 0,
        retries_max: 10,
        ..Default::default()
    }));
    let mut text = String::new();

    write_delivery(&mut text, "acme", &due, &fixed_formatter());

    assert_eq!(
        text,
        "\
dlv_1 → hooks  (webhook https://hooks.example/in)
  no attempt recorded yet
  ⇒ first attempt, due since 14:03:01 +02:00, 10 s ago, by node 3 (shard 532, epoch 4); it may be in progress, as attempts are recorded only when they finish, or wait for a limit of the node that `pushrail cluster status` names
"
    );
}

#[test]
fn expired_event_is_not_called_permanent_failure() {
    let mut dead = delivery("dlv_1", "hooks", DeliveryState::Dead);
    dead.attempts = vec![Attempt {
        not_sent: true,
        failure: Some(Failure {
            cause: Cause::Expired.into(),
            ..Failure::default()
        }),
        ..Attempt::default()
    }];

    assert_eq!(
        describe_death(&dead, DeathReason::Permanent),
        "the event expired unsent"
    );
    assert!(describe_death(&dead, DeathReason::WindowExhausted).contains("retry window"));
}

#[test]
fn attempt_awaiting_key_is_marked_blocked() {
    let mut due = delivery("dlv_1", "hooks", DeliveryState::Scheduled);
    due.next = step(next_step::Step::Attempt(next_step::Attempt {
        due: proto_timestamp("2026-11-24T12:03:01Z"),
        retry: 0,
        retries_max: 10,
        locked: "on node 3, there is no such key".to_owned(),
        ..Default::default()
    }));
    let mut text = String::new();

    write_delivery(&mut text, "acme", &due, &fixed_formatter());

    let expected = "; blocked until the credential can be decrypted: on node 3, there is no such key\n";
    assert!(text.ends_with(expected), "{text}");
}
