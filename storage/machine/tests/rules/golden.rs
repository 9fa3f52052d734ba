//! Compares the encoding of every command, response and stored row with golden files. A difference means that an old
//! log or state would be misread. `UPDATE=1` only creates missing files, because those of a released format must never
//! change. To regenerate a file of an unreleased format, delete it first.

mod alerts;
mod audited;
mod backfill;
mod basic_fixture;
mod decoding;
mod emails;
mod event_types;
mod format;
mod format_v2_fixture;
mod issuer;
mod jobs_fixture;
mod redelivery;
mod retention_fixture;
mod routing;
mod search_index;
mod settings;
mod tenants;
mod traces;
mod verification;

use std::collections::BTreeSet;
use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut, Bytes};

use pushrail_machine::codec::{
    decode_batch, decode_entry, decode_responses, encode_batch, encode_entry_payload, encode_responses,
};
use pushrail_machine::command::{Batch, Command, ReleaseShards};
use pushrail_machine::digest::digest;
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{KeyRange, StoreReader, Table, WriteOp, WriteSet};
use pushrail_machine::{BatchResponses, invariants, query};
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

use crate::golden::audited::machine_with_audited_jobs;
use crate::golden::basic_fixture::machine_with_basic_rows;
use crate::golden::format_v2_fixture::format_v2_machine;
use crate::golden::jobs_fixture::machine_with_jobs;
use crate::golden::retention_fixture::machine_after_retention;
use crate::health::machine_with_attempt_counts;
use crate::ordering::machine_with_blocked_event;
use crate::payloads::machine_with_private_events;
use crate::samples;
use crate::test_machine::{START_TIME, TestMachine};

/// Checks that `actual`, the actual bytes, equals the contents of the golden file `name`, and returns those contents.
/// If `UPDATE=1` is set, a missing file is first created from `actual`.
fn assert_golden(name: &str, actual: &[u8]) -> Bytes {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("golden")
        .join(name);
    let update = std::env::var("UPDATE").is_ok_and(|update| update == "1");
    let stored = read_golden(&path, update.then_some(actual));
    assert_eq!(
        stored, actual,
        "{name}: what was written once must be written so for good"
    );
    stored.into()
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

fn single_command_batch(command: Command) -> Batch {
    Batch {
        node: NodeId(3),
        boot: BootId(1_700_000_000),
        number: BatchNumber(41),
        lowest_open: BatchNumber(38),
        commands: vec![command],
    }
}

/// Returns the name by which a command appears in the names of golden files.
fn command_name(command: &Command) -> &'static str {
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
        Command::SetContacts(_) => "set_contacts",
        Command::QueueEmail(_) => "queue_email",
        Command::RecordEmail(_) => "record_email",
        Command::DropEmails(_) => "drop_emails",
        Command::RecordCertificateWarning(_) => "record_certificate_warning",
        Command::RecordAlerts(_) => "record_alerts",
        Command::ClearFault(_) => "clear_fault",
        Command::DisableDestination(_) => "disable_destination",
        Command::ExpungeEvent(_) => "expunge_event",
        Command::ExpungeTenant(_) => "expunge_tenant",
        Command::AdvanceExpunge(_) => "advance_expunge",
        Command::RewrapKeys(_) => "rewrap_keys",
        Command::ResumeCluster(_) => "resume_cluster",
        Command::VerifyState(_) => "verify_state",
        Command::VerifySlice(_) => "verify_slice",
        Command::RecordVerification(_) => "record_verification",
    }
}

