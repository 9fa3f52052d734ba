//! The protobuf messages between the node and a child process. Each has a four-byte length prefix. Both sides run the
//! same binary, so the format may change freely.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::failure::ScriptFailure;
use super::limits::{BODY_BYTES_MAX, HEAD_BYTES_MAX, MIB};

/// The purpose of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, prost::Enumeration)]
pub enum ScriptKind {
    /// The script decides whether a route matches an event.
    Filter = 0,
    /// The script decides what a destination receives.
    Transform = 1,
}

/// The fields of an event that a script can read.
#[derive(Clone, Message)]
pub struct ScriptEvent {
    /// The event's ID. It is empty for a filter, because filters run before the event has an ID.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The event's type, which scripts see as `type`.
    #[prost(string, tag = "2")]
    pub event_type: String,
    /// The payload's content type.
    #[prost(string, tag = "3")]
    pub content_type: String,
    /// The payload, which scripts see as `data`. It is parsed if it is JSON, and is otherwise passed as a string.
    #[prost(bytes = "bytes", tag = "4")]
    pub payload: Bytes,
    /// The attributes that the publisher set on the event.
    #[prost(btree_map = "string, string", tag = "5")]
    pub attributes: BTreeMap<String, String>,
    /// The event's time in RFC 3339 format.
    #[prost(string, tag = "6")]
    pub time: String,
}

/// The URL and method of a destination. They are empty for types other than webhooks.
#[derive(Clone, PartialEq, Message)]
pub struct TransformTarget {
    /// The destination's URL.
    #[prost(string, tag = "1")]
    pub url: String,
    /// The destination's HTTP method.
    #[prost(string, tag = "2")]
    pub method: String,
}

/// The result of a transform.
#[derive(Clone, PartialEq, Message)]
pub struct TransformOutput {
    /// The body to send instead of the event's payload.
    #[prost(bytes = "bytes", tag = "1")]
    pub body: Bytes,
    /// The content type of `body`.
    #[prost(string, tag = "2")]
    pub content_type: String,
    /// The URL to use instead of the destination's URL. Empty if the transform did not change it.
    #[prost(string, tag = "3")]
    pub url: String,
    /// The HTTP method to use instead of the destination's method. Empty if the transform did not change it.
    #[prost(string, tag = "4")]
    pub method: String,
    /// Additional HTTP headers, keyed by lowercase name. `content-type` is stored in `content_type` instead.
    #[prost(btree_map = "string, string", tag = "5")]
    pub headers: BTreeMap<String, String>,
    /// Whether the transform cancelled the delivery. If so, all other fields are empty.
    #[prost(bool, tag = "6")]
    pub cancel: bool,
}

impl TransformOutput {
    /// Rejects an output that is too large or is not valid in HTTP.
    pub(crate) fn validate(self) -> Result<Self, ScriptFailure> {
        let is_token =
            |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || b"!#$%&'*+-.^_`|~".contains(&c);
        let header_bytes: usize = self
            .headers
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum();
        let has_control = |text: &String| text.contains(char::is_control);
        Err(if self.body.len() > BODY_BYTES_MAX {
            ScriptFailure::new(format!(
                "the script's result is larger than {} MiB",
                BODY_BYTES_MAX / MIB
            ))
        } else if header_bytes + self.url.len() + self.content_type.len() > HEAD_BYTES_MAX {
            ScriptFailure::new(format!(
                "the returned URL and headers are longer than {HEAD_BYTES_MAX} bytes in total"
            ))
        } else if !["", "POST", "PUT", "PATCH"].contains(&self.method.as_str()) {
            ScriptFailure::new("the returned method must be POST, PUT or PATCH").with_message(&self.method)
        } else if let Some(name) = self
            .headers
            .keys()
            .find(|name| name.is_empty() || !name.bytes().all(is_token))
        {
            ScriptFailure::new("the script returned an invalid header name").with_message(name)
        } else if self
            .headers
            .values()
            .chain([&self.url, &self.content_type])
            .any(has_control)
        {
            ScriptFailure::new("the returned URL or a header contains a control character")
        } else {
            return Ok(self);
        })
    }
}

/// A batch of script runs for one tenant, which the node sends to the child. Runs on the same event are adjacent.
#[derive(Message)]
pub(crate) struct BatchRequest {
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// If true, the child discards the tenant's JavaScript runtime and runs this request in a new runtime.
    #[prost(bool, tag = "2")]
    pub fresh: bool,
    #[prost(string, repeated, tag = "3")]
    pub sources: Vec<String>,
    #[prost(message, repeated, tag = "4")]
    pub events: Vec<ScriptEvent>,
    #[prost(message, repeated, tag = "5")]
    pub runs: Vec<ScriptRun>,
    /// The most memory that the child may use for all tenants' runtimes between batches.
    #[prost(uint64, tag = "6")]
    pub cache_bytes: u64,
}

/// One run of a script. `source` and `event` are indexes into the request's `sources` and `events`. A run without an
/// event only checks that the script is valid.
#[derive(Message)]
pub(crate) struct ScriptRun {
    #[prost(enumeration = "ScriptKind", tag = "1")]
    pub kind: i32,
    #[prost(uint32, tag = "2")]
    pub source: u32,
    #[prost(uint32, optional, tag = "3")]
    pub event: Option<u32>,
    #[prost(message, required, tag = "4")]
    pub target: TransformTarget,
}

/// The child's reply to a request. It has the results of the runs that the child completed, in order. The child always
/// completes at least one run, and the node sends any remaining runs again.
///
/// A new child also sends one empty reply at startup, to signal that it has confined itself.
#[derive(Message)]
pub(crate) struct BatchResponse {
    #[prost(message, repeated, tag = "1")]
    pub results: Vec<RunResult>,
    /// If set, the child exits after sending this reply, and the value explains why.
    #[prost(string, optional, tag = "2")]
    pub exit_reason: Option<String>,
    /// The CPU time that the child has used since its previous reply.
    #[prost(uint32, tag = "3")]
    pub cpu_micros: u32,
}

/// The result of one script run.
#[derive(Message)]
pub(crate) struct RunResult {
    #[prost(bool, tag = "1")]
    pub matched: bool,
    #[prost(message, optional, tag = "2")]
    pub output: Option<TransformOutput>,
    #[prost(message, optional, tag = "3")]
    pub failure: Option<ScriptFailure>,
}

impl From<ScriptFailure> for RunResult {
    fn from(failure: ScriptFailure) -> Self {
        Self {
            failure: Some(failure),
            ..Self::default()
        }
    }
}

/// Encodes a message with a four-byte, big-endian length prefix.
pub(crate) fn encode_frame(message: &impl Message) -> Vec<u8> {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(4 + length);
    frame.extend(
        u32::try_from(length)
            .expect("a message is smaller than 4 GiB")
            .to_be_bytes(),
    );
    message
        .encode(&mut frame)
        .expect("encoding into a Vec cannot run out of space");
    frame
}
