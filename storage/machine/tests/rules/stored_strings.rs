//! Pins the rejection texts, actor names and formats that `apply` stores. If such a string changed, nodes of different
//! versions would compute different states from the same log.
//!
//! Never edit an expected string to make a test pass. Reword the text where it is displayed instead.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pushrail_model::ids::{ChangeId, DeliveryId, EventId, EventSeq, JobId, JobNo, NodeId, TenantId};
use pushrail_model::shard::Partition;
use pushrail_model::units::format_duration;

/// For each module that rejects commands, the string literals that end up in the replicated state, in source order. All
/// but one are fields of rejections, which are stored with a batch's responses. The exception is the actor name
/// `receiver`.
const STORED: &[(&str, &[&str])] = &[
    ("command/accept_events", &["events in a command"]),
    ("command/advance_backfill", &["events in a step", "job"]),
    ("command/advance_job", &["dead letters in a step", "job"]),
    ("command/assign_subject", &["tenant"]),
    ("command/set_contacts", &["tenant"]),
    ("command/rotate_issuer_key", &["published signing keys"]),
    ("command/cancel_job", &["tenant", "job"]),
    ("command/change_members", &["node"]),
    ("command/count_causes", &["dead letters in a step"]),
    (
        "command/discard_dead_letters",
        &["tenant", "deliveries in a discard"],
    ),
    ("command/drop_buckets", &["tenants in a drop of buckets"]),
    (
        "command/drop_events",
        &[
            "events in a drop",
            "destinations in a drop of events",
            "rows of the index in a drop of events",
        ],
    ),
    ("command/drop_requests", &["rows in a drop of requests"]),
    ("command/drop_retained", &["retained events in a drop"]),
    ("command/expire_dead_letters", &["dead letters to expire"]),
    ("command/expunge_event", &["tenant", "event"]),
    ("command/expunge_tenant", &["tenant"]),
    ("command/index_attempts", &["attempts in a step"]),
    ("command/put_api_key", &["API key", "tenant", "API keys"]),
    (
        "command/put_destination",
        &["tenant", "destination", "destinations of a tenant"],
    ),
    (
        "command/put_event_type",
        &["event type", "event type", "event types"],
    ),
    (
        "command/put_route",
        &["tenant", "destination", "route", "routes of a tenant"],
    ),
    ("command/put_tenant", &["tenant"]),
    ("command/record_attempts", &["receiver", "attempts in a command"]),
    ("command/record_denied", &["refused keys in a command"]),
    ("command/remove_api_key", &["API key"]),
    ("command/remove_destination", &["tenant", "destination"]),
    ("command/remove_event_type", &["event type"]),
    ("command/remove_route", &["tenant", "route"]),
    (
        "command/remove_tenant",
        &[
            "tenant",
            "{} destinations and {} routes",
            "tenant",
            "tenant",
            "{keys} API keys",
        ],
    ),
    ("command/rewrap_credentials", &["credentials in a command"]),
    (
        "command/rotate_credential",
        &[
            "tenant",
            "destination",
            "earlier credentials of a destination that still count",
        ],
    ),
    ("command/set_destination_state", &["tenant", "destination"]),
    ("command/set_job_state", &["tenant", "job"]),
    (
        "command/start_job",
        &["tenant", "request", "destination", "running jobs"],
    ),
    (
        "command/start_replay",
        &["tenant", "request", "deliveries in a replay"],
    ),
    ("command/start_tenant_removal", &["tenant"]),
    (
        "command/update_destination",
        &[
            "tenant",
            "destination",
            "dead letters that events may wait behind",
        ],
    ),
    ("command/update_route", &["tenant", "route", "destination"]),
    ("command/update_tenant", &["tenant"]),
    (
        "requests",
        &["request", "tenant", "event type", "destination", "route"],
    ),
];

/// String literals that occur in the modules listed in `STORED`, but never end up in the state. They appear only in
/// errors that stop the node, so they may be reworded.
const NOT_STORED: &[&str] = &[
    "a job refers to it, but it is missing",
    "a dead letter has no dead delivery",
    "successor",
    "a member's addresses",
    "cluster",
    "the destination of a delivery is missing",
];

fn source_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(source_files(&path));
        } else {
            files.push(path);
        }
    }
    files
}

/// Returns the string literals of a source file that end up in the state. The list is empty if the file rejects no
/// commands.
fn stored_literals(path: &Path) -> Vec<String> {
    let source = fs::read_to_string(path).unwrap();
    let lines = source.lines().take_while(|line| *line != "#[cfg(test)]");
    let code: String = lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    if !code.contains("reject::") && !code.contains("Rejection::") {
        return Vec::new();
    }
    let literals = code.split('"').skip(1).step_by(2);
    let stored = literals.filter(|literal| !literal.is_empty() && !NOT_STORED.contains(literal));
    stored.map(str::to_owned).collect()
}

// This test reads the source code instead of running commands, so that it also covers rejections that would take
// thousands of rows to provoke.
#[test]
fn rejection_and_actor_strings_are_stable() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = source_files(&root.join("command"));
    files.push(root.join("requests.rs"));

    let mut found = BTreeMap::new();
    for path in files {
        let literals = stored_literals(&path);
        if !literals.is_empty() {
            let module = path.strip_prefix(&root).unwrap().with_extension("");
            found.insert(module.display().to_string(), literals);
        }
    }

    for (module, expected) in STORED {
        assert_eq!(found.remove(*module).unwrap_or_default(), *expected, "{module}");
    }
    assert!(found.is_empty(), "add these strings to STORED: {found:?}");
}

pub(crate) fn sample_delivery_id() -> DeliveryId {
    let event = EventId {
        partition: Partition::new(5).unwrap(),
        seq: EventSeq {
            index: 7,
            position: 1,
        },
    };
    DeliveryId {
        event,
        destination_index: 2,
    }
}

#[test]
fn id_format_is_stable() {
    let change = |index, position| ChangeId(EventSeq { index, position }).to_string();

    // Together, these two ids contain every character of the base32 alphabet.
    assert_eq!(
        change(0x0044_3214_c742_54b6, 0x35cf_0000),
        "chg_0123456789abcdef0000"
    );
    assert_eq!(
        change(0x8465_3a56_d7c6_75be, 0x77df_0000),
        "chg_ghjkmnpqrstvwxyz0000"
    );
    assert_eq!(
        sample_delivery_id().event.to_string(),
        "evt_002g0000000000070000008"
    );
    assert_eq!(sample_delivery_id().to_string(), "dlv_002g0000000000070000008008");
    assert_eq!(JobId(JobNo(17)).to_string(), "job_17");
    assert_eq!(NodeId(17).to_string(), "17");
    assert_eq!(TenantId::cluster_scope().as_str(), "");
}

#[test]
fn duration_format_is_stable() {
    for (duration, expected) in [
        (Duration::ZERO, "0s"),
        (Duration::from_micros(1500), "1500us"),
        (Duration::from_millis(1500), "1500ms"),
        (Duration::from_secs(90), "90s"),
        (Duration::from_secs(90 * 60), "90m"),
        (Duration::from_secs(36 * 3600), "36h"),
        (Duration::from_secs(14 * 86_400), "14d"),
    ] {
        assert_eq!(format_duration(duration), expected);
    }
}
