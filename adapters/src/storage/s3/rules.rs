//! The error codes of S3 and compatible stores. The transient ones follow the standard and legacy retry modes of
//! botocore, and Amazon's list of S3 error responses.

use pushrail_model::outcome::Cause;

use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, RuleEffect, rule_without_effect};
use crate::storage::gcs;
use crate::storage::upload::{CONDITION_FAILED, UploadRejection};

/// The error codes that Alibaba, Tencent, Huawei and Volcengine return to say that the bucket must be in the host name.
pub(super) const NEEDS_BUCKET_HOST: [&str; 4] = [
    "SecondLevelDomainForbidden",
    "PathStyleDomainForbidden",
    "VirtualHostDomainRequired",
    "InvalidPathAccess",
];

pub(super) const RULES: &[OutcomeRule] = &[
    throttle_rule("SlowDown"),
    // MinIO throttles uploads with this code.
    throttle_rule("SlowDownWrite"),
    throttle_rule("Throttling"),
    throttle_rule("ThrottlingException"),
    throttle_rule("ThrottledException"),
    throttle_rule("RequestThrottled"),
    throttle_rule("RequestThrottledException"),
    throttle_rule("TooManyRequestsException"),
    throttle_rule("RequestLimitExceeded"),
    throttle_rule("BandwidthLimitExceeded"),
    throttle_rule("LimitExceededException"),
    throttle_rule("KMS.ThrottlingException"),
    transient_rule(
        "XMinioAdminBucketQuotaExceeded",
        Cause::Server,
        "the bucket is full",
    ),
    transient_rule(
        "ConditionalRequestConflict",
        Cause::Server,
        "another request is writing the same object",
    ),
    transient_rule(
        "PriorRequestNotComplete",
        Cause::Server,
        "the store is still processing an earlier request",
    ),
    transient_rule(
        "OperationAborted",
        Cause::Server,
        "a conflicting operation on the bucket or object is in progress",
    ),
    transient_rule(
        "TemporaryRedirect",
        Cause::Server,
        "the store redirected the upload, probably because the bucket is new and its DNS records are not ready \
         yet",
    ),
    transient_rule(
        "RequestTimeout",
        Cause::Timeout,
        "the store timed out waiting for the object",
    ),
    transient_rule(
        "RequestTimeoutException",
        Cause::Timeout,
        "the store timed out waiting for the object",
    ),
    transient_rule(
        "IncompleteBody",
        Cause::Network,
        "the store received only part of the object",
    ),
    transient_rule("BadDigest", Cause::Network, "the object was damaged in transit"),
    transient_rule(
        "XAmzContentSHA256Mismatch",
        Cause::Network,
        "the object was damaged in transit",
    ),
    transient_rule(
        "RequestTimeTooSkewed",
        Cause::Server,
        "the store's clock differs too much from Pushrail's clock",
    ),
    transient_rule(
        "ExpiredToken",
        Cause::Auth,
        "the temporary credentials have expired",
    ),
    transient_rule(
        "TokenRefreshRequired",
        Cause::Auth,
        "the temporary credentials have expired",
    ),
    rule_without_effect(
        RuleCondition::Code("InvalidToken"),
        OutcomeClass::Permanent(Cause::Auth),
        "the session token is not valid",
    ),
    not_found_rule("NoSuchBucket", "the bucket does not exist"),
    not_found_rule("PermanentRedirect", "the bucket is in another region"),
    not_found_rule("AuthorizationHeaderMalformed", "the bucket is in another region"),
    not_found_rule(
        "IllegalLocationConstraintException",
        "the bucket is in another region",
    ),
    not_found_rule("KMS.NotFoundException", "the KMS key does not exist"),
    not_found_rule("KMS.DisabledException", "the KMS key is disabled"),
    rule_without_effect(
        RuleCondition::Code("EntityTooLarge"),
        OutcomeClass::Permanent(Cause::TooLarge),
        "the object exceeds the store's size limit",
    ),
];

/// Reads why a store rejected an upload.
pub(super) fn classify_rejection(status: u16, code: &str, body: &str) -> Option<UploadRejection> {
    // Search only these XML elements for `If-None-Match`, because the other elements may quote the object's name.
    let names_condition = ["Message", "Condition", "Header", "ArgumentName"]
        .iter()
        .any(|element| {
            let text = body
                .split_once(&format!("<{element}>"))
                .and_then(|(_, rest)| rest.split('<').next());
            text.is_some_and(|text| text.to_ascii_lowercase().contains("if-none-match"))
        });
    // Ceph sends no message when an upload's `If-None-Match` condition fails, so treat a 412 without a message as a
    // failed condition too. The exception is a 412 with a `Details` element, which Google's XML API sends for policy
    // violations.
    let is_unexplained = !body.contains("<Message>") || body.contains("<Message></Message>");
    let means_condition = (body.contains(CONDITION_FAILED) || is_unexplained) && !body.contains("<Details>");
    match (status, code) {
        (412, "PreconditionFailed") if names_condition || means_condition => Some(UploadRejection::Exists),
        // Cloudflare R2, Alibaba OSS and Google reject an upload over a locked object with these codes. Amazon stores a
        // new version instead.
        (409, "ObjectLockedByBucketPolicy" | "FileImmutable" | "FileAlreadyExists")
        | (403, "RetentionPolicyNotMet" | "ObjectUnderActiveHold") => Some(UploadRejection::Locked),
        (403, _) if gcs::is_overwrite_denied(body) => Some(UploadRejection::Locked),
        (501, _) | (_, "NotImplemented") => Some(UploadRejection::NoConditions),
        (400, _) if names_condition => Some(UploadRejection::NoConditions),
        _ => None,
    }
}

const fn throttle_rule(code: &'static str) -> OutcomeRule {
    OutcomeRule {
        condition: RuleCondition::Code(code),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: "the store is throttling requests",
        effects: RuleEffect::MinimumDelay,
    }
}

const fn transient_rule(code: &'static str, cause: Cause, reason: &'static str) -> OutcomeRule {
    rule_without_effect(RuleCondition::Code(code), OutcomeClass::Transient(cause), reason)
}

const fn not_found_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::Missing),
        reason,
    )
}
