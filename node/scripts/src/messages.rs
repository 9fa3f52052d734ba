//! The protobuf messages between the node and a child process. Each has a four-byte length prefix. Both sides run the
//! same binary, so the format may change freely.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::failure::Failure;
use super::limits::{BODY_BYTES_MAX, HEAD_BYTES_MAX, MIB};

/// The purpose of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, prost::Enumeration)]
pub enum ScriptKind {
    /// The script decides whether a route matches an event.
    Filter = 0,
    /// The script decides what a destination receives.
    Transform = 1,
}

/// Holds what a script sees of an event.
#[derive(Clone, Message)]
pub struct ScriptEvent {
    /// Identifies the event; it is empty in filters.
    #[prost(string, tag = "1")]
    pub id: String,
    /// Scripts see this as `type`.
    #[prost(string, tag = "2")]
    pub event_type: String,
    /// Names the payload's media type.
    #[prost(string, tag = "3")]
    pub content_type: String,
    /// Scripts see this as `data`: parsed if it is JSON, otherwise as text.
    #[prost(bytes = "bytes", tag = "4")]
    pub payload: Bytes,
    /// Holds the publisher's attributes.
    #[prost(btree_map = "string, string", tag = "5")]
    pub attributes: BTreeMap<String, String>,
    /// Gives the event's time in RFC 3339.
    #[prost(string, tag = "6")]
    pub time: String,
}

/// The URL and method of a destination. They are empty for types other than webhooks.
#[derive(Clone, PartialEq, Message)]
pub struct Target {
    /// Holds the destination's URL.
    #[prost(string, tag = "1")]
    pub url: String,
    /// Holds the destination's HTTP method.
    #[prost(string, tag = "2")]
    pub method: String,
}

/// Holds what a transform returned.
#[derive(Clone, PartialEq, Message)]
pub struct Output {
    /// Replaces the payload.
    #[prost(bytes = "bytes", tag = "1")]
    pub body: Bytes,
    /// Names the body's media type.
    #[prost(string, tag = "2")]
    pub content_type: String,
    /// Replaces the target's URL, unless it is empty.
    #[prost(string, tag = "3")]
    pub url: String,
    /// Replaces the target's method, unless it is empty.
    #[prost(string, tag = "4")]
    pub method: String,
    /// Holds further headers by their names in lower case, without `content-type`.
    #[prost(btree_map = "string, string", tag = "5")]
    pub headers: BTreeMap<String, String>,
    /// The transform cancelled the delivery; all other fields are empty.
    #[prost(bool, tag = "6")]
    pub cancel: bool,
}

impl Output {
    /// Rejects an output that is too large or is not valid in HTTP.
    pub(crate) fn validate(self) -> Result<Self, Failure> {
        let is_token =
            |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || b"!#$%&'*+-.^_`|~".contains(&c);
        let header_bytes: usize = self
            .headers
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum();
        let has_control = |text: &String| text.contains(char::is_control);
        Err(if self.body.len() > BODY_BYTES_MAX {
            Failure::new(format!(
                "the script's result is larger than {} MiB",
                BODY_BYTES_MAX / MIB
            ))
        } else if header_bytes + self.url.len() + self.content_type.len() > HEAD_BYTES_MAX {
            Failure::new(format!(
                "the returned URL and headers are longer than {HEAD_BYTES_MAX} bytes in total"
            ))
        } else if !["", "POST", "PUT", "PATCH"].contains(&self.method.as_str()) {
            Failure::new("the returned method must be POST, PUT or PATCH").with_message(&self.method)
        } else if let Some(name) = self
            .headers
            .keys()
            .find(|name| name.is_empty() || !name.bytes().all(is_token))
        {
            Failure::new("the script returned an invalid header name").with_message(name)
        } else if self
            .headers
            .values()
            .chain([&self.url, &self.content_type])
            .any(has_control)
        {
            Failure::new("the returned URL or a header contains a control character")
        } else {
            return Ok(self);
        })
    }
}

/// Holds one tenant's batch. Runs on the same event are adjacent.
#[derive(Message)]
pub(crate) struct Request {
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The tenant's runtime is dropped first.
    #[prost(bool, tag = "2")]
    pub fresh: bool,
    #[prost(string, repeated, tag = "3")]
    pub sources: Vec<String>,
    #[prost(message, repeated, tag = "4")]
    pub events: Vec<ScriptEvent>,
    #[prost(message, repeated, tag = "5")]
    pub runs: Vec<Run>,
}

/// Names a source and an event of the request by index. A run without an event only checks the source.
#[derive(Message)]
pub(crate) struct Run {
    #[prost(enumeration = "ScriptKind", tag = "1")]
    pub kind: i32,
    #[prost(uint32, tag = "2")]
    pub source: u32,
    #[prost(uint32, optional, tag = "3")]
    pub event: Option<u32>,
    #[prost(message, required, tag = "4")]
    pub target: Target,
}

/// The results of the first runs of a request, at least one. A new child sends an empty reply once it is confined.
#[derive(Message)]
pub(crate) struct Reply {
    #[prost(message, repeated, tag = "1")]
    pub answers: Vec<Answer>,
    /// The child exits after this reply, for this reason.
    #[prost(string, optional, tag = "2")]
    pub exit_reason: Option<String>,
}

/// Holds the result of one run.
#[derive(Message)]
pub(crate) struct Answer {
    #[prost(bool, tag = "1")]
    pub matched: bool,
    #[prost(message, optional, tag = "2")]
    pub output: Option<Output>,
    #[prost(message, optional, tag = "3")]
    pub failure: Option<Failure>,
}

impl From<Failure> for Answer {
    fn from(failure: Failure) -> Self {
        Self {
            failure: Some(failure),
            ..Self::default()
        }
    }
}

/// Encodes a message after its length.
pub(crate) fn frame(message: &impl Message) -> Vec<u8> {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(4 + length);
    frame.extend(u32::try_from(length).expect("batches are limited").to_be_bytes());
    message.encode(&mut frame).expect("a vector grows");
    frame
}
