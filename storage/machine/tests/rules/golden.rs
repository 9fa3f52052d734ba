//! Compares the encoding of every command, response and stored row with golden files. A difference means that an old
//! log or state would be misread. `UPDATE=1` only creates missing files, because those of a released format must never
//! change. To regenerate a file of an unreleased format, delete it first.

mod asking_world;
mod backfill;
mod event_types;
mod format;
mod full_world;
mod issuer;
mod kept_world;
mod reading;
mod recorded;
mod routing;
mod searched;
mod second;
mod sent_again;
mod settings;
mod tenants;
mod traces;

use std::collections::BTreeSet;
use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut, Bytes};

use pushrail_machine::codec::{
    decode_answers, decode_batch, decode_entry, encode_answers, encode_batch, encode_entry_payload,
};
use pushrail_machine::command::{Batch, Command, ReleaseShards};
use pushrail_machine::digest::digest;
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{Change, Changes, KeyRange, Read, Table};
use pushrail_machine::{Answers, invariants, query};
use pushrail_model::ids::{
    BatchNumber, BootId, Epoch, EventId, EventSeq, JobNo, LogIndex, NodeId, RouteNo, TenantNo,
};
use pushrail_model::job::JobState;
use pushrail_model::payload::Encoding;
use pushrail_model::replay::{DiscardOutcome, ReplayOutcome};
use pushrail_model::response::{AcceptResult, RecordResult, Rejection, Response};
use pushrail_model::retention::Retention;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::{Span, Timestamp};

use crate::golden::asking_world::asking_world;
use crate::golden::full_world::full_world;
use crate::golden::kept_world::kept_world;
use crate::golden::recorded::recorded_world;
use crate::golden::second::second_world;
use crate::health::counted_world;
use crate::ordering::ordered_world;
use crate::payloads::private_world;
use crate::samples;
use crate::world::{BEGINNING, World};

/// Checks that `comes`, the actual bytes, equals the contents of the golden file `name`, and returns those contents. If
/// `UPDATE=1` is set, a missing file is first created from `comes`.
fn golden(name: &str, comes: &[u8]) -> Bytes {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("golden")
        .join(name);
    let update = std::env::var("UPDATE").is_ok_and(|update| update == "1");
    let kept = read_golden(&path, update.then_some(comes));
    assert_eq!(
        kept, comes,
        "{name}: what was written once must be written so for good"
    );
    kept.into()
}

/// Reads a golden file. If it is missing, it is first created from `initial`.
fn read_golden(path: &Path, initial: Option<&[u8]>) -> Vec<u8> {
    if let Some(initial) = initial
        && !path.exists()
    {
        fs::write(path, initial).unwrap();
    }
    fs::read(path).unwrap_or_else(|error| panic!("{}: {error}; UPDATE=1 writes it", path.display()))
}

#[test]
fn update_never_overwrites_golden_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("command.bin");

    let created = read_golden(&path, Some(b"released"));
    let updated = read_golden(&path, Some(b"changed"));

    assert_eq!(created, b"released");
    assert_eq!(updated, b"released");
}

fn batch_of(command: Command) -> Batch {
    Batch {
        node: NodeId(3),
        boot: BootId(1_700_000_000),
        number: BatchNumber(41),
        lowest_open: BatchNumber(38),
        commands: vec![command],
    }
}

/// Returns the name by which a command appears in the names of golden files.
fn name_of(command: &Command) -> &'static str {
    match command {
        Command::InitCluster(_) => "init_cluster",
        Command::RaiseFormat(_) => "raise_format",
        Command::ChangeMembers(_) => "change_members",
        Command::AcceptEvents(_) => "accept_events",
        Command::RecordAttempts(_) => "record_attempts",
        Command::PutTenant(_) => "put_tenant",
        Command::PutDestination(_) => "put_destination",
        Command::SetDestinationState(_) => "set_destination_state",
        Command::PutRoute(_) => "put_route",
        Command::PutEventType(_) => "put_event_type",
        Command::RemoveEventType(_) => "remove_event_type",
        Command::StartReplay(_) => "start_replay",
        Command::AssignShards(_) => "assign_shards",
        Command::ReleaseShards(_) => "release_shards",
        Command::DropBuckets(_) => "drop_buckets",
        Command::ExpireDeadLetters(_) => "expire_dead_letters",
        Command::DropEvents(_) => "drop_events",
        Command::DropRetained(_) => "drop_retained",
        Command::DropRequests(_) => "drop_requests",
        Command::DiscardDeadLetters(_) => "discard_dead_letters",
        Command::StartJob(_) => "start_job",
        Command::AdvanceJob(_) => "advance_job",
        Command::AdvanceBackfill(_) => "advance_backfill",
        Command::CancelJob(_) => "cancel_job",
        Command::CountCauses(_) => "count_causes",
        Command::UpdateTenant(_) => "update_tenant",
        Command::UpdateDestination(_) => "update_destination",
        Command::UpdateRoute(_) => "update_route",
        Command::UpdatePortal(_) => "update_portal",
        Command::SetIssuer(_) => "set_issuer",
        Command::RotateIssuerKey(_) => "rotate_issuer_key",
        Command::RewrapIssuerKeys(_) => "rewrap_issuer_keys",
        Command::AssignSubject(_) => "assign_subject",
        Command::RemoveTenant(_) => "remove_tenant",
        Command::StartTenantRemoval(_) => "start_tenant_removal",
        Command::AdvanceTenantRemoval(_) => "advance_tenant_removal",
        Command::RemoveDestination(_) => "remove_destination",
        Command::RemoveRoute(_) => "remove_route",
        Command::RotateCredential(_) => "rotate_credential",
        Command::RewrapCredentials(_) => "rewrap_credentials",
        Command::CancelDeliveries(_) => "cancel_deliveries",
        Command::PutApiKey(_) => "put_api_key",
        Command::RemoveApiKey(_) => "remove_api_key",
        Command::RecordDenied(_) => "record_denied",
        Command::IndexAttempts(_) => "index_attempts",
        Command::SetJobState(_) => "set_job_state",
        Command::RecordCertificateWarning(_) => "record_certificate_warning",
        Command::DisableDestination(_) => "disable_destination",
        Command::ExpungeEvent(_) => "expunge_event",
        Command::ExpungeTenant(_) => "expunge_tenant",
        Command::AdvanceExpunge(_) => "advance_expunge",
        Command::RewrapKeys(_) => "rewrap_keys",
        Command::ResumeCluster(_) => "resume_cluster",
        Command::VerifyState(_) => "verify_state",
    }
}

