//! Decides whether a destination can be added to a stored event. The leader uses these rules to plan a step of a
//! backfill. `apply` checks them again, because the event may have changed in the meantime.

use pushrail_model::event::Event;
use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};
use pushrail_model::job::SkipReason;
use pushrail_model::limits;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{EventCursorKey, ExpungeKey};
use crate::retention;
use crate::store::{StoreError, StoreReader};
use crate::tables;
use crate::tables::retained::EventCursor;

/// The parts of a tenant's state that determine which of its events can be backfilled.
pub(crate) struct BackfillRules {
    retention: Retention,
    now: Timestamp,
    /// The deletion cursor. Events before this position have already expired and cannot be backfilled, even if the
    /// retention period has since been extended.
    deleted_before: EventSeq,
    /// The time at which the latest erasure of all payloads started. That erasure may not have reached every event yet.
    erased_until: Option<Timestamp>,
}

impl BackfillRules {
    pub(crate) fn read(
        read: &dyn StoreReader,
        (partition, tenant): (Partition, TenantNo),
        retention: Retention,
        now: Timestamp,
    ) -> Result<Self, StoreError> {
        let cursor = tables::get(read, &EventCursorKey { partition, tenant })?;
        let EventCursor(deleted_before) = cursor.unwrap_or_default();
        let erasure = tables::get(read, &ExpungeKey { partition, tenant })?;
        Ok(Self {
            retention,
            now,
            deleted_before,
            erased_until: erasure.map(|erasure| erasure.started),
        })
    }

    /// Returns why an event cannot be backfilled to `destination`, regardless of the routes.
    pub(crate) fn skip_reason(&self, event: &Event, destination: DestinationNo) -> Option<SkipReason> {
        let new = &event.new;
        if new.destinations.contains(&destination) {
            Some(SkipReason::AlreadyRouted)
        } else if event.id.seq < self.deleted_before
            || retention::is_event_expired(event.accepted, &self.retention, self.now)
            || new.details.expires_at.is_some_and(|at| at <= self.now)
        {
            Some(SkipReason::Expired)
        } else if event.stripped.is_some() || self.erased_until.is_some_and(|until| event.accepted <= until) {
            Some(SkipReason::Erased)
        } else if new.payload.is_encrypted() {
            Some(SkipReason::Private)
        } else {
            (new.destinations.len() >= limits::EVENT_DESTINATIONS_MAX)
                .then_some(SkipReason::TooManyDestinations)
        }
    }
}
