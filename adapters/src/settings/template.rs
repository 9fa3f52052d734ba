//! Expands name templates for each event, such as the topic name `orders.{type}`.

use crate::adapter::OutgoingEvent;
use crate::settings::value_type::{TextFormat, ValueType};

/// The maximum length of a template, which is close to the limits that servers set for names.
const BYTES_MAX: usize = 250;

/// The format of a template field that may be empty.
pub(crate) const FORM: ValueType = ValueType::Text(TextFormat {
    description: "a name of at most 250 bytes, in which `{type}` is replaced by the event's type and `{tenant}` by its \
         tenant",
    check: validate,
});

/// The format of a template field that must not be empty.
pub(crate) const NAME: ValueType = ValueType::Text(TextFormat {
    description: "a name of 1 to 250 bytes, in which `{type}` is replaced by the event's type and `{tenant}` by its tenant",
    check: |text| match text {
        "" => Err("must not be empty".to_owned()),
        text => validate(text),
    },
});

fn validate(text: &str) -> Result<(), String> {
    let bare = text.replace("{type}", "").replace("{tenant}", "");
    if bare.contains(['{', '}']) {
        return Err("may contain only the placeholders {type} and {tenant}, and no other braces".to_owned());
    }
    if text.len() > BYTES_MAX
        || text
            .chars()
            .any(|character| character.is_control() || character == ' ')
    {
        return Err(format!(
            "must have at most {BYTES_MAX} bytes, without spaces or control characters"
        ));
    }
    Ok(())
}

/// The format of a template for the name of a table or collection.
pub(crate) const TABLE: TextFormat = TextFormat {
    description: "a name of at most 200 bytes, in which `{tenant}` is replaced by the event's tenant and `{type}` by the \
         event's type, with `_` in place of the type's dots",
    check: |text| {
        (ValueType::NAME.check)(text)?;
        validate(&text.replace(' ', "_"))
    },
};

/// Expands a table name for a batch. If the template uses `{type}`, all events in the batch have the same type.
pub(crate) fn expand_table_name(template: &str, batch: &[OutgoingEvent<'_>]) -> String {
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
pub(crate) fn expand(template: &str, dispatch: &OutgoingEvent<'_>) -> String {
    template
        .replace("{type}", dispatch.event_type)
        .replace("{tenant}", dispatch.tenant)
}

/// Returns a tenant's id as it appears in an object's name. A leading `.` or `_` is percent-encoded, because query
/// engines skip such folders. So is a trailing `.`, which Azure does not support. An id cannot contain `%`, so no two
/// tenants get the same name.
pub(crate) fn escape_tenant_for_path(tenant: &str) -> String {
    let mut path = String::new();
    for (index, character) in tenant.char_indices() {
        match character {
            '.' if index == 0 || index + 1 == tenant.len() => path.push_str("%2E"),
            '_' if index == 0 => path.push_str("%5F"),
            character => path.push(character),
        }
    }
    path
}

/// Returns the folder that contains all of a tenant's objects and no other tenant's, with its final `/`. Returns `None`
/// unless the template for object names has such a folder.
pub(crate) fn tenant_folder(template: &str, tenant: &str) -> Option<String> {
    let (before, after) = template.split_once("{tenant}")?;
    let folder = format!(
        "{before}{}{}/",
        escape_tenant_for_path(tenant),
        after.split_once('/')?.0
    );
    // The setup steps pass templates that are not validated, so reject a policy's wildcards as well as placeholders.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./=%".contains(&byte);
    folder.bytes().all(is_plain).then_some(folder)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::sample_event;

    #[test]
    fn expands_event_type_and_tenant() {
        assert!(validate("{tenant}.orders.{type}").is_ok());
        for invalid in ["{id}", "orders.{type", "two words", "a\n"] {
            assert!(validate(invalid).is_err(), "{invalid}");
        }
        let event = sample_event("evt_1", b"");
        assert_eq!(expand("{tenant}/{type}", &event), "acme/order.paid");
        assert_eq!(expand_table_name("shop.{type}", &[event]), "shop.order_paid");
    }

    #[test]
    fn tenant_folder_is_visible_and_exclusive() {
        for (template, tenant, folder) in [
            ("{tenant}/{digest}", "Acme_1.eu", Some("Acme_1.eu/")),
            ("in/t={tenant}-x/{date}/{digest}", "acme", Some("in/t=acme-x/")),
            ("{tenant}/{digest}", "...", Some("%2E.%2E/")),
            ("{tenant}/{digest}", "_a_", Some("%5Fa_/")),
            ("{tenant}-{digest}", "acme", None),
            ("{tenant}{type}/{digest}", "acme", None),
            ("{date}/{tenant}/{digest}", "acme", None),
            ("*/{tenant}/{digest}", "acme", None),
            ("events/{digest}", "acme", None),
        ] {
            assert_eq!(tenant_folder(template, tenant).as_deref(), folder, "{template}");
        }
    }
}
