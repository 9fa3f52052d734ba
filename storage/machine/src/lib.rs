//! The replicated state machine: the pure function `apply`, which computes the changes that a log entry makes, and the
//! queries over the state. This crate uses no clock, randomness or disk.

#![deny(clippy::float_arithmetic)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod apply;
pub mod change_record;
pub mod codec;
pub mod command;
pub mod digest;
pub mod erasure;
pub mod invariants;
pub mod memory;
pub mod query;
pub mod responses;
pub mod restore;
pub mod store;
pub mod txn;

pub use crate::apply::apply;
pub use crate::responses::{ApplyResult, BatchResponses, BatchResult};

mod attempts;
mod backfill;
mod change_chain;
mod changes;
mod context;
mod event_index;
mod expunge;
mod format;
mod id_offset;
mod job_outcome;
mod jobs;
mod keys;
mod lifecycle;
mod ordering;
mod purge;
mod record_order;
mod reject;
mod replay_order;
mod requests;
mod retention;
mod sessions;
mod tables;
mod tally;
mod working_keys;
