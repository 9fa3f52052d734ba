//! Writes a batch as a Parquet file with one row group and one row per event.
//!
//! Invariant: the schema never depends on the events or the settings, so that one query can read all objects.

use std::sync::Arc;

use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType, DataType, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter};
use parquet::schema::parser::parse_message_type;
use sha2::{Digest as _, Sha256};

use crate::adapter::{OutgoingEvent, SendFault};

/// The columns. Exactly one of `payload` and `payload_bytes` is set, because a string must be valid UTF-8.
const SCHEMA: &str = "message event {
    required binary id (STRING);
    required binary type (STRING);
    required int64 time (TIMESTAMP(MICROS,true));
    required binary tenant (STRING);
    required binary content_type (STRING);
    optional binary ordering_key (STRING);
    required group attributes (MAP) {
        repeated group key_value {
            required binary key (STRING);
            required binary value (STRING);
        }
    }
    optional binary payload (STRING);
    optional binary payload_bytes;
}";

/// Returns the file, and adds the values of all columns to `hash`.
pub(super) fn encode_and_hash(batch: &[OutgoingEvent<'_>], hash: &mut Sha256) -> Result<Vec<u8>, SendFault> {
    write_file(batch, hash).map_err(|_| SendFault::Unsendable)
}

fn write_file(batch: &[OutgoingEvent<'_>], hash: &mut Sha256) -> Result<Vec<u8>, ParquetError> {
    let schema = Arc::new(parse_message_type(SCHEMA)?);
    let mut file = SerializedFileWriter::new(Vec::new(), schema, Arc::new(writer_properties()))?;
    let group = file.next_row_group()?;
    write_columns(RowGroupColumnWriter { batch, group, hash })?;
    file.into_inner()
}

fn write_columns(mut columns: RowGroupColumnWriter<'_>) -> Result<(), ParquetError> {
    // Order: the columns are written in the order of the schema.
    columns.write_required(|event| event.event_id.as_str().into())?;
    columns.write_required(|event| event.event_type.into())?;
    columns.write_times()?;
    columns.write_required(|event| event.tenant.into())?;
    columns.write_required(|event| event.content_type.into())?;
    columns.write_optional(|event| {
        let key = event.details.ordering_key.as_str();
        (!key.is_empty()).then(|| key.into())
    })?;
    columns.write_attributes()?;
    columns.write_optional(|event| has_utf8_payload(event).then(|| event.body.clone().into()))?;
    columns.write_optional(|event| (!has_utf8_payload(event)).then(|| event.body.clone().into()))?;
    columns.group.close().map(drop)
}

fn writer_properties() -> WriterProperties {
    let mut builder = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .set_column_dictionary_enabled("id".into(), false);
    // Payloads rarely repeat, and no query can skip a file by its smallest and largest payload.
    for column in ["payload", "payload_bytes"] {
        builder = builder
            .set_column_dictionary_enabled(column.into(), false)
            .set_column_statistics_enabled(column.into(), EnabledStatistics::None);
    }
    builder.build()
}

fn has_utf8_payload(event: &OutgoingEvent<'_>) -> bool {
    std::str::from_utf8(&event.body).is_ok()
}

/// Writes the columns of a row group, one after the other.
struct RowGroupColumnWriter<'a> {
    batch: &'a [OutgoingEvent<'a>],
    group: SerializedRowGroupWriter<'a, Vec<u8>>,
    hash: &'a mut Sha256,
}

/// Parquet's description of a column's structure. A list is empty if the column does not need it.
#[derive(Default)]
struct ColumnLevels {
    /// For each position, 1 if it has a value, and 0 for a null or an empty map.
    definition: Vec<i16>,
    /// For each position, 0 if it starts a row, and 1 if it continues the row's map.
    repetition: Vec<i16>,
}

impl RowGroupColumnWriter<'_> {
    fn write_required(
        &mut self,
        value: impl Fn(&OutgoingEvent<'_>) -> ByteArray,
    ) -> Result<(), ParquetError> {
        let values: Vec<ByteArray> = self.batch.iter().map(value).collect();
        self.write_strings(&values, &ColumnLevels::default())
    }

    fn write_optional(
        &mut self,
        value: impl Fn(&OutgoingEvent<'_>) -> Option<ByteArray>,
    ) -> Result<(), ParquetError> {
        let mut values = Vec::new();
        let mut levels = ColumnLevels::default();
        for value in self.batch.iter().map(value) {
            levels.definition.push(i16::from(value.is_some()));
            values.extend(value);
        }
        self.write_strings(&values, &levels)
    }

    fn write_times(&mut self) -> Result<(), ParquetError> {
        let micros = self
            .batch
            .iter()
            .map(|event| i64::try_from(event.occurred_at().0));
        let micros: Vec<i64> = micros.collect::<Result<_, _>>()?;
        for time in &micros {
            self.hash.update(time.to_be_bytes());
        }
        self.write_column::<Int64Type>(&micros, &ColumnLevels::default())
    }

    /// Writes the two columns of the map: its keys and its values.
    fn write_attributes(&mut self) -> Result<(), ParquetError> {
        let mut keys = Vec::new();
        let mut values = Vec::new();
        let mut levels = ColumnLevels::default();
        for event in self.batch {
            if event.details.attributes.is_empty() {
                levels.definition.push(0);
                levels.repetition.push(0);
            }
            for (index, (key, value)) in event.details.attributes.iter().enumerate() {
                levels.definition.push(1);
                levels.repetition.push(i16::from(index > 0));
                keys.push(ByteArray::from(key.as_str()));
                values.push(ByteArray::from(value.as_str()));
            }
        }
        self.write_strings(&keys, &levels)?;
        self.write_strings(&values, &levels)
    }

    /// Writes a column of strings or bytes. Its counts and lengths are hashed too, so that moving a value or a part of
    /// one to another row changes the digest.
    fn write_strings(&mut self, values: &[ByteArray], levels: &ColumnLevels) -> Result<(), ParquetError> {
        for list in [&levels.definition, &levels.repetition] {
            self.hash.update((list.len() as u64).to_be_bytes());
            for level in list {
                self.hash.update(level.to_be_bytes());
            }
        }
        self.hash.update((values.len() as u64).to_be_bytes());
        for value in values {
            self.hash.update((value.len() as u64).to_be_bytes());
            self.hash.update(value.data());
        }
        self.write_column::<ByteArrayType>(values, levels)
    }

    fn write_column<T: DataType>(
        &mut self,
        values: &[T::T],
        levels: &ColumnLevels,
    ) -> Result<(), ParquetError> {
        let missing = || ParquetError::General("the schema has no further column".to_owned());
        let mut column = self.group.next_column()?.ok_or_else(missing)?;
        let [definition, repetition] = [&levels.definition, &levels.repetition]
            .map(|list| (!list.is_empty()).then_some(list.as_slice()));
        column.typed::<T>().write_batch(values, definition, repetition)?;
        column.close()
    }
}
