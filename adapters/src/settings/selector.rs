//! Validates and looks up the event field paths used in settings, such as `payload.customer.id`.

use serde_json::Number;

use crate::adapter::OutgoingEvent;
use crate::settings::path::{find_child, json_text};
use crate::settings::value_type::TextFormat;

/// The maximum number of steps in a field path. Each step parses a part of the payload again, so the limit bounds the
/// cost of a lookup.
const STEPS_MAX: usize = 127;

/// The format of a setting that refers to an event's attribute or payload field.
pub(crate) const FORMAT: TextFormat = TextFormat {
    description: "`attribute.` followed by an attribute's name, or `payload.` followed by a field's path, such as \
         `payload.customer.id`",
    check: |text| match text.strip_prefix("attribute.").or(text.strip_prefix("payload.")) {
        Some(path) if !path.is_empty() => Ok(()),
        Some(_) | None => Err("must begin with `attribute.` or `payload.` and name a field".to_owned()),
    },
};

/// Returns the event's value at the path `selector`, or `None` if it is not a number or a non-empty string.
pub(crate) fn select_value(dispatch: &OutgoingEvent<'_>, selector: &str) -> Option<String> {
    let found = match (
        selector.strip_prefix("attribute."),
        selector.strip_prefix("payload."),
    ) {
        (Some(name), _) => dispatch.details.attributes.get(name).cloned(),
        (None, Some(path)) => find_payload_field(&dispatch.body, path).and_then(to_id_string),
        (None, None) => None,
    };
    found.filter(|id| !id.is_empty())
}

/// Follows a path whose steps are keys or array indexes, escaped as in a JSON pointer.
fn find_payload_field<'a>(payload: &'a [u8], path: &str) -> Option<&'a str> {
    let mut field = json_text(payload).ok()?;
    let mut steps = path.split(['.', '/']);
    for step in steps.by_ref().take(STEPS_MAX) {
        field = find_child(field, step.replace("~1", "/").replace("~0", "~"))?.get();
    }
    steps.next().is_none().then_some(field)
}

/// Converts a JSON string or number to text. An integer keeps all its digits. Any other number is parsed as a double
/// and printed in its shortest form. Returns `None` for other JSON values.
fn to_id_string(json: &str) -> Option<String> {
    if json.starts_with('"') {
        return serde_json::from_str(json).ok();
    }
    let double = json.parse().ok()?;
    if json.contains(['.', 'e', 'E']) || json == "-0" {
        Number::from_f64(double).map(|number| number.to_string())
    } else {
        Some(json.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::sample_event;

    #[test]
    fn selects_id_from_attribute_or_payload() {
        let event = sample_event("evt_1", br#"{"customer":{"id":4711,"name":"ann"},"total":1}"#);

        assert_eq!(
            select_value(&event, "payload.customer.id").as_deref(),
            Some("4711")
        );
        assert_eq!(
            select_value(&event, "payload.customer.name").as_deref(),
            Some("ann")
        );
        assert_eq!(select_value(&event, "payload.customer"), None);
        assert_eq!(select_value(&event, "attribute.user_id"), None);
        assert_eq!(
            select_value(&sample_event("evt_2", b"no json"), "payload.a"),
            None
        );
    }

    #[test]
    fn numeric_id_keeps_its_value() {
        let event = sample_event(
            "evt_1",
            br#"{"a/b":[18446744073709551617, 117.63331139400017, 12.10, true]}"#,
        );

        let ids = [0, 1, 2, 3].map(|index| select_value(&event, &format!("payload.a~1b.{index}")));

        let expected = [
            Some("18446744073709551617"),
            Some("117.63331139400017"),
            Some("12.1"),
            None,
        ];
        assert_eq!(ids.each_ref().map(Option::as_deref), expected);
    }
}
