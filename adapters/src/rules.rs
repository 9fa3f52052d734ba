//! Classifies each reply as delivered, a transient failure or a permanent failure. Each destination type has one table
//! of rules: its own, followed by the base rules that all types share. The API and the destination type's documentation
//! page show the same table, so they always match the behaviour.

use std::fmt;

use pushrail_model::outcome::{Cause, Failure, FailureClass, Outcome};

use crate::adapter::{SendFault, SendResult, TOKEN_REQUEST_FAILED};
use crate::spec::AdapterSpec;

/// The explanations of a failed token request. Stored attempts are recognized by these texts, so do not reword them.
pub(crate) const TOKEN_DENIED: &str =
    "the identity provider refused to issue an access token for this credential";
pub(crate) const TOKEN_UNAVAILABLE: &str = "the identity provider cannot issue access tokens at the moment";
const TOKEN_UNANSWERED: &str = "the identity provider could not be reached or did not respond";

/// Returns whether the request that failed was the one for an access token, and not the one to the receiver.
pub fn is_token_failure(outcome: &Outcome) -> bool {
    let explanations = [TOKEN_DENIED, TOKEN_UNAVAILABLE, TOKEN_UNANSWERED];
    matches!(outcome, Outcome::Failed(failure) if explanations.contains(&failure.why.as_str()))
}

/// Returns the failure for a destination type that this version does not know. It is transient, because a newer node
/// created the destination, and the shard's next owner may know the type.
pub fn unknown_kind_failure() -> Failure {
    Failure {
        class: FailureClass::Transient,
        cause: Cause::Unknown,
        disables: false,
        slow_down: false,
        why: "this node's version of Pushrail does not support the destination type".to_owned(),
    }
}

/// A rule that maps an observed result to an outcome.
#[derive(Clone, Copy, Debug)]
pub struct OutcomeRule {
    /// The condition that the reply must match.
    pub condition: RuleCondition,
    /// The outcome of a matching reply.
    pub class: OutcomeClass,
    /// An explanation that a customer's engineer can act on.
    pub explanation: &'static str,
    /// The effect on the destination or on the retry delay.
    pub effects: RuleEffect,
}

/// The condition of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleCondition {
    /// The provider returned this error code.
    Code(&'static str),
    /// The provider returned an error code with this prefix.
    CodePrefix(&'static str),
    /// The provider returned any error code. Place this after the rules for known codes.
    OtherCode,
    /// The status is in this inclusive range, and the reply has either no fault or only a provider's error code for the
    /// whole response.
    Status(u16, u16),
    /// There is neither a status nor a fault. This is a success in protocols that have no status codes.
    Done,
    /// The event cannot be represented in a request.
    Unsendable,
    /// The address guard rejected the address.
    AddressRefused,
    /// The host name could not be resolved.
    Dns,
    /// The connection could not be established.
    Connect,
    /// Connecting timed out.
    ConnectTimeout,
    /// The TLS handshake or the encrypted connection failed.
    Tls,
    /// The response did not arrive in time.
    Timeout,
    /// The connection broke.
    Broken,
    /// The event expired.
    Expired,
    /// This node's version does not accept the settings.
    Unopened,
    /// The cluster's issuer did not provide a token.
    NoToken,
    /// The adapter panicked.
    Panicked,
    /// The driver process crashed or hung.
    Crashed,
    /// Matches every reply that no earlier rule matched.
    Otherwise,
}

/// The outcome that a rule assigns to a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeClass {
    /// The receiver accepted the event.
    Delivered,
    /// The attempt failed, but a retry may succeed.
    Transient(Cause),
    /// The attempt failed, and a retry would fail too.
    Permanent(Cause),
}

/// The side effect of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleEffect {
    /// The rule has no side effect.
    None,
    /// The destination is disabled until a user resumes it.
    DisableDestination,
    /// The retry waits at least the retry policy's minimum delay, unless the receiver specifies a delay.
    MinimumDelay,
}

/// The rule for a driver crash, which all destination types with a driver process share.
pub const DRIVER: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::Crashed,
    OutcomeClass::Transient(Cause::Server),
    "the driver (the client library that communicates with the server) crashed, hung, exceeded its memory limit \
     or was stopped",
)];

