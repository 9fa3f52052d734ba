//! Golden tests for replays and retries of deliveries other than dead letters: their commands, responses and jobs.

use pushrail_machine::codec::{decode_batch, decode_responses, encode_batch, encode_responses};
use pushrail_machine::command::{
    AdvanceJob, Command, DesiredState, DisableDestination, SetJobState, SkippedRange, StartJob, StartReplay,
};
use pushrail_machine::digest::digest;
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{Table, WriteSet};
use pushrail_machine::{BatchResponses, query};
use pushrail_model::format;
use pushrail_model::ids::{DestinationNo, EventSeq, JobNo, LogIndex};
use pushrail_model::job::{JobCursor, JobKind, JobState, JobWindow};
use pushrail_model::replay::{ReplayOutcome, ReplayScope};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::golden::jobs_fixture::{acme_tenant, create_dead_letter, machine_with_jobs};
use crate::golden::{assert_golden, command_name, parse_table_writes, serialize_table, single_command_batch};
use crate::samples;
use crate::test_machine::TestMachine;

fn start_job_command(
    machine: &TestMachine,
    kind: JobKind,
    window: Option<JobWindow>,
    request: &str,
) -> Command {
    Command::StartJob(StartJob {
        tenant: acme_tenant(machine).id,
        kind,
        destination: window.is_none().then(|| "hook".parse().unwrap()),
        cause: None,
        legacy_actor: String::new(),
        request_id: request.to_owned(),
        actor: None,
        window,
        rate: 100,
        total: Some(7),
        retransform: false,
        refilter: false,
        follow: false,
        private_skipped: 0,
        event_type: None,
    })
}

fn redelivery_commands(machine: &mut TestMachine) -> Vec<Command> {
    let key = create_dead_letter(machine, 9);
    let chosen = |scope, request: &str| {
        Command::StartReplay(StartReplay {
            tenant: "acme".parse().unwrap(),
            request_id: request.to_owned(),
            deliveries: vec![key],
            content_hash: 5,
            actor: None,
            by_destination: true,
            scope,
            retransform: false,
            refilter: false,
            working_key: None,
        })
    };
    let window = JobWindow {
        since: machine.time.minus(Span::HOUR),
        until: Timestamp::MAX,
        failed_only: true,
        first: EventSeq {
            index: 3,
            position: 1,
        },
        end: EventSeq {
            index: 900,
            position: 2,
        },
        include_cancelled: false,
        include_excluded: false,
    };
    let paused = Command::SetJobState(SetJobState {
        tenant: "acme".parse().unwrap(),
        job: JobNo(5),
        desired: DesiredState::Paused,
        request_id: "hold".to_owned(),
        actor: None,
    });
    vec![
        chosen(ReplayScope::Ended, "again"),
        chosen(ReplayScope::Waiting, "now"),
        start_job_command(machine, JobKind::Replay, Some(window), "span"),
        start_job_command(machine, JobKind::Retry, None, "all"),
        paused,
        Command::AdvanceJob(AdvanceJob {
            partition: Partition::for_tenant(&acme_tenant(machine).id),
            tenant: acme_tenant(machine).number,
            job: JobNo(6),
            from: JobCursor::default(),
            taken_max: 5,
            read_max: 9,
            skipped_range: Some(SkippedRange {
                to: JobCursor {
                    destination: DestinationNo(1),
                    ..JobCursor::default()
                },
                deliveries: 4000,
            }),
        }),
        disable_command(machine),
    ]
}

fn disable_command(machine: &TestMachine) -> Command {
    Command::DisableDestination(DisableDestination {
        partition: Partition::for_tenant(&acme_tenant(machine).id),
        tenant: acme_tenant(machine).number,
        destination: DestinationNo(1),
        failing_since: Timestamp(7),
        reason: "nothing arrived for 5d".to_owned(),
        actor: None,
    })
}

#[test]
fn redelivery_command_and_row_encoding_is_stable() {
    let mut machine = machine_with_jobs();
    for (index, command) in redelivery_commands(&mut machine).into_iter().enumerate() {
        let command = samples::with_actor(command, "eve");
        assert_eq!(command.required_format(), format::FORMAT_V2, "{command:?}");
        let batch = single_command_batch(command.clone());
        let name = format!("again-{}-{index}.bin", command_name(&command));

        let kept = assert_golden(&name, &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
        let response = machine.run(command);
        assert!(!matches!(response, Response::Rejected(_)), "{response:?}");
    }

    let mut changes = Vec::new();
    for table in Table::ALL {
        let actual = serialize_table(&machine.store, table);
        let kept = if [Table::Jobs, Table::Changes].contains(&table) {
            assert_golden(&format!("again-table-{table:?}.bin").to_lowercase(), &actual)
        } else {
            actual.into()
        };
        changes.extend(parse_table_writes(table, kept));
    }
    let mut read_back = MemoryStore::default();
    read_back.commit(&WriteSet(changes));
    assert_eq!(digest(&read_back).unwrap(), digest(&machine.store).unwrap());
    assert_eq!(query::cluster_time(&read_back).unwrap(), machine.clock());
}

#[test]
fn redelivery_response_encoding_is_stable() {
    let responses = BatchResponses {
        index: LogIndex(9),
        responses: vec![
            Response::Replay(vec![
                ReplayOutcome::Underway,
                ReplayOutcome::NotWaiting,
                ReplayOutcome::Discarded,
                ReplayOutcome::DestinationRemoved,
                ReplayOutcome::PayloadGone,
            ]),
            Response::Job {
                number: JobNo(7),
                state: JobState::Paused,
            },
        ],
    };

    let kept = assert_golden("again-answers.bin", &encode_responses(&responses));

    assert_eq!(decode_responses(kept).unwrap(), responses);
}
