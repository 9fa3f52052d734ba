//! Describes the two publishing endpoints whose request bodies are not API messages. One takes an event's raw payload,
//! and the other takes one JSON object per line.

use pushrail_model::limits::IDEMPOTENCY_KEY_BYTES_MAX;
use serde_json::{Value as Json, json};

use crate::openapi::schemas::string_schema_with_limits;
use crate::openapi::{idempotency_key_parameter, operation_responses, tenant_parameter};

/// Describes the endpoint whose body is the payload.
pub(super) fn publish_raw_payload_operation(receipt: &Json) -> Json {
    let query = |name: &str, schema: Json, description: &str| json!({ "name": name, "in": "query", "description": description, "schema": schema });
    let time = || json!({ "type": "string", "format": "date-time" });
    json!({
        "operationId": "Publisher_PublishPayload",
        "tags": ["Publisher"],
        "summary": "Publishes the request body as an event",
        "description": "The body is the payload, byte for byte, and can have any Content-Type. CloudEvents are \
                        accepted in all modes of their HTTP binding, and do not need the `type` parameter.",
        "parameters": [
            tenant_parameter(),
            query("type", string_schema_with_limits("event_type"), "The event's type, such as order.paid."),
            query("ordering_key", string_schema_with_limits("ordering_key"),
                  "Events with the same key reach each destination in the order in which they were accepted."),
            query("time", time(), "The time at which the event happened. The default is the time at which Pushrail accepts the event."),
            query("deliver_at", time(), "The earliest time at which to send the event, up to 30 days in the future."),
            query("expires_at", time(), "The time after which no delivery attempt starts. A replay still sends the event after this time."),
            {
                "name": "attribute", "in": "query", "style": "deepObject", "explode": true,
                "description": "Name-value pairs that describe the event, such as `attribute[source]=shop`. \
                                The spelling `attributes[source]` is also accepted.",
                "schema": { "type": "object", "additionalProperties": { "type": "string" } },
            },
            idempotency_key_parameter(IDEMPOTENCY_KEY_BYTES_MAX),
        ],
        "requestBody": { "required": true, "content": {
            "application/json": { "schema": {}, "example": { "total": 12 } },
        } },
        "responses": operation_responses(receipt),
    })
}

/// Describes the batch endpoint, whose body has one JSON object per line.
pub(super) fn publish_batch_operation() -> Json {
    let content = |examples: [Json; 2]| {
        let text: String = examples.iter().map(|line| format!("{line}\n")).collect();
        json!({ "application/x-ndjson": { "schema": { "type": "string" }, "example": text } })
    };
    let events = [
        json!({ "type": "order.paid", "data": { "total": 12 }, "idempotency_key": "order-17" }),
        json!({ "type": "order.note", "text": "hi", "content_type": "text/plain" }),
    ];
    let results = [
        json!({ "event": "evt_00r001k39zm9jm9x0000000", "duplicate": false, "deliveries": 1,
                "token": "tok_0000000000000001000000000000p", "warnings": [], "line": 1, "index": 0,
                "idempotency_key": "order-17" }),
        json!({ "error": "there is no tenant `acme`", "reason": "TENANT_NOT_FOUND", "accepted": "no", "line": 2,
                "index": 1, "idempotency_key": null }),
    ];
    let mut responses = operation_responses(&json!({}));
    responses["200"] =
        json!({ "description": "One result per event, in order", "content": content(results) });
    json!({
        "operationId": "Publisher_PublishLines",
        "tags": ["Publisher"],
        "summary": "Publishes a batch of events, one JSON object per line",
        "description": "A batch can have up to 500 events and 4 MiB. Each event needs `type`, and exactly one of `data` (any \
             JSON), `text` and `base64`. The optional fields are `content_type`, `idempotency_key`, `attributes`, \
             `ordering_key`, `time`, `deliver_at` and `expires_at`. If any line cannot be parsed, nothing is \
             published. To make the whole batch safe to retry, send the `Idempotency-Key` header. Each event \
             without an `idempotency_key` then gets one that consists of the header's value and the event's line \
             number. The resulting keys must not exceed 256 bytes.",
        "parameters": [tenant_parameter(), idempotency_key_parameter(IDEMPOTENCY_KEY_BYTES_MAX)],
        "requestBody": { "required": true, "content": content(events) },
        "responses": responses,
    })
}
