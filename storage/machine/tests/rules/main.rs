//! Tests the state machine through its public interface, with text scenarios, property tests and golden files.

#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test may fail loudly, and reads its scenarios and golden files"
)]

mod alerts;
mod api_keys;
mod backfill;
mod bounds;
mod certificates;
mod deleted_events;
mod disabled;
mod event_types;
mod format;
mod golden;
mod hashed_records;
mod health;
mod issuer;
mod large_events;
mod lists;
mod members;
mod notices;
mod ordering;
mod outbound;
mod payloads;
mod portal;
mod properties;
mod queries;
mod recorded;
mod recovery;
mod refilter;
mod removals;
mod render;
mod replay_order;
mod replays;
mod retention;
mod retry_window;
mod routes;
mod samples;
mod scenarios;
mod script;
mod search;
mod stored_strings;
mod tenant_removals;
mod test_machine;
mod upkeep;
