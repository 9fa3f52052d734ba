//! Decides when a leader transfers its leadership, and to which node.

pub(crate) mod candidacy;
pub(crate) mod candidates;
pub(crate) mod handover;
