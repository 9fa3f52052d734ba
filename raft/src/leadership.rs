//! Decides when a leader hands over, and to which node.

pub(crate) mod candidates;
pub(crate) mod drain;
pub(crate) mod handover;
