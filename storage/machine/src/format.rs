//! Reads and raises the state's data format.

use pushrail_model::format;

use crate::context::Context;
use crate::id_offset;
use crate::keys::FormatKey;
use crate::record_order;
use crate::store::{Read, StoreError};
use crate::tables;
use crate::tables::cluster::Format;

/// Returns the current data format.
pub(crate) fn present(read: &dyn Read) -> Result<u32, StoreError> {
    Ok(tables::get(read, &FormatKey {})?.map_or(format::FORMAT_V1, |row| row.format))
}

/// Raises the data format to `format`, unless the state has already reached it.
pub(crate) fn raise(context: &mut Context<'_, '_>, format: u32) -> Result<(), StoreError> {
    if format > context.format {
        if context.format < format::FORMAT_V2 {
            record_order::begin(context);
        }
        let row = Format {
            format,
            term: context.term,
            id_offset: id_offset::lifted(context.id_offset, context.index, context.now),
        };
        tables::put(context.txn, &FormatKey {}, &row);
        context.id_offset = row.id_offset;
        context.format = format;
    }
    Ok(())
}
