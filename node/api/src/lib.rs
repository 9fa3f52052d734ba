//! Rust types and services for the public API `pushrail.v1`. The crate also provides [`Client`], which tries another
//! node if one fails.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod access;
pub mod advice;
mod backfill;
pub mod backup;
pub mod client;
pub mod content;
pub mod convert;
pub mod duration;
pub mod event_lines;
pub mod failure;
pub mod http;
pub mod json;
pub mod member_health;
pub mod openapi;
pub mod origin;
pub mod private;
pub mod reasons;
pub mod shape;
mod wait_reason;

#[cfg(test)]
mod fuzz;

pub use client::{Client, ClientError, ClientOptions, Lost, Patience, TlsProblem, Trust, Try, random_id};
pub use failure::{Accepted, Violation};

/// The metadata key with the caller's name: visible ASCII, at most 256 bytes.
pub const ACTOR: &str = "pushrail-actor";
/// The binary metadata key for a caller's name in UTF-8. It takes precedence over `ACTOR`.
pub const ACTOR_BIN: &str = "pushrail-actor-bin";
/// The response header in which a node reports its id.
pub const NODE_HEADER: &str = "pushrail-node";

/// The messages and services of `pushrail.v1`.
pub mod v1 {
    #![allow(
        missing_docs,
        clippy::all,
        clippy::allow_attributes_without_reason,
        clippy::clone_on_ref_ptr,
        clippy::wildcard_enum_match_arm,
        reason = "generated code, which is documented in the .proto files"
    )]
    tonic::include_proto!("pushrail.v1");
}

/// The API's encoded descriptor set, which nodes serve through gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptor.bin"));
