//! Read-only queries over the state, with one module per topic. Each query reads from one consistent view of the state,
//! and works with any store implementation.

pub mod alerts;
pub mod api_keys;
pub mod assignment;
pub mod attempts;
pub mod backfill;
pub mod changes;
pub mod config;
pub mod counts;
pub mod dead_letters;
pub mod deliveries;
pub mod delivery;
pub mod due;
pub mod emails;
pub mod event;
pub mod event_types;
pub mod events;
pub mod expunges;
pub mod health;
pub mod jobs;
pub mod members;
pub mod notices;
pub mod outbound;
pub mod page;
pub mod portal;
pub mod quota;
pub mod recorded;
pub mod removals;
pub mod replay;
pub mod replays;
pub mod requests;
pub mod stats;
pub mod upkeep;
pub mod working_keys;

use pushrail_model::issuer::Issuer;
use pushrail_model::time::Timestamp;

use crate::keys::{ClusterKey, IssuerKey, RestoreOriginKey, VerificationKey, VerificationRoundKey};
use crate::store::{StoreError, StoreReader};
use crate::tables;

pub use crate::tables::cluster::{ClusterRow, RestoreOrigin, VerificationPoint, VerificationRound};

/// Returns the cluster time, which is zero before the first entry.
pub fn cluster_time(read: &dyn StoreReader) -> Result<Timestamp, StoreError> {
    tables::cluster::cluster_time(read)
}

/// Returns the data format.
pub fn data_format(read: &dyn StoreReader) -> Result<u32, StoreError> {
    crate::format::current(read)
}

/// Returns the cluster's identity, or `None` before it is initialised.
pub fn cluster_identity(read: &dyn StoreReader) -> Result<Option<ClusterRow>, StoreError> {
    tables::get(read, &ClusterKey {})
}

/// Returns the source cluster and the time of the backup that this cluster was restored from. Returns `None` if the
/// cluster was not restored, or has been resumed since.
pub fn restore_origin(read: &dyn StoreReader) -> Result<Option<RestoreOrigin>, StoreError> {
    tables::get(read, &RestoreOriginKey {})
}

/// Returns the last log entry at which the nodes compared their states.
pub fn last_state_comparison_point(read: &dyn StoreReader) -> Result<Option<VerificationPoint>, StoreError> {
    tables::get(read, &VerificationKey {})
}

/// Returns how far the nodes have compared their states, or `None` before the first round.
pub fn state_comparison_round(read: &dyn StoreReader) -> Result<Option<VerificationRound>, StoreError> {
    tables::get(read, &VerificationRoundKey {})
}

/// Returns the cluster's OpenID Connect issuer, which is off if it has never been set.
pub fn issuer(read: &dyn StoreReader) -> Result<Issuer, StoreError> {
    Ok(tables::get(read, &IssuerKey {})?.unwrap_or_default())
}
