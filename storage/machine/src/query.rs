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

use crate::keys::{ClusterKey, RestoredKey, VerificationKey};
use crate::store::{Read, StoreError};
use crate::tables;

pub use crate::tables::cluster::{ClusterRow, Restored, Verification};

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

/// Where the data come from, while a restored cluster waits to be resumed.
pub fn restored(read: &dyn Read) -> Result<Option<Restored>, StoreError> {
    tables::get(read, &RestoredKey {})
}

/// The last entry at which the nodes compared their states.
pub fn verification(read: &dyn Read) -> Result<Option<Verification>, StoreError> {
    tables::get(read, &VerificationKey {})
}
