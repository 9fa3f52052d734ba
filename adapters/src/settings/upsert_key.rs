//! The `upsert_key` setting, which makes a database destination keep one row for each key instead of one for each
//! event.

use crate::settings::InvalidField;
use crate::settings::columns::{ColumnMapping, EventPart};
use crate::settings::value_type::{TextFormat, ValueType};
use crate::spec::{FieldRequirement, FieldSpec};

/// The maximum number of columns in a key, which is MySQL's limit for an index.
const COLUMNS_MAX: usize = 16;
/// The field in which an upserted MongoDB document stores its event's id.
pub(crate) const DOCUMENT_EVENT_ID: &str = "event_id";

/// The `upsert_key` setting of a SQL table.
pub(crate) const FIELD: FieldSpec = FieldSpec {
    name: "upsert_key",
    form: ValueType::Text(TextFormat {
        description: "up to 16 names, separated by commas",
        check: |text| parse_column_names(text).map(drop),
    }),
    presence: FieldRequirement::Default(""),
    docs: "The columns that identify a row, such as an order's id. If this is set, the table keeps only the latest \
         event for each key. Each name must be in `columns`, and the table needs a unique index on exactly these \
         columns.",
    example: "order_id",
};

/// A destination's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UpsertKey {
    /// The key's columns, in the order of the setting.
    pub(crate) columns: Vec<String>,
    /// The column that stores the event's id, which decides whether an event replaces a row.
    pub(crate) id_column: String,
}

impl UpsertKey {
    /// Reads the setting, and checks it against the destination's columns. Returns `None` if the setting is empty.
    pub(crate) fn parse(text: &str, columns: &ColumnMapping) -> Result<Option<Self>, Vec<InvalidField>> {
        let invalid = |reason: String| vec![InvalidField::new("settings.upsert_key", reason)];
        let key = parse_column_names(text).map_err(invalid)?;
        if key.is_empty() {
            return Ok(None);
        }
        let usable = columns
            .iter()
            .filter(|(_, part)| !matches!(part, EventPart::Id | EventPart::Payload | EventPart::Attributes));
        let usable: Vec<&str> = usable.map(|(name, _)| name.as_str()).collect();
        if let Some(name) = key.iter().find(|name| !usable.contains(&name.as_str())) {
            let reason = match (columns.contains_key(name), usable.is_empty()) {
                (true, _) => {
                    "stores the event's id, payload or attributes, so it cannot be in a key".to_owned()
                }
                (false, true) => "is not mapped to a part of the event".to_owned(),
                (false, false) => format!(
                    "is not mapped to a part of the event; valid names: {}",
                    usable.join(", ")
                ),
            };
            return Err(invalid(format!("`{name}` {reason}")));
        }
        let Some((id_column, _)) = columns.iter().find(|(_, part)| **part == EventPart::Id) else {
            let reason = "must map a column to the event's `id`, because `upsert_key` is set";
            return Err(vec![InvalidField::new("settings.columns", reason)]);
        };
        Ok(Some(Self {
            columns: key,
            id_column: id_column.clone(),
        }))
    }

    /// Reads the setting of a MongoDB destination, whose `fields` setting is given. Also returns the fields that
    /// the key may name.
    pub(crate) fn parse_for_documents(
        text: &str,
        fields: &ColumnMapping,
    ) -> Result<Option<(Self, ColumnMapping)>, Vec<InvalidField>> {
        let mut columns = fields.clone();
        let built_in = [
            (DOCUMENT_EVENT_ID, EventPart::Id),
            ("type", EventPart::Type),
            ("tenant", EventPart::Tenant),
            ("ordering_key", EventPart::OrderingKey),
        ];
        columns.extend(built_in.map(|(name, part)| (name.to_owned(), part)));
        let key = Self::parse(text, &columns)?;
        if key.is_some() && fields.contains_key(DOCUMENT_EVENT_ID) {
            let reason = "stores the event's id, because `upsert_key` is set; choose another name";
            let field = format!("settings.fields.{DOCUMENT_EVENT_ID}");
            return Err(vec![InvalidField::new(field, reason)]);
        }
        Ok(key.map(|key| (key, columns)))
    }

    /// Returns whether a column is part of the key.
    pub(crate) fn has_column(&self, column: &str) -> bool {
        self.columns.iter().any(|name| name == column)
    }
}

fn parse_column_names(text: &str) -> Result<Vec<String>, String> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let count = text.split(',').count();
    if count > COLUMNS_MAX {
        return Err(format!("must have at most {COLUMNS_MAX} names, not {count}"));
    }
    let mut names = Vec::new();
    for name in text.split(',').map(|name| name.trim().to_owned()) {
        (ValueType::NAME.check)(&name).map_err(|reason| format!("each entry {reason}"))?;
        if names.contains(&name) {
            return Err(format!("lists `{name}` twice"));
        }
        names.push(name);
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;
    use serde_json::json;

    use super::*;
    use crate::settings::columns;

    fn column_mapping(members: &serde_json::Value) -> ColumnMapping {
        columns::parse_columns_setting(members.as_object().unwrap()).unwrap()
    }

    #[test]
    fn key_lists_mapped_columns() {
        let columns = column_mapping(&json!({"last": "id", "shop": "tenant", "order": "payload.id"}));

        let key = UpsertKey::parse("shop, order", &columns).unwrap().unwrap();

        assert_eq!(key.columns, ["shop", "order"]);
        assert_eq!(key.id_column, "last");
        assert_eq!(UpsertKey::parse("", &columns), Ok(None));
    }

    #[test]
    fn rejects_invalid_key_with_reason() {
        let columns = column_mapping(&json!({"last": "id", "body": "payload", "order": "payload.id"}));

        for (text, expected) in [
            (
                "oder",
                "`oder` is not mapped to a part of the event; valid names: order",
            ),
            ("last", "`last` stores the event's id"),
            ("body", "cannot be in a key"),
            ("order,order", "lists `order` twice"),
            ("order,", "each entry must be a name"),
            ("a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q", "at most 16 names, not 17"),
        ] {
            let invalid = UpsertKey::parse(text, &columns).unwrap_err();

            assert_eq!(invalid[0].field, "settings.upsert_key");
            assert!(invalid[0].reason.contains(expected), "{invalid:?}");
        }
    }

    #[test]
    fn key_requires_event_id_column() {
        let invalid =
            UpsertKey::parse("order", &column_mapping(&json!({"order": "payload.id"}))).unwrap_err();

        assert_eq!(invalid[0].field, "settings.columns");
    }

    #[test]
    fn only_upserts_reserve_event_id_field() {
        let fields = column_mapping(&json!({"event_id": "payload.id"}));

        let invalid = UpsertKey::parse_for_documents("tenant", &fields).unwrap_err();

        assert_eq!(invalid[0].field, "settings.fields.event_id");
        assert_eq!(UpsertKey::parse_for_documents("", &fields), Ok(None));
    }

    #[test]
    fn parses_any_key_within_limits() {
        Fuzzer::new(["order_id", "tenant, order id"]).run_text(|text| {
            assert!(parse_column_names(text).unwrap_or_default().len() <= COLUMNS_MAX);
        });
    }
}
