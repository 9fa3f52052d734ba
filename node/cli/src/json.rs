//! Converts the API's messages to JSON with [`pushrail_api::json`], and adds the fields that only the command line
//! prints.

use pushrail_api::json::of;
use pushrail_api::v1;
use serde_json::{Value, json};

use crate::resource::token_log_index;

/// Converts a time to a JSON string, or to null if it is missing.
pub(crate) fn from_timestamp(timestamp: Option<prost_types::Timestamp>) -> Value {
    timestamp.map_or(Value::Null, |timestamp| json!(timestamp.to_string()))
}

/// Converts a duration to a JSON string, or to null if it is missing.
pub(crate) fn from_duration(length: Option<prost_types::Duration>) -> Value {
    length.map_or(Value::Null, |length| json!(length.to_string()))
}

fn string_or_null(text: &str) -> Value {
    if text.is_empty() { Value::Null } else { json!(text) }
}

/// Converts an event, with its payload if requested.
pub(crate) fn from_event(event: &v1::Event, with_payload: bool) -> Value {
    let mut value = of(event);
    match (with_payload, event.payload_dropped) {
        // A requested payload is shown even if it is empty.
        (true, None) if event.payload.is_empty() => value["payload"] = json!({ "base64": "", "text": "" }),
        (true, None) => {}
        (true, Some(_)) => value["payload"] = Value::Null,
        (false, _) => {
            value.as_object_mut().and_then(|object| object.remove("payload"));
        }
    }
    value
}

/// Converts an attempt to JSON, and adds the field `outcome`.
pub(crate) fn from_attempt(attempt: &v1::Attempt) -> Value {
    let mut value = of(attempt);
    let outcome = if attempt.failure.is_some() {
        "failed"
    } else {
        "delivered"
    };
    value["outcome"] = json!(outcome);
    value
}

/// Converts the receipt of a published event to JSON, and adds the log index of its consistency token.
pub(crate) fn from_receipt(receipt: &v1::Receipt) -> Value {
    let mut value = of(receipt);
    value["token_index"] = token_log_index(&receipt.token);
    value
}

/// Converts the explanation of an event.
pub(crate) fn from_explanation(explanation: &v1::ExplainEventResponse) -> Value {
    let mut value = of(explanation);
    value["event"] = explanation
        .event
        .as_ref()
        .map_or(Value::Null, |item| from_event(item, false));
    value["deliveries"] = explanation
        .deliveries
        .iter()
        .map(from_explained_delivery)
        .collect();
    value["applied_index"] = token_log_index(&explanation.applied);
    value
}

/// Converts one delivery of an event's explanation to JSON, including its attempts.
pub(crate) fn from_explained_delivery(item: &v1::ExplainedDelivery) -> Value {
    let mut value = of(item);
    value["attempts"] = item.attempts.iter().map(from_attempt).collect();
    value
}

/// Converts the cluster's status.
pub(crate) fn from_cluster_status(status: &v1::ClusterStatusResponse) -> Value {
    let members = status
        .members
        .iter()
        .map(|item| from_member(item, status.answering_node));
    let members: Vec<Value> = members.collect();
    json!({
        "cluster": string_or_null(&status.cluster),
        "leader_node": status.leader_node,
        "term": status.term,
        "committed_index": status.committed_index,
        "answering_node": status.answering_node,
        "members": members,
        "now": from_timestamp(status.now),
        "shards_unowned": status.shards_unowned,
        "format": status.format,
        "clocks_apart": string_or_null(&status.clocks_apart),
        "time_ahead": from_duration(status.time_ahead),
        "applied": status.applied,
        "applied_index": token_log_index(&status.applied),
        "age": from_duration(status.age),
        "awaits_resume": status.awaits_resume,
        "disk_reserve_reached": status.disk_reserve_reached,
        "locked_destinations": status.locked_destinations,
        "locked_signing_keys": status.locked_signing_keys,
        "keyless_destinations_without_issuer": status.keyless_destinations_without_issuer,
        "log_bytes": status.log_bytes,
        "log_entries": status.log_entries,
        "snapshot_index": (status.snapshot_index > 0).then_some(status.snapshot_index),
    })
}

fn from_member(member: &v1::Member, responding_node: u64) -> Value {
    let addresses = member.addresses.clone().unwrap_or_default();
    // A member's log position is known only if the member has reported to the leader, or if it is the node that
    // answered this status request. Otherwise output null.
    let was_seen = member.last_seen.is_some() || addresses.node == responding_node;
    json!({
        "node": addresses.node,
        "peer": addresses.peer,
        "client": addresses.client,
        "http": addresses.http,
        "leader": member.leader,
        "joining": member.joining,
        "removing": member.removing,
        "live": member.live,
        "drained": member.drained,
        "copying": member.copying.map(|copying| json!({
            "sent_bytes": copying.sent_bytes,
            "total_bytes": copying.total_bytes,
        })),
        "last_seen": from_duration(member.last_seen),
        "applied_index": was_seen.then_some(member.applied_index),
        "lag_entries": was_seen.then_some(member.lag_entries),
        "lease_remaining": from_duration(member.lease_remaining),
        "shards_owned": member.shards_owned,
        "queue_depth": member.last_seen.is_some().then_some(member.queue_depth),
        "oldest_due_age": from_duration(member.oldest_due_age),
        "deliveries_per_second": member.deliveries_per_second,
        "delivery_limits": pushrail_api::json::of(member)["delivery_limits"],
        "disk_free_bytes": member.disk_free_bytes,
        "disk_reserve_bytes": member.disk_reserve_bytes,
        "clock_ahead": from_duration(member.clock_ahead),
        "format": (member.format > 0).then_some(member.format),
        "version": string_or_null(&member.version),
        "commit": string_or_null(&member.commit),
        "api_certificate_expires": from_timestamp(member.api_certificate_expires),
        "peer_certificate_expires": from_timestamp(member.peer_certificate_expires),
        "peer_ca_expires": from_timestamp(member.peer_ca_expires),
        "locked_destinations": member.locked_destinations,
        "health": member.health.as_ref().map(pushrail_api::json::of),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_payload_is_shown_even_if_empty() {
        let empty = v1::Event::default();
        let dropped = v1::Event {
            payload_dropped: Some(prost_types::Timestamp::default()),
            ..v1::Event::default()
        };

        let payload = |event: &v1::Event, with_payload: bool| {
            self::from_event(event, with_payload).get("payload").cloned()
        };

        assert_eq!(payload(&empty, true), Some(json!({ "base64": "", "text": "" })));
        assert_eq!(payload(&dropped, true), Some(Value::Null));
        assert_eq!(payload(&empty, false), None);
    }
}
