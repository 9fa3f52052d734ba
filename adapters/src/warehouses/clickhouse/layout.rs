//! Encodes events as `JSONEachRow` lines for the column types of a table. No single encoding fits every type: a time
//! without a zone is read in the column's zone, and a `JSON` or `Map` column rejects a string. The functions are pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::types;
use crate::adapter::OutgoingEvent;
use crate::cells::{self, ColumnTypes};
use crate::net::SendError;
use crate::settings::columns::{self, ColumnMapping, EventPart};
use crate::settings::path::without_bom;
use crate::warehouses::join_json;

/// How the values of each configured column are written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RowLayout {
    /// A column without an entry gets [`ColumnEncoding::Text`].
    encodings: BTreeMap<String, ColumnEncoding>,
    /// The types of the columns that store fields of the payload.
    fields: ColumnTypes,
    /// Whether the server reported the type of every column.
    pub(super) is_described: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ColumnEncoding {
    /// A string. A time is in UTC and has no zone.
    Text,
    /// Unix time in whole seconds.
    Seconds,
    /// Unix time with a fraction.
    Micros,
    /// The date in UTC.
    Date,
    /// A time in UTC that ends with `Z`. Every time column reads it correctly, but only with the setting
    /// `date_time_input_format=best_effort`.
    Zoned,
    /// A JSON object or array.
    Nested,
    /// Like `Nested`, but the insert also passes ClickHouse settings that stop a `JSON` or `Dynamic` column from
    /// converting strings to dates.
    Json,
}

/// A line of the response to `DESCRIBE TABLE`.
#[derive(Deserialize)]
struct ColumnDescription {
    name: String,
    r#type: String,
    #[serde(default)]
    default_type: String,
}

