//! A node's data directory: its identity, free space, backups, and access while the node is stopped.

pub mod backup;
pub mod disk;
pub mod inspect;
pub(crate) mod local;
pub mod restore;
pub(crate) mod stores;
