//! The messages between a node and a driver process. Each is a protobuf message preceded by its length in four bytes.
//! Both sides run the same binary, so the format can change freely.
//!
//! Invariant: the node limits the size of every field in a child's report before it uses that field.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use pushrail_model::event::EventDetails;
use pushrail_model::ids::AttemptNumber;
use pushrail_model::limits::EXCERPT_FAILED_BYTES_MAX;
use pushrail_model::outcome::Observed;
use pushrail_model::time::Timestamp;
use pushrail_model::trace::TraceContext;

use crate::adapter::{EventSendResult, OutgoingEvent, SendFault, SendResult, format_attempt_log_detail};
use crate::net::SendError;
use crate::net::relay::calls::{RelayRequest, RelayResponse};

/// The longest error code that is kept.
const CODE_CHARACTERS_MAX: usize = 64;
/// The faults that a driver can report, apart from a server's error code. A report encodes a fault as its index in this
/// list.
const FAULTS: [SendFault; 12] = [
    SendFault::Unsendable,
    SendFault::FieldRejected,
    SendFault::AddressRefused,
    SendFault::Dns,
    SendFault::Connect,
    SendFault::ConnectTimeout,
    SendFault::Tls,
    SendFault::Timeout,
    SendFault::Broken,
    SendFault::Unopened,
    SendFault::Panicked,
    SendFault::Interrupted,
];

/// Encodes a message with its length.
pub(super) fn encode_frame(message: &impl Message) -> Vec<u8> {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(4 + length);
    frame.extend(
        u32::try_from(length)
            .expect("the batch size limit keeps a frame below 4 GiB")
            .to_be_bytes(),
    );
    message
        .encode(&mut frame)
        .expect("encoding into a Vec cannot fail");
    frame
}

/// A message from the node.
#[derive(Clone, PartialEq, Message)]
pub(super) struct MessageToChild {
    /// The session of the destination that the message concerns.
    #[prost(uint64, tag = "1")]
    pub(super) session: u64,
    /// Matches a response with its request.
    #[prost(uint64, tag = "2")]
    pub(super) call: u64,
    #[prost(oneof = "DriverCommand", tags = "3, 4, 5, 6")]
    pub(super) order: Option<DriverCommand>,
    #[prost(oneof = "RelayResponse", tags = "10, 11")]
    pub(super) relay_response: Option<RelayResponse>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum DriverCommand {
    #[prost(message, tag = "3")]
    Open(OpenSession),
    #[prost(message, tag = "4")]
    Send(WireBatch),
    #[prost(bool, tag = "5")]
    Close(bool),
    #[prost(message, tag = "6")]
    RelayFailed(WireFailure),
}

/// A message from the driver process to the node. An empty message is a heartbeat.
#[derive(Clone, PartialEq, Message)]
pub(super) struct MessageFromChild {
    #[prost(uint64, tag = "1")]
    pub(super) session: u64,
    #[prost(uint64, tag = "2")]
    pub(super) call: u64,
    /// An encoded [`WireSendResult`].
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(super) report: Option<Bytes>,
    #[prost(oneof = "RelayRequest", tags = "10, 11, 12")]
    pub(super) relay_call: Option<RelayRequest>,
}

/// Everything that the child knows about a destination.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub(super) struct OpenSession {
    #[prost(string, tag = "1")]
    pub(super) kind: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) settings: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) credential: Bytes,
    /// The certificates that are trusted besides the public authorities, in DER.
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub(super) roots: Vec<Vec<u8>>,
    #[prost(uint64, tag = "5")]
    pub(super) connect_timeout_micros: u64,
    #[prost(uint64, tag = "6")]
    pub(super) total_timeout_micros: u64,
}

impl std::fmt::Debug for OpenSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Open").field(&self.kind).finish()
    }
}

/// A batch of events to send. An empty batch tells the driver to probe the destination instead.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WireBatch {
    #[prost(message, repeated, tag = "1")]
    pub(super) events: Vec<WireEvent>,
}

/// The protobuf form of an [`OutgoingEvent`]: one event to send.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WireEvent {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    delivery: String,
    #[prost(uint32, tag = "3")]
    number: u32,
    #[prost(string, tag = "4")]
    tenant: String,
    #[prost(string, tag = "5")]
    event_type: String,
    #[prost(string, tag = "6")]
    content_type: String,
    #[prost(bytes = "bytes", tag = "7")]
    body: Bytes,
    #[prost(btree_map = "string, string", tag = "8")]
    attributes: BTreeMap<String, String>,
    #[prost(string, tag = "9")]
    ordering_key: String,
    #[prost(uint64, optional, tag = "10")]
    time: Option<u64>,
    #[prost(uint64, optional, tag = "11")]
    deliver_at: Option<u64>,
    #[prost(uint64, optional, tag = "12")]
    expires_at: Option<u64>,
    #[prost(uint64, tag = "13")]
    created: u64,
    #[prost(uint64, tag = "14")]
    now: u64,
    #[prost(message, optional, tag = "15")]
    trace: Option<WireTraceContext>,
}

