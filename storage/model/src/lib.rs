//! Pushrail's domain types and rules. This crate uses no disk, network or clock.
//!
//! All timestamps are in *cluster time*: the clock of the replicated state, which the leader sets and which never goes
//! back.

#![deny(clippy::float_arithmetic)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod alert;
pub mod api_key;
pub mod attempt;
pub mod change;
pub mod dead_letter;
pub mod delivery;
pub mod destination;
pub mod email;
pub mod event;
pub mod event_types;
pub mod format;
pub mod health;
pub mod hint;
pub mod ids;
pub mod issuer;
pub mod job;
pub mod json;
pub mod limits;
pub mod member;
pub mod outcome;
pub mod payload;
pub mod portal;
pub mod quota;
pub mod replay;
pub mod response;
pub mod retention;
pub mod retry;
pub mod route;
pub mod search;
pub mod shard;
pub mod shell_syntax;
pub mod tenant;
pub mod text;
pub mod time;
pub mod token;
pub mod trace;
pub mod units;
pub mod verdict;

mod base32;
