//! Masks a credential's secrets in the replies that a `DestinationClient` (a configured destination) returns, for every
//! destination type. Servers repeat secrets in error messages, error codes, bodies and headers, all of which are
//! recorded or shown.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::http::preview::RequestPreview;
use crate::http::redact::SecretRedactor;
use crate::rules::RuleCondition;
use crate::settings::value_type::ValueType;
use crate::settings::values::FieldValues;
use crate::spec::{AdapterSpec, BatchLimits};

/// A message of at least this length may have been truncated in the middle of a secret. This is the shorter of two
/// limits: error codes are truncated at this length, and error details at a greater one.
const MAYBE_TRUNCATED_BYTES: usize = 64;

/// A link whose replies contain no secret.
pub(crate) struct RedactingClient {
    link: Arc<dyn DestinationClient>,
    spec: &'static AdapterSpec,
    redactor: SecretRedactor,
    /// The URL that previews show, if the real one is a secret.
    masked_url: Option<String>,
}

/// Returns the secrets in a credential, except for secret headers. Those are masked by the HTTP code that sends them.
pub(crate) fn credential_secrets(adapter: &dyn Adapter, credential: &FieldValues) -> Vec<String> {
    let fields = adapter.spec().credential.iter();
    let fields = fields.filter(|field| matches!(field.form, ValueType::Secret(_)));
    // Treat each line of a key file as a secret of its own, because the file is never sent as a whole.
    let lines = fields.flat_map(|field| credential.text(field.name).lines());
    let lines = lines.filter(|line| !line.starts_with("-----"));
    lines
        .map(str::to_owned)
        .chain(adapter.secret_parts(credential))
        .collect()
}

impl RedactingClient {
    pub(crate) fn new(
        link: Arc<dyn DestinationClient>,
        spec: &'static AdapterSpec,
        secrets: &[String],
        masked_url: Option<String>,
    ) -> Self {
        let redactor = SecretRedactor::from_secrets(secrets.iter().map(String::as_str));
        Self {
            link,
            spec,
            redactor,
            masked_url,
        }
    }

    fn mask_result(&self, mut reply: SendResult) -> SendResult {
        let observed = &mut reply.observed;
        observed.excerpt = self.redactor.redact_body(&observed.excerpt, observed.excerpt_cut);
        self.mask_failure(&mut reply.fault, &mut observed.detail);
        for event in &mut reply.events {
            self.mask_failure(&mut event.fault, &mut event.detail);
        }
        if let Some(head) = &mut reply.head {
            self.redactor.mark_sensitive_headers(&mut head.headers);
        }
        reply
    }

    fn mask_failure(&self, fault: &mut Option<SendFault>, detail: &mut String) {
        self.mask_text(detail);
        if let Some(SendFault::Code(code) | SendFault::EventCode(code)) = fault {
            // Do not mask a code that a rule lists, because the rule would then no longer match it.
            let mut rules = self.spec.rules();
            if !rules
                .any(|rule| matches!(rule.condition, RuleCondition::Code(known) if known == code.as_str()))
            {
                self.mask_text(code);
            }
        }
    }

    fn mask_text(&self, text: &mut String) {
        let truncated = text.len() >= MAYBE_TRUNCATED_BYTES;
        let masked = self
            .redactor
            .redact_body(&Bytes::from(std::mem::take(text)), truncated);
        *text = String::from_utf8_lossy(&masked).into_owned();
    }
}

#[async_trait]
impl DestinationClient for RedactingClient {
    fn batch_limits(&self) -> BatchLimits {
        self.link.batch_limits()
    }

    fn extra_timeout(&self) -> Duration {
        self.link.extra_timeout()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        self.mask_result(self.link.send(batch).await)
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let mut request = self.link.preview_request(batch)?;
        if let Some(url) = &self.masked_url {
            request.url.clone_from(url);
        }
        Some(request)
    }

    async fn probe(&self) -> SendResult {
        self.mask_result(self.link.probe().await)
    }
}
