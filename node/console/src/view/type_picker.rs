//! A form control that selects event types. It has a checkbox for all events, a checkbox for each known type, and a
//! text field for any other patterns. It works without JavaScript, and `type-picker.js` adds a search box.
//!
//! To use it, add [`field`] to a form and read the patterns with [`submitted`]. To preselect patterns, set the
//! form value with the field's name to a comma-separated list.

use std::collections::BTreeSet;

use pushrail_api::v1::EventType;
use tonic::Status;

use crate::params::{Params, invalid};
use crate::view::form::{Control, Field};
use crate::view::words;

/// The pattern that matches all events.
const ALL: &str = "**";
/// The maximum number of bytes shown of a type's description.
const DESCRIPTION_BYTES_MAX: usize = 160;

/// Returns the form field. `name` is the path of the patterns in the API request, such as `subscription.patterns`.
pub(crate) fn field(name: &str, known: Vec<EventType>) -> Field {
    Field::new(name, "Event types", Control::Types(TypePicker { known }))
        .required()
        .hint("Separate patterns with commas. `order.*` matches `order.paid` and every other order event.")
}

/// Returns the patterns that were ticked or typed in the field `name`, without duplicates.
pub(crate) fn chosen(values: &Params, name: &str) -> Vec<String> {
    // Each checkbox has its own name, because `Params` keeps only one value for each name.
    let prefix = format!("{name}:");
    let ticked = values.names().filter_map(|field| field.strip_prefix(&prefix));
    let mut seen = BTreeSet::new();
    ticked
        .chain(split(values.get(name)))
        .filter(|pattern| seen.insert(*pattern))
        .map(str::to_owned)
        .collect()
}

/// Returns the patterns to save. `present` are the patterns that are already saved.
///
/// Rejects "All events" together with other patterns, unless exactly these are already saved. New forms have that box
/// ticked, so a visitor who overlooks it would otherwise receive events that they did not ask for.
pub(crate) fn submitted(values: &Params, name: &str, present: &[String]) -> Result<Vec<String>, Status> {
    let patterns = chosen(values, name);
    if patterns.is_empty() {
        return Err(invalid(name, "select or enter at least one event type"));
    }
    let is_unchanged = patterns.len() == present.len() && patterns.iter().all(|one| present.contains(one));
    if values.has(&format!("{name}:{ALL}")) && patterns.len() > 1 && !is_unchanged {
        return Err(invalid(
            name,
            "\"All events\" is selected together with other types. Clear it to receive only those types, or \
             remove them to receive all events",
        ));
    }
    Ok(patterns)
}

fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|pattern| !pattern.is_empty())
}

/// The event types that a picker offers.
pub(crate) struct TypePicker {
    known: Vec<EventType>,
}

/// The state of a picker's controls.
pub(crate) struct Selection<'a> {
    pub(crate) is_all: bool,
    /// The checkboxes of the known types, with the ticked ones first.
    pub(crate) options: Vec<TypeOption<'a>>,
    /// The patterns that have no checkbox, separated by commas.
    pub(crate) others: String,
}

/// The checkbox of one event type.
pub(crate) struct TypeOption<'a> {
    pub(crate) name: &'a str,
    pub(crate) description: String,
    pub(crate) is_deprecated: bool,
    pub(crate) is_ticked: bool,
}

impl TypePicker {
    /// Converts a comma-separated list of patterns to the state of the checkboxes and the text field.
    pub(crate) fn selection(&self, list: &str) -> Selection<'_> {
        let mut rest: BTreeSet<&str> = split(list).collect();
        let is_all = rest.remove(ALL);
        let mut options = Vec::new();
        for known in &self.known {
            let first_line = known.description.lines().next().unwrap_or_default();
            options.push(TypeOption {
                name: &known.event_type,
                description: words::body(
                    first_line.as_bytes(),
                    first_line.floor_char_boundary(DESCRIPTION_BYTES_MAX),
                ),
                is_deprecated: known.deprecated,
                is_ticked: rest.remove(known.event_type.as_str()),
            });
        }
        options.sort_by_key(|option| (!option.is_ticked, option.is_deprecated));
        let others: Vec<&str> = split(list).filter(|pattern| rest.contains(pattern)).collect();
        Selection {
            is_all,
            options,
            others: others.join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_events_cannot_be_added_to_other_patterns() {
        let saved = ["order.paid".to_owned(), ALL.to_owned()];
        for form in ["p:**=on&p=order.paid", "p:**=on&p:order.paid=on"] {
            let values = Params::parse(form.as_bytes());

            assert!(submitted(&values, "p", &[]).is_err(), "{form}");
            assert_eq!(submitted(&values, "p", &saved).unwrap().len(), 2);
        }
        assert_eq!(
            submitted(&Params::parse(b"p:**=on&p=+"), "p", &[]).unwrap(),
            [ALL]
        );
    }

    #[test]
    fn patterns_without_a_checkbox_stay_in_the_line_of_text() {
        let known = ["invoice.sent", "order.paid"].map(|name| EventType {
            event_type: name.to_owned(),
            ..EventType::default()
        });
        let picker = TypePicker { known: known.into() };
        let values =
            Params::parse(b"patterns:order.paid=on&patterns=user.*,+old.type,,order.paid&other:x=on");

        let selection = picker.selection(&chosen(&values, "patterns").join(","));

        let boxes: Vec<_> = selection
            .options
            .iter()
            .map(|one| (one.name, one.is_ticked))
            .collect();
        assert_eq!(boxes, [("order.paid", true), ("invoice.sent", false)]);
        assert_eq!(selection.others, "user.*, old.type");
        assert!(!selection.is_all);
    }
}
