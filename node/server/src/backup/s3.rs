//! Backups in Amazon S3 and compatible stores. Each backup is a *generation*: a folder with a complete copy of a backup
//! directory, or an incremental generation, which shares objects with others.
//!
//! Invariant: a backup writes only to its own, new folders, and writes the manifest last. An interrupted or concurrent
//! backup therefore damages no other generation, and a generation without a manifest is never restored.

pub(crate) mod address;
pub(crate) mod bucket;
pub(crate) mod download;
pub(crate) mod incremental;
pub(crate) mod prune;
pub(crate) mod upload;

mod catalog;
mod failure;
mod keys;
mod settings;
mod shared_object;
