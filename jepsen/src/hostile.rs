//! Callers and destination servers that try to stop a node. The fault `hostile` and the cluster tests use them.

pub mod callers;
mod mongodb;
pub mod servers;
