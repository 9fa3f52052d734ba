//! Replicates the log between the nodes and applies it to each node's copy of the state.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod config;
pub mod directory;
pub mod disk;
pub mod error;
pub mod faulty;
mod health;
pub mod hints;
mod leadership;
pub mod lease;
mod local;
mod log;
mod membership;
pub mod metrics;
mod observe;
pub mod peer;
pub mod port;
pub mod propose;
pub mod replica;
pub mod runtime;
mod service;
mod snapshot;
mod start;
pub mod state;
pub mod status;
mod stopwatch;
pub mod supervisor;
mod tasks;
pub mod time;
pub mod tls;
pub mod types;
pub mod wire;
