//! The encoding of deliveries and dead letters.

use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::delivery::{AttemptMark, Delivery, DeliveryState, FilteringState, PayloadState};
use pushrail_model::time::Timestamp;

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, WireFieldPair, message, require_oneof};

message!(
    AttemptMark = AttemptMark {
        start,
        run,
        number,
        epoch,
    }
);
message!(
    Delivery = Delivery {
        destination_index: place,
        state,
        run,
        attempts_made,
        first_due,
        waiting_since,
        held_before,
        retries_max,
        marks,
        discarded_by,
        order_group,
        content: (sealed, expunged),
        transformed_by,
        cancelled_by_transform,
        filtering: (refilter, excluded),
        tracked_by: followed_by,
    }
);
message!(
    DeadLetter = DeadLetter {
        delivery,
        destination_index: place,
        died,
        run,
        reason,
        cause,
        status,
        detail,
        attempts_made,
        event_type,
    }
);

impl WireField<Option<proto::delivery::State>> for DeliveryState {
    fn to_field(&self) -> Option<proto::delivery::State> {
        use proto::delivery::State;
        Some(match *self {
            Self::Scheduled { due } => State::Scheduled(proto::Scheduled { due: due.0 }),
            Self::Delivered { at } => State::Delivered(proto::Delivered { at: at.0 }),
            Self::Dead { at, reason } => State::Dead(proto::Dead {
                at: at.0,
                reason: reason.to_field(),
            }),
            Self::Expired { at, died, reason } => State::Expired(proto::Expired {
                at: at.0,
                died: died.0,
                reason: reason.to_field(),
            }),
            Self::Discarded { at } => State::Discarded(proto::Discarded { at: at.0 }),
            Self::Cancelled { at } => State::Cancelled(proto::Cancelled { at: at.0 }),
        })
    }

    fn from_field(found: Option<proto::delivery::State>, name: &'static str) -> Result<Self, DecodeError> {
        use proto::delivery::State;
        Ok(match require_oneof(found, name)? {
            State::Scheduled(proto::Scheduled { due }) => Self::Scheduled { due: Timestamp(due) },
            State::Delivered(proto::Delivered { at }) => Self::Delivered { at: Timestamp(at) },
            State::Dead(proto::Dead { at, reason }) => Self::Dead {
                at: Timestamp(at),
                reason: WireField::from_field(reason, "death reason")?,
            },
            State::Expired(proto::Expired { at, died, reason }) => Self::Expired {
                at: Timestamp(at),
                died: Timestamp(died),
                reason: WireField::from_field(reason, "death reason")?,
            },
            State::Discarded(proto::Discarded { at }) => Self::Discarded { at: Timestamp(at) },
            State::Cancelled(proto::Cancelled { at }) => Self::Cancelled { at: Timestamp(at) },
        })
    }
}

impl WireFieldPair<bool, bool> for PayloadState {
    fn split(&self) -> (bool, bool) {
        (*self == Self::Sealed, *self == Self::Expunged)
    }

    fn join(sealed: bool, expunged: bool) -> Self {
        match (sealed, expunged) {
            (_, true) => Self::Expunged,
            (true, false) => Self::Sealed,
            (false, false) => Self::Plain,
        }
    }
}

impl WireFieldPair<bool, bool> for FilteringState {
    fn split(&self) -> (bool, bool) {
        (*self == Self::Pending, *self == Self::Excluded)
    }

    fn join(refilter: bool, excluded: bool) -> Self {
        match (refilter, excluded) {
            (_, true) => Self::Excluded,
            (true, false) => Self::Pending,
            (false, false) => Self::AsPublished,
        }
    }
}
