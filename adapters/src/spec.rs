//! Describes a destination type as data. Its validation, documentation and rule table are derived from this
//! description.

use std::time::Duration;

use pushrail_model::limits;

use crate::rules::{self, OutcomeRule};
use crate::settings::value_type::ValueType;

/// The description of a destination type.
#[derive(Debug)]
pub struct AdapterSpec {
    /// The type's name in the API, such as `webhook`.
    pub kind: &'static str,
    /// The family that the type belongs to.
    pub family: DestinationFamily,
    /// A one-sentence description.
    pub summary: &'static str,
    /// The fields of the settings.
    pub settings: &'static [FieldSpec],
    /// The settings that affect neither where a secret is sent nor how it is protected. Changing any other setting may
    /// expose the destination's secrets, and is checked as a possible [redirect](crate::secret_exposure).
    pub neutral_settings: &'static [&'static str],
    /// The fields of the credential, which is stored separately and never shown.
    pub credential: &'static [FieldSpec],
    /// The default batch limits.
    pub batch: BatchLimits,
    /// The rate limit that the provider applies to all of its accounts, in events per second. Zero means that no such
    /// limit is known.
    pub rate: u32,
    /// A description of how a receiver detects duplicate events.
    pub deduplication: &'static str,
    /// The type's own rules, including those that it shares with other types of the same provider. They are tried
    /// before the base rules. Rules for error codes must be listed before rules for statuses. Use
    /// [`AdapterSpec::rules`] instead of reading this field.
    pub own_rules: &'static [&'static [OutcomeRule]],
}

impl AdapterSpec {
    /// Returns all rules of this type in the order in which they are tried, for both classification and display. A base
    /// rule is omitted if one of the type's own rules has the same condition, because it could never match.
    pub fn rules(&self) -> impl Iterator<Item = &'static OutcomeRule> + use<> {
        let own = self.own_rules;
        let replaced = move |rule: &OutcomeRule| {
            own.iter()
                .copied()
                .flatten()
                .any(|own_rule| own_rule.condition == rule.condition)
        };
        own.iter()
            .copied()
            .flatten()
            .chain(rules::BASE.iter().filter(move |rule| !replaced(rule)))
    }
}

/// A group of related destination types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DestinationFamily {
    /// HTTP requests to a customer's own URL.
    Webhooks,
    /// Data warehouses.
    Warehouses,
    /// Queues and streams.
    Queues,
    /// Object stores.
    Storage,
    /// Databases.
    Databases,
    /// Product analytics.
    Analytics,
}

impl DestinationFamily {
    /// Returns the family's name in the API and the documentation.
    pub fn name(self) -> &'static str {
        match self {
            Self::Webhooks => "webhooks",
            Self::Warehouses => "warehouses",
            Self::Queues => "queues",
            Self::Storage => "storage",
            Self::Databases => "databases",
            Self::Analytics => "analytics",
        }
    }
}

/// One field of the settings or of the credential.
#[derive(Debug)]
pub struct FieldSpec {
    /// The field's name in the JSON object.
    pub name: &'static str,
    /// The field's type and limits.
    pub form: ValueType,
    /// Whether the field is required.
    pub presence: FieldRequirement,
    /// The field's description for users.
    pub docs: &'static str,
    /// An example of a valid value.
    pub example: &'static str,
}

/// The fields of a destination type that depend on the cluster's issuer.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeylessAuthFields {
    /// The settings that only keyless access uses.
    pub settings: &'static [&'static str],
    /// The optional credential fields that are required without keyless access.
    pub stored_key: &'static [&'static str],
}

/// Whether a field is required, generated or optional.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldRequirement {
    /// The caller must set the field.
    Required,
    /// If the caller omits the field, Pushrail generates it when the destination is created.
    Generated,
    /// The field is optional and has this default. An empty string means that there is no default.
    Default(&'static str),
}

/// The limits for the events in one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimits {
    /// The maximum number of events.
    pub events_max: usize,
    /// The maximum total size of the payloads. A single event may exceed it.
    pub bytes_max: usize,
    /// How long events that are due wait for the batch to fill.
    pub wait: Duration,
    /// Whether all events in a batch must have the same event type, because the name of their table or object includes
    /// the event type.
    pub by_type: bool,
    /// Whether the destination stores a batch's events in order, and stores no event after the first one that fails.
    /// Only then may consecutive events with the same ordering key share a batch.
    pub keeps_order: bool,
}

impl BatchLimits {
    /// The limits for sending one event per request.
    pub const SINGLE: Self = Self {
        events_max: 1,
        bytes_max: limits::PAYLOAD_BYTES_HARD_MAX,
        wait: Duration::ZERO,
        by_type: false,
        keeps_order: false,
    };
}
