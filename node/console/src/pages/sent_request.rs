//! Reconstructs the request that an attempt sent, from the attempt's record, the event and the transform's result.
//! Signatures and secret headers are not recorded, so they are not shown. The functions have no side effects.

use pushrail_api::v1::request_head::Gap;
use pushrail_api::v1::{Attempt, Event, ExplainedDelivery, RequestHead};

use crate::kind_fields;
use crate::view::payload::PayloadView;

/// A recorded request.
pub(super) struct SentRequest<'a> {
    /// The method and URL, or why they are not shown. Empty if the destination type has no URL.
    line: String,
    head: Option<&'a RequestHead>,
    /// The payload, or why it cannot be shown.
    pub(super) body: Result<&'a [u8], String>,
}

impl<'a> SentRequest<'a> {
    pub(super) fn from_attempt(
        event: &'a Event,
        delivery: &'a ExplainedDelivery,
        attempt: &'a Attempt,
    ) -> Self {
        let transformed = delivery
            .attempts
            .iter()
            .find(|item| item.transformed_by == attempt.transformed_by && item.sent_payload.is_some());
        let settings = delivery
            .destination
            .as_ref()
            .map_or("", |item| item.settings.as_str());
        let settings = kind_fields::parse_object(settings);
        let setting = |name: &str| settings.get(name).and_then(|value| value.as_str());
        let body = match transformed {
            _ if setting("format").is_some_and(kind_fields::is_chat_format) => {
                Err("This destination sends chat messages, which are not stored.".to_owned())
            }
            _ if attempt.transformed_by.is_empty() || event.payload_dropped.is_some() => {
                visible_payload(event)
            }
            Some(item) if item.sent_sealed => Err(encrypted_placeholder("explain", event)),
            Some(item) => Ok(item.sent_payload.as_deref().unwrap_or_default()),
            None => Err("The output of the transform is not available on this page.".to_owned()),
        };
        let line = match &attempt.request {
            Some(head) => request_line(head),
            None if attempt.destination_version.is_none() && setting("url").is_some() => {
                "URL: not recorded".to_owned()
            }
            None => String::new(),
        };
        Self {
            line,
            head: attempt.request.as_ref(),
            body,
        }
    }

    /// Returns the method, URL and headers of a webhook's request, if all of them are known. Returns `None` for other
    /// destination types. Their request body is not the payload itself, so their requests cannot be reproduced.
    pub(super) fn webhook_head_if_complete(&self) -> Option<&'a RequestHead> {
        self.head
            .filter(|head| !head.method.is_empty() && head.gap() == Gap::Unspecified)
    }

    /// Shows the request with the start of its body.
    pub(super) fn to_view(&self, body_bytes_max: usize) -> PayloadView {
        let line = Some(self.line.clone()).filter(|line| !line.is_empty());
        let headers = self.head.into_iter().flat_map(header_lines);
        let mut head: String = line.into_iter().chain(headers).map(|line| line + "\n").collect();
        if !head.is_empty() {
            head.push('\n');
        }
        match &self.body {
            Ok(body) => PayloadView::new(&head, body, body_bytes_max),
            Err(reason) => PayloadView::from_message(head + reason),
        }
    }
}

/// Returns a request's method and URL, or why the URL is not shown.
pub(super) fn request_line(head: &RequestHead) -> String {
    let url = match head.gap() {
        _ if !head.url.is_empty() => head.url.as_str(),
        Gap::Sealed => "(the URL set by the transform is encrypted)",
        Gap::Erased => "(the URL set by the transform was deleted with the payload)",
        Gap::TooLarge | Gap::Unspecified => "(the URL is not available on this page)",
    };
    match head.method.as_str() {
        "" => format!("URL: {url}"),
        method => format!("{method} {url}"),
    }
}

/// Returns one line for each of a request's headers.
pub(super) fn header_lines(head: &RequestHead) -> impl Iterator<Item = String> {
    head.headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}"))
}

/// Returns the event's payload, or why it cannot be shown.
pub(super) fn visible_payload(event: &Event) -> Result<&[u8], String> {
    match event.payload_dropped {
        Some(_) => Err("The payload was erased, or its retention period has ended.".to_owned()),
        None if event.sealed => Err(encrypted_placeholder("get", event)),
        None => Ok(&event.payload),
    }
}

/// Returns the text that is shown instead of encrypted content. The text includes the command that decrypts the content
/// with the tenant's private key. In the portal, where events have no tenant field, the command is omitted.
pub(super) fn encrypted_placeholder(verb: &str, event: &Event) -> String {
    if event.tenant.is_empty() {
        return "This content is encrypted. It can be read only with your private key.".to_owned();
    }
    format!(
        "This content is sealed (encrypted). To decrypt it, run:\n{}",
        decrypt_command(verb, &event.tenant, &event.event)
    )
}

/// Returns the `pushrail events` command line for a private event. It includes `--identity`, because decrypting the
/// event needs the file with the tenant's private key.
pub(super) fn decrypt_command(verb: &str, tenant: &str, event: &str) -> String {
    format!("pushrail events {verb} {event} --tenant {tenant} --identity FILE")
}
