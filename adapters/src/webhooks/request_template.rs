//! Builds the URL, method and headers of a webhook's requests, before they are signed. The same code is used to send
//! deliveries and to display past attempts, so the displayed request matches the one that was sent.

use std::collections::BTreeMap;

use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use pushrail_model::trace::TraceContext;
use url::Url;

use crate::adapter::SendFault;
use crate::settings::values::{self, ValidatedConfig};
use crate::settings::{InvalidField, Settings};
use crate::trace_forwarding::TraceForwarding;
use crate::webhooks::chat::{self, ChatService};
use crate::webhooks::headers::{self, HeaderVisibility};
use crate::webhooks::overrides::RequestOverrides;
use crate::webhooks::signatures;
use crate::webhooks::webhook::SPEC;

/// The parts of a request that come from the webhook's configuration.
pub struct RequestTemplate {
    pub(super) url: Url,
    method: Method,
    /// The custom headers for every request.
    pub(super) headers: HeaderMap,
    /// Header names, each with the name of the attribute that it carries.
    attributes: HeaderMap,
    id_name: HeaderName,
    /// The header that carries the event's type. `None` if the destination uses that name for an attribute.
    type_name: Option<HeaderName>,
    forwarding: TraceForwarding,
    /// The service for which events are formatted as messages, if any.
    pub(super) chat: Option<ChatService>,
}

/// The details of an event that are sent in a request's headers.
#[derive(Clone, Copy)]
pub struct EventHeaderValues<'a> {
    /// The event's id, or empty if it has none yet.
    pub id: &'a str,
    /// The event's type.
    pub event_type: &'a str,
    /// The payload's media type, or empty if it is unknown.
    pub content_type: &'a str,
    /// The event's attributes.
    pub attributes: &'a BTreeMap<String, String>,
    /// The event's trace context, if it has one.
    pub trace: Option<&'a TraceContext>,
}

impl RequestTemplate {
    /// Reads a webhook's stored settings, without its secret headers. Returns `None` if they are invalid.
    pub fn from_settings(settings: &[u8]) -> Option<Self> {
        let settings = Settings::parse(settings).ok()?;
        let config = ValidatedConfig {
            settings: values::validate_fields("settings", SPEC.settings, settings.as_object()).ok()?,
            ..ValidatedConfig::default()
        };
        Self::from_config(&config).ok()
    }

    pub(super) fn from_config(config: &ValidatedConfig) -> Result<Self, Vec<InvalidField>> {
        let mut headers = headers::parse(&config.settings.map("headers"), HeaderVisibility::Public)?;
        headers.extend(headers::parse(
            &config.credential.map("headers"),
            HeaderVisibility::Secret,
        )?);
        // Some receivers reject a request without `accept`.
        headers.entry(ACCEPT).or_insert(HeaderValue::from_static("*/*"));
        let url = config.settings.url("url");
        let url = url.ok_or_else(|| vec![InvalidField::new("settings.url", "required")])?;
        let attributes = headers::parse(
            &config.settings.map("attribute_headers"),
            HeaderVisibility::Public,
        )?;
        let type_name = signatures::prefixed_header_name(config, "event-type")?;
        Ok(Self {
            url: url.clone(),
            method: match config.settings.text("method") {
                "PUT" => Method::PUT,
                "PATCH" => Method::PATCH,
                _ => Method::POST,
            },
            headers,
            id_name: signatures::prefixed_header_name(config, "id")?,
            type_name: Some(type_name).filter(|name| !attributes.contains_key(name)),
            attributes,
            forwarding: TraceForwarding::from_settings(&config.settings),
            chat: ChatService::from_name(config.settings.text(chat::FORMAT.name)),
        })
    }

