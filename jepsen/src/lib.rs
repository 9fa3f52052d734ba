//! Tests whether Pushrail keeps its promises, with real processes, real faults and a recorded history. The checker uses
//! only the public API and the requests that the receivers got. [`run`] records a history, [`checker`] checks it, and
//! [`report`] renders it.
//!
//! The cluster tests reuse some modules: [`process`], [`ports`], [`proxy`], [`sockets`], [`callers`], [`hostile`],
//! [`shim`] and [`eventually`].

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod callers;
pub mod checker;
pub mod cli;
pub mod cluster;
pub mod context;
pub mod eventually;
pub mod faults;
pub mod final_state;
pub mod history;
pub mod hostile;
pub mod node;
pub mod plan;
pub mod ports;
pub mod process;
pub mod progress;
pub mod proxy;
pub mod receiver;
pub mod recorder;
pub mod report;
mod restore_drill;
pub mod rng;
pub mod rules;
pub mod run;
pub mod shim;
pub mod sockets;
mod starvation;
pub mod tenants;
pub mod workloads;
