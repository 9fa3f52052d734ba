//! Replicates the log between the nodes and applies it to each node's copy of the state.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod config;
pub mod directory;
pub mod error;
pub mod faulty;
pub mod hints;
mod leadership;
pub mod lease;
mod log;
pub mod metrics;
pub mod peer;
pub mod port;
pub mod propose;
pub mod replica;
pub mod runtime;
pub mod state;
pub mod status;
pub mod supervisor;
pub mod time;
pub mod tls;
pub mod types;

mod membership;
mod observe;
mod snapshot;
mod start;
