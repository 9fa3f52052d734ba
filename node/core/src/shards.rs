//! Assigns shards to nodes.

pub mod plan;

pub(crate) mod balancer;
pub(crate) mod ownership;

mod relief;
mod slots;
mod spread;
