//! Explains the TLS alerts with which a server demands or rejects a client certificate.
//!
//! The alerts are recognized by rustls's message, because drivers and their child processes pass on only text.

use pushrail_model::outcome::Cause;

use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};

pub(crate) const CODE: &str = "client certificate";
const ALERT: &str = "received fatal alert: ";
/// The relay's description of a server that sends no alert. MongoDB rejects a certificate in this way.
pub(crate) const CLOSED_AFTER_HANDSHAKE: &str = "closed the connection right after the TLS handshake";

/// The rule for all types that accept a client certificate. The failure is transient like other TLS failures, so that
/// events wait while an expired certificate is replaced.
pub(crate) const RULES: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::Code(CODE),
    OutcomeClass::Transient(Cause::Auth),
    "the server requires a client certificate, and the destination has none or one that the server rejects",
)];

/// Returns an explanation if `detail` shows that the server demanded or rejected a client certificate.
pub(crate) fn explain(detail: &str, has_certificate: bool) -> Option<&'static str> {
    let alert = match detail.split_once(ALERT) {
        Some((_, rest)) => rest.split(|next: char| !next.is_ascii_alphabetic()).next(),
        None => detail
            .contains(CLOSED_AFTER_HANDSHAKE)
            .then_some(CLOSED_AFTER_HANDSHAKE),
    };
    let explanation = match (alert.unwrap_or_default(), has_certificate) {
        ("CertificateRequired" | "BadCertificate", false) => {
            "the server requires a client certificate; set `client_certificate` and `client_key` in the credential"
        }
        (CLOSED_AFTER_HANDSHAKE, true) => "the server probably rejected the client certificate",
        ("UnknownCA", true) => {
            "the server rejected the client certificate, because it does not trust its issuer"
        }
        ("CertificateExpired", true) => {
            "the server rejected the client certificate, because it has expired or is not valid yet"
        }
        ("CertificateRevoked", true) => "the server rejected the client certificate, because it was revoked",
        (
            "CertificateRequired"
            | "BadCertificate"
            | "UnsupportedCertificate"
            | "CertificateUnknown"
            | "AccessDenied"
            | "DecryptError",
            true,
        ) => "the server rejected the client certificate",
        _ => return None,
    };
    Some(explanation)
}
