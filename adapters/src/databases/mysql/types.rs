//! Reads the types of the columns that store fields of the payload. Even in strict mode, MySQL rounds numbers and
//! times, drops trailing spaces, and reads a number as the index of an enum's label.

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, Row, Value};

use crate::adapter::OutgoingEvent;
use crate::cells::number::NumericType;
use crate::cells::time::{TimeFormat, TimeType};
use crate::cells::{
    CellValue, ColumnKind, ColumnType, ColumnTypes, parse_enum_labels, split_type_name_and_arguments,
};
use crate::databases::mysql::server::column_text;
use crate::quote::mysql_identifier as quoted;
use crate::settings::columns::{ColumnMapping, EventPart};
use crate::settings::path::{BYTE_ORDER_MARK, without_bom};

/// The errors for a statement that timed out or was cancelled, and that may therefore succeed later.
const INTERRUPTED: [u16; 4] = [1205, 1317, 1969, 3024];

/// Queries the types. They are never cached, because the server would round without an error after a column changes.
pub(super) async fn query_column_types(
    client: &mut Conn,
    table: &str,
    columns: &ColumnMapping,
    batch: &[OutgoingEvent<'_>],
) -> Result<ColumnTypes, Error> {
    let mut types = ColumnTypes::new();
    // The type of the payload's own column matters only for removing a byte order mark.
    let has_bom = batch
        .iter()
        .any(|event| event.body.starts_with(BYTE_ORDER_MARK.as_bytes()));
    let needs_type = |part: &EventPart| part.path().is_some() || (has_bom && *part == EventPart::Payload);
    if !columns.values().any(needs_type) {
        return Ok(types);
    }
    let rows: Vec<Row> = client.query(format!("SHOW FULL COLUMNS FROM {table}")).await?;
    let mut definition: Option<String> = None;
    for (column, _) in columns.iter().filter(|(_, part)| needs_type(part)) {
        let name = column.to_lowercase();
        let Some(row) = rows
            .iter()
            .find(|row| column_text(row, "Field").to_lowercase() == name)
        else {
            continue;
        };
        let mut declared = column_text(row, "Type");
        // MariaDB's `JSON` is a `LONGTEXT` with this collation and a check, which only the table's definition shows.
        if declared == "longtext" && column_text(row, "Collation") == "utf8mb4_bin" {
            if definition.is_none() {
                definition = Some(query_table_definition(client, table).await?);
            }
            let check = format!("json_valid({})", quoted(&name));
            if definition
                .as_ref()
                .is_some_and(|definition| definition.contains(&check))
            {
                declared = "json".to_owned();
            }
        }
        let mut kind = parse_column_kind(&declared);
        if let ColumnKind::Choice(labels) = &mut kind
            && declared.contains('?')
        {
            restore_enum_labels(client, table, column, labels).await?;
        }
        let column_type = ColumnType {
            kind,
            declared,
            is_required: column_text(row, "Null") == "NO",
        };
        types.insert(column.clone(), column_type);
    }
    Ok(types)
}

/// Returns a field as a statement's parameter.
pub(super) fn to_parameter(cell: CellValue, column_type: Option<&ColumnType>) -> Value {
    let Some(text) = cell.into_text() else {
        return Value::NULL;
    };
    if column_type.is_some_and(|column_type| column_type.kind == ColumnKind::Json)
        && text.starts_with(BYTE_ORDER_MARK)
    {
        return without_bom(&text).into();
    }
    // A `BIT` column would store the bytes of a string.
    let is_bits = column_type.is_some_and(|column_type| column_type.declared.starts_with("bit("));
    match text.parse::<u64>() {
        Ok(number) if is_bits => Value::UInt(number),
        Ok(_) | Err(_) => Value::Bytes(text.into_bytes()),
    }
}

/// Restores the characters beyond U+FFFF, such as emoji, which the server shows as `?` in a column's type. The check
/// cannot be left to the server, because all emoji are equal in some collations, so it would store another label.
///
/// A recursive query converts its values to the type of its first row, which turns each index into its label. It reads
/// no row of the table. If the server cannot run the query, the labels are left unchanged.
async fn restore_enum_labels(
    client: &mut Conn,
    table: &str,
    column: &str,
    labels: &mut [String],
) -> Result<(), Error> {
    let query = format!(
        "WITH RECURSIVE pushrail_labels (n, label) AS (\
         SELECT 0, t.{} FROM (SELECT 1) AS one_row LEFT JOIN {table} AS t ON FALSE \
         UNION ALL SELECT n + 1, n + 1 FROM pushrail_labels WHERE n < {}) \
         SELECT label FROM pushrail_labels WHERE n > 0 ORDER BY n",
        quoted(column),
        labels.len()
    );
    let rows: Vec<Row> = match client.query(query).await {
        Err(Error::Server(error)) if !INTERRUPTED.contains(&error.code) => return Ok(()),
        rows => rows?,
    };
    for (shown, row) in labels.iter_mut().zip(&rows) {
        let label = column_text(row, "label");
        if label.replace(|character: char| character > '\u{ffff}', "?") == *shown {
            *shown = label;
        }
    }
    Ok(())
}

/// Returns the table's definition in lower case. It is empty if the user may not read it.
async fn query_table_definition(client: &mut Conn, table: &str) -> Result<String, Error> {
    match client
        .query_first::<Row, _>(format!("SHOW CREATE TABLE {table}"))
        .await
    {
        Ok(row) => Ok(row
            .map(|row| column_text(&row, "Create Table").to_lowercase())
            .unwrap_or_default()),
        Err(error) if error.is_fatal() => Err(error),
        Err(_) => Ok(String::new()),
    }
}

fn parse_column_kind(declared: &str) -> ColumnKind {
    let (type_name, arguments) = split_type_name_and_arguments(declared);
    let first = arguments.first().copied();
    let integer = |bits| {
        if type_name.contains("unsigned") {
            ColumnKind::Number(NumericType::unsigned_integer(bits))
        } else {
            ColumnKind::Number(NumericType::signed_integer(bits))
        }
    };
    match type_name.split(' ').next().unwrap_or_default() {
        "char" | "varchar" | "tinytext" | "text" | "mediumtext" | "longtext" => {
            ColumnKind::Text(first.and_then(|max| usize::try_from(max).ok()))
        }
        "tinyint" => integer(8),
        "smallint" => integer(16),
        "mediumint" => integer(24),
        "int" => integer(32),
        "bigint" => integer(64),
        "bit" => ColumnKind::Number(NumericType::unsigned_integer(
            first.and_then(|bits| u16::try_from(bits).ok()).unwrap_or(1),
        )),
        "decimal" => ColumnKind::Number(NumericType::decimal(&arguments)),
        "float" | "double" if arguments.len() == 2 => ColumnKind::Number(NumericType::decimal(&arguments)),
        "float" => ColumnKind::Number(NumericType::Float),
        "double" => ColumnKind::Number(NumericType::Double),
        "datetime" | "timestamp" => ColumnKind::Time(TimeType::new(TimeFormat::Plain, first.unwrap_or(0))),
        "date" => ColumnKind::Time(TimeType::new(TimeFormat::Date, 0)),
        "enum" => ColumnKind::Choice(parse_enum_labels(declared)),
        "uuid" => ColumnKind::Uuid,
        "json" => ColumnKind::Json,
        _ => ColumnKind::Other,
    }
}
