//! The error codes of S3 and compatible stores. The transient ones follow the standard and legacy retry modes of
//! botocore, and Amazon's list of S3 error responses.

use pushrail_model::outcome::Cause;

use crate::rules::{Class, Effects, On, Rule, rule};
use crate::storage::gcs;
use crate::storage::upload::{CONDITION_FAILED, Rejection};

/// The error codes that Alibaba, Tencent, Huawei and Volcengine return to say that the bucket must be in the host name.
pub(super) const NEEDS_BUCKET_HOST: [&str; 4] = [
    "SecondLevelDomainForbidden",
    "PathStyleDomainForbidden",
    "VirtualHostDomainRequired",
    "InvalidPathAccess",
];

pub(super) const RULES: &[Rule] = &[
    throttled("SlowDown"),
    // MinIO throttles uploads with this code.
    throttled("SlowDownWrite"),
    throttled("Throttling"),
    throttled("ThrottlingException"),
    throttled("ThrottledException"),
    throttled("RequestThrottled"),
    throttled("RequestThrottledException"),
    throttled("TooManyRequestsException"),
    throttled("RequestLimitExceeded"),
    throttled("BandwidthLimitExceeded"),
    throttled("LimitExceededException"),
    throttled("KMS.ThrottlingException"),
    transient(
        "XMinioAdminBucketQuotaExceeded",
        Cause::Server,
        "the bucket is full",
    ),
    transient(
        "ConditionalRequestConflict",
        Cause::Server,
        "another request is writing the same object",
    ),
    transient(
        "PriorRequestNotComplete",
        Cause::Server,
        "the store is still processing an earlier request",
    ),
    transient(
        "OperationAborted",
        Cause::Server,
        "a conflicting operation on the bucket or object is in progress",
    ),
    transient(
        "TemporaryRedirect",
        Cause::Server,
        "the store redirected the upload, probably because the bucket is new and its DNS records are not ready \
         yet",
    ),
    transient(
        "RequestTimeout",
        Cause::Timeout,
        "the store timed out waiting for the object",
    ),
    transient(
        "RequestTimeoutException",
        Cause::Timeout,
        "the store timed out waiting for the object",
    ),
    transient(
        "IncompleteBody",
        Cause::Network,
        "the store received only part of the object",
    ),
    transient("BadDigest", Cause::Network, "the object was damaged in transit"),
    transient(
        "XAmzContentSHA256Mismatch",
        Cause::Network,
        "the object was damaged in transit",
    ),
    transient(
        "RequestTimeTooSkewed",
        Cause::Server,
        "the store's clock differs too much from Pushrail's clock",
    ),
    transient(
        "ExpiredToken",
        Cause::Auth,
        "the temporary credentials have expired",
    ),
    transient(
        "TokenRefreshRequired",
        Cause::Auth,
        "the temporary credentials have expired",
    ),
    rule(
        On::Code("InvalidToken"),
        Class::Permanent(Cause::Auth),
        "the session token is not valid",
    ),
    missing("NoSuchBucket", "the bucket does not exist"),
    missing("PermanentRedirect", "the bucket is in another region"),
    missing("AuthorizationHeaderMalformed", "the bucket is in another region"),
    missing(
        "IllegalLocationConstraintException",
        "the bucket is in another region",
    ),
    missing("KMS.NotFoundException", "the KMS key does not exist"),
    missing("KMS.DisabledException", "the KMS key is disabled"),
    rule(
        On::Code("EntityTooLarge"),
        Class::Permanent(Cause::TooLarge),
        "the object exceeds the store's size limit",
    ),
];

/// Reads why a store rejected an upload.
pub(super) fn rejection(status: u16, code: &str, body: &str) -> Option<Rejection> {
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
        (412, "PreconditionFailed") if names_condition || means_condition => Some(Rejection::Exists),
        // Cloudflare R2, Alibaba OSS and Google reject an upload over a locked object with these codes. Amazon stores a
        // new version instead.
        (409, "ObjectLockedByBucketPolicy" | "FileImmutable" | "FileAlreadyExists")
        | (403, "RetentionPolicyNotMet" | "ObjectUnderActiveHold") => Some(Rejection::Locked),
        (403, _) if gcs::forbids_only_replacing(body) => Some(Rejection::Locked),
        (501, _) | (_, "NotImplemented") => Some(Rejection::NoConditions),
        (400, _) if names_condition => Some(Rejection::NoConditions),
        _ => None,
    }
}

const fn throttled(code: &'static str) -> Rule {
    Rule {
        on: On::Code(code),
        class: Class::Transient(Cause::Throttle),
        why: "the store is throttling requests",
        effects: Effects::Floors,
    }
}

const fn transient(code: &'static str, cause: Cause, why: &'static str) -> Rule {
    rule(On::Code(code), Class::Transient(cause), why)
}

const fn missing(code: &'static str, why: &'static str) -> Rule {
    rule(On::Code(code), Class::Permanent(Cause::Missing), why)
}
