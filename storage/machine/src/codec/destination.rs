//! The encoding of destinations and their configuration.

use pushrail_model::destination::{Destination, DestinationSpec, DestinationState, PreviousCredential};
use pushrail_model::retry::{RetryDelays, RetryPolicy};
use pushrail_model::time::{Span, Timestamp};

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, message, require_oneof};

message!(
    DestinationSpec = DestinationSpec {
        kind,
        settings,
        credential,
        retry,
        concurrency,
        description,
        labels,
        rate_limit,
        hold_behind_dead,
        disable_after,
        transform,
        certificate_expires
    }
);
message!(PreviousCredential = PreviousCredential { credential, until });
message!(
    RetryPolicy = RetryPolicy {
        waits,
        window,
        min_delay
    }
);
message!(
    Destination = Destination {
        id,
        number,
        shard,
        spec,
        state,
        held,
        held_since,
        version,
        created,
        credential_revision,
        previous,
        credential_version,
    }
);

impl WireField<Option<proto::retry_policy::Waits>> for RetryDelays {
    fn to_field(&self) -> Option<proto::retry_policy::Waits> {
        use proto::retry_policy::Waits as Kind;
        Some(match self {
            Self::Exponential {
                first,
                factor,
                cap,
                retries,
            } => Kind::Exponential(proto::ExponentialWaits {
                first: first.0,
                factor: *factor,
                cap: cap.0,
                retries: *retries,
            }),
            Self::Explicit(waits) => Kind::Explicit(proto::ExplicitWaits {
                waits: waits.to_field(),
            }),
        })
    }

    fn from_field(
        found: Option<proto::retry_policy::Waits>,
        name: &'static str,
    ) -> Result<Self, DecodeError> {
        use proto::retry_policy::Waits as Kind;
        Ok(match require_oneof(found, name)? {
            Kind::Exponential(waits) => Self::Exponential {
                first: Span(waits.first),
                factor: waits.factor,
                cap: Span(waits.cap),
                retries: waits.retries,
            },
            Kind::Explicit(explicit) => Self::Explicit(WireField::from_field(explicit.waits, name)?),
        })
    }
}

/// Implements the conversion between `DestinationState` and a protobuf `oneof`. This is a macro because prost generates
/// two such types: one for the destination's row, and one for its snapshot in the change log.
macro_rules! state {
    ($choice:ty) => {
        impl WireField<Option<$choice>> for DestinationState {
            fn to_field(&self) -> Option<$choice> {
                type Kind = $choice;
                Some(match self {
                    Self::Active => Kind::Active(proto::DestinationActive {}),
                    Self::Paused => Kind::Paused(proto::DestinationPaused {}),
                    Self::Disabled { why } => Kind::Disabled(proto::DestinationDisabled { why: why.clone() }),
                    Self::Removed { at, by } => Kind::Removed(proto::DestinationRemoved {
                        at: at.0,
                        by: by.clone(),
                    }),
                })
            }

            fn from_field(found: Option<$choice>, name: &'static str) -> Result<Self, DecodeError> {
                type Kind = $choice;
                Ok(match require_oneof(found, name)? {
                    Kind::Active(proto::DestinationActive {}) => Self::Active,
                    Kind::Paused(proto::DestinationPaused {}) => Self::Paused,
                    Kind::Disabled(proto::DestinationDisabled { why }) => Self::Disabled { why },
                    Kind::Removed(proto::DestinationRemoved { at, by }) => Self::Removed {
                        at: Timestamp(at),
                        by,
                    },
                })
            }
        }
    };
}

state!(proto::destination::State);
state!(proto::destination_object::State);
