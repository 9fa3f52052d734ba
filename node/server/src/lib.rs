//! The server process: configuration, API, delivery and background work. It decides *when* to act, never *what the
//! state becomes*.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod commands;
pub mod config;
mod console_backend;
pub mod grpc;
mod http;
pub mod keyring;
pub mod metrics;
mod notices;
pub mod operations;
mod probes;
pub mod sandbox;
pub mod serve;
pub mod shards;
pub mod telemetry;
mod text_file;

mod auth;
mod backup;
mod certificates;
mod convert;
mod delivery;
mod housekeeping;
mod readiness;
mod transform;
mod upkeep;
