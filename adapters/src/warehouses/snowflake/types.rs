//! Reads a table's column types from the result of `DESCRIBE TABLE`.

use serde_json::Value;

use crate::cells::number::NumericType;
use crate::cells::time::{TimeFormat, TimeType};
use crate::cells::{ColumnKind, ColumnType, ColumnTypes, split_type_name_and_arguments};
use crate::quote::snowflake_stored_name as stored_name;
use crate::settings::columns::ColumnMapping;

/// Returns the types of the columns that store fields of the payload. Each row of the result starts with a column's
/// `name`, `type`, `kind` and `null?`.
pub(super) fn parse_column_types(columns: &ColumnMapping, response: &[u8]) -> Option<ColumnTypes> {
    let response = pushrail_model::json::parse(response).ok()?;
    let rows = response.get("data")?.as_array()?;
    let fields = columns.iter().filter(|(_, part)| part.path().is_some());
    let types = fields.filter_map(|(column, _)| {
        let name = stored_name(column);
        let row = rows.iter().find(|row| cell_text(row, 0) == name)?;
        let column_type = ColumnType {
            declared: cell_text(row, 1).to_owned(),
            kind: parse_column_kind(cell_text(row, 1)),
            is_required: cell_text(row, 3) == "N",
        };
        Some((column.clone(), column_type))
    });
    Some(types.collect())
}

/// Returns whether a column needs `PARSE_JSON`, because it does not accept a string.
pub(super) fn is_variant(column_type: &ColumnType) -> bool {
    matches!(
        column_type.kind,
        ColumnKind::Json | ColumnKind::Object | ColumnKind::Array
    )
}

fn cell_text(row: &Value, index: usize) -> &str {
    row.get(index).and_then(Value::as_str).unwrap_or_default()
}

fn parse_column_kind(declared: &str) -> ColumnKind {
    let (type_name, arguments) = split_type_name_and_arguments(declared);
    let first = arguments.first().copied();
    match type_name.split(' ').next().unwrap_or_default() {
        "varchar" => ColumnKind::Text(first.and_then(|max| usize::try_from(max).ok())),
        "number" => ColumnKind::Number(NumericType::decimal(&arguments)),
        "float" => ColumnKind::Number(NumericType::Double),
        "boolean" => ColumnKind::Boolean,
        "timestamp_tz" | "timestamp_ltz" => {
            ColumnKind::Time(TimeType::new(TimeFormat::Zoned, first.unwrap_or(9)))
        }
        "timestamp_ntz" => ColumnKind::Time(TimeType::new(TimeFormat::Plain, first.unwrap_or(9))),
        "date" => ColumnKind::Time(TimeType::new(TimeFormat::Date, 0)),
        "variant" => ColumnKind::Json,
        "object" => ColumnKind::Object,
        "array" => ColumnKind::Array,
        _ => ColumnKind::Other,
    }
}
