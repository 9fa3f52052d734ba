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
pub use layout::{Family, RocksOptions};
pub use reclaim::Reclaimed;
pub use rewrite::Sequence;
pub use scrub::{ScrubPlace, Scrubbed};
pub use store::{Meta, Properties, RocksStore};
pub use view::View;
