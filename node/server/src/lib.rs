//! The commands of the `pushrail` binary that need a node's internals: `serve`, `sandbox`, backup and restore, and
//! checks of a node's configuration and directory. It also has `relay`, which shares the node's process log.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod commands;
pub mod sandbox;

mod backup;
mod relay;
mod version;
