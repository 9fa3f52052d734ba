//! What object stores share: the settings that say what an object holds, and its content. A store adds where it goes.

use std::io::Write as _;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::adapter::{Dispatch, Fault};
use crate::envelope;
use crate::settings::Invalid;
use crate::settings::batch;
use crate::settings::form::{Form, Text};
use crate::settings::values::Values;
use crate::spec::{Batch, Field, Presence};
use crate::storage::names::{Names, Of};

/// Events of one object.
pub(super) const BATCH: Batch = Batch {
    events_max: 2_000,
    bytes_max: 8 * 1024 * 1024,
    wait: Duration::from_secs(60),
    by_type: false,
    keeps_order: true,
};
const BATCH_NAMES: &str = "events/{date}/{digest}.ndjson.gz";
const EVENT_NAMES: &str = "events/{date}/{id}";

/// Whether an object has many events.
pub(super) const OBJECTS: Field = Field {
    name: "objects",
    form: Form::Choice(&["batch", "event"]),
    presence: Presence::Default("batch"),
    docs: "Many events in one object, a line of JSON each, compressed with gzip; or each payload as an object of its own, \
           byte for byte.",
    example: "batch",
};
/// What objects are called.
pub(super) const KEY: Field = Field {
    name: "key",
    form: Form::Text(Text {
        words: "a template with `{digest}`, or `{id}` where each event is an object; also `{type}`, \
                `{date}` and `{hour}`",
        // Whether it fits, `objects` decides too.
        check: |_| Ok(()),
    }),
    presence: Presence::Default(""),
    docs: "The objects' names. Dates are in UTC, of the first event. Left out, it is `events/{date}/{digest}.ndjson.gz`, or \
           `events/{date}/{id}`.",
    example: "pushrail/{date}/{digest}.ndjson.gz",
};
/// How many events an object has.
pub(super) const BATCHES: Field = batch::field(r#"{"events":"2000","bytes":"8MiB","wait":"1m"}"#);

/// How events become objects.
pub(super) struct Objects {
    names: Names,
    of: Of,
    pub(super) batch: Batch,
}

/// An object.
pub(super) struct Object<'a> {
    pub(super) name: String,
    pub(super) content_type: &'a str,
    /// Whether it is compressed with gzip.
    pub(super) packed: bool,
    /// What its store keeps beside it.
    pub(super) metadata: Vec<(&'static str, &'a str)>,
    pub(super) body: Bytes,
}

impl Objects {
    /// As the settings say.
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

    /// The one object of these events.
    pub(super) fn object<'a>(&self, batch: &'a [Dispatch<'_>]) -> Result<Object<'a>, Fault> {
        let name = self.names.name(batch)?;
        match (self.of, batch) {
            (Of::Events, [dispatch]) => Ok(Object {
                name,
                content_type: dispatch.content_type,
                packed: false,
                metadata: vec![
                    ("event-id", &dispatch.event_id),
                    ("event-type", dispatch.event_type),
                ],
                body: dispatch.body.clone(),
            }),
            (Of::Events, _) => Err(Fault::Unsendable),
            (Of::Batches, batch) => Ok(Object {
                name,
                content_type: "application/x-ndjson",
                packed: true,
                metadata: Vec::new(),
                body: packed(batch)?,
            }),
        }
    }
}

/// A line for each, compressed.
fn packed(batch: &[Dispatch<'_>]) -> Result<Bytes, Fault> {
    let mut object = GzEncoder::new(Vec::new(), Compression::default());
    for dispatch in batch {
        let mut line = envelope::json(dispatch)?;
        line.push(b'\n');
        object.write_all(&line).map_err(|_| Fault::Unsendable)?;
    }
    let object = object.finish().map_err(|_| Fault::Unsendable)?;
    Ok(object.into())
}
