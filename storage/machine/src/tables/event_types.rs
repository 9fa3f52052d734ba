//! The rows of the catalogue of event types.

use pushrail_model::event_types::{RegisteredType, TypeDocuments};

use crate::codec::wire::message;
use crate::keys::{EventTypeKey, TypeCountsKey, TypeDocumentsKey};
use crate::tables::RowKey;

/// The first byte of every `EventTypeKey`.
pub(crate) const TYPES_TAG: u8 = 100;
/// The first byte of every `TypeDocumentsKey`.
pub(crate) const DOCUMENTS_TAG: u8 = 101;

/// The counters of the catalogue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TypeCounts {
    /// The number of registered types.
    pub(crate) registered: u64,
    /// The highest version of any removed event type. A new type starts at a higher version, so a reused name never
    /// repeats a version.
    pub(crate) spent_version: u64,
}

message!(
    RegisteredType = RegisteredType {
        description,
        deprecated,
        schema_hash,
        example_hash,
        version,
        first_version,
        created
    }
);
message!(TypeDocuments = TypeDocuments { schema, example });
message!(
    TypeCounts = TypeCounts {
        registered,
        spent_version
    }
);

impl RowKey for EventTypeKey {
    type Value = RegisteredType;
}

impl RowKey for TypeDocumentsKey {
    type Value = TypeDocuments;
}

impl RowKey for TypeCountsKey {
    type Value = TypeCounts;
}
