//! Clients and destination servers that try to crash a node. The `hostile` fault and the cluster tests use them.

pub mod callers;
mod mongodb;
pub mod servers;
