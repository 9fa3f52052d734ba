//! Validates and looks up the event field paths used in settings, such as `payload.customer.id`.

use pushrail_model::json;
use serde_json::Value;

use crate::adapter::Dispatch;
use crate::settings::form::Text;

/// Where something stands in an event.
pub(crate) const PLACE: Text = Text {
    words: "`attribute.` and an attribute's name, or `payload.` and the path of a field, such as `payload.customer.id`",
    check: |text| match text.strip_prefix("attribute.").or(text.strip_prefix("payload.")) {
        Some(path) if !path.is_empty() => Ok(()),
        Some(_) | None => Err("must begin with `attribute.` or `payload.` and name a field".to_owned()),
    },
};

/// What stands at a place of the event; `None`: nothing that could be an id.
pub(crate) fn found(dispatch: &Dispatch<'_>, place: &str) -> Option<String> {
    let found = match (place.strip_prefix("attribute."), place.strip_prefix("payload.")) {
        (Some(name), _) => dispatch.details.attributes.get(name).cloned(),
        (None, Some(path)) => {
            let payload = json::parse_payload(&dispatch.body).ok()?;
            match payload.pointer(&format!("/{}", path.replace('.', "/")))? {
                Value::String(text) => Some(text.clone()),
                Value::Number(number) => Some(number.to_string()),
                Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
            }
        }
        (None, None) => None,
    };
    found.filter(|id| !id.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::dispatch;

    #[test]
    fn an_id_stands_in_an_attribute_or_in_the_payload() {
        let event = dispatch("evt_1", br#"{"customer":{"id":4711,"name":"ann"},"total":1}"#);

        assert_eq!(found(&event, "payload.customer.id").as_deref(), Some("4711"));
        assert_eq!(found(&event, "payload.customer.name").as_deref(), Some("ann"));
        assert_eq!(found(&event, "payload.customer"), None);
        assert_eq!(found(&event, "attribute.user_id"), None);
        assert_eq!(found(&dispatch("evt_2", b"no json"), "payload.a"), None);
    }
}
