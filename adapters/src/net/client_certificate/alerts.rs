//! Explains the TLS alerts with which a server demands or rejects a client certificate.
//!
//! The alerts are recognized by rustls's message, because drivers and their child processes pass on only text.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_model::outcome::Cause;

use super::{CERTIFICATE, is_configured};
use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult, format_attempt_log_detail};
use crate::http::preview::RequestPreview;
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};
use crate::settings::values::FieldValues;
use crate::spec::{AdapterSpec, BatchLimits};

const CODE: &str = "client certificate";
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

/// Returns a link that explains these alerts, or `link` itself if the type does not accept a client certificate.
pub(crate) fn with_alert_explanations(
    link: Arc<dyn DestinationClient>,
    spec: &AdapterSpec,
    credential: &FieldValues,
) -> Arc<dyn DestinationClient> {
    if spec.credential.iter().all(|field| field.name != CERTIFICATE.name) {
        return link;
    }
    Arc::new(TlsAlertExplainer {
        link,
        has_certificate: is_configured(credential),
    })
}

struct TlsAlertExplainer {
    link: Arc<dyn DestinationClient>,
    has_certificate: bool,
}

impl TlsAlertExplainer {
    fn explain_result(&self, mut reply: SendResult) -> SendResult {
        self.explain_failure(&mut reply.fault, &mut reply.observed.detail);
        for event in &mut reply.events {
            self.explain_failure(&mut event.fault, &mut event.detail);
        }
        reply
    }

    fn explain_failure(&self, fault: &mut Option<SendFault>, detail: &mut String) {
        if !matches!(
            fault,
            Some(SendFault::Tls | SendFault::Broken | SendFault::Connect)
        ) {
            return;
        }
        let alert = match detail.split_once(ALERT) {
            Some((_, rest)) => rest.split(|next: char| !next.is_ascii_alphabetic()).next(),
            None => detail
                .contains(CLOSED_AFTER_HANDSHAKE)
                .then_some(CLOSED_AFTER_HANDSHAKE),
        };
        let explanation = match (alert.unwrap_or_default(), self.has_certificate) {
            // With TLS 1.2, OpenSSL uses `HandshakeFailure` for a missing certificate. Both signs have other causes
            // too.
            ("HandshakeFailure" | CLOSED_AFTER_HANDSHAKE, false) => {
                const HINT: &str = "; the server may require a client certificate";
                // A driver process has already added the hint.
                if !detail.contains(HINT) {
                    *detail = format_attempt_log_detail(&format!("{detail}{HINT}"));
                }
                return;
            }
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
            ("CertificateRevoked", true) => {
                "the server rejected the client certificate, because it was revoked"
            }
            (
                "CertificateRequired"
                | "BadCertificate"
                | "UnsupportedCertificate"
                | "CertificateUnknown"
                | "AccessDenied"
                | "DecryptError",
                true,
            ) => "the server rejected the client certificate",
            _ => return,
        };
        *fault = Some(SendFault::Code(CODE.to_owned()));
        *detail = format_attempt_log_detail(&format!("{explanation} ({detail})"));
    }
}

#[async_trait]
impl DestinationClient for TlsAlertExplainer {
    fn batch_limits(&self) -> BatchLimits {
        self.link.batch_limits()
    }

    fn extra_timeout(&self) -> Duration {
        self.link.extra_timeout()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        self.explain_result(self.link.send(batch).await)
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        self.link.preview_request(batch)
    }

    async fn probe(&self) -> SendResult {
        self.explain_result(self.link.probe().await)
    }
}
