//! Forwards events to a local program through the webhook adapter, so that the program receives the same requests as a
//! real destination.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use pushrail_adapters::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};
use pushrail_adapters::auth::sign::standard_webhooks::SigningSecret;
use pushrail_adapters::net::{NetConfig, OutboundNetwork};
use pushrail_adapters::send::{GRACE, send_catching_panics};
use pushrail_adapters::settings::InvalidField;
use pushrail_adapters::{registry, rules};
use pushrail_api::convert;
use pushrail_api::v1::{Cause, Event, TestDestinationResponse};
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::EventDetails;
use pushrail_model::ids::{AttemptNumber, DeliveryId, EventId, EventSeq};
use pushrail_model::outcome::Outcome;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use serde_json::json;

use crate::error::CliError;
use crate::input;

const KIND: &str = "webhook";
/// The loopback and private networks to which events may be forwarded, in addition to public addresses. Allowing them
/// is safe because the user who runs the command also chooses the URL.
const PRIVATE_NETWORKS: [&str; 6] = [
    "127.0.0.0/8",
    "10.0.0.0/8",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "::1/128",
    "fc00::/7",
];

/// How events are forwarded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ForwardOptions<'a> {
    /// The file with the signing secret. If there is none, a secret is generated.
    pub(super) secret_file: Option<&'a Path>,
    /// How long to wait for the receiver. `None` uses the same timeouts as a real destination.
    pub(super) timeout: Option<Duration>,
    /// Whether to trust any certificate of the receiver.
    pub(super) skips_verify: bool,
}

/// Sends events to one URL.
pub(super) struct Forwarder {
    /// The URL that receives the events.
    pub(super) url: String,
    /// The signing secret that this command generated, if the user did not supply one.
    pub(super) generated_secret: Option<String>,
    link: std::sync::Arc<dyn DestinationClient>,
    time_limit: Duration,
}

impl Forwarder {
    /// Validates the URL and the secret, without connecting.
    pub(super) fn new(url: &str, options: ForwardOptions<'_>) -> Result<Self, CliError> {
        let url = add_default_scheme_and_host(url);
        let (secret, generated_secret) = match options.secret_file {
            Some(path) => (input::read_text(path)?.trim().to_owned(), None),
            None => {
                let generated = SigningSecret::generate().to_text();
                (generated.clone(), Some(generated))
            }
        };
        let defaults = NetConfig::default();
        let config = NetConfig {
            // The timeout also applies to connecting, because a receiver that is stopped at a breakpoint cannot
            // complete a TLS handshake.
            connect_timeout: options.timeout.unwrap_or(defaults.connect_timeout),
            total_timeout: options.timeout.unwrap_or(defaults.total_timeout),
            allowed_networks: PRIVATE_NETWORKS
                .iter()
                .filter_map(|network| network.parse().ok())
                .collect(),
            ..defaults
        };
        let time_limit = config.total_timeout;
        let net = OutboundNetwork::new(config)
            .map_err(|error| CliError::new("forward events", error.to_string()))?;
        let net = if options.skips_verify {
            net.without_certificate_verification()
        } else {
            net
        };
        let net = if options.timeout.is_some() {
            net.without_http2()
        } else {
            net
        };
        let spec = DestinationSpec {
            kind: KIND.to_owned(),
            settings: json!({ "url": url }).to_string().into(),
            credential: json!({ "secret": secret }).to_string().into(),
            ..DestinationSpec::default()
        };
        let link = registry::open_destination_client(&spec, &net)
            .map_err(|invalid| invalid_config_error(&url, &invalid))?;
        Ok(Self {
            url,
            generated_secret,
            link,
            time_limit,
        })
    }

    /// Sends an event once, and returns the result.
    pub(super) async fn send(&self, event: &Event) -> TestDestinationResponse {
        let started_at = Instant::now();
        let reply = match event.payload_dropped {
            None if event.sealed => SendResult::from_fault(
                SendFault::Unsendable,
                "the payload is sealed (encrypted), so it cannot be forwarded",
            ),
            None => self.send_via_adapter(event).await,
            Some(_) => {
                SendResult::for_expired_event("the payload was erased, or deleted after its retention period")
            }
        };
        let outcome = registry::find_adapter(KIND).map_or(Outcome::Delivered, |adapter| {
            rules::classify_send_result(adapter.spec(), &reply)
        });
        TestDestinationResponse {
            event: event.event.clone(),
            answer: convert::answer(&reply.observed, reply.protocol_and_headers()),
            failure: convert::failure(&outcome),
            took: convert::length(started_at.elapsed()),
            detail: reply.observed.detail,
            remote: reply.observed.remote,
            ..TestDestinationResponse::default()
        }
    }

