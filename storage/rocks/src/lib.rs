//! Stores the state in RocksDB, as tables of bytes. This crate does not interpret the rows.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

mod blobs;
mod cache;
mod checkpoint;
mod commit;
mod compaction;
mod database;
mod era;
mod error;
mod files;
mod garbage;
mod layout;
mod reclaim;
mod rewrite;
mod scan;
mod scrub;
mod store;
mod view;

pub use checkpoint::Checkpoint;
pub use compaction::SequenceNumber;
pub use era::Era;
pub use files::{FileSizes, added_bytes};
pub use garbage::GarbageEstimate;
pub use layout::{RocksOptions, TableFamily};
pub use reclaim::ReclaimOutcome;
pub use rewrite::{RewriteStep, RewrittenFiles};
pub use scrub::{ScrubCursor, ScrubProgress};
pub use store::{MetadataRows, RocksProperties, RocksStore};
pub use view::StateView;
