//! The two traits that every destination type implements, and the input and result of an attempt. An adapter only
//! reports what it observed. The type's rules classify that result (see [`crate::rules`]).

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use pushrail_model::event::EventDetails;
use pushrail_model::ids::{AttemptNumber, DeliveryId};
use pushrail_model::limits;
use pushrail_model::outcome::Observed;
use pushrail_model::time::{Span, Timestamp};

use crate::http::preview::{RequestPreview, ResponseHead};
use crate::net::OutboundNetwork;
use crate::settings::values::{FieldValues, ValidatedConfig};
use crate::settings::{Credential, InvalidField};
use crate::spec::{AdapterSpec, BatchLimits, KeylessAuthFields};
use crate::webhooks::overrides::RequestOverrides;

/// The attempt log's message when the destination already had an event with this id. The attempt counts as delivered,
/// and the existing copy is not changed.
pub const ALREADY_EXISTED_DETAIL: &str = "existed, content not compared";

/// The prefix of a test event's id, whose rest is random. No real event's id has this prefix.
pub const TEST_ID_PREFIX: &str = "test_";

/// The error codes with which adapters themselves reject an event, without sending it.
pub(crate) const EMPTY_BODY: &str = "empty body";
pub(crate) const EVENT_TOO_LARGE: &str = "event too large";
pub(crate) const NO_UPSERT_KEY: &str = "NoUpsertKey";

/// The start of the detail if a token service did not respond. The fault is then that of the connection.
pub(crate) const TOKEN_REQUEST_FAILED: &str = "the token request failed: ";

/// A destination type. Each type has one static instance, which is listed in [`crate::registry`].
pub trait Adapter: Send + Sync {
    /// Returns the type's description: its fields, batch limits and rules.
    fn spec(&self) -> &'static AdapterSpec;

    /// Creates the `DestinationClient` that sends events to one destination, without any I/O. Each field has already
    /// been validated on its own, so this method only has to check combinations of fields.
    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>>;

    /// Generates the credential fields that the caller may omit, such as a signing secret. Existing values are kept.
    fn fill_credential(&self, credential: Credential) -> Credential {
        credential
    }

    /// Returns how many concurrent requests a destination of this type gets if its `concurrency` is left at the
    /// default.
    fn default_concurrency(&self) -> u32 {
        limits::DESTINATION_CONCURRENCY_DEFAULT
    }

    /// Returns the secrets inside a credential field that are sent on their own, such as the key in a connection
    /// string. Like the whole field, they are masked if a response repeats them.
    fn secret_parts(&self, _credential: &FieldValues) -> Vec<String> {
        Vec::new()
    }

    /// Returns the field that makes this destination use the cluster's issuer, such as `settings.role_arn`. Such a
    /// destination cannot be created or changed while the issuer is off.
    fn identity_field(&self, _config: &ValidatedConfig) -> Option<&'static str> {
        None
    }

    /// Returns the fields that are offered differently while the cluster's issuer is off.
    fn keyless_fields(&self) -> KeylessAuthFields {
        KeylessAuthFields::default()
    }

    /// Returns the fields that need data format 3, such as `settings.mandatory`. Older nodes support only format 2 and
    /// do not know these fields.
    fn format_3_fields(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the name of a field whose value needs data format 3. Older nodes support only format 2. They
    /// know the field, but would reject or misread this value.
    fn field_requiring_format_3(&self, _config: &ValidatedConfig) -> Option<&'static str> {
        None
    }
}

/// A configured destination that is ready to send. The caller keeps it until the settings or the credential change.
#[async_trait]
pub trait DestinationClient: Send + Sync {
    /// Returns the destination's batch limits.
    fn batch_limits(&self) -> BatchLimits {
        BatchLimits::SINGLE
    }

    /// Returns the time that a request may take in addition to the time limits of [`OutboundNetwork`], to allow for
    /// a destination's own timeout, for encoding, or for waiting for a driver process.
    fn extra_timeout(&self) -> Duration {
        Duration::ZERO
    }