#[test]
fn command_encoding_is_stable() {
    let machine = machine_with_basic_rows();
    let stored = machine_after_retention();
    let with_jobs = machine_with_jobs();
    let mut kinds = Vec::new();
    let commands_of = |machine: &TestMachine| -> Vec<Command> {
        let batches = machine.entries.iter().flat_map(|entry| &entry.batches);
        batches.flat_map(|batch| batch.commands.clone()).collect()
    };
    let commands = commands_of(&machine);
    let later = commands_of(&stored).into_iter().filter(is_retention_command);
    let job_commands = commands_of(&with_jobs).into_iter().filter(is_job_command);
    let release = Command::ReleaseShards(ReleaseShards {
        node: NodeId(1),
        shards: vec![(ShardId::new(1023).unwrap(), Epoch(9))],
    });
    for command in commands
        .into_iter()
        .chain([release])
        .chain(later)
        .chain(job_commands)
    {
        let name = command_name(&command);
        let index = kinds.iter().filter(|kind| **kind == name).count();
        kinds.push(name);
        let batch = single_command_batch(command.clone());

        let stored = assert_golden(&format!("command-{name}-{index}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(stored).unwrap(), batch);
    }
    kinds.sort_unstable();
    kinds.dedup();
    assert_eq!(
        kinds.len(),
        19,
        "a golden file for each kind of command: {kinds:?}"
    );
}

fn is_job_command(command: &Command) -> bool {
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
fn is_retention_command(command: &Command) -> bool {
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
fn entry_encoding_is_stable() {
    let batches: Vec<Bytes> = (0..2)
        .map(|_| encode_batch(&single_command_batch(samples::tenant("acme", "r1"))))
        .collect();
    let time = Timestamp(1_790_000_000_123_456);

    let stored = assert_golden("entry.bin", &encode_entry_payload(time, &batches));

    let entry = decode_entry(1, LogIndex(7), &stored).unwrap();
    assert_eq!(
        (entry.index, entry.time, entry.batches.len()),
        (LogIndex(7), time, 2)
    );
}

#[test]
fn response_encoding_is_stable() {
    let event = EventId {
        partition: Partition::new(33).unwrap(),
        seq: EventSeq {
            index: 77,
            position: 3,
        },
    };
    let kind = "tenant".to_owned();
    let id = "acme".to_owned();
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
    let responses = BatchResponses {
        index: LogIndex(9),
        responses,
    };

    let stored = assert_golden("answers.bin", &encode_responses(&responses));

    assert_eq!(decode_responses(stored).unwrap(), responses);

    let later = BatchResponses {
        index: LogIndex(9),
        responses: vec![Response::Swept {
            dropped: 3,
            retained: 2,
            more: true,
        }],
    };
    let stored = assert_golden("answers-upkeep.bin", &encode_responses(&later));
    assert_eq!(decode_responses(stored).unwrap(), later);
}

#[test]
fn private_payload_command_encoding_is_stable() {
    let machine = machine_with_private_events();
    let commands = machine
        .entries
        .iter()
        .flat_map(|entry| &entry.batches)
        .flat_map(|batch| batch.commands.clone());
    let batch = Batch {
        commands: commands.collect(),
        ..machine.entries[0].batches[0].clone()
    };

    let stored = assert_golden("private-commands.bin", &encode_batch(&batch));

    assert_eq!(decode_batch(stored).unwrap(), batch);
}

#[test]
fn job_response_encoding_is_stable() {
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
    let responses = BatchResponses {
        index: LogIndex(9),
        responses,
    };

    let stored = assert_golden("answers-jobs.bin", &encode_responses(&responses));

    assert_eq!(decode_responses(stored).unwrap(), responses);
}

#[test]
fn table_encoding_is_stable_and_round_trips() {
    // Check several test states. The golden files of `basic_fixture` must never change, so features that were added
    // later create their rows in separate states.
    let machines = [
        ("", machine_with_basic_rows()),
        ("kept-", machine_after_retention()),
        ("asking-", machine_with_jobs()),
        ("recorded-", machine_with_audited_jobs()),
        ("counted-", machine_with_attempt_counts()),
        ("ordered-", machine_with_blocked_event()),
        ("second-", format_v2_machine()),
        ("private-", machine_with_private_events()),
        ("waiting-", alerts::machine_with_waiting_event()),
    ];
    let mut written = BTreeSet::new();
    for (prefix, machine) in &machines {
        let mut changes = Vec::new();
        for table in Table::ALL {
            let actual = serialize_table(&machine.store, table);
            if actual.is_empty() {
                continue;
            }
            written.insert(table);
            let stored = assert_golden(&format!("{prefix}table-{table:?}.bin").to_lowercase(), &actual);
            changes.extend(parse_table_writes(table, stored));
        }
        let mut read_back = MemoryStore::default();
        read_back.commit(&WriteSet(changes));
        assert_eq!(invariants::check(&read_back), Ok(()));
        assert_eq!(digest(&read_back).unwrap(), digest(&machine.store).unwrap());
        assert_eq!(query::cluster_time(&read_back).unwrap(), machine.clock());
    }
    written.extend(settings::TABLES);
    written.extend(search_index::TABLES);
    assert_eq!(written, BTreeSet::from(Table::ALL), "every table has a row");
    assert_eq!(machines[0].1.time, START_TIME.plus(Span::from_secs(3)));
}

/// Serializes all rows of a table as length-prefixed keys and values.
fn serialize_table(store: &MemoryStore, table: Table) -> Vec<u8> {
    let mut actual = Vec::new();
    store
        .scan(table, KeyRange::prefix(&[]), &mut |key, value| {
            actual.put_u32(u32::try_from(key.len()).unwrap());
            actual.put_slice(key);
            actual.put_u32(u32::try_from(value.len()).unwrap());
            actual.put_slice(value);
            Ok(ControlFlow::Continue(()))
        })
        .unwrap();
    actual
}

/// Parses the output of `serialize_table` into the writes that recreate those rows.
fn parse_table_writes(table: Table, mut stored: Bytes) -> Vec<WriteOp> {
    let mut changes = Vec::new();
    while stored.has_remaining() {
        let length = usize::try_from(stored.get_u32()).unwrap();
        let key = stored.split_to(length).to_vec();
        let length = usize::try_from(stored.get_u32()).unwrap();
        let value = stored.split_to(length);
        changes.push(WriteOp::Put { table, key, value });
    }
    changes
}
