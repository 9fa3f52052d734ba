//! A configured place to deliver to.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::format;
use crate::ids::{DestinationId, DestinationNo};
use crate::limits;
use crate::retry::RetryPolicy;
use crate::shard::ShardId;
use crate::time::{Span, Timestamp};

/// Whether a destination is served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DestinationState {
    /// Deliveries start as they become due.
    Active,
    /// Stopped by a person until resumed.
    Paused,
    /// Stopped by what a receiver said (HTTP 410), or since nothing had arrived for days, until resumed.
    Disabled {
        /// In words.
        why: String,
    },
    /// Gone, and its name free; its row stays for those of its deliveries that are on record.
    Removed {
        /// When, in the state's time.
        at: Timestamp,
        /// The name of who removed it.
        by: String,
    },
}

impl DestinationState {
    /// Whether its queue rests.
    pub fn holds(&self) -> bool {
        !matches!(self, Self::Active)
    }
}

/// What a caller says about a destination. Settings and credential are opaque here: the kind's adapter has
/// checked them by the node that took it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestinationSpec {
    /// `webhook`, …
    pub kind: String,
    /// JSON object of the kind's settings.
    pub settings: Bytes,
    /// The kind's credential: a JSON object, or one sealed by a key of the nodes. Never shown, never logged.
    pub credential: Bytes,
    /// When to retry.
    pub retry: RetryPolicy,
    /// Attempts at a time.
    pub concurrency: u32,
    /// Events a second; 0: as many as its kind allows.
    pub rate_limit: u32,
    /// Whether events wait behind a dead letter with their ordering key, until it is replayed, discarded or expired.
    pub hold_behind_dead: bool,
    /// After how long without a delivery it is disabled; zero: never; `None`: [`limits::DISABLE_AFTER`].
    pub disable_after: Option<Span>,
    /// JavaScript that makes what is sent out of an event; empty: none.
    pub transform: String,
    /// For people.
    pub description: String,
    /// Short texts by name, to find it by.
    pub labels: BTreeMap<String, String>,
}

impl Default for DestinationSpec {
    fn default() -> Self {
        Self {
            kind: String::new(),
            settings: Bytes::new(),
            credential: Bytes::new(),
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
    /// The oldest format of the data that has such a destination: the first release sends to webhooks alone.
    pub fn format(&self) -> u32 {
        let is_plain = self.labels.is_empty()
            && self.rate_limit == 0
            && !self.hold_behind_dead
            && self.disable_after.is_none()
            && self.transform.is_empty();
        if self.kind == "webhook" && is_plain {
            format::FIRST
        } else {
            format::SECOND
        }
    }

    /// After how long without a delivery it is disabled, unless that never happens.
    pub fn disabled_after(&self) -> Option<Span> {
        let after = self.disable_after.unwrap_or(limits::DISABLE_AFTER);
        (after > Span::ZERO).then_some(after)
    }
}

/// A credential that was followed by another and still counts for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviousCredential {
    /// As it was.
    pub credential: Bytes,
    /// It counts up to here, in the state's time.
    pub until: Timestamp,
}

/// A destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// Its public id.
    pub id: DestinationId,
    /// Its number inside keys.
    pub number: DestinationNo,
    /// The shard whose owner delivers to it.
    pub shard: ShardId,
    /// What the caller said.
    pub spec: DestinationSpec,
    /// Whether it is served.
    pub state: DestinationState,
    /// How long it has been held in all, closed intervals only.
    pub held: Span,
    /// Since when it is held, if it is.
    pub held_since: Option<Timestamp>,
    /// Above all that was ever removed from its tenant when made, one more with each change.
    pub version: u64,
    /// When it was made, in the state's time.
    pub created: Timestamp,
    /// The version with which the present credential came: only the request that led to it is shown it.
    pub credential_version: u64,
    /// One more with each credential, and with each other key that it is sealed by.
    pub credential_revision: u64,
    /// Credentials before the present one, newest first; at most [`crate::limits::PREVIOUS_CREDENTIALS_MAX`].
    pub previous: Vec<PreviousCredential>,
}

impl Destination {
    /// Whether it has been removed.
    pub fn is_removed(&self) -> bool {
        matches!(self.state, DestinationState::Removed { .. })
    }

    /// How long it has been held up to `now`, the present interval included.
    pub fn held_until(&self, now: Timestamp) -> Span {
        match self.held_since {
            Some(since) => self.held.plus(now.since(since)),
            None => self.held,
        }
    }
}