#[test]
fn every_command_is_written_as_it_was() {
    let (world, kept, asking) = (full_world(), kept_world(), asking_world());
    let mut kinds = Vec::new();
    let commands_of = |world: &World| -> Vec<Command> {
        let batches = world.entries.iter().flat_map(|entry| &entry.batches);
        batches.flat_map(|batch| batch.commands.clone()).collect()
    };
    let commands = commands_of(&world);
    let later = commands_of(&kept).into_iter().filter(is_of_upkeep);
    let asked = commands_of(&asking).into_iter().filter(is_of_jobs);
    let release = Command::ReleaseShards(ReleaseShards {
        node: NodeId(1),
        shards: vec![(ShardId::new(1023).unwrap(), Epoch(9))],
    });
    for command in commands.into_iter().chain([release]).chain(later).chain(asked) {
        let name = name_of(&command);
        let place = kinds.iter().filter(|kind| **kind == name).count();
        kinds.push(name);
        let batch = batch_of(command.clone());

        let kept = golden(&format!("command-{name}-{place}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    kinds.sort_unstable();
    kinds.dedup();
    assert_eq!(
        kinds.len(),
        19,
        "a golden file for each kind of command: {kinds:?}"
    );
}

fn is_of_jobs(command: &Command) -> bool {
    matches!(
        command,
        Command::DiscardDeadLetters(_)
            | Command::StartJob(_)
            | Command::AdvanceJob(_)
            | Command::CancelJob(_)
            | Command::CountCauses(_)
    )
}

/// Whether this command deletes expired data, or uses a field that was introduced together with the retention feature.
fn is_of_upkeep(command: &Command) -> bool {
    let upkeep = matches!(
        command,
        Command::DropBuckets(_)
            | Command::ExpireDeadLetters(_)
            | Command::DropEvents(_)
            | Command::DropRetained(_)
    );
    let keeps = matches!(command, Command::PutTenant(put) if put.retention != Retention::default());
    let placed =
        matches!(command, Command::RecordAttempts(record) if record.attempts[0].destination_index.is_some());
    upkeep || keeps || placed
}

#[test]
fn an_entry_is_written_as_it_was() {
    let batches: Vec<Bytes> = (0..2)
        .map(|_| encode_batch(&batch_of(samples::tenant("acme", "r1"))))
        .collect();
    let time = Timestamp(1_790_000_000_123_456);

    let kept = golden("entry.bin", &encode_entry_payload(time, &batches));

    let entry = decode_entry(1, LogIndex(7), &kept).unwrap();
    assert_eq!(
        (entry.index, entry.time, entry.batches.len()),
        (LogIndex(7), time, 2)
    );
}

#[test]
fn every_answer_is_written_as_it_was() {
    let event = EventId {
        partition: Partition::new(33).unwrap(),
        seq: EventSeq {
            index: 77,
            position: 3,
        },
    };
    let (kind, id) = ("tenant".to_owned(), "acme".to_owned());
    let rejections = [
        Rejection::AlreadyInitialised,
        Rejection::AlreadyExists {
            kind: kind.clone(),
            id: id.clone(),
        },
        Rejection::NotFound { kind, id },
        Rejection::LimitReached {
            resource: "routes".to_owned(),
            limit: 256,
        },
        Rejection::VersionMoved { current: 4 },
    ];
    let mut responses = vec![
        Response::Done,
        Response::Events(vec![
            AcceptResult::Accepted {
                event,
                deliveries: 2,
                duplicate: true,
            },
            AcceptResult::KeyConflict { event },
            AcceptResult::RoutingChanged(LogIndex(8)),
            AcceptResult::UnknownTenant,
        ]),
        Response::Attempts(vec![
            RecordResult::Effective,
            RecordResult::Late,
            RecordResult::Repeated,
            RecordResult::Unknown,
        ]),
        Response::Tenant {
            number: TenantNo(3),
            version: 1,
        },
        Response::Destination {
            number: pushrail_model::ids::DestinationNo(5),
            version: 2,
            shard: ShardId::new(532).unwrap(),
        },
        Response::Route {
            number: RouteNo(0),
            version: 1,
        },
        Response::Replay(vec![
            ReplayOutcome::Started,
            ReplayOutcome::NotDead,
            ReplayOutcome::Unknown,
        ]),
        Response::Shards(0),
    ];
    responses.extend(rejections.map(Response::Rejected));
    let answers = Answers {
        index: LogIndex(9),
        responses,
    };

    let kept = golden("answers.bin", &encode_answers(&answers));

    assert_eq!(decode_answers(kept).unwrap(), answers);

    let later = Answers {
        index: LogIndex(9),
        responses: vec![Response::Swept {
            dropped: 3,
            retained: 2,
            more: true,
        }],
    };
    let kept = golden("answers-upkeep.bin", &encode_answers(&later));
    assert_eq!(decode_answers(kept).unwrap(), later);
}

#[test]
fn every_command_about_private_payloads_is_written_as_it_was() {
    let world = private_world();
    let commands = world
        .entries
        .iter()
        .flat_map(|entry| &entry.batches)
        .flat_map(|batch| batch.commands.clone());
    let batch = Batch {
        commands: commands.collect(),
        ..world.entries[0].batches[0].clone()
    };

    let kept = golden("private-commands.bin", &encode_batch(&batch));

    assert_eq!(decode_batch(kept).unwrap(), batch);
}

#[test]
fn every_answer_about_jobs_is_written_as_it_was() {
    let states = [JobState::Running, JobState::Done, JobState::Cancelled];
    let mut responses: Vec<Response> = states
        .map(|state| Response::Job {
            number: JobNo(7),
            state,
        })
        .to_vec();
    responses.push(Response::Discards(vec![
        DiscardOutcome::Discarded,
        DiscardOutcome::NotDead,
        DiscardOutcome::Unknown,
    ]));
    let answers = Answers {
        index: LogIndex(9),
        responses,
    };

    let kept = golden("answers-jobs.bin", &encode_answers(&answers));

    assert_eq!(decode_answers(kept).unwrap(), answers);
}

#[test]
fn every_table_is_written_as_it_was_and_read_as_it_was_meant() {
    // Check several test states. The golden files of `full_world` must never change, so features that were added later
    // create their rows in separate states.
    let worlds = [
        ("", full_world()),
        ("kept-", kept_world()),
        ("asking-", asking_world()),
        ("recorded-", recorded_world()),
        ("counted-", counted_world()),
        ("ordered-", ordered_world()),
        ("second-", second_world()),
        ("private-", private_world()),
    ];
    let mut written = BTreeSet::new();
    for (prefix, world) in &worlds {
        let mut changes = Vec::new();
        for table in Table::ALL {
            let comes = rows_of(&world.store, table);
            if comes.is_empty() {
                continue;
            }
            written.insert(table);
            let kept = golden(&format!("{prefix}table-{table:?}.bin").to_lowercase(), &comes);
            changes.extend(puts(table, kept));
        }
        let mut read_back = MemoryStore::default();
        read_back.commit(&Changes(changes));
        assert_eq!(invariants::check(&read_back), Ok(()));
        assert_eq!(digest(&read_back).unwrap(), digest(&world.store).unwrap());
        assert_eq!(query::clock(&read_back).unwrap(), world.clock());
    }
    written.extend(settings::TABLES);
    written.extend(searched::TABLES);
    assert_eq!(written, BTreeSet::from(Table::ALL), "every table has a row");
    assert_eq!(worlds[0].1.time, BEGINNING.plus(Span::from_secs(3)));
}

/// Serializes all rows of a table as length-prefixed keys and values.
fn rows_of(store: &MemoryStore, table: Table) -> Vec<u8> {
    let mut comes = Vec::new();
    store
        .scan(table, KeyRange::prefix(&[]), &mut |key, value| {
            comes.put_u32(u32::try_from(key.len()).unwrap());
            comes.put_slice(key);
            comes.put_u32(u32::try_from(value.len()).unwrap());
            comes.put_slice(value);
            Ok(ControlFlow::Continue(()))
        })
        .unwrap();
    comes
}

/// Parses the output of `rows_of` into the writes that recreate those rows.
fn puts(table: Table, mut kept: Bytes) -> Vec<Change> {
    let mut changes = Vec::new();
    while kept.has_remaining() {
        let length = usize::try_from(kept.get_u32()).unwrap();
        let key = kept.split_to(length).to_vec();
        let length = usize::try_from(kept.get_u32()).unwrap();
        let value = kept.split_to(length);
        changes.push(Change::Put { table, key, value });
    }
    changes
}
