//! Opens the stores in a node's data directory, backs them up, restores them, and reads them while the node is stopped.

pub mod backup;
pub mod inspect;
pub mod restore;
pub(crate) mod stores;

pub use crate::local::SECRETS_DIR;
pub use crate::local::offline::{discard_partly_created_node, has_identity};
