//! The destination types that send events as HTTP requests to a customer's own URL.

use pushrail_model::outcome::Cause;

use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, RuleEffect};

pub mod cloudevents;
pub mod overrides;
pub mod request_template;
pub mod secret_url;
pub mod webhook;

pub(crate) mod chat;
mod headers;
mod signatures;

/// The rule that lets a receiver unsubscribe: a 410 response disables the destination.
const GONE: &[OutcomeRule] = &[OutcomeRule {
    condition: RuleCondition::Status(410, 410),
    class: OutcomeClass::Permanent(Cause::Missing),
    explanation: "the endpoint is permanently gone and wants no more events",
    effects: RuleEffect::DisableDestination,
}];
