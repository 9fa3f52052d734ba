//! Classifies Kafka's error codes by the column "retriable" of
//! <https://kafka.apache.org/protocol#protocol_error_codes>, which the Java producer follows. Each rule that deviates
//! from that column has a comment that starts with "Exception".

use pushrail_model::outcome::Cause;

use crate::rules::{
    OutcomeClass, OutcomeRule, RuleCondition, permanent_rule, rule_without_effect, throttle_rule,
};

/// The code for a record whose record batch the broker rejected. A different record in that batch may have been the
/// cause.
pub(super) const REJECTED_WITH_BATCH: &str = "rejected with other records";
/// The code for a topic that the brokers report as unknown, but not yet for long enough to count as missing.
pub(super) const NO_TOPIC_YET: &str = "topic not found yet";
pub(super) const UNKNOWN: i16 = -1;
pub(super) const NO_TOPIC: i16 = 3;
pub(super) const NO_LEADER: i16 = 5;
pub(super) const UNSUPPORTED_VERSION: i16 = 35;
pub(super) const NOT_AUTHENTICATED: i16 = 58;

/// The prefixes from which `error_name` builds a name for an error code that is not in `NAMES`.
const RETRIABLE: &str = "retriable error ";
const NOT_RETRIABLE: &str = "non-retriable error ";
const OTHER: &str = "error ";

/// The codes that a producer can expect, with their names in the protocol.
const NAMES: &[(i16, &str)] = &[
    (UNKNOWN, "UNKNOWN_SERVER_ERROR"),
    (2, "CORRUPT_MESSAGE"),
    (NO_TOPIC, "UNKNOWN_TOPIC_OR_PARTITION"),
    (NO_LEADER, "LEADER_NOT_AVAILABLE"),
    (6, "NOT_LEADER_OR_FOLLOWER"),
    (7, "REQUEST_TIMED_OUT"),
    (8, "BROKER_NOT_AVAILABLE"),
    (9, "REPLICA_NOT_AVAILABLE"),
    (10, "MESSAGE_TOO_LARGE"),
    (13, "NETWORK_EXCEPTION"),
    (17, "INVALID_TOPIC_EXCEPTION"),
    (18, "RECORD_LIST_TOO_LARGE"),
    (19, "NOT_ENOUGH_REPLICAS"),
    (20, "NOT_ENOUGH_REPLICAS_AFTER_APPEND"),
    (29, "TOPIC_AUTHORIZATION_FAILED"),
    (31, "CLUSTER_AUTHORIZATION_FAILED"),
    (32, "INVALID_TIMESTAMP"),
    (33, "UNSUPPORTED_SASL_MECHANISM"),
    (34, "ILLEGAL_SASL_STATE"),
    (UNSUPPORTED_VERSION, "UNSUPPORTED_VERSION"),
    (44, "POLICY_VIOLATION"),
    (55, "OPERATION_NOT_ATTEMPTED"),
    (56, "KAFKA_STORAGE_ERROR"),
    (NOT_AUTHENTICATED, "SASL_AUTHENTICATION_FAILED"),
    (74, "FENCED_LEADER_EPOCH"),
    (75, "UNKNOWN_LEADER_EPOCH"),
    (76, "UNSUPPORTED_COMPRESSION_TYPE"),
    (87, "INVALID_RECORD"),
    (89, "THROTTLING_QUOTA_EXCEEDED"),
];

/// Returns the name of an error code. A code that is not in `NAMES` is named by its number and whether it is retriable.
/// Codes above 100 are not classified, so they are retried.
pub(super) fn error_name(code: i16) -> String {
    if let Some((_, name)) = NAMES.iter().find(|(known, _)| *known == code) {
        return (*name).to_owned();
    }
    let class = match code {
        14..=16 | 41 | 51 | 70..=72 | 78 | 80 | 83 | 84 | 88 | 100 => RETRIABLE,
        1..=99 => NOT_RETRIABLE,
        _ => OTHER,
    };
    format!("{class}{code}")
}

/// Returns whether an error code, given by its name, says nothing about the cause of the failure.
pub(super) fn is_unknown_error(code: &str) -> bool {
    code.starts_with(OTHER) || code == error_name(UNKNOWN)
}

/// Returns whether a single record can make the broker reject its whole record batch with this code.
pub(super) fn can_be_caused_by_one_record(code: i16) -> bool {
    matches!(code, 10 | 18 | 32 | 87)
}

const fn transient_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Transient(Cause::Server),
        reason,
    )
}