/// The fallback rule for an unknown error code from a wire protocol or SQL API. These have no 5xx status to show
/// whether an error is transient. The node retries the request, and splits the batch if the error repeats.
pub const OTHER_CODE: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::OtherCode,
    OutcomeClass::Transient(Cause::Unknown),
    "the server returned an error code that is not known to be permanent, so the failure is treated as \
     transient",
)];

/// The base rules, which all destination types share. They are tried after a type's own rules.
pub const BASE: &[OutcomeRule] = &[
    rule_without_effect(
        RuleCondition::Status(200, 299),
        OutcomeClass::Delivered,
        "the receiver accepted the request; the response body is not inspected",
    ),
    rule_without_effect(
        RuleCondition::Status(401, 401),
        OutcomeClass::Permanent(Cause::Auth),
        "the receiver does not accept the credential",
    ),
    rule_without_effect(
        RuleCondition::Status(403, 403),
        OutcomeClass::Permanent(Cause::Auth),
        "the receiver does not allow this request",
    ),
    rule_without_effect(
        RuleCondition::Status(404, 404),
        OutcomeClass::Permanent(Cause::Missing),
        "the URL or resource that the destination points to does not exist",
    ),
    rule_without_effect(
        RuleCondition::Status(408, 408),
        OutcomeClass::Transient(Cause::Timeout),
        "the receiver timed out waiting for the request",
    ),
    rule_without_effect(
        RuleCondition::Status(410, 410),
        OutcomeClass::Permanent(Cause::Missing),
        "the URL or resource that the destination points to no longer exists",
    ),
    rule_without_effect(
        RuleCondition::Status(413, 413),
        OutcomeClass::Permanent(Cause::TooLarge),
        "the event exceeds the receiver's size limit",
    ),
    rule_without_effect(
        RuleCondition::Status(425, 425),
        OutcomeClass::Transient(Cause::Server),
        "the receiver asked Pushrail to send the request again later (Too Early)",
    ),
    OutcomeRule {
        condition: RuleCondition::Status(429, 429),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: "the receiver asked Pushrail to send more slowly",
        effects: RuleEffect::MinimumDelay,
    },
    OutcomeRule {
        condition: RuleCondition::Status(502, 504),
        class: OutcomeClass::Transient(Cause::Server),
        explanation: "the receiver is overloaded, down or under maintenance",
        effects: RuleEffect::MinimumDelay,
    },
    // These statuses are not standard. Cloudflare uses 520 to 526 in place of 502 and 504, and 529 means overload.
    OutcomeRule {
        condition: RuleCondition::Status(520, 529),
        class: OutcomeClass::Transient(Cause::Server),
        explanation: "the receiver is overloaded, or a proxy in front of it got no valid response from it",
        effects: RuleEffect::MinimumDelay,
    },
    rule_without_effect(
        RuleCondition::Status(500, 599),
        OutcomeClass::Transient(Cause::Server),
        "the receiver reported an internal error",
    ),
    rule_without_effect(
        RuleCondition::Status(300, 399),
        OutcomeClass::Permanent(Cause::Rejected),
        "the receiver sent a redirect, which Pushrail never follows; change the destination's URL",
    ),
    rule_without_effect(
        RuleCondition::Dns,
        OutcomeClass::Transient(Cause::Network),
        "the destination's host name could not be resolved",
    ),
    rule_without_effect(
        RuleCondition::Connect,
        OutcomeClass::Transient(Cause::Network),
        "the connection to the destination failed",
    ),
    OutcomeRule {
        condition: RuleCondition::ConnectTimeout,
        class: OutcomeClass::Transient(Cause::Timeout),
        explanation: "the connection to the destination timed out",
        effects: RuleEffect::MinimumDelay,
    },
    rule_without_effect(
        RuleCondition::Tls,
        OutcomeClass::Transient(Cause::Network),
        "the TLS handshake with the destination failed",
    ),
    OutcomeRule {
        condition: RuleCondition::Timeout,
        class: OutcomeClass::Transient(Cause::Timeout),
        explanation: "the receiver did not respond in time",
        effects: RuleEffect::MinimumDelay,
    },
    rule_without_effect(
        RuleCondition::Broken,
        OutcomeClass::Transient(Cause::Network),
        "the connection closed before a response arrived",
    ),
    // A host without an allowed address will not recover by itself, so the failure is permanent. The cause is
    // `Missing`, because the problem affects the whole destination and not only this event.
    rule_without_effect(
        RuleCondition::AddressRefused,
        OutcomeClass::Permanent(Cause::Missing),
        "the destination's address is not public, or this cluster's configuration blocks it",
    ),
    rule_without_effect(
        RuleCondition::Unsendable,
        OutcomeClass::Permanent(Cause::Rejected),
        "the event cannot be converted to the format that this destination type sends",
    ),
    rule_without_effect(
        RuleCondition::Expired,
        OutcomeClass::Permanent(Cause::Expired),
        "the event expired before it could be sent",
    ),
    // The settings were validated when they were saved, so a node that rejects them runs an older version or has a bug.
    // The failure is transient, because another node may accept the settings.
    rule_without_effect(
        RuleCondition::Unopened,
        OutcomeClass::Transient(Cause::Unknown),
        "this node's version of Pushrail does not accept the destination's settings",
    ),
    rule_without_effect(
        RuleCondition::NoToken,
        OutcomeClass::Transient(Cause::Unknown),
        "the destination uses keyless access, and Pushrail could not issue a token for it",
    ),
    rule_without_effect(
        RuleCondition::Panicked,
        OutcomeClass::Transient(Cause::Unknown),
        "an internal error occurred, which is a bug in Pushrail",
    ),
    rule_without_effect(
        RuleCondition::Otherwise,
        OutcomeClass::Permanent(Cause::Rejected),
        "the receiver rejected the event",
    ),
];

