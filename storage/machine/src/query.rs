//! The questions that the state answers: one file each. They read one view and know nothing of where it lies.

pub mod api_keys;
pub mod assignment;
pub mod attempts;
pub mod changes;
pub mod config;
pub mod counts;
pub mod dead_letters;
pub mod deliveries;
pub mod delivery;
pub mod due;
pub mod event;
pub mod events;
pub mod expunges;
pub mod health;
pub mod jobs;
pub mod members;
pub mod notices;
pub mod page;
pub mod quota;
pub mod recorded;
pub mod removals;
pub mod replay;
pub mod replays;
pub mod requests;
pub mod stats;
pub mod upkeep;
pub mod working_keys;

use pushrail_model::time::Timestamp;

use crate::keys::ClusterKey;
use crate::store::{Read, StoreError};
use crate::tables;

pub use crate::tables::cluster::ClusterRow;

/// The state's time; zero before the first entry.
pub fn clock(read: &dyn Read) -> Result<Timestamp, StoreError> {
    tables::cluster::clock(read)
}

/// The format of the data.
pub fn format(read: &dyn Read) -> Result<u32, StoreError> {
    crate::format::present(read)
}

/// The cluster's identity, once it is initialised.
pub fn cluster(read: &dyn Read) -> Result<Option<ClusterRow>, StoreError> {
    tables::get(read, &ClusterKey {})
}