impl RowLayout {
    /// Parses the response to `DESCRIBE TABLE`. A column that it does not list gets an encoding that is safe for any
    /// type.
    pub(super) fn from_describe_table_response(columns: &ColumnMapping, description: &[u8]) -> Self {
        let lines = description.split(|byte| *byte == b'\n');
        let described = lines.filter_map(|line| serde_json::from_slice::<ColumnDescription>(line).ok());
        let types: BTreeMap<String, ColumnDescription> = described
            .filter(|column| columns.contains_key(&column.name))
            .map(|column| (column.name.clone(), column))
            .collect();
        let encodings = columns.iter().map(|(column, part)| {
            let column_type = types.get(column).map(|column| column.r#type.as_str());
            (column.clone(), ColumnEncoding::for_column(part, column_type))
        });
        let fields = columns.iter().filter(|(_, part)| part.path().is_some());
        let fields = fields.filter_map(|(column, _)| {
            let described = types.get(column)?;
            let mut column_type = types::parse_column_type(&described.r#type);
            // A `DEFAULT` clause says what the table's owner wants in place of a missing value.
            column_type.is_required &= described.default_type != "DEFAULT";
            Some((column.clone(), column_type))
        });
        Self {
            encodings: encodings.collect(),
            fields: fields.collect(),
            is_described: types.len() == columns.len(),
        }
    }

    /// Returns the column encodings to try after an insert failed with this error code, or `None` if no change can
    /// help.
    ///
    /// Invariant: a column never returns to an encoding that it had earlier, so repeated calls eventually return
    /// `None`.
    pub(super) fn fallback_after_error(&self, code: &str, columns: &ColumnMapping) -> Option<Self> {
        let mut next = self.clone();
        for (column, encoding) in &mut next.encodings {
            let may_be_object = matches!(
                columns.get(column),
                Some(EventPart::Payload | EventPart::Attributes)
            );
            *encoding = match (code, *encoding) {
                // These codes mean that the server does not know a setting, or that the user may not change it. Fall
                // back to an encoding that needs no setting.
                ("115" | "164" | "452", ColumnEncoding::Json) => ColumnEncoding::Nested,
                ("115" | "164" | "452", ColumnEncoding::Zoned)
                    if !self.uses_encoding(ColumnEncoding::Json) =>
                {
                    ColumnEncoding::Text
                }
                // `Map` and `JSON` columns reject a string with these codes.
                ("27" | "117", ColumnEncoding::Text) if may_be_object && !self.is_described => {
                    ColumnEncoding::Json
                }
                (_, same) => same,
            };
        }
        (next != *self).then_some(next)
    }

    /// Returns the ClickHouse settings that an insert with these encodings needs. Most inserts need no settings, so
    /// they also work on old servers and for users who may not change settings.
    pub(super) fn insert_settings(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let settings = [
            (ColumnEncoding::Zoned, ("date_time_input_format", "best_effort")),
            (ColumnEncoding::Json, ("input_format_try_infer_dates", "0")),
            (ColumnEncoding::Json, ("input_format_try_infer_datetimes", "0")),
        ];
        let settings = settings.into_iter();
        settings.filter_map(|(encoding, setting)| self.uses_encoding(encoding).then_some(setting))
    }

    /// Encodes one event.
    pub(super) fn encode_row(
        &self,
        columns: &ColumnMapping,
        dispatch: &OutgoingEvent<'_>,
    ) -> Result<String, SendError> {
        let mut members = Vec::new();
        for ((column, part), field) in
            columns
                .iter()
                .zip(cells::convert_payload_fields(columns, &self.fields, dispatch)?)
        {
            if let Some(cell) = field {
                members.push(format!("{}:{}", Value::from(column.as_str()), cell.into_json()));
                continue;
            }
            let encoding = self
                .encodings
                .get(column)
                .copied()
                .unwrap_or(ColumnEncoding::Text);
            let text = columns::event_part_text(part, dispatch, encoding.time_format())
                .map_err(cells::unsendable_error)?;
            let value = match (text, encoding) {
                (Some(number), ColumnEncoding::Seconds) => number,
                (Some(json), ColumnEncoding::Nested | ColumnEncoding::Json)
                    if is_object_or_array(without_bom(&json)) =>
                {
                    without_bom(&json).to_owned()
                }
                (text, _) => Value::from(text).to_string(),
            };
            members.push(format!("{}:{value}", Value::from(column.as_str())));
        }
        Ok(join_json("{", members, "}\n"))
    }

    fn uses_encoding(&self, encoding: ColumnEncoding) -> bool {
        self.encodings.values().any(|used| *used == encoding)
    }
}

impl ColumnEncoding {
    fn for_column(part: &EventPart, column_type: Option<&str>) -> Self {
        let is_time = matches!(part, EventPart::Time | EventPart::Accepted);
        let Some(column_type) = column_type else {
            return if is_time { Self::Zoned } else { Self::Text };
        };
        match (is_time, base_type(column_type)) {
            (true, "DateTime") => Self::Seconds,
            (true, "DateTime64") if !column_type.contains("'UTC'") => Self::Micros,
            (true, "Date" | "Date32") => Self::Date,
            (false, "JSON") => Self::Json,
            _ if part.path().is_some()
                && ["Dynamic", "JSON"].iter().any(|name| column_type.contains(name)) =>
            {
                Self::Json
            }
            (false, "Map" | "Tuple" | "Array" | "Nested" | "Object") => Self::Nested,
            _ => Self::Text,
        }
    }

    fn time_format(self) -> fn(Timestamp) -> String {
        match self {
            Self::Seconds => |at| at.as_second().to_string(),
            // Pad the seconds to ten digits, because ClickHouse's `best_effort` parser would read a shorter number as a
            // date.
            Self::Micros => |at| format!("{:010}.{:06}", at.as_second(), at.subsec_microsecond()),
            Self::Date => |at| at.strftime("%Y-%m-%d").to_string(),
            Self::Zoned => |at| at.strftime("%Y-%m-%d %H:%M:%S%.6fZ").to_string(),
            Self::Text | Self::Nested | Self::Json => |at| at.strftime("%Y-%m-%d %H:%M:%S%.6f").to_string(),
        }
    }
}

/// Returns the name of a type without its wrappers and arguments: `DateTime64` for `Nullable(DateTime64(6))`.
fn base_type(mut column_type: &str) -> &str {
    loop {
        let (name, arguments) = column_type.split_once(['(', ')']).unwrap_or((column_type, ""));
        column_type = match name.trim() {
            "Nullable" | "LowCardinality" => arguments,
            "SimpleAggregateFunction" => arguments.split_once(',').map_or("", |(_, inner)| inner),
            name => return name,
        };
    }
}

/// Returns whether the text is a JSON object or array. Any other text must be sent as a quoted string. Without quotes,
/// it could end the current row and inject another.
fn is_object_or_array(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}