/// Creates a rule without side effects.
pub const fn rule_without_effect(
    condition: RuleCondition,
    class: OutcomeClass,
    explanation: &'static str,
) -> OutcomeRule {
    OutcomeRule {
        condition,
        class,
        explanation,
        effects: RuleEffect::None,
    }
}

/// Creates a rule that classifies an error code as a permanent failure.
pub const fn permanent_rule(code: &'static str, cause: Cause, explanation: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(cause),
        explanation,
    )
}

/// Creates a rule for a code that asks the sender to slow down.
pub const fn throttle_rule(code: &'static str, explanation: &'static str) -> OutcomeRule {
    OutcomeRule {
        condition: RuleCondition::Code(code),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation,
        effects: RuleEffect::MinimumDelay,
    }
}

/// Classifies `reply` with the first of the destination type's rules that matches it. For the result of an attempt, use
/// [`crate::retry_statuses::classify_send_result`], which also applies the destination's settings.
pub fn classify_send_result(spec: &AdapterSpec, reply: &SendResult) -> Outcome {
    let rule = spec.rules().find(|rule| rule.condition.matches(reply));
    let mut outcome = rule.expect("the last base rule matches every reply").outcome();
    // The rules for connections also classify a token request, but their explanations blame the destination.
    if let Outcome::Failed(failure) = &mut outcome
        && reply.observed.detail.starts_with(TOKEN_REQUEST_FAILED)
        && reply.was_sent()
    {
        TOKEN_UNANSWERED.clone_into(&mut failure.why);
    }
    outcome
}

impl OutcomeRule {
    /// Returns the outcome of a reply that matches this rule.
    pub(crate) fn outcome(&self) -> Outcome {
        let (class, cause) = match self.class {
            OutcomeClass::Delivered => return Outcome::Delivered,
            OutcomeClass::Transient(cause) => (FailureClass::Transient, cause),
            OutcomeClass::Permanent(cause) => (FailureClass::Permanent, cause),
        };
        Outcome::Failed(Failure {
            class,
            cause,
            disables: self.effects == RuleEffect::DisableDestination,
            slow_down: self.effects == RuleEffect::MinimumDelay,
            why: self.explanation.to_owned(),
        })
    }
}

