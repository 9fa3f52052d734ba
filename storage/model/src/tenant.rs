//! Tenants, which own all data.

use std::collections::BTreeMap;

use crate::ids::{LogIndex, TenantId, TenantNo};
use crate::quota::Quota;
use crate::retention::Retention;
use crate::time::Timestamp;

/// A customer of the product. Every key and query is scoped to one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tenant {
    /// The public id.
    pub id: TenantId,
    /// The number that identifies the tenant in storage keys.
    pub number: TenantNo,
    /// A human-readable description.
    pub description: String,
    /// The log index of the last change that affects how events are routed: a change of the routes or of the encryption
    /// recipients, or the creation or removal of a destination.
    pub routing_revision: LogIndex,
    /// The tenant's version, which increases by one with each change. The first version is higher than that of any
    /// tenant deleted from the partition. A new tenant that reuses a deleted one's id therefore never repeats its
    /// versions.
    pub version: u64,
    /// When the tenant was created, in cluster time.
    pub created: Timestamp,
    /// The number of destinations that the tenant has.
    pub destinations: u32,
    /// The number of routes that the tenant has.
    pub routes: u32,
    /// The number to assign to the tenant's next destination.
    pub next_destination: u32,
    /// The number to assign to the tenant's next route.
    pub next_route: u32,
    /// How long the tenant's data is kept.
    pub retention: Retention,
    /// The tenant's publishing limits.
    pub quota: Quota,
    /// The highest version of any object that was deleted from the tenant. A new object starts at a higher version, so
    /// it never repeats a version of a deleted object with the same id.
    pub spent_version: u64,
    /// When the tenant was removed, in cluster time. Its row is kept because its events may still be stored.
    pub removed: Option<Timestamp>,
    /// The public keys that new payloads are encrypted for. If empty, payloads are not encrypted.
    pub recipients: Vec<String>,
    /// The display name and the labels.
    pub profile: Profile,
    /// Whether the tenant and all its contents are being removed. The tenant keeps its id until the removal is
    /// complete, but accepts no new events, destinations or API keys.
    pub deleting: bool,
    /// The random subject of the tenant's tokens. It is empty until it is first needed, and never changes afterwards.
    pub subject: String,
}

/// The fields by which people recognize and find a tenant. A profile that is not empty needs data format 3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// The customer's human-readable name, or empty if it has none.
    pub display_name: String,
    /// Key-value labels for finding the tenant.
    pub labels: BTreeMap<String, String>,
}

impl Tenant {
    /// Returns the initial version for a new object of this tenant.
    pub fn initial_object_version(&self) -> u64 {
        self.spent_version + 1
    }

    /// Records that an object was removed at `version`.
    pub fn record_removed_object_version(&mut self, version: u64) {
        self.spent_version = self.spent_version.max(version);
    }
}
