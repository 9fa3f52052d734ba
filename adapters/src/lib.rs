//! Sends events to destinations and classifies their responses. This crate knows nothing about shards, retry schedules
//! or the log, so adding a destination type never affects the replicated state.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]
#![cfg_attr(
    not(all(
        feature = "analytics",
        feature = "databases",
        feature = "queues",
        feature = "storage",
        feature = "warehouses"
    )),
    allow(dead_code, reason = "some shared code is unused if a feature is off")
)]

pub mod adapter;
#[cfg(feature = "analytics")]
pub mod analytics;
pub mod auth;
#[cfg(feature = "databases")]
pub mod databases;
pub mod drivers;
pub mod fair_share;
pub mod footprint;
pub mod http;
pub mod identity;
pub mod json_check;
pub mod net;
pub mod payload;
#[cfg(feature = "queues")]
pub mod queues;
pub mod registry;
pub mod retry_statuses;
pub mod rules;
pub mod secret_exposure;
pub mod send;
pub mod settings;
pub mod setup;
pub mod spec;
#[cfg(feature = "storage")]
pub mod storage;
pub mod timeout;
pub mod trace_forwarding;
#[cfg(feature = "warehouses")]
pub mod warehouses;
pub mod webhooks;

mod cells;
mod envelope;
mod masked;
mod quote;
#[cfg(test)]
mod samples;
