//! `webhook`: sends an event's payload byte for byte, or as a chat message, with a Standard Webhooks signature.

use std::sync::Arc;

use futures::future::BoxFuture;
use http::header::USER_AGENT;
use http::{HeaderValue, Method, StatusCode};
use pushrail_model::time::Timestamp;
use url::Url;

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault};
use crate::auth::oauth::{self, OAuthClient};
use crate::auth::sign::standard_webhooks::SigningSecret;
use crate::auth::tokens;
use crate::http::header_case;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::client_certificate::{self, alerts};
use crate::net::trust;
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::retry_statuses;
use crate::settings::value_type::{MapFormat, ValueType};
use crate::settings::values::{FieldValues, ValidatedConfig};
use crate::settings::{Credential, InvalidField};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::trace_forwarding;
use crate::webhooks::GONE;
use crate::webhooks::chat;
use crate::webhooks::headers::{self, HeaderVisibility};
use crate::webhooks::request_template::{EventHeaderValues, RequestTemplate};
use crate::webhooks::secret_url;
use crate::webhooks::signatures::{self, WebhookSigner};

pub(super) const HEADERS: &str = "an object of up to 32 header names and values, 6 KiB in total";

/// The `webhook` destination type.
pub struct Webhook;

pub(super) static SPEC: AdapterSpec = AdapterSpec {
    kind: "webhook",
    family: DestinationFamily::Webhooks,
    summary: "Sends each payload in an HTTP request with a Standard Webhooks signature.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Url,
            presence: FieldRequirement::Required,
            docs: "The URL to which events are sent. Its host must have a public IP address, unless the operator of \
                 this service allows other addresses.",
            example: "https://example.com/hooks/pushrail",
        },
        FieldSpec {
            name: "method",
            form: ValueType::Choice(&["POST", "PUT", "PATCH"]),
            presence: FieldRequirement::Default("POST"),
            docs: "The HTTP method of the requests.",
            example: "PUT",
        },
        FieldSpec {
            name: "headers",
            form: ValueType::Map(MapFormat {
                description: HEADERS,
                check: |members| headers::parse(members, HeaderVisibility::Public).map(drop),
            }),
            presence: FieldRequirement::Default("{}"),
            docs: "Headers to send with every request. You cannot set a header that Pushrail sets itself. Put \
                 `authorization` and `cookie` in the credential.",
            example: r#"{"x-tenant":"acme"}"#,
        },
        FieldSpec {
            name: "attribute_headers",
            form: ValueType::Map(MapFormat {
                description: "an object that maps up to 32 header names to attribute names",
                check: |members| headers::parse(members, HeaderVisibility::Public).map(drop),
            }),
            presence: FieldRequirement::Default("{}"),
            docs: "Headers whose values come from the event's attributes. If an event lacks an attribute, its header \
                 is omitted. Spaces, double quotes, percent signs and non-ASCII characters in the values are \
                 percent-encoded.",
            example: r#"{"x-order-id":"order_id"}"#,
        },
        signatures::HEADER_PREFIX,
        signatures::SIGNATURE_HEADERS,
        signatures::SIGNED_TEXT,
        chat::FORMAT,
        header_case::FIELD,
        secret_url::FIELD,
        retry_statuses::FIELD,
        trace_forwarding::FIELD,
        oauth::TOKEN_URL,
        oauth::SCOPE,
        oauth::AUDIENCE,
        oauth::TOKEN_PARAMETERS,
        trust::CA_CERTIFICATE,
        timeout::FIELD,
    ],
    neutral_settings: &[
        "method",
        "headers",
        "attribute_headers",
        "header_prefix",
        "signature_headers",
        "signed_text",
        "format",
        "header_case",
        "secret_url",
        "retry_statuses",
        "forward_trace_context",
        "scope",
        "audience",
        "token_parameters",
    ],
    credential: &[
        FieldSpec {
            name: "secret",
            form: ValueType::Secret(SigningSecret::FORM),
            presence: FieldRequirement::Generated,
            docs: "The signing secret, which the receiver uses to verify requests. During a rotation, requests are \
                 signed with both the old and the new secret. To reuse a secret from another webhook sender, enter \
                 it unchanged if it is from Svix, or prefix it with `plain:` if it is a plain string.",
            example: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        },
        FieldSpec {
            name: "headers",
            form: ValueType::Map(MapFormat {
                description: HEADERS,
                check: |members| headers::parse(members, HeaderVisibility::Secret).map(drop),
            }),
            presence: FieldRequirement::Default("{}"),
            docs: "Secret headers for every request. They override headers of the same name in the settings.",
            example: r#"{"authorization":"Bearer 3f0a"}"#,
        },
        oauth::CLIENT_ID,
        oauth::CLIENT_SECRET,
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
        secret_url::FULL_URL,
    ],
    batch: BatchLimits::SINGLE,
    rate: 0,
    deduplication: "the header `webhook-id` is the event's id, which stays the same in retries and replays",
    own_rules: &[alerts::RULES, tokens::RULES, GONE],
};

