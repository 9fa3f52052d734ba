//! Expands name templates for each event, such as the topic name `orders.{type}`.

use crate::adapter::Dispatch;
use crate::settings::form::{Form, Text};

/// The maximum length of a template, which is close to the limits that servers set for names.
const BYTES_MAX: usize = 250;

/// The format of a template field that may be empty.
pub(crate) const FORM: Form = Form::Text(Text {
    words: "a name of at most 250 bytes, in which `{type}` is replaced by the event's type and `{tenant}` by its \
         tenant",
    check,
});

/// The format of a template field that must not be empty.
pub(crate) const NAME: Form = Form::Text(Text {
    words: "a name of 1 to 250 bytes, in which `{type}` is replaced by the event's type and `{tenant}` by its tenant",
    check: |text| match text {
        "" => Err("must not be empty".to_owned()),
        text => check(text),
    },
});

fn check(text: &str) -> Result<(), String> {
    let bare = text.replace("{type}", "").replace("{tenant}", "");
    if bare.contains(['{', '}']) {
        return Err("may contain only the placeholders {type} and {tenant}, and no other braces".to_owned());
    }
    if text.len() > BYTES_MAX || text.chars().any(|letter| letter.is_control() || letter == ' ') {
        return Err(format!(
            "must have at most {BYTES_MAX} bytes, without spaces or control characters"
        ));
    }
    Ok(())
}

/// The format of a template for the name of a table or collection.
pub(crate) const TABLE: Text = Text {
    words: "a name of at most 200 bytes, in which `{tenant}` is replaced by the event's tenant and `{type}` by the \
         event's type, with `_` in place of the type's dots",
    check: |text| {
        (Form::NAME.check)(text)?;
        check(&text.replace(' ', "_"))
    },
};

/// Expands a table name for a batch. If the template uses `{type}`, all events in the batch have the same type.
pub(crate) fn table(template: &str, batch: &[Dispatch<'_>]) -> String {
    batch.first().map_or_else(
        || template.to_owned(),
        |dispatch| {
            template
                .replace("{type}", &dispatch.event_type.replace('.', "_"))
                .replace("{tenant}", dispatch.tenant)
        },
    )
}

/// Expands a template for one event.
pub(crate) fn fill(template: &str, dispatch: &Dispatch<'_>) -> String {
    template
        .replace("{type}", dispatch.event_type)
        .replace("{tenant}", dispatch.tenant)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::dispatch;

    #[test]
    fn a_name_has_the_events_type_and_tenant() {
        assert!(check("{tenant}.orders.{type}").is_ok());
        for wrong in ["{id}", "orders.{type", "two words", "a\n"] {
            assert!(check(wrong).is_err(), "{wrong}");
        }
        let event = dispatch("evt_1", b"");
        assert_eq!(fill("{tenant}/{type}", &event), "acme/order.paid");
        assert_eq!(table("shop.{type}", &[event]), "shop.order_paid");
    }
}
