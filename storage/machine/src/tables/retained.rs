//! Tracks expired events: the position up to which each tenant's events have been deleted, and the events that were
//! kept because a delivery still needs them.

use pushrail_model::ids::{DestinationNo, EventSeq};

use crate::codec::wire::message;
use crate::keys::{BackfillWatermarkKey, EventCursorKey, RetainedEventKey};
use crate::tables::RowKey;

/// The position before which all of a tenant's events have been deleted, except the retained ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EventCursor(pub(crate) EventSeq);

/// The log position just after the newest event to which a backfill has added a destination, for one tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BackfillWatermark(pub(crate) EventSeq);

/// An event that is kept past its retention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RetainedEvent {
    /// The event's destinations, so that its deliveries can be found without reading its payload.
    /// Invariant: the list is complete, because a backfill skips the events before the deletion cursor.
    pub(crate) destinations: Vec<DestinationNo>,
    /// Whether the payload has been deleted, so that only the metadata remains.
    pub(crate) stripped: bool,
}

message!(EventCursor = EventCursor { 0: (index, position) });
message!(BackfillWatermark = EventCursor { 0: (index, position) });
message!(
    RetainedEvent = Retained {
        destinations,
        stripped
    }
);

impl RowKey for EventCursorKey {
    type Value = EventCursor;
}

impl RowKey for RetainedEventKey {
    type Value = RetainedEvent;
}

impl RowKey for BackfillWatermarkKey {
    type Value = BackfillWatermark;
}
