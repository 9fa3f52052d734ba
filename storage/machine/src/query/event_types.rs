//! Queries for the catalogue of event types, and for the types of a tenant's recent events.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};

use pushrail_model::event::EventType;
use pushrail_model::event_types::{RegisteredType, TypeDocuments};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::change_record::to_hex;
use crate::codec::decode_event_type;
use crate::keys::{EventKey, EventTypeKey, TableKey, TypeDocumentsKey, prefix};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::event_types::{DOCUMENTS_TAG, TYPES_TAG};
use crate::tables::{self, continue_if, undecodable_row_error};

/// Returns the registered type with this name.
pub fn find(read: &dyn StoreReader, name: &EventType) -> Result<Option<RegisteredType>, StoreError> {
    tables::get(read, &EventTypeKey { name: name.clone() })
}

/// Returns all registered types.
pub fn list_all(read: &dyn StoreReader) -> Result<BTreeMap<EventType, RegisteredType>, StoreError> {
    let rows = tables::read_rows::<EventTypeKey>(read, KeyRange::prefix(&[TYPES_TAG]), usize::MAX)?;
    Ok(rows.into_iter().map(|(key, row)| (key.name, row)).collect())
}

/// Returns the schema and the example of a type. Both are empty if the type is not registered.
pub fn schema_and_example(read: &dyn StoreReader, name: &EventType) -> Result<TypeDocuments, StoreError> {
    // Use a scan to bypass the store's row cache. Otherwise, large schemas would evict the rows that publishing needs.
    let range = KeyRange {
        start: TypeDocumentsKey { name: name.clone() }.encode(),
        ..KeyRange::prefix(&[DOCUMENTS_TAG])
    };
    let first = tables::read_rows::<TypeDocumentsKey>(read, range, 1)?.pop();
    let own = first.filter(|(key, _)| key.name == *name);
    Ok(own.map(|(_, documents)| documents).unwrap_or_default())
}

/// Returns the types of a tenant's newest events. Payloads are neither copied nor decompressed.
pub fn recently_published_types(
    read: &dyn StoreReader,
    tenant: &Tenant,
) -> Result<BTreeSet<EventType>, StoreError> {
    let range = KeyRange::prefix(&prefix(&[&Partition::for_tenant(&tenant.id), &tenant.number])).descending();
    let mut types = BTreeSet::new();
    let mut events = 0;
    let mut bytes = 0;
    read.scan(EventKey::TABLE, range, &mut |key, row| {
        types.insert(
            decode_event_type(row).map_err(|error| undecodable_row_error(EventKey::TABLE, key, &error))?,
        );
        events += 1;
        bytes += row.len();
        Ok(continue_if(
            events < limits::RECENT_TYPES_EVENTS && bytes < limits::RECENT_TYPES_BYTES_MAX,
        ))
    })?;
    Ok(types)
}

/// Returns the hash by which a schema or an example is compared and recorded. An empty document has an empty hash.
pub(crate) fn document_hash(document: &str) -> String {
    match document {
        "" => String::new(),
        _ => to_hex(&Sha256::digest(document)),
    }
}
