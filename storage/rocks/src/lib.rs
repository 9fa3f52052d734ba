//! Stores the state in RocksDB, as tables of bytes. This crate does not interpret the rows.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

mod blobs;
mod cache;
mod checkpoint;
mod error;
mod layout;
mod reclaim;
mod rewrite;
mod scrub;
mod store;
mod view;

pub use checkpoint::Checkpoint;
pub use layout::{RocksOptions, TableFamily};
pub use reclaim::ReclaimOutcome;
pub use rewrite::SequenceNumber;
pub use scrub::{ScrubCursor, ScrubProgress};
pub use store::{MetadataRows, RocksProperties, RocksStore};
pub use view::StateView;
