//! The Raft log on disk: its format, group commit and integrity checks.

pub(crate) mod check;
pub(crate) mod divergence;
pub(crate) mod flush;
pub(crate) mod origin;
pub(crate) mod read;
pub(crate) mod record;
pub(crate) mod seal;
pub(crate) mod store;
pub(crate) mod watermark;
