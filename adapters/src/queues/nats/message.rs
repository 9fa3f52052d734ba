//! Builds the NATS message for an event, and the alternative values for its `Nats-Msg-Id` header.

use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};

use crate::adapter::{OutgoingEvent, SendFault};
use crate::envelope;
use crate::queues::RESERVED_PREFIX;
use crate::settings::template;

/// The headers that Pushrail sets itself, besides `Nats-Msg-Id`.
const OWN_HEADERS: [&str; 3] = ["event-type", "content-type", "tenant"];
/// The length of the digest in a message id. 128 bits make a collision impossible in practice.
const DIGEST_BYTES: usize = 16;

/// A message's `Nats-Msg-Id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageIdFormat {
    /// The event's id alone. If a stream reports this id as a duplicate, the stored message may be from another
    /// destination or have different content.
    Event,
    /// The event's id and a digest of the delivery and the content. If a stream reports this id as a duplicate, it
    /// already has this exact message.
    Content,
    /// The digest alone, truncated to the length of the event's id. It is used if the longer `Content` id would make
    /// the message too large.
    Short,
}

/// An event as it is published.
pub(super) struct NatsMessage {
    pub(super) subject: String,
    pub(super) event_id: String,
    /// The delivery's id, which identifies the destination and the event.
    pub(super) delivery: String,
    /// All headers except `Nats-Msg-Id`.
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: Vec<u8>,
}

impl NatsMessage {
    pub(super) fn new(
        dispatch: &OutgoingEvent<'_>,
        subject: &str,
        is_enveloped: bool,
    ) -> Result<Self, SendFault> {
        let subject = template::expand(subject, dispatch);
        // A message cannot be published to a wildcard.
        if subject.is_empty() || subject.contains(['*', '>']) {
            return Err(SendFault::Unsendable);
        }
        let (body, content_type) = if is_enveloped {
            (envelope::to_json(dispatch)?, "application/json")
        } else {
            (dispatch.body.to_vec(), dispatch.content_type)
        };
        let own = OWN_HEADERS.map(str::to_owned).into_iter();
        let own = own.zip([dispatch.event_type, content_type, dispatch.tenant]);
        let attributes = dispatch.details.attributes.iter();
        let headers =
            own.chain(attributes.map(|(name, value)| (header_name_for_attribute(name), value.as_str())));
        Ok(Self {
            subject,
            event_id: dispatch.event_id.clone(),
            delivery: dispatch.delivery.to_string(),
            headers: headers
                .map(|(name, value)| (escape_line_breaks(&name), escape_line_breaks(value)))
                .collect(),
            body,
        })
    }

    /// Returns the headers as they are sent, with the empty line that ends them.
    pub(super) fn encode_headers(&self, id: MessageIdFormat) -> String {
        let mut head = format!("NATS/1.0\r\nNats-Msg-Id: {}\r\n", self.message_id(id));
        for (name, value) in &self.headers {
            head.extend([name, ": ", value, "\r\n"]);
        }
        head + "\r\n"
    }

    fn message_id(&self, id: MessageIdFormat) -> String {
        match id {
            MessageIdFormat::Event => self.event_id.clone(),
            MessageIdFormat::Content => format!("{}.{}", self.event_id, self.content_digest()),
            MessageIdFormat::Short => self.content_digest().chars().take(self.event_id.len()).collect(),
        }
    }

    fn content_digest(&self) -> String {
        let digest = Sha256::new()
            .chain_update(format!("{} {}\r\n", self.delivery, self.subject))
            .chain_update(self.encode_headers(MessageIdFormat::Event))
            .chain_update(&self.body)
            .finalize();
        let mut hex = String::new();
        for byte in &digest[..DIGEST_BYTES] {
            write!(hex, "{byte:02x}").unwrap_or_default();
        }
        hex
    }
}

/// Returns the header name for an attribute. A reserved name gets a prefix. Names that start with `Nats-` are reserved
/// too, because the server treats such headers as instructions, for example to delete older messages.
fn header_name_for_attribute(attribute: &str) -> String {
    let lower = attribute.to_ascii_lowercase();
    if lower.starts_with("nats-") || OWN_HEADERS.contains(&lower.as_str()) {
        format!("{RESERVED_PREFIX}{attribute}")
    } else {
        attribute.to_owned()
    }
}

fn escape_line_breaks(text: &str) -> String {
    text.replace('\r', "%0D").replace('\n', "%0A")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::sample_event;

    #[test]
    fn content_id_varies_by_message_not_attempt() {
        let id = |subject, change: fn(&mut OutgoingEvent<'_>)| {
            let mut dispatch = sample_event("evt_1", b"{}");
            change(&mut dispatch);
            NatsMessage::new(&dispatch, subject, false)
                .unwrap()
                .message_id(MessageIdFormat::Content)
        };

        let first = id("a", |_| {});

        assert!(first.starts_with("evt_1."));
        assert_eq!(first, id("a", |retry| (retry.number.0, retry.now.0) = (2, 0)));
        assert_ne!(first, id("b", |_| {}));
        assert_ne!(first, id("a", |other| other.delivery.destination_index = 1));
        assert_ne!(first, id("a", |other| other.body = "[]".into()));
        assert_ne!(first, id("a", |other| other.content_type = "text/plain"));
    }

    #[test]
    fn line_break_cannot_inject_header() {
        let mut dispatch = sample_event("evt_1", b"{}");
        dispatch.content_type = "a b\r\nNats-Rollup: all";

        let head = NatsMessage::new(&dispatch, "a", false)
            .unwrap()
            .encode_headers(MessageIdFormat::Event);

        assert!(
            head.contains("content-type: a b%0D%0ANats-Rollup: all\r\n"),
            "{head}"
        );
    }
}
