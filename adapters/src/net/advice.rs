//! Adds the likely reason and the remedy to the detail of a failed attempt, if the connection or a web server's
//! configuration is at fault. Advice is fixed text, so it reveals nothing of a response that may be private.

mod tls;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use memchr::memmem;

use crate::adapter::{
    DestinationClient, OutgoingEvent, SendFault, SendResult, TOKEN_REQUEST_FAILED, format_attempt_log_detail,
};
use crate::http::header_case::{self, HeaderCase};
use crate::http::preview::RequestPreview;
use crate::net::client_certificate::{self, alerts};
use crate::net::trust;
use crate::settings::values::ValidatedConfig;
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldSpec};

const USE_HTTPS: &str = "this port expects TLS, so change the URL to https://";
/// Phrases on the error pages of nginx, Apache and Go, each with its advice.
const ERROR_PAGES: &[(&str, &str)] = &[
    ("plain HTTP request was sent to HTTPS port", USE_HTTPS),
    ("speaking plain HTTP to an SSL-enabled server port", USE_HTTPS),
    ("sent an HTTP request to an HTTPS server", USE_HTTPS),
    (
        "No required SSL certificate was sent",
        "the server requires a client certificate; set `client_certificate` and `client_key` in the credential",
    ),
    (
        "The SSL certificate error",
        "the server rejected the client certificate; check that it has not expired, that the server trusts its issuer, \
         and that `client_certificate` includes the intermediate certificates",
    ),
    (
        "Cannot perform Post-Handshake Authentication",
        tls::LATE_CLIENT_CERTIFICATE,
    ),
];

/// Returns a link that adds advice to the failures of `link`.
pub(crate) fn with_advice(
    link: Arc<dyn DestinationClient>,
    spec: &'static AdapterSpec,
    config: &ValidatedConfig,
) -> Arc<dyn DestinationClient> {
    Arc::new(AdvisingClient {
        link,
        spec,
        has_certificate: client_certificate::is_configured(&config.credential),
        can_use_title_case: contains_field(spec.settings, &header_case::FIELD)
            && HeaderCase::from_settings(&config.settings) == HeaderCase::Lower,
    })
}

fn contains_field(fields: &[FieldSpec], requested: &FieldSpec) -> bool {
    fields.iter().any(|field| field.name == requested.name)
}

struct AdvisingClient {
    link: Arc<dyn DestinationClient>,
    spec: &'static AdapterSpec,
    has_certificate: bool,
    /// Whether the destination could set `header_case=title`, and has not.
    can_use_title_case: bool,
}

impl AdvisingClient {
    fn explain_result(&self, mut reply: SendResult) -> SendResult {
        let observed = &mut reply.observed;
        if let Some(advice) = observed
            .status
            .and_then(|status| self.advise_on_response(status, &observed.excerpt))
        {
            observed.detail = format_attempt_log_detail(&format!("{}; {advice}", observed.detail));
        }
        self.explain_failure(&mut reply.fault, &mut observed.detail);
        for event in &mut reply.events {
            self.explain_failure(&mut event.fault, &mut event.detail);
        }
        reply
    }

    fn advise_on_response(&self, status: u16, body: &[u8]) -> Option<&'static str> {
        if !(400..500).contains(&status) {
            return None;
        }
        let page = ERROR_PAGES
            .iter()
            .find(|(phrase, _)| memmem::find(body, phrase.as_bytes()).is_some());
        match (page, status) {
            (Some((_, advice)), _) => Some(advice),
            (None, 403) if self.has_certificate && self.spec.family == DestinationFamily::Webhooks => Some(
                "if the server requires the client certificate only for this path, require it for the whole host, \
                 because Pushrail presents it only in the first TLS handshake",
            ),
            (None, 401 | 403) if self.can_use_title_case => Some(
                "if the credential is correct, the receiver may expect capitalized header names: set `header_case=title`",
            ),
            (None, _) => None,
        }
    }

    fn explain_failure(&self, fault: &mut Option<SendFault>, detail: &mut String) {
        if !matches!(
            fault,
            Some(SendFault::Tls | SendFault::Broken | SendFault::Connect)
        ) {
            return;
        }
        let advice = if contains_field(self.spec.credential, &client_certificate::CERTIFICATE)
            && let Some(explanation) = alerts::explain(detail, self.has_certificate)
        {
            *fault = Some(SendFault::Code(alerts::CODE.to_owned()));
            explanation.to_owned()
        } else if let Some(advice) = tls::advise(detail) {
            if contains_field(self.spec.settings, &trust::CA_CERTIFICATE) {
                advice
            } else {
                advice.replace("`ca_certificate`", "the node's `egress.ca_file`")
            }
        } else if self.can_use_title_case && detail.contains("HTTP/2 failed") {
            "the receiver did not complete the HTTP/2 request; check its log, or set `header_case=title` to use HTTP/1.1".to_owned()
        } else {
            return;
        };
        // A driver process has already added the advice.
        if !detail.contains(&advice) {
            let (prefix, error) = match detail.strip_prefix(TOKEN_REQUEST_FAILED) {
                Some(error) => (TOKEN_REQUEST_FAILED, error),
                None => ("", detail.as_str()),
            };
            *detail =
                format_attempt_log_detail(&format!("{prefix}{advice} ({})", tls::without_byte_dump(error)));
        }
    }
}

#[async_trait]
impl DestinationClient for AdvisingClient {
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
