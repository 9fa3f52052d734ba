//! Reads and raises the state's data format.

use pushrail_model::format;

use crate::context::ApplyContext;
use crate::erasure;
use crate::id_offset;
use crate::keys::FormatKey;
use crate::record_order;
use crate::store::{StoreError, StoreReader};
use crate::tables;
use crate::tables::cluster::FormatRow;

/// Returns the current data format.
pub(crate) fn current(read: &dyn StoreReader) -> Result<u32, StoreError> {
    Ok(tables::get(read, &FormatKey {})?.map_or(format::FORMAT_V1, |row| row.format))
}

/// Raises the data format to `format`, unless the state has already reached it.
pub(crate) fn raise(context: &mut ApplyContext<'_, '_>, format: u32) -> Result<(), StoreError> {
    if format > context.format {
        if context.format < format::FORMAT_V2 {
            record_order::start_indexing(context);
        }
        if context.format < format::FORMAT_V4 && format >= format::FORMAT_V4 {
            erasure::mark_earlier_erasures(context)?;
        }
        let row = FormatRow {
            format,
            term: context.term,
            id_offset: id_offset::offset_matching_clock(context.id_offset, context.index, context.now),
        };
        tables::put(context.txn, &FormatKey {}, &row);
        context.id_offset = row.id_offset;
        context.format = format;
    }
    Ok(())
}
