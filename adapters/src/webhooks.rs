//! The family of destinations that take an event as an HTTP request at a URL of their own.

use pushrail_model::outcome::Cause;

use crate::rules::{Class, Effects, On, Rule};

pub mod cloudevents;
pub mod overrides;
pub mod webhook;

mod headers;
mod signatures;

/// A receiver that wants no more events says so.
const GONE: &[Rule] = &[Rule {
    on: On::Status(410, 410),
    class: Class::Permanent(Cause::Missing),
    why: "the receiver says that it is gone for good and wants no more events",
    effects: Effects::Disables,
}];
