//! The rows of API keys and denied requests.

use pushrail_model::api_key::{ApiKey, DenialSummary, Role};

use crate::codec::wire::{choice, message};
use crate::keys::{ApiKeyKey, DeniedRequestsKey};
use crate::tables::RowKey;

choice!(
    Role = Role {
        Admin,
        Operator,
        Tenant,
        Publisher,
        Reader,
        Backend,
        Metrics,
        Backup
    }
);
message!(
    ApiKey = ApiKey {
        id,
        secret_hash: (secret_hash_high, secret_hash_low),
        role,
        tenant,
        description,
        created,
        expires
    }
);
message!(
    DenialSummary = Denied {
        key,
        count,
        method,
        address,
        reason: why
    }
);

impl RowKey for ApiKeyKey {
    type Value = ApiKey;
}

impl RowKey for DeniedRequestsKey {
    type Value = DenialSummary;
}
