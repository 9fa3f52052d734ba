//! The encoding of tenants, routes, replays and shard assignments.

use pushrail_model::replay::ReplayRecord;
use pushrail_model::route::Route;
use pushrail_model::shard::Ownership;
use pushrail_model::tenant::{Profile, Tenant};

use crate::codec::wire::{WireField, message};
use crate::codec::{DecodeError, proto};

message!(
    Tenant = Tenant {
        id,
        number,
        description,
        routing_revision,
        version,
        created,
        destinations,
        routes,
        next_destination,
        next_route,
        retention,
        quota,
        removed,
        spent_version,
        recipients,
        profile,
        deleting,
        subject,
    }
);

/// The protobuf field is omitted if the profile is empty.
impl WireField<Option<proto::TenantProfile>> for Profile {
    fn to_field(&self) -> Option<proto::TenantProfile> {
        (*self != Self::default()).then(|| proto::TenantProfile {
            display_name: self.display_name.clone(),
            labels: self.labels.to_field(),
        })
    }

    fn from_field(found: Option<proto::TenantProfile>, _: &'static str) -> Result<Self, DecodeError> {
        let found = found.unwrap_or_default();
        Ok(Self {
            display_name: found.display_name,
            labels: WireField::from_field(found.labels, "labels")?,
        })
    }
}

message!(
    Route = Route {
        id,
        number,
        patterns: pattern,
        disabled,
        destination,
        destination_id,
        version,
        created,
        first,
        filter,
    }
);
message!(
    ReplayRecord = Replay {
        request_id,
        started,
        results: answers,
        content_hash: (content_hash_high, content_hash_low),
    }
);
message!(
    Ownership = Ownership {
        owner,
        epoch,
        moving_to,
    }
);
