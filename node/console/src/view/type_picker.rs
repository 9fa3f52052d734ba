//! A form control that selects event types. It has checkboxes for all events, for notices and for each known type,
//! and a text field for any other patterns. It works without JavaScript, and `type-picker.js` adds a search box.
//!
//! To use it, add [`build_field`] to a form and read the patterns with [`patterns_to_save`]. To preselect patterns, set
//! the form value with the field's name to a comma-separated list.

use std::collections::BTreeSet;

use pushrail_api::v1::EventType;
use pushrail_model::route::NOTICE_PREFIX;
use tonic::Status;

use crate::params::{Params, invalid_field_error};
use crate::view::display;
use crate::view::form::{Field, InputControl};

/// The pattern that matches all events.
const ALL: &str = "**";
/// The pattern that matches all notices, which `ALL` does not match.
const NOTICES: &str = "pushrail.**";
/// The maximum number of bytes shown of a type's description.
const DESCRIPTION_BYTES_MAX: usize = 160;

/// Returns the form field. `name` is the path of the patterns in the API request, such as `subscription.patterns`.
pub(crate) fn build_field(name: &str, known: Vec<EventType>) -> Field {
    Field::new(name, "Event types", InputControl::Types(TypePicker { known }))
        .required()
        .with_hint(
            "Separate patterns with commas. `order.*` matches `order.paid` and every other order event.",
        )
}

/// Returns the patterns that were ticked or typed in the field `name`, without duplicates.
pub(crate) fn selected_patterns(values: &Params, name: &str) -> Vec<String> {
    // Each checkbox has its own name, because `Params` keeps only one value for each name.
    let prefix = format!("{name}:");
    let ticked = values.names().filter_map(|field| field.strip_prefix(&prefix));
    let mut seen = BTreeSet::new();
    ticked
        .chain(split_patterns(values.get(name)))
        .filter(|pattern| seen.insert(*pattern))
        .map(str::to_owned)
        .collect()
}

/// Returns the patterns to save. `current` are the patterns that are already saved.
///
/// Rejects "All events" together with other patterns, unless exactly these are already saved. New forms have that box
/// ticked, so a visitor who overlooks it would otherwise receive events that they did not ask for.
pub(crate) fn patterns_to_save(
    values: &Params,
    name: &str,
    current: &[String],
) -> Result<Vec<String>, Status> {
    let patterns = selected_patterns(values, name);
    if patterns.is_empty() {
        return Err(invalid_field_error(
            name,
            "select or enter at least one event type",
        ));
    }
    let is_unchanged = patterns.len() == current.len() && patterns.iter().all(|item| current.contains(item));
    let event_patterns = patterns.iter().filter(|item| !item.starts_with(NOTICE_PREFIX));
    if values.has(&format!("{name}:{ALL}")) && event_patterns.count() > 1 && !is_unchanged {
        return Err(invalid_field_error(
            name,
            "\"All events\" is selected together with other types. Clear it to receive only those types, or \
             remove them to receive all events",
        ));
    }
    Ok(patterns)
}

fn split_patterns(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|pattern| !pattern.is_empty())
}

/// The event types that a picker offers.
pub(crate) struct TypePicker {
    known: Vec<EventType>,
}

/// The state of a picker's controls.
pub(crate) struct PickerSelection<'a> {
    pub(crate) is_all: bool,
    pub(crate) has_notices: bool,
    /// The checkboxes of the known types, with the ticked ones first.
    pub(crate) options: Vec<TypeOption<'a>>,
    /// The patterns that have no checkbox, separated by commas.
    pub(crate) others: String,
}

/// The checkbox of one event type.
pub(crate) struct TypeOption<'a> {
    pub(crate) name: &'a str,
    pub(crate) label: String,
    pub(crate) description: String,
    pub(crate) is_deprecated: bool,
    pub(crate) is_ticked: bool,
}

impl TypePicker {
    /// Converts a comma-separated list of patterns to the state of the checkboxes and the text field.
    pub(crate) fn selection(&self, list: &str) -> PickerSelection<'_> {
        let mut rest: BTreeSet<&str> = split_patterns(list).collect();
        let is_all = rest.remove(ALL);
        let has_notices = rest.remove(NOTICES);
        let mut options = Vec::new();
        for known in &self.known {
            let first_line = known.description.lines().next().unwrap_or_default();
            options.push(TypeOption {
                name: &known.event_type,
                label: display::event_type_label(&known.event_type),
                description: display::truncate(first_line, DESCRIPTION_BYTES_MAX),
                is_deprecated: known.deprecated,
                is_ticked: rest.remove(known.event_type.as_str()),
            });
        }
        options.sort_by_key(|option| (!option.is_ticked, option.is_deprecated));
        let others: Vec<&str> = split_patterns(list)
            .filter(|pattern| rest.contains(pattern))
            .collect();
        PickerSelection {
            is_all,
            has_notices,
            options,
            others: others.join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_all_events_with_other_patterns() {
        let saved = ["order.paid".to_owned(), ALL.to_owned()];
        for form in ["p:**=on&p=order.paid", "p:**=on&p:order.paid=on"] {
            let values = Params::parse(form.as_bytes());

            assert!(patterns_to_save(&values, "p", &[]).is_err(), "{form}");
            assert_eq!(patterns_to_save(&values, "p", &saved).unwrap().len(), 2);
        }
        assert_eq!(
            patterns_to_save(&Params::parse(b"p:**=on&p=+"), "p", &[]).unwrap(),
            [ALL]
        );
    }

    #[test]
    fn unlisted_patterns_stay_in_text_field() {
        let known = ["invoice.sent", "order.paid"].map(|name| EventType {
            event_type: name.to_owned(),
            ..EventType::default()
        });
        let picker = TypePicker { known: known.into() };
        let values =
            Params::parse(b"patterns:order.paid=on&patterns=user.*,+old.type,,order.paid&other:x=on");

        let selection = picker.selection(&selected_patterns(&values, "patterns").join(","));

        let boxes: Vec<_> = selection
            .options
            .iter()
            .map(|item| (item.name, item.is_ticked))
            .collect();
        assert_eq!(boxes, [("order.paid", true), ("invoice.sent", false)]);
        assert_eq!(selection.others, "user.*, old.type");
        assert!(!selection.is_all);
    }
}