/// The protobuf form of a [`TraceContext`].
#[derive(Clone, PartialEq, Message)]
struct WireTraceContext {
    #[prost(bytes = "vec", tag = "1")]
    trace_id: Vec<u8>,
    #[prost(fixed64, tag = "2")]
    span_id: u64,
    #[prost(uint32, tag = "3")]
    flags: u32,
    #[prost(string, tag = "4")]
    state: String,
}

impl WireTraceContext {
    fn from_context(trace: &TraceContext) -> Self {
        Self {
            trace_id: trace.trace_id.to_be_bytes().to_vec(),
            span_id: trace.span_id,
            flags: trace.flags.into(),
            state: trace.state.clone(),
        }
    }

    fn into_context(self) -> Option<Arc<TraceContext>> {
        Some(Arc::new(TraceContext {
            trace_id: u128::from_be_bytes(self.trace_id.try_into().ok()?),
            span_id: self.span_id,
            flags: u8::try_from(self.flags).ok()?,
            state: self.state,
        }))
    }
}

impl WireEvent {
    pub(super) fn from_outgoing_event(dispatch: &OutgoingEvent<'_>) -> Self {
        let EventDetails {
            attributes,
            ordering_key,
            time,
            deliver_at,
            expires_at,
            trace,
        } = dispatch.details.clone();
        Self {
            id: dispatch.event_id.clone(),
            delivery: dispatch.delivery.to_string(),
            number: dispatch.number.0,
            tenant: dispatch.tenant.to_owned(),
            event_type: dispatch.event_type.to_owned(),
            content_type: dispatch.content_type.to_owned(),
            body: dispatch.body.clone(),
            attributes,
            ordering_key,
            time: time.map(|at| at.0),
            deliver_at: deliver_at.map(|at| at.0),
            expires_at: expires_at.map(|at| at.0),
            created: dispatch.created.0,
            now: dispatch.now.0,
            trace: trace.as_deref().map(WireTraceContext::from_context),
        }
    }

    pub(super) fn take_details(&mut self) -> EventDetails {
        EventDetails {
            attributes: std::mem::take(&mut self.attributes),
            ordering_key: std::mem::take(&mut self.ordering_key),
            time: self.time.map(Timestamp),
            deliver_at: self.deliver_at.map(Timestamp),
            expires_at: self.expires_at.map(Timestamp),
            trace: self.trace.take().and_then(WireTraceContext::into_context),
        }
    }

    pub(super) fn to_outgoing_event<'a>(&'a self, details: &'a EventDetails) -> OutgoingEvent<'a> {
        OutgoingEvent {
            event_id: self.id.clone(),
            delivery: self.delivery.parse().expect("the node sends valid delivery ids"),
            number: AttemptNumber(self.number),
            tenant: &self.tenant,
            event_type: &self.event_type,
            content_type: &self.content_type,
            body: self.body.clone(),
            is_transformed: false,
            overrides: None,
            details,
            created: Timestamp(self.created),
            now: Timestamp(self.now),
        }
    }
}

/// The protobuf form of a [`SendResult`]: the result of a request.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WireSendResult {
    #[prost(message, required, tag = "1")]
    failure: WireFailure,
    #[prost(bytes = "bytes", tag = "2")]
    excerpt: Bytes,
    #[prost(bool, tag = "3")]
    excerpt_cut: bool,
    #[prost(string, tag = "4")]
    remote: String,
    /// One length-delimited [`WireFailure`] for each event. The node stops decoding once it has one for each event in
    /// the batch.
    #[prost(bytes = "bytes", tag = "5")]
    events: Bytes,
}

impl WireSendResult {
    pub(super) fn from_result(reply: SendResult) -> Self {
        let events = reply.events.iter();
        let events = events.map(|event| WireFailure::new(event.fault.as_ref(), &event.detail));
        Self {
            failure: WireFailure::new(reply.fault.as_ref(), &reply.observed.detail),
            excerpt: reply.observed.excerpt,
            excerpt_cut: reply.observed.excerpt_cut,
            remote: reply.observed.remote,
            events: events
                .flat_map(|event| event.encode_length_delimited_to_vec())
                .collect(),
        }
    }

