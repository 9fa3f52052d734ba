//! The destination types that send events as HTTP requests to a customer's own URL.

use pushrail_model::outcome::Cause;

use crate::rules::{Class, Effects, On, Rule};

pub mod cloudevents;
pub mod outline;
pub mod overrides;
pub mod webhook;

mod headers;
mod signatures;

/// The rule that lets a receiver unsubscribe: a 410 response disables the destination.
const GONE: &[Rule] = &[Rule {
    on: On::Status(410, 410),
    class: Class::Permanent(Cause::Missing),
    why: "the endpoint is permanently gone and wants no more events",
    effects: Effects::Disables,
}];