    /// Returns the method and the URL of a request.
    pub fn method_and_url<'a>(&'a self, overrides: Option<&'a RequestOverrides>) -> (&'a Method, &'a Url) {
        let method = overrides.and_then(|overrides| overrides.method.as_ref());
        let url = overrides.and_then(|overrides| overrides.url.as_ref());
        (method.unwrap_or(&self.method), url.unwrap_or(&self.url))
    }

    /// Returns the headers of a request as text, without the timestamp, the signatures and `user-agent`.
    pub fn preview_headers(
        &self,
        event: EventHeaderValues<'_>,
        overrides: Option<&RequestOverrides>,
    ) -> BTreeMap<String, String> {
        let headers = self.unsigned_headers(event, overrides).unwrap_or_default();
        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let mut shown: BTreeMap<String, String> = headers
            .iter()
            .map(|(name, value)| (name.as_str().to_owned(), text(value)))
            .collect();
        if event.content_type.is_empty() {
            shown.remove(CONTENT_TYPE.as_str());
        }
        if !event.id.is_empty() {
            shown.insert(self.id_name.as_str().to_owned(), event.id.to_owned());
        }
        shown
    }

    pub(super) fn unsigned_headers(
        &self,
        event: EventHeaderValues<'_>,
        overrides: Option<&RequestOverrides>,
    ) -> Result<HeaderMap, SendFault> {
        let header = |text: &str| HeaderValue::from_str(text).map_err(|_| SendFault::Unsendable);
        let mut headers = self.headers.clone();
        for (name, attribute) in &self.attributes {
            if let Some(value) = event.attributes.get(attribute.to_str().unwrap_or_default()) {
                headers.insert(name, header(&headers::percent_encode_value(value))?);
            }
        }
        if let Some(overrides) = overrides {
            headers.extend(overrides.headers.clone());
        }
        // If the header prefix is custom, the destination or its transform may have set a header of this name already.
        // That header takes precedence. The conversion cannot fail, because every event type is a valid header value.
        if let Some(name) = &self.type_name {
            headers.entry(name).or_insert(header(event.event_type)?);
        }
        self.forwarding.add_headers(event.trace, &mut headers);
        let content_type = self.chat.map_or(event.content_type, |_| chat::CONTENT_TYPE);
        headers.insert(CONTENT_TYPE, header(content_type)?);
        Ok(headers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn preview_headers(settings: &str, overrides: &[(&str, &str)]) -> BTreeMap<String, String> {
        let settings = format!(r#"{{"url":"https://example.com/"{settings}}}"#);
        let overrides = overrides
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let overrides = RequestOverrides::parse("", "", &overrides.collect()).unwrap();
        let event = EventHeaderValues {
            id: "evt_1",
            event_type: "Order_v-2.paid",
            content_type: "text/plain",
            attributes: &BTreeMap::new(),
            trace: None,
        };
        let template = RequestTemplate::from_settings(settings.as_bytes()).unwrap();
        template.preview_headers(event, Some(&overrides))
    }

    #[test]
    fn event_type_header_uses_prefix() {
        let plain = preview_headers("", &[]);
        let svix = preview_headers(r#","header_prefix":"Svix-""#, &[]);

        assert_eq!(plain["webhook-event-type"], "Order_v-2.paid");
        assert_eq!(svix["svix-event-type"], "Order_v-2.paid");
        assert_eq!(svix["svix-id"], "evt_1");
        assert!(!svix.contains_key("webhook-event-type"));
    }

    #[test]
    fn custom_header_overrides_event_type_header() {
        let with = |settings: &str, overrides: &[(&str, &str)]| {
            preview_headers(&format!(r#","header_prefix":"x-"{settings}"#), overrides).remove("x-event-type")
        };

        assert_eq!(with(r#","headers":{"X-Event-Type":"own"}"#, &[]).unwrap(), "own");
        assert_eq!(with("", &[("x-event-type", "script")]).unwrap(), "script");
        assert_eq!(
            with(r#","attribute_headers":{"x-event-type":"missing"}"#, &[]),
            None
        );
    }
}
