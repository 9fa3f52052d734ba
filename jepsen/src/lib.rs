//! Shows whether Pushrail keeps its promises: real processes, real faults, a recorded history, and a judge that knows
//! only the public API and what the receivers saw. [`run`] makes a history, [`judge`] judges it, [`report`] shows it.
//!
//! The cluster tests use some of the parts: [`process`], [`ports`], [`proxy`], [`sockets`], [`callers`], [`hostile`],
//! [`eventually`].

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod callers;
pub mod chance;
pub mod cli;
pub mod cluster;
mod drill;
pub mod eventually;
pub mod faults;
pub mod gather;
pub mod history;
pub mod hostile;
pub mod judge;
pub mod node;
pub mod plan;
pub mod ports;
pub mod process;
pub mod progress;
pub mod proxy;
pub mod receiver;
pub mod recorder;
pub mod report;
pub mod rules;
pub mod run;
pub mod shim;
pub mod sockets;
pub mod tenants;
pub mod workloads;
pub mod world;
