//! The encoding of tenants, routes, replays and shard assignments.

use pushrail_model::replay::Replay;
use pushrail_model::route::Route;
use pushrail_model::shard::Ownership;
use pushrail_model::tenant::Tenant;

use crate::codec::wire::message;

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
    }
);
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
    Replay = Replay {
        request_id,
        started,
        answers,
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
