//! Tests whether Pushrail keeps its promises, with real processes, real faults and a recorded history. The checker uses
//! only the public API and the requests that the receivers got. [`run`] records a history, [`judge`] checks it, and
//! [`report`] renders it.
//!
//! The cluster tests reuse some modules: [`process`], [`ports`], [`proxy`], [`sockets`], [`callers`], [`hostile`] and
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