impl RuleCondition {
    /// Returns whether `reply` meets this condition.
    pub(crate) fn matches(self, reply: &SendResult) -> bool {
        let fault = reply.fault.as_ref();
        match self {
            Self::Code(code) => error_code(fault).is_some_and(|seen| seen == code),
            Self::CodePrefix(first) => error_code(fault).is_some_and(|seen| seen.starts_with(first)),
            Self::OtherCode => error_code(fault).is_some(),
            // A status rule also matches a reply that has an error code. Rules for codes come first, so this is reached
            // only if none of them matched.
            Self::Status(from, to) => {
                let bare = matches!(fault, None | Some(SendFault::Code(_)));
                bare && reply
                    .observed
                    .status
                    .is_some_and(|status| (from..=to).contains(&status))
            }
            Self::Done => fault.is_none() && reply.observed.status.is_none(),
            Self::Unsendable => matches!(fault, Some(SendFault::Unsendable | SendFault::FieldRejected)),
            Self::AddressRefused => fault == Some(&SendFault::AddressRefused),
            Self::Dns => fault == Some(&SendFault::Dns),
            Self::Connect => fault == Some(&SendFault::Connect),
            Self::ConnectTimeout => fault == Some(&SendFault::ConnectTimeout),
            Self::Tls => fault == Some(&SendFault::Tls),
            Self::Timeout => fault == Some(&SendFault::Timeout),
            Self::Broken => fault == Some(&SendFault::Broken),
            Self::Expired => fault == Some(&SendFault::Expired),
            Self::Unopened => fault == Some(&SendFault::Unopened),
            Self::NoToken => fault == Some(&SendFault::NoToken),
            Self::Panicked => matches!(fault, Some(SendFault::Panicked | SendFault::DriverNotStarted)),
            Self::Crashed => matches!(fault, Some(SendFault::Crashed | SendFault::Interrupted)),
            Self::Otherwise => true,
        }
    }
}

fn error_code(fault: Option<&SendFault>) -> Option<&str> {
    match fault {
        Some(SendFault::Code(code) | SendFault::EventCode(code)) => Some(code),
        _ => None,
    }
}

impl fmt::Display for RuleCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "code {code}"),
            Self::CodePrefix(first) => write!(f, "codes {first}…"),
            Self::OtherCode => f.write_str("any other code"),
            Self::Status(from, to) if from == to => write!(f, "status {from}"),
            Self::Status(from, to) => write!(f, "status {from} to {to}"),
            Self::Done => f.write_str("done"),
            Self::Unsendable => f.write_str("event not sendable"),
            Self::AddressRefused => f.write_str("address not allowed"),
            Self::Dns => f.write_str("name not resolved"),
            Self::Connect => f.write_str("connection failed"),
            Self::ConnectTimeout => f.write_str("connection timed out"),
            Self::Tls => f.write_str("TLS failed"),
            Self::Timeout => f.write_str("response timed out"),
            Self::Broken => f.write_str("connection broken"),
            Self::Expired => f.write_str("event expired"),
            Self::Unopened => f.write_str("settings not accepted"),
            Self::NoToken => f.write_str("no token"),
            Self::Panicked => f.write_str("adapter failed"),
            Self::Crashed => f.write_str("driver crashed"),
            Self::Otherwise => f.write_str("anything else"),
        }
    }
}

impl OutcomeClass {
    /// `delivered`, `transient` or `permanent`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Transient(_) => "transient",
            Self::Permanent(_) => "permanent",
        }
    }

    /// Returns the cause of a failure, or `None` for a success.
    pub fn cause(self) -> Option<Cause> {
        match self {
            Self::Delivered => None,
            Self::Transient(cause) | Self::Permanent(cause) => Some(cause),
        }
    }
}

impl RuleEffect {
    /// Describes this effect for the rule table in the documentation. Returns an empty string if there is no effect.
    pub fn description(self) -> &'static str {
        match self {
            Self::None => "",
            Self::DisableDestination => "disables the destination",
            Self::MinimumDelay => {
                "the retry waits at least the retry policy's minimum delay, unless the response specifies a \
                 delay"
            }
        }
    }
}

/// Returns the name of a cause in tables, logs and metrics.
pub fn cause_name(cause: Cause) -> &'static str {
    match cause {
        Cause::Duplicate => "duplicate",
        Cause::Network => "network",
        Cause::Timeout => "timeout",
        Cause::Throttle => "throttle",
        Cause::Server => "server",
        Cause::Auth => "auth",
        Cause::Missing => "missing",
        Cause::Rejected => "rejected",
        Cause::TooLarge => "too large",
        Cause::FailedWithBatch => "bystander",
        Cause::Expired => "expired",
        Cause::Script => "script",
        Cause::Unknown => "unknown",
    }
}
