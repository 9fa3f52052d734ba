//! Classifies the errors of NATS and JetStream. The numbers were checked against `errors.json` and the publish path of
//! nats-server 2.15, and the protocol errors against `processErr` of nats.go.

use pushrail_model::outcome::Cause;

use crate::rules::{
    OutcomeClass, OutcomeRule, RuleCondition, permanent_rule, rule_without_effect, throttle_rule,
};

pub(super) const NO_STREAM: &str = "no stream";
pub(super) const STREAM_UNAVAILABLE: &str = "stream unavailable";
pub(super) const STREAM_UNREACHABLE: &str = "stream unreachable";
pub(super) const NO_RESPONDERS: &str = "no responders";
pub(super) const NO_JETSTREAM: &str = "10039";
pub(super) const CONNECTION_LIMIT: &str = "connection limit";
pub(super) const TOO_LARGE: &str = "too large";
pub(super) const TOO_LARGE_FOR_STREAM: &str = "10054";
pub(super) const UNAUTHORIZED: &str = "authorization violation";
pub(super) const NOT_ALLOWED: &str = "permissions violation";
/// The code for an `-ERR` message that Pushrail does not recognize. No rule lists this code, so it is retried like any
/// unknown code.
pub(super) const PROTOCOL_ERROR: &str = "protocol error";

const fn transient_rule(code: &'static str, cause: Cause, reason: &'static str) -> OutcomeRule {
    rule_without_effect(RuleCondition::Code(code), OutcomeClass::Transient(cause), reason)
}

pub(super) const RULES: &[OutcomeRule] = &[
    transient_rule(
        STREAM_UNAVAILABLE,
        Cause::Server,
        "the stream currently has no leader",
    ),
    transient_rule("10008", Cause::Server, "JetStream is temporarily unavailable"),
    transient_rule("10118", Cause::Server, "the stream is offline"),
    transient_rule(
        "10158",
        Cause::Server,
        "the stream is still storing an earlier message with this id",
    ),
    throttle_rule("10002", "the NATS account has reached its resource limits"),
    throttle_rule("10023", "the server has insufficient resources"),
    throttle_rule("10028", "the server has insufficient memory"),
    throttle_rule("10047", "the server has insufficient storage"),
    throttle_rule("10167", "the stream has too many pending messages"),
    throttle_rule("10077", "the stream is full, or could not store the message"),
    throttle_rule(
        CONNECTION_LIMIT,
        "the server or the NATS account has reached its limit of connections or subscriptions",
    ),
    // This is transient, because a server that is stopping responds in the same way as a server without JetStream.
    transient_rule(
        NO_RESPONDERS,
        Cause::Missing,
        "no stream received the message, and JetStream is disabled or did not respond",
    ),
    transient_rule(
        STREAM_UNREACHABLE,
        Cause::Missing,
        "the server has no stream for the subject, but it may be a NATS leaf node that temporarily cannot reach \
         the cluster with the stream",
    ),
    permanent_rule(
        NO_STREAM,
        Cause::Missing,
        "no stream captures the subject; use a subject that a stream is configured to store",
    ),
    permanent_rule("10059", Cause::Missing, "the stream does not exist"),
    permanent_rule(
        NO_JETSTREAM,
        Cause::Missing,
        "JetStream is not enabled for the NATS account",
    ),
    permanent_rule(
        "10109",
        Cause::Missing,
        "the stream is sealed, so it accepts no new messages",
    ),
    permanent_rule(
        "10169",
        Cause::Rejected,
        "the stream accepts only counter increments",
    ),
    permanent_rule(UNAUTHORIZED, Cause::Auth, "the server rejected the credential"),
    permanent_rule(
        NOT_ALLOWED,
        Cause::Auth,
        "the user does not have permission to publish to the subject, or to subscribe to `_INBOX.>`",
    ),
    permanent_rule(
        TOO_LARGE_FOR_STREAM,
        Cause::TooLarge,
        "the message exceeds the stream's `max_msg_size`",
    ),
    permanent_rule(
        "10097",
        Cause::TooLarge,
        "the message's headers exceed the stream's limit",
    ),
    permanent_rule(
        TOO_LARGE,
        Cause::TooLarge,
        "the message exceeds the `max_payload` of the server or the NATS account",
    ),
    rule_without_effect(
        RuleCondition::Done,
        OutcomeClass::Delivered,
        "the stream stored the message",
    ),
];
