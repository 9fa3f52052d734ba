//! The catalogue of event types, which all tenants share. It is purely informational: publishing never reads it.

use crate::time::Timestamp;

/// A registered event type. Its schema and example are stored separately, so that listing the types does not have to
/// read them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegisteredType {
    /// When events of this type are sent.
    pub description: String,
    /// Whether tenants should stop subscribing to this type.
    pub deprecated: bool,
    /// The SHA-256 of the schema in hexadecimal, or empty if there is no schema.
    pub schema_hash: String,
    /// The SHA-256 of the example in hexadecimal, or empty if there is no example.
    pub example_hash: String,
    /// The version, which increases with each change.
    pub version: u64,
    /// The version that the type had when it was registered. It is higher than any version of a removed type with the
    /// same name.
    pub first_version: u64,
    /// When the type was registered.
    pub created: Timestamp,
}

/// The JSON documents that describe an event type's payload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TypeDocuments {
    /// The JSON Schema, or empty.
    pub schema: String,
    /// The example, or empty.
    pub example: String,
}