pub(super) const RULES: &[OutcomeRule] = &[
    rule_without_effect(
        RuleCondition::Code(REJECTED_WITH_BATCH),
        OutcomeClass::Transient(Cause::FailedWithBatch),
        "the broker rejected the whole batch that contained this event, possibly because of another event in \
         the batch",
    ),
    rule_without_effect(
        RuleCondition::Code(NO_TOPIC_YET),
        OutcomeClass::Transient(Cause::Missing),
        "the broker does not know the topic, possibly because the broker is still starting",
    ),
    transient_rule("LEADER_NOT_AVAILABLE", "the partition currently has no leader"),
    transient_rule("NOT_LEADER_OR_FOLLOWER", "the partition's leader has changed"),
    transient_rule("FENCED_LEADER_EPOCH", "the partition's leader has changed"),
    transient_rule("UNKNOWN_LEADER_EPOCH", "the partition's leader is changing"),
    transient_rule("REPLICA_NOT_AVAILABLE", "the partition's replica is unavailable"),
    transient_rule(
        "CORRUPT_MESSAGE",
        "the record failed the broker's integrity check",
    ),
    transient_rule("NOT_ENOUGH_REPLICAS", "too few replicas are in sync"),
    transient_rule(
        "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
        "too few replicas have confirmed the record",
    ),
    transient_rule("KAFKA_STORAGE_ERROR", "the broker's disk failed"),
    // Exceptions: Kafka does not mark these two codes as retriable. They are retried anyway, because they describe the
    // broker's state and not the request.
    transient_rule("BROKER_NOT_AVAILABLE", "the broker is unavailable"),
    transient_rule("OPERATION_NOT_ATTEMPTED", "the broker did not attempt the write"),
    rule_without_effect(
        RuleCondition::Code("NETWORK_EXCEPTION"),
        OutcomeClass::Transient(Cause::Network),
        "the broker reported a network error inside the Kafka cluster",
    ),
    rule_without_effect(
        RuleCondition::Code("REQUEST_TIMED_OUT"),
        OutcomeClass::Transient(Cause::Timeout),
        "the replicas did not confirm the record in time",
    ),
    throttle_rule(
        "THROTTLING_QUOTA_EXCEEDED",
        "the Kafka user has exceeded its quota",
    ),
    // Exception: Kafka does not mark this code as retriable, but Azure Event Hubs uses it for throttling. See "Server
    // Busy exception" in Microsoft's troubleshooting guide for Event Hubs with Kafka.
    throttle_rule(
        "POLICY_VIOLATION",
        "the broker reported a policy violation; Azure Event Hubs uses this error for throttling",
    ),
    // Exception: Kafka marks this code as retriable, but Pushrail retries it only for a grace period, as librdkafka
    // does. This rule applies after that period.
    permanent_rule(
        "UNKNOWN_TOPIC_OR_PARTITION",
        Cause::Missing,
        "the topic does not exist, or the user cannot see it",
    ),
    permanent_rule(
        "INVALID_TOPIC_EXCEPTION",
        Cause::Missing,
        "the topic's name is invalid",
    ),
    permanent_rule(
        "TOPIC_AUTHORIZATION_FAILED",
        Cause::Auth,
        "the user is not allowed to write to the topic",
    ),
    permanent_rule(
        "CLUSTER_AUTHORIZATION_FAILED",
        Cause::Auth,
        "the user is not allowed to use the Kafka cluster",
    ),
    permanent_rule(
        "SASL_AUTHENTICATION_FAILED",
        Cause::Auth,
        "the broker rejected the user, the password or the access token",
    ),
    permanent_rule(
        "UNSUPPORTED_SASL_MECHANISM",
        Cause::Auth,
        "the broker requires a different `sasl` mechanism",
    ),
    permanent_rule(
        "ILLEGAL_SASL_STATE",
        Cause::Auth,
        "the broker expects no login, or a different `sasl` mechanism",
    ),
    permanent_rule(
        "MESSAGE_TOO_LARGE",
        Cause::TooLarge,
        "the record is larger than the topic's `max.message.bytes`",
    ),
    permanent_rule(
        "RECORD_LIST_TOO_LARGE",
        Cause::TooLarge,
        "the record is larger than the topic's `segment.bytes`",
    ),
    permanent_rule(
        "INVALID_TIMESTAMP",
        Cause::Rejected,
        "the event's time differs from the broker's clock by more than the topic allows",
    ),
    permanent_rule(
        "INVALID_RECORD",
        Cause::Rejected,
        "the record failed the broker's validation",
    ),
    permanent_rule(
        "UNSUPPORTED_VERSION",
        Cause::Rejected,
        "the broker does not support the version of the Kafka protocol that this destination needs",
    ),
    permanent_rule(
        "UNSUPPORTED_COMPRESSION_TYPE",
        Cause::Rejected,
        "the broker or the topic does not accept this `compression`",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix(RETRIABLE),
        OutcomeClass::Transient(Cause::Server),
        "Kafka's protocol marks this error code as retriable",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix(NOT_RETRIABLE),
        OutcomeClass::Permanent(Cause::Rejected),
        "Kafka's protocol marks this error code as not retriable",
    ),
    // Exception: Kafka does not mark `UNKNOWN_SERVER_ERROR` as retriable. It has no rule in this table, so it is
    // retried like any unknown code.
    rule_without_effect(
        RuleCondition::Done,
        OutcomeClass::Delivered,
        "all in-sync replicas have the record",
    ),
];