impl Adapter for Webhook {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        client_certificate::require_https(config, "url")?;
        // Previous credentials contribute only their signing secrets.
        let signer = WebhookSigner::from_config(config)?;
        Ok(Arc::new(HttpDestinationClient {
            kind: WebhookClient {
                template: RequestTemplate::from_config(config)?,
                secret_url: secret_url::from_config(config)?,
                signer,
                client: OAuthClient::from_config(config, net)?,
            },
            connections: net.new_http_connection_pool(),
        }))
    }

    fn fill_credential(&self, credential: Credential) -> Credential {
        if credential.has_field("secret") {
            return credential;
        }
        credential.with_field("secret", SigningSecret::generate().to_text())
    }

    fn secret_parts(&self, credential: &FieldValues) -> Vec<String> {
        secret_url::secret_parts(credential)
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &[
            "settings.signed_text",
            "settings.retry_statuses",
            "settings.token_parameters",
        ]
    }

    fn field_requiring_format_3(&self, config: &ValidatedConfig) -> Option<&'static str> {
        signatures::uses_id_or_timestamp_placeholder(config).then_some("settings.signature_headers")
    }
}

/// A configured webhook.
struct WebhookClient {
    template: RequestTemplate,
    /// The real URL, if the template's URL is masked.
    secret_url: Option<Url>,
    signer: WebhookSigner,
    /// Provides OAuth tokens, if `token_url` is set.
    client: Option<OAuthClient>,
}

impl WebhookClient {
    /// Returns the URL to send to. A URL that a transform has changed gets no part of the secret one.
    fn unmask(&self, url: &Url) -> Url {
        let secret = self.secret_url.as_ref().filter(|_| *url == self.template.url);
        secret.unwrap_or(url).clone()
    }
}

impl HttpDestination for WebhookClient {
    fn accepts_any_body(&self) -> bool {
        true
    }

    fn status_in_body(&self, response: &HttpResponse) -> Option<StatusCode> {
        self.template.chat?.status_in_body(&response.excerpt)
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let [dispatch] = batch else {
            return Err(SendFault::Unsendable);
        };
        let timestamp = dispatch.now.0 / 1_000_000;
        let event = EventHeaderValues {
            id: &dispatch.event_id,
            event_type: dispatch.event_type,
            content_type: dispatch.content_type,
            attributes: &dispatch.details.attributes,
            trace: dispatch.details.trace.as_deref(),
        };
        let (method, url) = self.template.method_and_url(dispatch.overrides);
        let mut url = self.unmask(url);
        let body = match self.template.chat {
            Some(service) => {
                service.complete_url(&mut url);
                service.format_message(dispatch)
            }
            None => dispatch.body.clone(),
        };

        // Order: the signature headers are inserted last, so that no custom header can replace them.
        let mut headers = self.template.unsigned_headers(event, dispatch.overrides)?;
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        self.signer
            .sign(&mut headers, &dispatch.event_id, timestamp, &body)?;
        Ok(HttpRequest {
            method: method.clone(),
            url,
            headers,
            body,
        })
    }

    /// A `HEAD` request checks the address and the connection without sending an event.
    fn build_probe_request(&self) -> HttpRequest {
        let mut headers = self.template.headers.clone();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        HttpRequest {
            method: Method::HEAD,
            url: self.unmask(&self.template.url),
            headers,
            body: bytes::Bytes::new(),
        }
    }

    fn authorize(&self, request: HttpRequest, _: Timestamp) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(OAuthClient::authorize(self.client.as_ref(), request))
    }

    fn invalidate_token(&self, rejected: &HttpRequest) -> bool {
        self.client
            .as_ref()
            .is_some_and(|client| client.invalidate_rejected_token(rejected))
    }
}

#[cfg(test)]
mod tests;
