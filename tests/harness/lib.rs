//! The harness for tests of whole clusters. It provides real processes on real disks, a scripted receiver, network
//! connections that can be cut, and helpers that wait for conditions. The tests in `it/` and the demo use it.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

pub use pushrail_jepsen::{eventually, hostile, ports, process, proxy, shim, sockets};

pub mod api_client;
pub mod audit;
pub mod clickhouse;
pub mod cluster;
pub mod drain;
pub mod fairness;
pub mod fake_clock;
pub mod hanging_receiver;
pub mod http;
pub mod load;
pub mod name_server;
pub mod node;
pub mod postgres;
pub mod publishers;
pub mod receiver;
pub mod relay;
pub mod released;
pub mod response_script;
mod responses;
pub mod thread_pause;
pub mod tls;
