//! Classifies the errors of SQS. The codes are those of `SendMessageBatch` in botocore's service model, and the
//! transient ones follow botocore's standard retry mode. If a request fails with a code that is not listed, it is
//! classified by its HTTP status.

use pushrail_model::outcome::Cause;

use crate::auth::aws;
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, RuleEffect, rule_without_effect};

/// The payload is empty, so no request was sent.
pub(super) const EMPTY: &str = crate::adapter::EMPTY_BODY;
/// The code for an `InvalidParameterValue` error whose message says that the body is too long.
pub(super) const TOO_LONG: &str = "InvalidParameterValue: too long";
/// The code for a failed entry that SQS reports as its own fault.
const SERVER_FAULT: &str = "SenderFault: false";

/// Returns the code that the rules use for an error.
pub(super) fn error_code(code: &str, message: &str) -> String {
    let is_long = code == "InvalidParameterValue" && message.contains("must be shorter than");
    (if is_long { TOO_LONG } else { code }).to_owned()
}

/// Returns the code for a message that failed through no fault of the sender. The result is always classified as
/// transient: it is `code` if a rule lists `code` as transient, and `SERVER_FAULT` otherwise.
pub(super) fn server_fault_code(code: &str) -> String {
    let is_transient = |rule: &OutcomeRule| matches!((rule.condition, rule.class), (RuleCondition::Code(known), OutcomeClass::Transient(_)) if known == code);
    (if RULES.iter().any(is_transient) {
        code
    } else {
        SERVER_FAULT
    })
    .to_owned()
}

const fn throttle_rule(code: &'static str) -> OutcomeRule {
    OutcomeRule {
        condition: RuleCondition::Code(code),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: "SQS is throttling requests",
        effects: RuleEffect::MinimumDelay,
    }
}

const fn server_error_rule(code: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Transient(Cause::Server),
        "SQS had a temporary failure",
    )
}

const fn timeout_rule(code: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Transient(Cause::Timeout),
        "SQS timed out waiting for the request",
    )
}

const fn clock_skew_rule(code: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Transient(Cause::Server),
        "the request's signature has expired, or Pushrail's clock differs from that of SQS",
    )
}

const fn expired_token_rule(code: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Transient(Cause::Auth),
        "the session token has expired; if the destination uses an IAM role, Pushrail renews the token \
         automatically; otherwise, rotate the credential",
    )
}

const fn access_denied_rule(code: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::Auth),
        "SQS rejected the access key, or its user or role is not allowed to send to the queue",
    )
}

const fn missing_queue_rule(code: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::Missing),
        "the queue does not exist",
    )
}

const fn kms_key_rule(code: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::Missing),
        "SQS cannot use the queue's encryption key",
    )
}

pub(super) const RULES: &[OutcomeRule] = &[
    // SQS returns these with status 400 or 403.
    throttle_rule("RequestThrottled"),
    throttle_rule("RequestThrottledException"),
    throttle_rule("ThrottlingException"),
    throttle_rule("ThrottledException"),
    throttle_rule("Throttling"),
    throttle_rule("TooManyRequestsException"),
    throttle_rule("RequestLimitExceeded"),
    throttle_rule("KmsThrottled"),
    throttle_rule("KMS.ThrottlingException"),
    throttle_rule("OverLimit"),
    server_error_rule("ServiceUnavailable"),
    server_error_rule("InternalError"),
    server_error_rule("InternalFailure"),
    server_error_rule("PriorRequestNotComplete"),
    server_error_rule(SERVER_FAULT),
    timeout_rule("RequestTimeout"),
    timeout_rule("RequestTimeoutException"),
    clock_skew_rule(aws::CLOCK_SKEW),
    expired_token_rule("ExpiredToken"),
    expired_token_rule("ExpiredTokenException"),
    missing_queue_rule("QueueDoesNotExist"),
    missing_queue_rule("AWS.SimpleQueueService.NonExistentQueue"),
    access_denied_rule("InvalidClientTokenId"),
    access_denied_rule("InvalidAccessKeyId"),
    access_denied_rule("SignatureDoesNotMatch"),
    access_denied_rule("AccessDenied"),
    access_denied_rule("AccessDeniedException"),
    access_denied_rule("InvalidSecurity"),
    // The JSON protocol has its own names for authentication errors.
    access_denied_rule("UnrecognizedClientException"),
    access_denied_rule("InvalidSignatureException"),
    access_denied_rule("IncompleteSignatureException"),
    access_denied_rule("MissingAuthenticationTokenException"),
    access_denied_rule("KmsAccessDenied"),
    kms_key_rule("KmsDisabled"),
    kms_key_rule("KmsInvalidState"),
    kms_key_rule("KmsInvalidKeyUsage"),
    kms_key_rule("KmsNotFound"),
    kms_key_rule("KmsOptInRequired"),
    rule_without_effect(
        RuleCondition::Code("BatchRequestTooLong"),
        OutcomeClass::Permanent(Cause::TooLarge),
        "the batch of messages is larger than the queue accepts",
    ),
    rule_without_effect(
        RuleCondition::Code(TOO_LONG),
        OutcomeClass::Permanent(Cause::TooLarge),
        "the message is larger than the queue accepts",
    ),
    rule_without_effect(
        RuleCondition::Code(EMPTY),
        OutcomeClass::Permanent(Cause::Rejected),
        "SQS does not accept an empty message; set `content` to `envelope`",
    ),
    rule_without_effect(
        RuleCondition::Code("InvalidMessageContents"),
        OutcomeClass::Permanent(Cause::Rejected),
        "the message has characters that SQS does not accept",
    ),
];