    /// Decodes a report into the `SendResult` for a batch of `batch_size` events. Returns `None` if the report is
    /// malformed.
    pub(super) fn decode_result(encoded: Bytes, batch_size: usize) -> Option<SendResult> {
        let mut report = Self::decode(encoded).ok()?;
        let mut events = Vec::new();
        for _ in 0..if report.events.is_empty() { 0 } else { batch_size } {
            let event = WireFailure::decode_length_delimited(&mut report.events).ok()?;
            events.push(EventSendResult {
                fault: event.fault(),
                detail: format_attempt_log_detail(&event.detail),
            });
        }
        let kept = report.excerpt.len().min(EXCERPT_FAILED_BYTES_MAX);
        Some(SendResult {
            observed: Observed {
                detail: format_attempt_log_detail(&report.failure.detail),
                excerpt: Bytes::copy_from_slice(&report.excerpt[..kept]),
                excerpt_cut: report.excerpt_cut || kept < report.excerpt.len(),
                remote: format_attempt_log_detail(&report.remote),
                ..Observed::default()
            },
            fault: report.failure.fault(),
            events,
            ..SendResult::default()
        })
    }
}

/// An optional [`SendFault`] and its description.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WireFailure {
    #[prost(oneof = "WireFault", tags = "1, 2, 3")]
    reason: Option<WireFault>,
    #[prost(string, tag = "4")]
    detail: String,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum WireFault {
    #[prost(string, tag = "1")]
    Code(String),
    #[prost(string, tag = "2")]
    EventCode(String),
    /// An index into [`FAULTS`].
    #[prost(uint64, tag = "3")]
    Other(u64),
}

impl WireFailure {
    pub(super) fn new(fault: Option<&SendFault>, detail: &str) -> Self {
        let reason = fault.map(|fault| {
            if let SendFault::Code(code) = fault {
                WireFault::Code(truncate_code(code))
            } else if let SendFault::EventCode(code) = fault {
                WireFault::EventCode(truncate_code(code))
            } else {
                let position = FAULTS.iter().position(|known| known == fault);
                WireFault::Other(position.unwrap_or(FAULTS.len()) as u64)
            }
        });
        Self {
            reason,
            detail: format_attempt_log_detail(detail),
        }
    }

    pub(super) fn into_send_error(self) -> SendError {
        SendError {
            fault: self.fault().unwrap_or(SendFault::Broken),
            detail: self.detail,
        }
    }

    fn fault(&self) -> Option<SendFault> {
        Some(match self.reason.as_ref()? {
            WireFault::Code(code) => SendFault::Code(truncate_code(code)),
            WireFault::EventCode(code) => SendFault::EventCode(truncate_code(code)),
            WireFault::Other(position) => {
                let known = usize::try_from(*position).ok().and_then(|at| FAULTS.get(at));
                known.cloned().unwrap_or(SendFault::Broken)
            }
        })
    }
}

fn truncate_code(code: &str) -> String {
    code.chars().take(CODE_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(reply: &SendResult, batch_size: usize) -> Option<SendResult> {
        WireSendResult::decode_result(
            WireSendResult::from_result(reply.clone()).encode_to_vec().into(),
            batch_size,
        )
    }

    #[test]
    fn send_result_round_trips() {
        let rejected = EventSendResult {
            fault: Some(SendFault::EventCode("11000".to_owned())),
            detail: "duplicate".to_owned(),
        };
        let by_event = SendResult {
            events: vec![EventSendResult::default(), rejected],
            ..SendResult::default()
        };
        let failures = FAULTS.map(|fault| SendResult::from_fault(fault, "why"));

        for reply in failures.iter().chain([&by_event, &SendResult::default()]) {
            assert_eq!(round_trip(reply, 2).as_ref(), Some(reply));
        }
        assert_eq!(
            round_trip(&by_event, 3),
            None,
            "the third event must not count as delivered"
        );
    }

    #[test]
    fn fuzz_decodes_any_result_within_limits() {
        let mut reply = SendResult::from_fault(SendFault::Code("23505".to_owned()), "why");
        reply.events = vec![EventSendResult::default(); 2];

        pushrail_fuzzer::Fuzzer::new([WireSendResult::from_result(reply).encode_to_vec()]).run(|report| {
            if let Some(reply) = WireSendResult::decode_result(Bytes::copy_from_slice(report), 2) {
                assert!(matches!(reply.events.len(), 0 | 2));
                assert!(reply.observed.excerpt.len() <= EXCERPT_FAILED_BYTES_MAX);
            }
        });
    }
}
