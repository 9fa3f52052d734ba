//! API keys, which authenticate callers, and the roles that authorize them.

use crate::format::{FORMAT_V2, FORMAT_V3};
use crate::ids::{ApiKeyId, TenantId};
use crate::time::Timestamp;

/// The permissions of an API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Full access to the cluster, its API keys and all tenants.
    Admin,
    /// Full access to all tenants.
    Operator,
    /// Full access to one tenant's destinations, routes, events and deliveries.
    Tenant,
    /// May only publish events, for one tenant or for all.
    Publisher,
    /// Read-only access to one tenant or to all.
    Reader,
    /// May publish events, create tenants and create portal links, for all tenants.
    Backend,
    /// May only read the nodes' metrics.
    Metrics,
    /// May only take backups.
    Backup,
}

/// An API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiKey {
    /// The key's id, which is also part of its secret.
    pub id: ApiKeyId,
    /// The hash of the key's secret. Only the key's owner knows the secret, which has too much entropy to be guessed
    /// from the hash.
    pub secret_hash: u128,
    /// The key's permissions.
    pub role: Role,
    /// The tenant that the key is limited to. `None` means all tenants.
    pub tenant: Option<TenantId>,
    /// A human-readable description.
    pub description: String,
    /// When the key was created.
    pub created: Timestamp,
    /// When the key expires, if ever.
    pub expires: Option<Timestamp>,
}

impl ApiKey {
    /// Returns the oldest data format that allows the key's role and scope.
    pub fn required_format(&self) -> u32 {
        match self.role {
            Role::Backend | Role::Metrics | Role::Backup => FORMAT_V3,
            Role::Publisher | Role::Reader if self.tenant.is_none() => FORMAT_V3,
            Role::Admin | Role::Operator | Role::Tenant | Role::Publisher | Role::Reader => FORMAT_V2,
        }
    }

    /// Whether the key has expired at `now`.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires.is_some_and(|end| end <= now)
    }
}

/// A summary of the requests that a node denied in one minute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DenialSummary {
    /// The API key that the requests used, or `None` if they had no valid key.
    pub key: Option<ApiKeyId>,
    /// The number of denied requests.
    pub count: u64,
    /// The method of the last request, such as `pushrail.v1.Events/Get`.
    pub method: String,
    /// The client address of the last request.
    pub address: String,
    /// Why the last request was denied.
    pub reason: String,
}
