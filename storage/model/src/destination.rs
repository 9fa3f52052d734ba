//! Destinations: the configured systems that events are delivered to.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::format;
use crate::ids::{DestinationId, DestinationNo};
use crate::limits;
use crate::retry::RetryPolicy;
use crate::shard::ShardId;
use crate::time::{Span, Timestamp};

/// Whether a destination receives deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DestinationState {
    /// Deliveries start as they become due.
    Active,
    /// A user paused the destination. Deliveries wait until it is resumed.
    Paused,
    /// The destination was disabled, because the receiver asked for that (HTTP 410) or all attempts failed for too
    /// long. Deliveries wait until it is resumed.
    Disabled {
        /// A human-readable reason.
        why: String,
    },
    /// The destination was removed. A new destination can reuse its id, but its row is kept because stored deliveries
    /// refer to it.
    Removed {
        /// When the destination was removed, in cluster time.
        at: Timestamp,
        /// The name of the caller who removed the destination.
        by: String,
    },
}

impl DestinationState {
    /// Whether deliveries are on hold, which they are in every state except `Active`.
    pub fn is_on_hold(&self) -> bool {
        !matches!(self, Self::Active)
    }
}

/// A destination's configuration, as the caller provides it. This crate does not interpret the settings or the
/// credential. The node that received the request has already validated them with the destination type's adapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestinationSpec {
    /// The destination type, such as `webhook`.
    pub kind: String,
    /// The type-specific settings, as a JSON object.
    pub settings: Bytes,
    /// The credential: a JSON object, possibly encrypted with the nodes' key ring. It is never displayed or logged.
    pub credential: Bytes,
    /// When the client certificate in the credential expires, or `None` if there is no certificate. It is stored here
    /// so that reading it does not require decrypting the credential.
    pub certificate_expires: Option<Timestamp>,
    /// The retry policy.
    pub retry: RetryPolicy,
    /// The maximum number of concurrent attempts.
    pub concurrency: u32,
    /// The maximum number of events to send per second, or 0 for as many as the destination type allows.
    pub rate_limit: u32,
    /// Whether a dead letter blocks later events that have the same ordering key. The block lasts until the dead letter
    /// is replayed, is discarded or expires.
    pub hold_behind_dead: bool,
    /// How long the destination may fail without a success before it is disabled. Zero means never, and `None` means
    /// [`limits::DISABLE_AFTER`].
    pub disable_after: Option<Span>,
    /// JavaScript that transforms an event before it is sent. Empty if the destination has no transform.
    pub transform: String,
    /// A human-readable description.
    pub description: String,
    /// Key-value labels for finding the destination.
    pub labels: BTreeMap<String, String>,
}

impl Default for DestinationSpec {
    fn default() -> Self {
        Self {
            kind: String::new(),
            settings: Bytes::new(),
            credential: Bytes::new(),
            certificate_expires: None,
            retry: RetryPolicy::default(),
            concurrency: limits::DESTINATION_CONCURRENCY_DEFAULT,
            rate_limit: 0,
            hold_behind_dead: false,
            disable_after: None,
            transform: String::new(),
            description: String::new(),
            labels: BTreeMap::new(),
        }
    }
}

impl DestinationSpec {
    /// Returns the oldest data format that can store this configuration. The first format supports only webhooks
    /// without labels, a rate limit, a transform, `hold_behind_dead` or `disable_after`.
    pub fn required_format(&self) -> u32 {
        let is_plain = self.labels.is_empty()
            && self.rate_limit == 0
            && !self.hold_behind_dead
            && self.disable_after.is_none()
            && self.transform.is_empty();
        if self.certificate_expires.is_some() {
            format::FORMAT_V3
        } else if self.kind == "webhook" && is_plain {
            format::FORMAT_V1
        } else {
            format::FORMAT_V2
        }
    }

    /// Returns how long the destination may fail before it is disabled, or `None` if prolonged failure never disables
    /// it.
    pub fn effective_disable_after(&self) -> Option<Span> {
        let after = self.disable_after.unwrap_or(limits::DISABLE_AFTER);
        (after > Span::ZERO).then_some(after)
    }
}

/// A credential that a rotation has replaced. It stays valid for an overlap period, so that the receiver has time to
/// switch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviousCredential {
    /// The credential.
    pub credential: Bytes,
    /// When the credential expires, in cluster time.
    pub until: Timestamp,
}

/// A destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// The public id.
    pub id: DestinationId,
    /// The number that identifies the destination in storage keys.
    pub number: DestinationNo,
    /// The destination's shard. The shard's owner sends the destination's deliveries.
    pub shard: ShardId,
    /// The configuration.
    pub spec: DestinationSpec,
    /// Whether the destination receives deliveries.
    pub state: DestinationState,
    /// The total time that the destination has spent paused or disabled, excluding a pause that is still in progress.
    pub held: Span,
    /// When the destination stopped being active because it was paused or disabled. `None` while it is active.
    pub held_since: Option<Timestamp>,
    /// The destination's version, which increases by one with each change. The first version is higher than that of any
    /// object deleted from the tenant. A new destination that reuses a deleted one's id therefore never repeats its
    /// versions.
    pub version: u64,
    /// When the destination was created, in cluster time.
    pub created: Timestamp,
    /// The version that the destination had when the current credential was set. This version identifies the request
    /// that set the credential. Only the response to that request may show the credential.
    pub credential_version: u64,
    /// Increases by one whenever the credential is replaced or re-encrypted.
    pub credential_revision: u64,
    /// The previous credentials, newest first, up to [`crate::limits::PREVIOUS_CREDENTIALS_MAX`].
    pub previous: Vec<PreviousCredential>,
}

impl Destination {
    /// Whether the destination has been removed.
    pub fn is_removed(&self) -> bool {
        matches!(self.state, DestinationState::Removed { .. })
    }

    /// Returns the total time that the destination has spent paused or disabled up to `now`, including a pause that is
    /// still in progress.
    pub fn total_paused_or_disabled_time(&self, now: Timestamp) -> Span {
        match self.held_since {
            Some(since) => self.held.plus(now.since(since)),
            None => self.held,
        }
    }
}
