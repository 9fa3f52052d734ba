//! Turns events into objects, and declares the settings for object names and batching that all object stores share.

use std::io::Write as _;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};

use crate::adapter::{Dispatch, Fault};
use crate::envelope;
use crate::settings::Invalid;
use crate::settings::batch;
use crate::settings::form::{Form, Text};
use crate::settings::values::Values;
use crate::spec::{Batch, Field, Presence};
use crate::storage::names::{self, Names, Of};

/// The default batch limits. A batch keeps its order, because an object is stored either completely or not at all.
pub(super) const BATCH: Batch = Batch {
    events_max: 2_000,
    bytes_max: 8 * 1024 * 1024,
    wait: Duration::from_secs(60),
    by_type: false,
    keeps_order: true,
};
const BATCH_NAMES: &str = "events/{date}/{digest}.ndjson.gz";
const EVENT_NAMES: &str = "events/{date}/{id}";

/// The `objects` setting, which selects whether each object holds a batch of events or a single event.
pub(super) const OBJECTS: Field = Field {
    name: "objects",
    form: Form::Choice(&["batch", "event"]),
    presence: Presence::Default("batch"),
    docs: "`batch` writes many events to one gzip file, with one line of JSON per event. `event` writes each payload \
         to its own object, byte for byte.",
    example: "batch",
};
/// The setting for object names.
pub(super) const KEY: Field = Field {
    name: "key",
    form: Form::Text(Text {
        words: "a template with `{digest}` for batches or `{id}` for single events, and optionally `{type}`, `{date}` \
                and `{hour}`",
        // The template is validated later, in `Objects::of`, because its required placeholders depend on the `objects`
        // setting.
        check: |_| Ok(()),
    }),
    presence: Presence::Default(""),
    docs: "The template for object names. `{date}` and `{hour}` are the UTC date and hour at which the object's first \
           event was accepted. The default is `events/{date}/{digest}.ndjson.gz` for batches and `events/{date}/{id}` \
           for single events.",
    example: "pushrail/{date}/{digest}.ndjson.gz",
};
/// The setting for the size of a batch.
pub(super) const BATCHES: Field = batch::field(r#"{"events":"2000","bytes":"8MiB","wait":"1m"}"#);
/// Describes how an object store detects duplicates.
pub(super) const REPEAT: &str = "a batch's object name contains a digest of its content, so a retry writes to the same object; if each event \
     has its own object, a retry overwrites that object if the store allows it";

/// The settings that determine how events become objects: their names, and whether each holds a batch or one event.
pub(super) struct Objects {
    names: Names,
    of: Of,
    pub(super) batch: Batch,
}

/// An object to upload.
pub(super) struct Object<'a> {
    pub(super) name: String,
    pub(super) content_type: &'a str,
    /// The custom metadata that is stored with the object.
    pub(super) metadata: Vec<(&'static str, &'a str)>,
    pub(super) body: Bytes,
}

impl Objects {
    /// Reads the settings.
    pub(super) fn of(settings: &Values) -> Result<Self, Vec<Invalid>> {
        let (of, usual, batch) = match settings.text("objects") {
            "event" => (Of::Events, EVENT_NAMES, Batch::SINGLE),
            _ => (Of::Batches, BATCH_NAMES, batch::of(settings, BATCH)),
        };
        let names = Some(settings.text("key")).filter(|key| !key.is_empty());
        let names = Names::parse(names.unwrap_or(usual), of);
        let names = names.map_err(|why| vec![Invalid::new("settings.key", why)])?;
        Ok(Self { names, of, batch })
    }

    /// Returns whether the name includes a digest of the content, so that two objects with the same name must have the
    /// same content.
    pub(super) fn name_covers_content(&self) -> bool {
        self.of == Of::Batches
    }

    /// Returns the object for these events.
    pub(super) fn object<'a>(&self, batch: &'a [Dispatch<'_>]) -> Result<Object<'a>, Fault> {
        match (self.of, batch) {
            (Of::Events, [dispatch]) => Ok(Object {
                name: self.names.name(dispatch, "")?,
                content_type: dispatch.content_type,
                metadata: vec![
                    ("event-id", &dispatch.event_id),
                    ("event-type", dispatch.event_type),
                ],
                body: dispatch.body.clone(),
            }),
            (Of::Batches, [first, ..]) => {
                let (body, digest) = compressed(batch)?;
                Ok(Object {
                    name: self.names.name(first, &digest)?,
                    // Declare gzip as the content type. If it were declared as `Content-Encoding`, clients would
                    // decompress the object and save plain text under a `.gz` name.
                    content_type: "application/gzip",
                    metadata: Vec::new(),
                    body,
                })
            }
            (Of::Events | Of::Batches, _) => Err(Fault::Unsendable),
        }
    }
}

/// Returns the batch as gzip-compressed lines of JSON, and a digest of the uncompressed lines. The digest therefore
/// does not depend on the version of the compressor.
fn compressed(batch: &[Dispatch<'_>]) -> Result<(Bytes, String), Fault> {
    let mut object = GzEncoder::new(Vec::new(), Compression::default());
    let mut hash = Sha256::new();
    for dispatch in batch {
        let mut line = envelope::json(dispatch)?;
        line.push(b'\n');
        hash.update(&line);
        object.write_all(&line).map_err(|_| Fault::Unsendable)?;
    }
    let object = object.finish().map_err(|_| Fault::Unsendable)?;
    Ok((object.into(), names::digest(hash)))
}
