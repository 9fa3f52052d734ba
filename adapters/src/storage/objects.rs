//! Turns events into objects, and declares the settings for object names and batching that all object stores share.

use std::time::Duration;

use bytes::Bytes;

use crate::adapter::{OutgoingEvent, SendFault};
use crate::settings::InvalidField;
use crate::settings::batch;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::FieldValues;
use crate::spec::{BatchLimits, FieldRequirement, FieldSpec};
use crate::storage::formats::ObjectFormat;
use crate::storage::names::{ObjectGranularity, ObjectNameTemplate};

/// The default batch limits. A batch keeps its order, because an object is stored either completely or not at all.
pub(super) const BATCH: BatchLimits = BatchLimits {
    events_max: 2_000,
    bytes_max: 8 * 1024 * 1024,
    wait: Duration::from_secs(60),
    by_type: false,
    keeps_order: true,
};
/// The default name of a batch's object, without the extension of its format.
const BATCH_NAMES: &str = "events/{date}/{digest}";
const EVENT_NAMES: &str = "events/{date}/{id}";

/// The `objects` setting, which selects whether each object holds a batch of events or a single event.
pub(super) const OBJECTS: FieldSpec = FieldSpec {
    name: "objects",
    form: ValueType::Choice(&["batch", "event"]),
    presence: FieldRequirement::Default("batch"),
    docs: "`batch` writes many events to one file, in the format that `format` selects. `event` writes each payload \
         to its own object, byte for byte.",
    example: "batch",
};
/// The setting for the file format of batches.
pub(super) const FORMAT: FieldSpec = FieldSpec {
    name: "format",
    form: ValueType::Choice(&[
        ObjectFormat::NdjsonGzip.name(),
        ObjectFormat::Ndjson.name(),
        ObjectFormat::Parquet.name(),
    ]),
    presence: FieldRequirement::Default(""),
    docs: "The file format of batches. The default, `ndjson.gz`, is a gzip file with one line of JSON per event. \
           `ndjson` is the same without compression. `parquet` is a table with one row per event.",
    example: "ndjson.gz",
};
/// The setting for object names.
pub(super) const KEY: FieldSpec = FieldSpec {
    name: "key",
    form: ValueType::Text(TextFormat {
        description: "a template with `{digest}` for batches or `{id}` for single events, and optionally `{tenant}`, `{type}`, \
                `{date}` and `{hour}`",
        // The template is validated later, in `ObjectSettings::of`, because its required placeholders depend on the
        // `objects` setting.
        check: |_| Ok(()),
    }),
    presence: FieldRequirement::Default(""),
    docs: "The template for object names. `{date}` and `{hour}` are the UTC date and hour at which the object's first \
           event was accepted. The default is `events/{date}/{id}` for single events. For batches, it is \
           `events/{date}/{digest}` with the format as its extension, such as `.ndjson.gz`.",
    example: "pushrail/{date}/{digest}.ndjson.gz",
};
/// The setting for the size of a batch.
pub(super) const BATCHES: FieldSpec = batch::field_spec(r#"{"events":"2000","bytes":"8MiB","wait":"1m"}"#);
/// Describes how an object store detects duplicates.
pub(super) const DEDUPLICATION: &str = "a batch's object name contains a digest of its content, so a retry of the same batch writes to the same object; \
     if each event has its own object, a retry overwrites that object if the store allows it";

/// Returns `settings.key` if the template has `{tenant}`, which nodes with data format 2 reject.
pub(super) fn field_requiring_format_3(settings: &FieldValues) -> Option<&'static str> {
    settings
        .text(KEY.name)
        .contains("{tenant}")
        .then_some("settings.key")
}

/// The settings that determine how events become objects: their names, and whether each holds a batch or one event.
pub(super) struct ObjectSettings {
    names: ObjectNameTemplate,
    mode: ObjectGranularity,
    format: ObjectFormat,
    pub(super) batch: BatchLimits,
}

/// An object to upload.
pub(super) struct ObjectToUpload<'a> {
    pub(super) name: String,
    pub(super) content_type: &'a str,
    /// The custom metadata that is stored with the object.
    pub(super) metadata: Vec<(&'static str, &'a str)>,
    pub(super) body: Bytes,
}

impl ObjectSettings {
    /// Reads the settings.
    pub(super) fn from_settings(settings: &FieldValues) -> Result<Self, Vec<InvalidField>> {
        let (mode, batch) = match settings.text("objects") {
            "event" => (ObjectGranularity::Events, BatchLimits::SINGLE),
            _ => (
                ObjectGranularity::Batches,
                batch::limits_from_settings(settings, BATCH),
            ),
        };
        let chosen = ObjectFormat::from_name(settings.text("format"));
        let format = chosen.unwrap_or(ObjectFormat::NdjsonGzip);
        let key = match (settings.text("key"), mode) {
            ("", ObjectGranularity::Events) => EVENT_NAMES.to_owned(),
            ("", ObjectGranularity::Batches) => format!("{BATCH_NAMES}.{}", format.name()),
            (key, _) => key.to_owned(),
        };
        let names = ObjectNameTemplate::parse(&key, mode)
            .map_err(|reason| vec![InvalidField::new("settings.key", reason)])?;
        // A destination that released versions accept can have any extension.
        if chosen.is_some()
            || (matches!(mode, ObjectGranularity::Batches) && field_requiring_format_3(settings).is_some())
        {
            check_settings_match_format(format, mode, &key).map_err(|invalid| vec![invalid])?;
        }
        Ok(Self {
            names,
            mode,
            format,
            batch,
        })
    }

    /// Returns whether the name includes a digest of the content, so that two objects with the same name must have the
    /// same content.
    pub(super) fn is_content_addressed(&self) -> bool {
        self.mode == ObjectGranularity::Batches
    }

    /// Returns the object for these events.
    pub(super) fn build_object<'a>(
        &self,
        batch: &'a [OutgoingEvent<'_>],
    ) -> Result<ObjectToUpload<'a>, SendFault> {
        match (self.mode, batch) {
            (ObjectGranularity::Events, [dispatch]) => Ok(ObjectToUpload {
                name: self.names.expand(dispatch, "")?,
                content_type: dispatch.content_type,
                metadata: vec![
                    ("event-id", &dispatch.event_id),
                    ("event-type", dispatch.event_type),
                ],
                body: dispatch.body.clone(),
            }),
            (ObjectGranularity::Batches, [first, ..]) => {
                let (body, digest) = self.format.encode_with_digest(batch)?;
                Ok(ObjectToUpload {
                    name: self.names.expand(first, &digest)?,
                    content_type: self.format.content_type(),
                    metadata: Vec::new(),
                    body,
                })
            }
            (ObjectGranularity::Events | ObjectGranularity::Batches, _) => Err(SendFault::Unsendable),
        }
    }
}

/// Checks that the other settings agree with the format.
fn check_settings_match_format(
    format: ObjectFormat,
    mode: ObjectGranularity,
    key: &str,
) -> Result<(), InvalidField> {
    let name = format.name();
    if mode == ObjectGranularity::Events {
        let reason = format!("`{name}` applies only to batches, but `settings.objects` is `event`");
        return Err(InvalidField::new("settings.format", reason));
    }
    if ObjectFormat::from_file_extension(key).is_some_and(|implied| implied != format) {
        let reason = format!(
            "`{key}` has the extension of a different format; end it with `.{name}`, or set `format`"
        );
        return Err(InvalidField::new("settings.key", reason));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
