//! Reads a table's columns from the response to `tables.get`.

use serde::Deserialize;

use crate::cells::number::NumericType;
use crate::cells::time::{TimeFormat, TimeType};
use crate::cells::{ColumnKind, ColumnType, ColumnTypes};
use crate::settings::columns::ColumnMapping;

#[derive(Default, Deserialize)]
struct TableResource {
    schema: TableSchema,
}

#[derive(Default, Deserialize)]
struct TableSchema {
    fields: Vec<TableFieldSchema>,
}

/// A `TableFieldSchema`. The API writes its numbers as strings.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TableFieldSchema {
    name: String,
    r#type: String,
    mode: Option<String>,
    max_length: Option<String>,
    precision: Option<String>,
    scale: Option<String>,
}

/// Returns the type of each configured column that the table has. Names are compared without case, as in BigQuery.
pub(super) fn parse_column_types(columns: &ColumnMapping, table: &[u8]) -> ColumnTypes {
    let table: TableResource = serde_json::from_slice(table).unwrap_or_default();
    let types = columns.keys().filter_map(|name| {
        let mut fields = table.schema.fields.iter();
        let column = fields.find(|field| field.name.eq_ignore_ascii_case(name))?;
        Some((name.clone(), column.column_type()))
    });
    types.collect()
}

impl TableFieldSchema {
    fn column_type(&self) -> ColumnType {
        let scalar = |is_required| ColumnType {
            declared: self.r#type.clone(),
            kind: self.kind(),
            is_required,
        };
        match self.mode.as_deref() {
            Some("REPEATED") => ColumnType {
                declared: format!("ARRAY<{}>", self.r#type),
                kind: ColumnKind::List(Box::new(scalar(true))),
                is_required: false,
            },
            mode => scalar(mode == Some("REQUIRED")),
        }
    }

    fn kind(&self) -> ColumnKind {
        let number = |text: &Option<String>| text.as_deref()?.parse::<i32>().ok();
        let decimal = |default: [i32; 2]| {
            let declared =
                number(&self.precision).map(|precision| [precision, number(&self.scale).unwrap_or(0)]);
            ColumnKind::Number(NumericType::decimal(&declared.unwrap_or(default)))
        };
        match self.r#type.as_str() {
            "STRING" => ColumnKind::Text(self.max_length.as_deref().and_then(|max| max.parse().ok())),
            "INTEGER" | "INT64" => ColumnKind::Number(NumericType::signed_integer(64)),
            "FLOAT" | "FLOAT64" => ColumnKind::Number(NumericType::Double),
            "NUMERIC" => decimal([38, 9]),
            "BIGNUMERIC" => decimal([76, 38]),
            "BOOLEAN" | "BOOL" => ColumnKind::Boolean,
            "TIMESTAMP" => ColumnKind::Time(TimeType::new(TimeFormat::Zoned, 6)),
            "DATETIME" => ColumnKind::Time(TimeType::new(TimeFormat::Plain, 6)),
            "DATE" => ColumnKind::Time(TimeType::new(TimeFormat::Date, 0)),
            "JSON" => ColumnKind::Json,
            "RECORD" | "STRUCT" => ColumnKind::Object,
            _ => ColumnKind::Other,
        }
    }
}
