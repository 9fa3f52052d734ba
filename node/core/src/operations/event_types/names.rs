//! Chooses between a webhook's key and the event type that its schema fixes as a constant.
//!
//! Invariant: the names depend only on the document and the `NameSource`, so a repeated import keeps them.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::event::EventType;
use pushrail_model::limits::EVENT_TYPE_BYTES_MAX;
use serde_json::Value;

use crate::operations::event_types::references::RefResolver;
use crate::operations::event_types::schema_parts::{self, Alternatives};

/// The fields in which payloads name their event type, in the order in which they are preferred.
const TYPE_FIELDS: [&str; 7] = [
    "event_type",
    "eventType",
    "event_name",
    "eventName",
    "type",
    "event",
    "topic",
];

/// Where the name of a webhook comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NameSource {
    Key,
    Schema,
}

/// The names that one webhook could have.
pub(super) struct NameCandidates<'a> {
    /// The name that its key or its operation's id gives it.
    pub(super) default: &'a str,
    pub(super) constants: Vec<&'a str>,
}

/// How a webhook's name relates to a constant that differs from its key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NameNote {
    /// The webhook could be named after this constant.
    Available(String),
    /// The webhook cannot be named after this constant, although the caller requested that.
    Unusable(String),
    /// The webhook is named after its constant instead of this key.
    Replaces(String),
}

impl NameNote {
    /// Returns the warning for the import's result, if there is a reason for one.
    pub(super) fn to_warning(&self, is_registered: impl Fn(&EventType) -> bool) -> Option<String> {
        match self {
            Self::Available(constant) => Some(format!(
                "its schema names the type `{constant}`; to use that name, import with `names_from_schema`"
            )),
            Self::Unusable(constant) => Some(format!(
                "the name `{constant}` in its schema is not used, because another webhook has it too or it is not a \
                 valid event type"
            )),
            Self::Replaces(key) => is_registered(&key.parse().ok()?)
                .then(|| format!("`{key}` is still registered; delete it if you do not publish that type")),
        }
    }
}

/// Returns the constants that a payload's schema has in the fields that can name an event type.
pub(super) fn find_constants<'a>(
    references: &mut RefResolver<'a>,
    schema: &'a Value,
) -> Result<Vec<&'a str>, String> {
    let parts = schema_parts::collect(references, vec![schema], Alternatives::Ignore)?;
    let mut constants = Vec::new();
    for field in TYPE_FIELDS {
        let schemas = parts
            .iter()
            .copied()
            .filter_map(|part| part["properties"].get(field));
        let field_parts = schema_parts::collect(references, schemas.collect(), Alternatives::Ignore)?;
        let constant = schema_parts::find_constant(&field_parts).and_then(Value::as_str);
        constants.extend(constant.filter(|constant| constant.len() <= EVENT_TYPE_BYTES_MAX));
    }
    Ok(constants)
}

/// Returns each webhook's name. A constant that several webhooks share, such as `event`, names none of them.
pub(super) fn choose<'a>(
    webhooks: &[NameCandidates<'a>],
    source: NameSource,
) -> Vec<(&'a str, Option<NameNote>)> {
    let mut uses = BTreeMap::<&str, usize>::new();
    for webhook in webhooks {
        let names: BTreeSet<&str> = webhook
            .constants
            .iter()
            .copied()
            .chain([webhook.default])
            .collect();
        for name in names {
            *uses.entry(name).or_default() += 1;
        }
    }
    let is_usable = |name: &&str| uses.get(name) == Some(&1) && name.parse::<EventType>().is_ok();
    let chosen = webhooks.iter().map(|webhook| {
        let (default, constants) = (webhook.default, &webhook.constants);
        match (constants.iter().copied().find(is_usable), source) {
            _ if constants.contains(&default) => (default, None),
            (Some(constant), NameSource::Schema) => (constant, Some(NameNote::Replaces(default.to_owned()))),
            (Some(constant), NameSource::Key) => (default, Some(NameNote::Available(constant.to_owned()))),
            (None, NameSource::Schema) => (
                default,
                constants.first().map(|&name| NameNote::Unusable(name.to_owned())),
            ),
            (None, NameSource::Key) => (default, None),
        }
    });
    chosen.collect()
}