    /// Makes one attempt to send these events, within the time limits of [`OutboundNetwork`]. The caller passes at most
    /// as many events as [`DestinationClient::batch_limits`] allows. One attempt may make several requests, such as a
    /// lookup or a second upload. Retries are scheduled by the node, not by this method.
    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult;

    /// Returns the request that [`DestinationClient::send`] would send, for display. Returns `None` if the type cannot
    /// show one.
    fn preview_request(&self, _batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        None
    }

    /// Makes the cheapest call that verifies the target and, if the type supports it, the credential.
    async fn probe(&self) -> SendResult;
}

/// An event, with everything that an adapter needs for one attempt.
#[derive(Clone)]
pub struct OutgoingEvent<'a> {
    /// The event's public id, which is the same for all attempts and replays.
    pub event_id: String,
    /// The delivery's public id.
    pub delivery: DeliveryId,
    /// The attempt's number within its run, starting at 1.
    pub number: AttemptNumber,
    /// The tenant that owns the event.
    pub tenant: &'a str,
    /// The event's type.
    pub event_type: &'a str,
    /// The payload's content type.
    pub content_type: &'a str,
    /// The payload, or the output of the transform.
    pub body: Bytes,
    /// Whether the body is the result of a transform. This flag is not passed to drivers that run in a child process.
    pub is_transformed: bool,
    /// The changes that a transform made to a webhook's request.
    pub overrides: Option<&'a RequestOverrides>,
    /// The event's other metadata from the publisher, such as its attributes and ordering key.
    pub details: &'a EventDetails,
    /// When the event was accepted, according to the shard's replicated clock.
    pub created: Timestamp,
    /// When this attempt starts, in wall-clock time. Receivers compare it with their own clocks.
    pub now: Timestamp,
}

impl OutgoingEvent<'_> {
    /// Returns whether this is the event of a destination test.
    pub fn is_test(&self) -> bool {
        self.event_id.starts_with(TEST_ID_PREFIX)
    }

    /// Returns when the event occurred: the time that the publisher gave, or else the time of acceptance.
    pub fn occurred_at(&self) -> Timestamp {
        self.details.time.unwrap_or(self.created)
    }
}

/// The result of a request, before the rules classify it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SendResult {
    /// What the adapter observed, for the attempt log. Its detail never contains credentials, payloads or headers.
    pub observed: Observed,
    /// The failure, if the status alone does not describe it.
    pub fault: Option<SendFault>,
    /// How long the request took.
    pub duration: Span,
    /// The response's protocol and headers, if there was a response. A destination test shows them. They are not
    /// recorded.
    pub head: Option<ResponseHead>,
    /// The result for each event, in batch order. If this is empty, the reply applies to all events.
    pub events: Vec<EventSendResult>,
}

/// The result for one event of a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventSendResult {
    /// The event's failure, or `None` if it succeeded.
    pub fault: Option<SendFault>,
    /// A description of the failure.
    pub detail: String,
}

impl SendResult {
    /// Returns the response's protocol and headers, as a test of the destination shows them.
    pub fn protocol_and_headers(&self) -> (String, Vec<(String, String)>) {
        let shown = self.head.as_ref().map(|head| (head.protocol(), head.headers()));
        shown.unwrap_or_default()
    }

    /// Whether the adapter tried to send the event. A failed lookup or connection counts as a try. For a batch, call
    /// this on the result of [`SendResult::for_event_at_index`].
    pub fn was_sent(&self) -> bool {
        if let Some(SendFault::Code(code) | SendFault::EventCode(code)) = &self.fault {
            return self.observed.status.is_some()
                || ![EMPTY_BODY, EVENT_TOO_LARGE, NO_UPSERT_KEY].contains(&code.as_str());
        }
        !matches!(
            self.fault,
            Some(
                SendFault::Expired
                    | SendFault::Unsendable
                    | SendFault::AddressRefused
                    | SendFault::Unopened
                    | SendFault::NoToken
                    | SendFault::DriverNotStarted
            )
        )
    }

