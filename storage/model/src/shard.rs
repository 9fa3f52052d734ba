//! Maps tenants to partitions, and destinations to slots and shards. These mappings must never change.

use std::fmt;

use xxhash_rust::xxh3::xxh3_64;

use crate::ids::{DestinationId, Epoch, NodeId, TenantId};

/// The number of partitions that tenants are hashed into.
pub const PARTITIONS: u16 = 64;
/// The number of slots per partition that destinations are hashed into.
pub const SLOTS: u8 = 16;
/// The total number of shards.
pub const SHARDS: u16 = PARTITIONS * SLOTS as u16;

/// One of the [`PARTITIONS`] groups of tenants, chosen by a fixed hash of the tenant's id. The keys of a tenant's data
/// contain its partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition(u16);

impl Partition {
    /// Returns a tenant's partition, computed from the XXH3 hash of its id.
    pub fn for_tenant(tenant: &TenantId) -> Self {
        Self(u16::try_from(xxh3_64(tenant.as_str().as_bytes()) % u64::from(PARTITIONS)).unwrap_or(0))
    }

    /// Returns the partition with this number, or `None` if it is out of range.
    pub fn new(number: u16) -> Option<Self> {
        (number < PARTITIONS).then_some(Self(number))
    }

    /// Returns the partition's number, which is below [`PARTITIONS`].
    pub fn number(self) -> u16 {
        self.0
    }
}

/// Identifies a shard, the group of destinations that is assigned to a node as one unit. The id combines a partition
/// and a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(u16);

impl ShardId {
    /// Returns a destination's shard. The slot is computed from the XXH3 hash of the destination's id.
    pub fn for_destination(partition: Partition, destination: &DestinationId) -> Self {
        let slot = u16::try_from(xxh3_64(destination.as_str().as_bytes()) % u64::from(SLOTS)).unwrap_or(0);
        Self(partition.0 * u16::from(SLOTS) + slot)
    }

    /// Returns the shard with this number, or `None` if it is out of range.
    pub fn new(number: u16) -> Option<Self> {
        (number < SHARDS).then_some(Self(number))
    }

    /// Returns the shard's number, which is below [`SHARDS`].
    pub fn number(self) -> u16 {
        self.0
    }

    /// Returns the shard's partition.
    pub fn partition(self) -> Partition {
        Partition(self.0 / u16::from(SLOTS))
    }

    /// Returns every shard, in order.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..SHARDS).map(Self)
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The assignment of a shard to the node that delivers for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ownership {
    /// The node that may start attempts.
    pub owner: NodeId,
    /// The epoch of this assignment.
    pub epoch: Epoch,
    /// The shard's next owner, if the shard is being moved. While this is set, the current owner starts no new
    /// attempts, finishes those in flight and then releases the shard.
    pub moving_to: Option<NodeId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_and_slots_never_change() {
        // These values must never change, or stored keys could no longer be found.
        let acme: TenantId = "acme".parse().unwrap();
        let globex: TenantId = "globex".parse().unwrap();
        let hooks: DestinationId = "orders-hook".parse().unwrap();

        assert_eq!(
            Partition::for_tenant(&acme).number(),
            u16::try_from(xxh3_64(b"acme") % 64).unwrap()
        );
        assert_eq!(
            ShardId::for_destination(Partition::for_tenant(&acme), &hooks).partition(),
            Partition::for_tenant(&acme)
        );
        assert_eq!(
            [
                Partition::for_tenant(&acme).number(),
                Partition::for_tenant(&globex).number()
            ],
            GOLDEN_PARTITIONS
        );
        assert_eq!(
            ShardId::for_destination(Partition::for_tenant(&acme), &hooks).number() % 16,
            GOLDEN_SLOT
        );
    }

    const GOLDEN_PARTITIONS: [u16; 2] = [33, 47];
    const GOLDEN_SLOT: u16 = 4;
}
