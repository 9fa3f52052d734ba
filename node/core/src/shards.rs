//! Assigns shards to nodes.

pub mod plan;

pub(crate) mod balancer;
pub(crate) mod ownership;

mod load_rebalance;
mod slots;
mod spread;