    /// Creates the reply for a request that failed without a response.
    pub fn from_fault(fault: SendFault, detail: &str) -> Self {
        Self {
            observed: Observed {
                detail: format_attempt_log_detail(detail),
                ..Observed::default()
            },
            fault: Some(fault),
            ..Self::default()
        }
    }

    /// Returns the reply for the event at this index of the batch.
    #[must_use]
    pub fn for_event_at_index(&self, index: usize) -> Self {
        let mut reply = Self {
            events: Vec::new(),
            ..self.clone()
        };
        if let Some(event) = self.events.get(index) {
            reply.fault.clone_from(&event.fault);
            reply.observed.detail = format_attempt_log_detail(&event.detail);
        }
        reply
    }

    /// Creates the reply for an event that expired before it could be sent.
    pub fn for_expired_event(reason: &str) -> Self {
        Self::from_fault(SendFault::Expired, reason)
    }

    /// Creates the reply for an adapter panic that the caller caught.
    pub fn for_panic() -> Self {
        Self::from_fault(
            SendFault::Panicked,
            "the code for this destination type failed with an internal error; this is a bug in Pushrail",
        )
    }

    /// Creates the reply for a destination that cannot be opened, because this node's version of Pushrail rejects its
    /// settings or credential.
    pub fn for_invalid_config(invalid: &[InvalidField]) -> Self {
        let fields: Vec<String> = invalid.iter().map(InvalidField::to_string).collect();
        Self::from_fault(SendFault::Unopened, &fields.join("; "))
    }
}

/// Why a request failed, as the adapter observed it. The destination type's rules classify the fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SendFault {
    /// The provider's error code from the response. It takes precedence over the status.
    Code(String),
    /// The provider's error code for one event of a batch. The response's status does not apply to that event.
    EventCode(String),
    /// The event expired.
    Expired,
    /// The destination type cannot represent the event in a request.
    Unsendable,
    /// The server could not convert a field of the event. The rules treat this like `Unsendable`.
    FieldRejected,
    /// The address guard rejected every address of the target.
    AddressRefused,
    /// The target's name could not be resolved.
    Dns,
    /// The connection could not be established.
    Connect,
    /// Connecting timed out.
    ConnectTimeout,
    /// The TLS handshake or the encrypted connection failed.
    Tls,
    /// The response did not arrive in time.
    Timeout,
    /// The connection broke before a response arrived, or the server sent something that is not a valid response.
    Broken,
    /// This node's version does not accept the settings or the credential.
    Unopened,
    /// The cluster's issuer did not provide the token for keyless access.
    NoToken,
    /// The adapter panicked.
    Panicked,
    /// This node could not start a driver process.
    DriverNotStarted,
    /// The driver process crashed or hung while it served only this destination.
    Crashed,
    /// The request was interrupted, for example because another destination crashed the driver process that they share.
    /// The request does not count as an attempt.
    Interrupted,
}

/// Formats a message for the attempt log: one line of at most [`limits::DETAIL_BYTES_MAX`], without control characters.
pub(crate) fn format_attempt_log_detail(message: &str) -> String {
    let mut detail = String::new();
    for character in message.chars() {
        let character = if character.is_control() { ' ' } else { character };
        if detail.len() + character.len_utf8() > limits::DETAIL_BYTES_MAX {
            break;
        }
        detail.push(character);
    }
    detail
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detail_is_one_bounded_line() {
        let detail = format_attempt_log_detail(&format!("a\r\nb{}", "ä".repeat(limits::DETAIL_BYTES_MAX)));

        assert!(detail.starts_with("a  bä"));
        assert!(detail.len() <= limits::DETAIL_BYTES_MAX);
    }
}
