//! Golden tests for replays and retries of deliveries other than dead letters: their commands, responses and jobs.

use pushrail_machine::codec::{decode_answers, decode_batch, encode_answers, encode_batch};
use pushrail_machine::command::{
    AdvanceJob, Command, DisableDestination, PassedBy, SetJobState, StartJob, StartReplay, WantedState,
};
use pushrail_machine::digest::digest;
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{Changes, Table};
use pushrail_machine::{Answers, query};
use pushrail_model::format;
use pushrail_model::ids::{DestinationNo, EventSeq, JobNo, LogIndex};
use pushrail_model::job::{JobCursor, JobKind, JobState, JobWindow};
use pushrail_model::replay::{ReplayOutcome, ReplayScope};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::golden::asking_world::{acme, asking_world, dead};
use crate::golden::{batch_of, golden, name_of, puts, rows_of};
use crate::samples;
use crate::world::World;

fn job(world: &World, kind: JobKind, window: Option<JobWindow>, request: &str) -> Command {
    Command::StartJob(StartJob {
        tenant: acme(world).id,
        kind,
        destination: window.is_none().then(|| "hook".parse().unwrap()),
        cause: None,
        former_actor: String::new(),
        request_id: request.to_owned(),
        actor: None,
        window,
        rate: 100,
        total: Some(7),
        retransform: false,
        refilter: false,
        follow: false,
    })
}

fn commands(world: &mut World) -> Vec<Command> {
    let key = dead(world, 9);
    let chosen = |of, request: &str| {
        Command::StartReplay(StartReplay {
            tenant: "acme".parse().unwrap(),
            request_id: request.to_owned(),
            deliveries: vec![key],
            content_hash: 5,
            actor: None,
            by_destination: true,
            of,
            retransform: false,
            refilter: false,
            working_key: None,
        })
    };
    let window = JobWindow {
        since: world.time.minus(Span::HOUR),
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
        wanted: WantedState::Paused,
        request_id: "hold".to_owned(),
        actor: None,
    });
    vec![
        chosen(ReplayScope::Ended, "again"),
        chosen(ReplayScope::Waiting, "now"),
        job(world, JobKind::Replay, Some(window), "span"),
        job(world, JobKind::Retry, None, "all"),
        paused,
        Command::AdvanceJob(AdvanceJob {
            partition: Partition::for_tenant(&acme(world).id),
            tenant: acme(world).number,
            job: JobNo(6),
            from: JobCursor::default(),
            taken_max: 5,
            read_max: 9,
            passed_by: Some(PassedBy {
                to: JobCursor {
                    destination: DestinationNo(1),
                    ..JobCursor::default()
                },
                deliveries: 4000,
            }),
        }),
        disabled(world),
    ]
}

fn disabled(world: &World) -> Command {
    Command::DisableDestination(DisableDestination {
        partition: Partition::for_tenant(&acme(world).id),
        tenant: acme(world).number,
        destination: DestinationNo(1),
        failing_since: Timestamp(7),
        why: "nothing arrived for 5d".to_owned(),
        actor: None,
    })
}

#[test]
fn what_is_sent_again_is_asked_for_and_kept_as_it_was() {
    let mut world = asking_world();
    for (place, command) in commands(&mut world).into_iter().enumerate() {
        let command = samples::by(command, "eve");
        assert_eq!(command.format(), format::FORMAT_V2, "{command:?}");
        let batch = batch_of(command.clone());
        let name = format!("again-{}-{place}.bin", name_of(&command));

        let kept = golden(&name, &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
        let answer = world.run(command);
        assert!(!matches!(answer, Response::Rejected(_)), "{answer:?}");
    }

    let mut changes = Vec::new();
    for table in Table::ALL {
        let comes = rows_of(&world.store, table);
        let kept = if [Table::Jobs, Table::Changes].contains(&table) {
            golden(&format!("again-table-{table:?}.bin").to_lowercase(), &comes)
        } else {
            comes.into()
        };
        changes.extend(puts(table, kept));
    }
    let mut read_back = MemoryStore::default();
    read_back.commit(&Changes(changes));
    assert_eq!(digest(&read_back).unwrap(), digest(&world.store).unwrap());
    assert_eq!(query::clock(&read_back).unwrap(), world.clock());
}

#[test]
fn every_answer_about_what_is_sent_again_is_written_as_it_was() {
    let answers = Answers {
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

    let kept = golden("again-answers.bin", &encode_answers(&answers));

    assert_eq!(decode_answers(kept).unwrap(), answers);
}
