//! A running node: configuration, API, delivery and background work. This crate decides when to propose commands, and
//! only the state machine decides how they change the state. `tests/it/tidy.rs` checks the order of this crate's
//! modules.

// The futures of the gRPC methods nest more deeply than the default limit of 128 allows.
#![recursion_limit = "256"]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

mod admission;
mod auth;
pub mod certificates;
pub mod config;
mod console_backend;
mod convert;
mod delivery;
pub mod email;
mod gauges;
pub mod grpc;
mod http;
mod issuer;
pub mod keyring;
pub mod metrics;
mod notices;
mod operations;
mod probes;
mod readiness;
pub mod serve;
pub mod shards;
pub mod sign_on;
mod state_reader;
pub mod telemetry;
mod text_file;
pub mod traces;
mod transform;
mod upkeep;