    async fn send_via_adapter(&self, event: &Event) -> SendResult {
        let details = EventDetails::default();
        let now = now();
        let id = event.event.parse().unwrap_or(EventId {
            partition: Partition::default(),
            seq: EventSeq::ZERO,
        });
        let dispatch = OutgoingEvent {
            event_id: event.event.clone(),
            // A forwarded event has no real delivery. A placeholder is fine, because the delivery ID is never sent to
            // the receiver.
            delivery: DeliveryId {
                event: id,
                destination_index: 0,
            },
            number: AttemptNumber(1),
            tenant: &event.tenant,
            event_type: &event.event_type,
            content_type: &event.content_type,
            body: event.payload.clone(),
            details: &details,
            created: event.accepted.as_ref().map_or(now, convert::moment_of),
            now,
            is_transformed: false,
            overrides: None,
        };
        send_catching_panics(self.link.as_ref(), &[dispatch], self.time_limit + GRACE).await
    }
}

/// Returns the current wall-clock time. It becomes the webhook's timestamp, which receivers check against their own
/// clock.
fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::ZERO.plus(Span::from_duration(since))
}

/// Returns a sentence that suggests the flag which would have prevented a failure.
pub(super) fn failure_hint(result: &TestDestinationResponse) -> Option<&'static str> {
    let cause = result.failure.as_ref()?.cause();
    if result.answer.is_some() {
        None
    } else if cause == Cause::Timeout {
        Some("to give the receiver more time, for example at a breakpoint, pass --timeout 10m")
    } else if result.detail.contains("invalid peer certificate") {
        Some("to trust a self-signed certificate, pass --skip-verify")
    } else {
        None
    }
}

/// Completes a URL. The scheme defaults to `http`, and a port without a host, such as `3000/hook`, is on localhost.
fn add_default_scheme_and_host(url: &str) -> String {
    let url = url.trim();
    let is_scheme = |(scheme, _): &(&str, &str)| !scheme.contains('/');
    let (scheme, rest) = url.split_once("://").filter(is_scheme).unwrap_or(("http", url));
    let bare = rest.strip_prefix(':').unwrap_or(rest);
    let port = bare.split(['/', '?']).next().unwrap_or_default();
    if !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit()) {
        format!("{scheme}://localhost:{bare}")
    } else {
        format!("{scheme}://{rest}")
    }
}

fn invalid_config_error(url: &str, invalid: &[InvalidField]) -> CliError {
    let reason: Vec<String> = invalid
        .iter()
        .map(|invalid| match invalid.field.as_str() {
            "settings.url" => match invalid.reason.strip_prefix("not a URL: ") {
                Some("invalid port number") => "the port must be a number from 1 to 65535".to_owned(),
                Some(reason) => format!("the URL is invalid: {reason}"),
                None => format!("the URL {}", invalid.reason),
            },
            "credential.secret" => format!("the secret {}", invalid.reason),
            field => format!("{field} {}", invalid.reason),
        })
        .collect();
    CliError::usage(format!("forward events to {url}"), reason.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_url_error_explains_problem() {
        for (input, reason) in [
            ("99999", "from 1 to 65535"),
            ("http://<host>/", "the URL is invalid: "),
        ] {
            let error = Forwarder::new(input, ForwardOptions::default())
                .err()
                .unwrap()
                .render();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn bare_port_means_localhost() {
        for (input, url) in [
            ("3000", "http://localhost:3000"),
            (":3000", "http://localhost:3000"),
            ("3000/hook?to=http://a", "http://localhost:3000/hook?to=http://a"),
            ("https://:8443/hook", "https://localhost:8443/hook"),
            ("127.0.0.1:3000", "http://127.0.0.1:3000"),
        ] {
            assert_eq!(add_default_scheme_and_host(input), url);
        }
    }

    #[test]
    fn accepts_loose_url_and_hides_bad_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "whsec_hush\n").unwrap();

        let short = Forwarder::new("localhost:3000/hook", ForwardOptions::default()).unwrap();
        let error = Forwarder::new("ftp://localhost/", ForwardOptions::default())
            .err()
            .unwrap()
            .render();
        let secret = Forwarder::new(
            "localhost:3000",
            ForwardOptions {
                secret_file: Some(file.path()),
                ..ForwardOptions::default()
            },
        )
        .err()
        .unwrap()
        .render();

        assert_eq!(short.url, "http://localhost:3000/hook");
        assert!(short.generated_secret.unwrap().starts_with("whsec_"));
        assert!(error.contains("the URL must begin with http://"), "{error}");
        assert!(
            secret.contains("the secret must be") && !secret.contains("hush"),
            "{secret}"
        );
    }
}
