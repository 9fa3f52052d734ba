//! Encodes a statement's parameters for the types of their columns.

use std::error::Error;

use bytes::BytesMut;
use tokio_postgres::types::{Format, IsNull, ToSql, Type};

/// How a column's values are sent.
///
/// Invariant: if a column's type changes between text, JSON and `bytea`, an insert with the old encoding either stores
/// the same value or fails. A connection can therefore cache the encodings until a statement fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ParameterEncoding {
    /// Text without a type, which the server parses like a literal.
    #[default]
    Literal,
    Text,
    Json,
    /// The binary format, in which `bytea` has no escapes.
    Bytes,
}

impl ParameterEncoding {
    /// Chooses the encoding from the output function of the column's type (`pg_type.typoutput`). This also works for a
    /// type made with `CREATE DOMAIN`, which has the same output function as its base type.
    pub(super) fn from_output_function(output_function: &str) -> Self {
        match output_function {
            "textout" | "varcharout" => Self::Text,
            "json_out" | "jsonb_out" => Self::Json,
            "byteaout" => Self::Bytes,
            _ => Self::Literal,
        }
    }
}

/// A statement's parameter with its encoding. A `value` of `None` is SQL's `NULL`.
#[derive(Debug)]
pub(super) struct SqlParameter<'a> {
    pub(super) value: Option<&'a [u8]>,
    pub(super) encoding: ParameterEncoding,
}

/// Pairs each parameter with the type that the statement declares for it.
pub(super) fn with_declared_types<'a>(
    parameters: &'a [SqlParameter<'_>],
) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
    let declared = |parameter: &SqlParameter<'_>| match parameter.encoding {
        ParameterEncoding::Literal | ParameterEncoding::Bytes => Type::UNKNOWN,
        ParameterEncoding::Text => Type::TEXT,
        ParameterEncoding::Json => Type::JSON,
    };
    let parameters = parameters.iter();
    parameters
        .map(|parameter| (parameter as &(dyn ToSql + Sync), declared(parameter)))
        .collect()
}

impl ToSql for SqlParameter<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        out.extend_from_slice(self.value.unwrap_or_default());
        Ok(self.value.map_or(IsNull::Yes, |_| IsNull::No))
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn to_sql_checked(&self, ty: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        self.to_sql(ty, out)
    }

    fn encode_format(&self, _: &Type) -> Format {
        match self.encoding {
            ParameterEncoding::Bytes => Format::Binary,
            ParameterEncoding::Literal | ParameterEncoding::Text | ParameterEncoding::Json => Format::Text,
        }
    }
}
