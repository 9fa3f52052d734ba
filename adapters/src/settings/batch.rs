//! The `batch` setting for destination types that accept several events in one request. It limits the number of events,
//! their total size, and how long an event waits for the batch to fill.

use std::fmt::Write as _;
use std::time::Duration;

use sha2::{Digest as _, Sha256};

use crate::adapter::OutgoingEvent;
use crate::settings::Settings;
use crate::settings::value_type::ValueType;
use crate::settings::values::{self, FieldValues};
use crate::spec::{AdapterSpec, BatchLimits, FieldRequirement, FieldSpec};

/// The upper limit on the number of events in a request. No destination type can exceed it.
const EVENTS_MAX: u64 = 2_000;
/// The maximum total size of a batch's payloads. The node holds them in memory while the request is in flight.
const BYTES_MAX: usize = 16 * 1024 * 1024;
/// The longest time that an event can wait for its batch to fill.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// The size of a batch's digest, which is large enough to rule out accidental collisions.
const DIGEST_BYTES: usize = 16;

const MEMBERS: &[FieldSpec] = &[
    FieldSpec {
        name: "events",
        form: ValueType::Number {
            min: 1,
            max: EVENTS_MAX,
        },
        presence: FieldRequirement::Default(""),
        docs: "The maximum number of events in a request.",
        example: "500",
    },
    FieldSpec {
        name: "bytes",
        form: ValueType::Size { max: BYTES_MAX },
        presence: FieldRequirement::Default(""),
        docs: "The maximum total size of the payloads in a request. An event that exceeds this size is sent in a \
             request of its own.",
        example: "1MiB",
    },
    FieldSpec {
        name: "wait",
        form: ValueType::Duration { max: WAIT_MAX },
        presence: FieldRequirement::Default(""),
        docs: "The maximum time that an event waits for its batch to fill.",
        example: "2s",
    },
];

impl AdapterSpec {
    /// Returns the batch limits in a destination's stored settings, without opening the destination. Returns `None` if
    /// the settings are invalid, or choose an object or a CloudEvents request for each event.
    pub fn configured_batch_limits(&self, settings: &[u8]) -> Option<BatchLimits> {
        let settings = Settings::parse(settings).ok()?;
        let settings = values::validate_fields("settings", self.settings, settings.as_object()).ok()?;
        let is_single =
            settings.text("objects") == "event" || matches!(settings.text("mode"), "structured" | "binary");
        (!is_single).then(|| limits_from_settings(&settings, self.batch))
    }
}

/// Returns the `batch` field for a destination type. `default` is the type's default `BatchLimits`, written as JSON.
pub(crate) const fn field_spec(default: &'static str) -> FieldSpec {
    FieldSpec {
        name: "batch",
        form: ValueType::Group(MEMBERS),
        presence: FieldRequirement::Default(default),
        docs: "Limits the number of events and the total payload size in one request. The `wait` field sets how long \
             an event may wait for its batch to fill.",
        example: r#"{"events":"500","bytes":"1MiB","wait":"2s"}"#,
    }
}

/// Returns the configured batch limits. Limits that are not set come from the type's defaults in `defaults`.
pub(crate) fn limits_from_settings(settings: &FieldValues, defaults: BatchLimits) -> BatchLimits {
    let configured = settings.group("batch");
    let events = configured
        .number("events")
        .and_then(|events| usize::try_from(events).ok());
    BatchLimits {
        events_max: events.unwrap_or(defaults.events_max),
        bytes_max: configured.size("bytes").unwrap_or(defaults.bytes_max),
        wait: configured.duration("wait").unwrap_or(defaults.wait),
        by_type: ["table", "collection", "key"]
            .iter()
            .any(|name| settings.text(name).contains("{type}")),
        keeps_order: defaults.keeps_order,
    }
}

/// Returns a hexadecimal digest of the batch's event ids, for use as the batch's id. The id of one of its events would
/// not do, because a retry may put that event in a batch with different events.
pub(crate) fn event_ids_digest(batch: &[OutgoingEvent<'_>]) -> String {
    let mut hash = Sha256::new();
    for dispatch in batch {
        hash.update(dispatch.event_id.as_bytes());
        hash.update(b"\n");
    }
    let mut text = String::new();
    for byte in hash.finalize().iter().take(DIGEST_BYTES) {
        // Writing to a `String` cannot fail.
        write!(text, "{byte:02x}").unwrap_or_default();
    }
    text
}
