//! Reads the types of the columns that store fields of the payload, and finds the column that an error is about.

use tokio_postgres::{Client, Error};

use super::rules::nul_hint;
use super::table::query_catalog;
use crate::adapter::SendFault;
use crate::cells::number::NumericType;
use crate::cells::time::{TimeFormat, TimeType};
use crate::cells::{ColumnKind, ColumnType, ColumnTypes, split_type_name_and_arguments};
use crate::net::SendError;
use crate::settings::columns::{self, ColumnMapping};

/// A query that replaces each column's domains by their base types, and its arrays by their elements. It returns the
/// column's name, the remaining type, whether the column is `NOT NULL`, an enum's labels, and the number of arrays.
const QUERY: &str = "WITH RECURSIVE layers (attname, type_id, modifier, is_required, arrays) AS ( \
     SELECT attname::text, atttypid, atttypmod, attnotnull, 0::int4 \
     FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 \
     UNION ALL SELECT attname, CASE WHEN typtype = 'd' THEN typbasetype ELSE typelem END, \
     CASE WHEN typtype = 'd' THEN typtypmod ELSE modifier END, \
     is_required OR (typnotnull AND arrays = 0), (arrays + (typtype <> 'd')::int4)::int4 \
     FROM layers JOIN pg_type t ON t.oid = type_id WHERE typtype = 'd' OR typcategory = 'A') \
     SELECT attname, format_type(type_id, modifier), is_required, \
     ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = type_id ORDER BY enumsortorder), arrays \
     FROM layers JOIN pg_type t ON t.oid = type_id WHERE typtype <> 'd' AND typcategory <> 'A'";
/// How PostgreSQL starts the context of an error in a parameter's value. The parameter's number follows.
const PARAMETER: &str = "unnamed portal parameter $";

/// Queries the types. They are never cached, because the server would round without an error after a column changes.
pub(super) async fn query_column_types(
    client: &Client,
    table: &str,
    columns: &ColumnMapping,
) -> Result<ColumnTypes, Error> {
    let mut types = ColumnTypes::new();
    if !columns::has_payload_fields(columns) {
        return Ok(types);
    }
    for row in query_catalog(client, table, QUERY).await? {
        let column: String = row.try_get(0)?;
        if columns.get(&column).is_some_and(|part| part.path().is_some()) {
            let declared: String = row.try_get(1)?;
            let labels: Vec<String> = row.try_get(3)?;
            let kind = if labels.is_empty() {
                parse_column_kind(&declared)
            } else {
                ColumnKind::Choice(labels)
            };
            let (kind, declared) = match row.try_get::<_, i32>(4)? {
                0 => (kind, declared),
                1 => (ColumnKind::ArrayLiteral(Box::new(kind)), format!("{declared}[]")),
                // An array of a domain over an array has another syntax than an array with two dimensions.
                _ => (ColumnKind::Other, format!("{declared}[][]")),
            };
            let column_type = ColumnType {
                kind,
                declared,
                is_required: row.try_get(2)?,
            };
            types.insert(column, column_type);
        }
    }
    Ok(types)
}

/// Describes which field the server could not parse. The server's own message names only a parameter's number.
pub(super) fn rejected_field_error(columns: &ColumnMapping, error: &Error) -> Option<SendError> {
    let error = error.as_db_error()?;
    let code = error.code().code();
    // The classes 22 and 23 are invalid data and violated constraints.
    let mut context = error
        .where_()
        .filter(|_| matches!(code.get(..2), Some("22" | "23")))?
        .lines();
    let number = context.next_back()?.strip_prefix(PARAMETER)?.split(' ').next()?;
    let index = number.parse::<usize>().ok()?.checked_sub(1)?;
    let (column, part) = columns.iter().nth(index.checked_rem(columns.len())?)?;
    let path = part.path()?;
    let hint = nul_hint(error);
    Some(SendError {
        fault: SendFault::FieldRejected,
        detail: format!("{path} does not fit the column `{column}`: the server returned error {code}{hint}"),
    })
}

fn parse_column_kind(declared: &str) -> ColumnKind {
    let (name, arguments) = split_type_name_and_arguments(declared);
    let first = arguments.first().copied();
    match name.as_str() {
        "text" | "character varying" | "character" => {
            ColumnKind::Text(first.and_then(|max| usize::try_from(max).ok()))
        }
        "smallint" => ColumnKind::Number(NumericType::signed_integer(16)),
        "integer" => ColumnKind::Number(NumericType::signed_integer(32)),
        "bigint" => ColumnKind::Number(NumericType::signed_integer(64)),
        "numeric" => ColumnKind::Number(NumericType::decimal(&arguments)),
        "real" => ColumnKind::Number(NumericType::Float),
        "double precision" => ColumnKind::Number(NumericType::Double),
        "boolean" => ColumnKind::Boolean,
        "timestamp with time zone" => ColumnKind::Time(TimeType::new(TimeFormat::Zoned, first.unwrap_or(6))),
        "timestamp without time zone" => {
            ColumnKind::Time(TimeType::new(TimeFormat::Plain, first.unwrap_or(6)))
        }
        "date" => ColumnKind::Time(TimeType::new(TimeFormat::Date, 0)),
        "uuid" => ColumnKind::Uuid,
        "json" | "jsonb" => ColumnKind::Json,
        _ => ColumnKind::Other,
    }
}
