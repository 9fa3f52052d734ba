//! Forwards an event's W3C trace context to the destinations that ask for it.
//!
//! Invariant: a `traceparent` that the destination or the publisher has set in another way is never replaced.

use http::{HeaderMap, HeaderValue};
use pushrail_model::event::EventDetails;
use pushrail_model::trace::TraceContext;

use crate::settings::value_type::ValueType;
use crate::settings::values::FieldValues;
use crate::spec::{FieldRequirement, FieldSpec};

/// The name of the header that identifies the trace and the span.
pub const TRACEPARENT: &str = "traceparent";
/// The name of the header that carries the data of tracing vendors.
pub const TRACESTATE: &str = "tracestate";

/// The setting that turns forwarding on.
pub(crate) const FIELD: FieldSpec = FieldSpec {
    name: "forward_trace_context",
    form: ValueType::Flag,
    presence: FieldRequirement::Default("false"),
    docs: "Whether to send the W3C trace context of each event as `traceparent` and `tracestate`, so that the \
           receiver can continue the trace in which the event was published.",
    example: "true",
};

/// Whether a destination receives trace contexts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TraceForwarding(bool);

impl TraceForwarding {
    pub(crate) fn from_settings(settings: &FieldValues) -> Self {
        Self(settings.flag(FIELD.name))
    }

    /// Returns the names and values to add to a message that also carries the event's attributes.
    pub(crate) fn message_trace_attributes(self, details: &EventDetails) -> Vec<(&'static str, String)> {
        let is_free = |name: &str| {
            !details
                .attributes
                .keys()
                .any(|own| own.eq_ignore_ascii_case(name))
        };
        self.trace_fields(details.trace.as_deref(), is_free)
    }

    /// Adds the trace context to the headers of an HTTP request.
    pub(crate) fn add_headers(self, trace: Option<&TraceContext>, headers: &mut HeaderMap) {
        for (name, value) in self.trace_fields(trace, |name| !headers.contains_key(name)) {
            if let Ok(value) = HeaderValue::try_from(value) {
                headers.insert(name, value);
            }
        }
    }

    fn trace_fields(
        self,
        trace: Option<&TraceContext>,
        is_free: impl Fn(&str) -> bool,
    ) -> Vec<(&'static str, String)> {
        let Some(trace) = trace.filter(|_| self.0 && is_free(TRACEPARENT)) else {
            return Vec::new();
        };
        let mut fields = vec![(TRACEPARENT, trace.traceparent())];
        if !trace.state.is_empty() && is_free(TRACESTATE) {
            fields.push((TRACESTATE, trace.state.clone()));
        }
        fields
    }
}

#[cfg(all(test, feature = "queues"))]
mod tests {
    use std::sync::Arc;

    use pushrail_model::destination::DestinationSpec;
    use serde_json::{Value, json};

    use super::*;
    use crate::adapter::OutgoingEvent;
    use crate::net::{NetConfig, OutboundNetwork};
    use crate::registry;
    use crate::samples::sample_event;

    const PARENT: &str = "00-0000000000000000000000000000000a-000000000000000b-01";

    /// Returns the headers and the body that a destination sends for an event with a trace context.
    fn render_request(kind: &str, settings: &Value, attributes: &[(&str, &str)]) -> String {
        let credential = match kind {
            "webhook" => json!({"secret": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}),
            "sqs" => json!({"access_key_id": "AKIA", "secret_access_key": "wJalrXUtnFEMI"}),
            _ => json!({}),
        };
        let spec = DestinationSpec {
            kind: kind.to_owned(),
            settings: settings.to_string().into(),
            credential: credential.to_string().into(),
            ..DestinationSpec::default()
        };
        let attributes = attributes
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let details = EventDetails {
            attributes: attributes.collect(),
            trace: Some(Arc::new(TraceContext {
                trace_id: 10,
                span_id: 11,
                flags: 1,
                state: "vendor=7".to_owned(),
            })),
            ..EventDetails::default()
        };
        let event = OutgoingEvent {
            details: &details,
            ..sample_event("evt_1", b"{}")
        };
        let link =
            registry::open_destination_client(&spec, &OutboundNetwork::new(NetConfig::default()).unwrap())
                .unwrap();
        let shown = link.preview_request(&[event]).unwrap();
        format!("{:?} {}", shown.headers, String::from_utf8_lossy(&shown.body))
    }

    #[tokio::test]
    async fn forwards_trace_context_only_if_enabled() {
        let url = "https://example.com/";
        for (kind, mut settings) in [
            ("webhook", json!({"url": url})),
            ("cloudevents", json!({"url": url, "mode": "binary"})),
            ("cloudevents", json!({"url": url, "mode": "batch"})),
            (
                "kafka",
                json!({"brokers": "kafka.example.com", "topic": "events"}),
            ),
            ("nats", json!({"url": "nats://nats.example.com"})),
            (
                "sqs",
                json!({"url": "https://sqs.us-east-2.amazonaws.com/1/events"}),
            ),
        ] {
            let without = render_request(kind, &settings, &[]);
            settings[FIELD.name] = json!(true);
            let with = render_request(kind, &settings, &[]);

            assert!(
                !without.contains(TRACEPARENT) && !without.contains(TRACESTATE),
                "{without}"
            );
            assert!(
                with.contains(PARENT) && with.contains("vendor=7"),
                "{kind}: {with}"
            );
        }
    }

    #[tokio::test]
    async fn keeps_existing_traceparent() {
        let kafka = json!({"brokers": "kafka.example.com", "topic": "events", FIELD.name: true});
        let webhook = json!({
            "url": "https://example.com/",
            "attribute_headers": {"traceparent": "traceparent"},
            FIELD.name: true,
        });

        for (kind, settings) in [("kafka", kafka), ("webhook", webhook)] {
            let sent = render_request(kind, &settings, &[(TRACEPARENT, "my-own")]);

            assert!(sent.contains("my-own"), "{sent}");
            assert!(!sent.contains(PARENT) && !sent.contains(TRACESTATE), "{sent}");
        }
    }
}
