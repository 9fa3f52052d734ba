//! Measures how long the apply thread takes to accept events and record attempts. It runs with one and with 64 of them
//! per entry, and with and without the search indexes.
//!
//! The absolute times depend on the machine, but their ratios show the gain from batching and the cost of the indexes.
//! With `--budget`, the benchmark counts instructions instead of measuring time.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a benchmark prints its results"
)]

mod budget;

use std::time::{Duration, Instant};

use bytes::Bytes;

use pushrail_machine::codec::{decode_entry, encode_batch, encode_entry_payload};
use pushrail_machine::command::{
    AcceptEvents, AssignShards, Batch, Command, MoveKind, PutDestination, PutRoute, PutTenant, RaiseFormat,
    RecordAttempts, ShardMove,
};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::txn::Txn;
use pushrail_machine::{BatchAnswer, apply, query};
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::{EventDetails, IdempotencyKey, NewEvent};
use pushrail_model::format::{FORMAT_V1, FORMAT_V2};
use pushrail_model::ids::{
    AttemptNumber, BatchNumber, BootId, DestinationNo, Epoch, EventSeq, LogIndex, NodeId, Run,
};
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::payload::{Encoding, Payload};
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::retry::RetryPolicy;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

const EVENTS: usize = 4096;
const PAYLOAD_BYTES: usize = 1024;
/// The number of rounds that compare the costs with and without the indexes.
const ROUNDS: usize = 15;

fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // Test runners call every binary with `--list` to discover its tests. This benchmark has no tests to list.
        return;
    }
    if std::env::args().any(|argument| argument == "--budget") {
        return budget::check(EVENTS, || {
            for events_in_entry in [64, 1] {
                measure(events_in_entry, Sort::Plain, FORMAT_V2);
            }
        });
    }
    let joined = measure(64, Sort::Plain, FORMAT_V2);
    let alone = measure(1, Sort::Plain, FORMAT_V2);
    for (what, joined, alone) in [
        ("event accepted", joined.accept, alone.accept),
        ("attempt recorded", joined.record, alone.record),
    ] {
        println!(
            "{what}: {joined:?} among 64 to an entry, {alone:?} alone: {} % of it",
            joined.as_nanos() * 100 / alone.as_nanos().max(1),
        );
    }
    for sort in [Sort::Plain, Sort::Found] {
        let (with, without) = compare(sort);
        for (what, with, without) in [
            ("accepted", with.accept, without.accept),
            ("recorded", with.record, without.record),
        ] {
            println!(
                "{sort:?}, {what}: {with:?} with the indexes, {without:?} without: {:+.1} %",
                (with.as_secs_f64() / without.as_secs_f64() - 1.0) * 100.0,
            );
        }
    }
}

/// The workload: the kind of events, and the outcome of their attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sort {
    /// Events without attributes or keys, all delivered.
    Plain,
    /// Events that have an attribute and an idempotency key, and whose attempts all fail.
    Found,
}

/// Returns the lowest measured costs with and without the search indexes. The two kinds of run alternate, so that both
/// are measured under the same machine load.
fn compare(sort: Sort) -> (Costs, Costs) {
    let least = |one: Costs, other: Costs| Costs {
        accept: one.accept.min(other.accept),
        record: one.record.min(other.record),
    };
    let rounds = (0..ROUNDS).map(|_| (measure(64, sort, FORMAT_V2), measure(64, sort, FORMAT_V1)));
    let all = rounds.reduce(|one, other| (least(one.0, other.0), least(one.1, other.1)));
    all.expect("there are rounds")
}

#[derive(Clone, Copy)]
struct Costs {
    accept: Duration,
    record: Duration,
}

/// An in-memory state that measures the time to decode each entry, apply it and collect its changes. Committing the
/// changes is not timed.
struct Log {
    store: MemoryStore,
    index: u64,
    spent: Vec<Duration>,
}

impl Log {
    fn apply(&mut self, command: Command) -> Response {
        self.index += 1;
        let batch = Batch {
            node: NodeId(1),
            boot: BootId(1),
            number: BatchNumber(self.index),
            lowest_open: BatchNumber(self.index),
            commands: vec![command],
        };
        let time = Timestamp(20_000 * Span::DAY.0 + self.index);
        let payload = encode_entry_payload(time, &[encode_batch(&batch)]);

        let start = Instant::now();
        let (applied, changes) = budget::counted(|| {
            let entry = decode_entry(1, LogIndex(self.index), &payload).unwrap();
            let mut txn = Txn::new(&self.store);
            (apply(&mut txn, &entry).unwrap(), txn.into_changes())
        });
        self.spent.push(start.elapsed());

        self.store.commit(&changes);
        match applied.answers.into_iter().next() {
            Some(BatchAnswer::Answered(answers)) => answers.responses.into_iter().next().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    /// Returns the time per event for the entries that were applied since the last call. It uses the median of the
    /// entries' times, because other processes on the machine hardly affect the median.
    fn lap(&mut self, events_in_entry: usize) -> Duration {
        budget::end_part();
        let mut spent = std::mem::take(&mut self.spent);
        spent.sort();
        spent[spent.len() / 2] / u32::try_from(events_in_entry).unwrap()
    }
}

fn measure(events_in_entry: usize, sort: Sort, format: u32) -> Costs {
    let mut log = Log {
        store: MemoryStore::default(),
        index: 0,
        spent: Vec::new(),
    };
    log.apply(Command::RaiseFormat(RaiseFormat { format }));
    let tenant = set_up(&mut log);
    log.lap(events_in_entry);

    let partition = Partition::for_tenant(&tenant.id);
    let mut first_of_entry = Vec::new();
    for entry in 0..EVENTS / events_in_entry {
        let first = entry * events_in_entry;
        let events = first..first + events_in_entry;
        let events = events.map(|number| event(&tenant, sort, number)).collect();
        let accepted = log.apply(Command::AcceptEvents(AcceptEvents { partition, events }));
        let Response::Events(answers) = &accepted else {
            panic!("{accepted:?}");
        };
        let Some(AcceptResult::Accepted { event, .. }) = answers.first() else {
            panic!("{answers:?}");
        };
        first_of_entry.push(event.seq.index);
    }
    let accept = log.lap(events_in_entry);

    for index in first_of_entry {
        let attempts = (0..u32::try_from(events_in_entry).unwrap())
            .map(|position| attempt(partition, &tenant, EventSeq { index, position }, log.index, sort))
            .collect();
        log.apply(Command::RecordAttempts(RecordAttempts { partition, attempts }));
    }
    let record = log.lap(events_in_entry);

    let counts = query::counts::destination(&log.store, partition, tenant.number, DestinationNo(1)).unwrap();
    assert_eq!(
        counts.delivered + counts.dead,
        u64::try_from(EVENTS).unwrap(),
        "all was done"
    );
    Costs { accept, record }
}

fn set_up(log: &mut Log) -> Tenant {
    let request_id = "r1".to_owned();
    log.apply(Command::PutTenant(PutTenant {
        id: "acme".parse().unwrap(),
        description: String::new(),
        request_id: request_id.clone(),
        retention: Default::default(),
        quota: Default::default(),
        actor: None,
        recipients: Vec::new(),
        profile: Default::default(),
    }));
    log.apply(Command::PutDestination(PutDestination {
        tenant: "acme".parse().unwrap(),
        id: "hook".parse().unwrap(),
        spec: DestinationSpec {
            kind: "webhook".to_owned(),
            settings: Bytes::from_static(br#"{"url":"http://127.0.0.1:9/"}"#),
            credential: Bytes::from_static(br#"{"secret":"whsec_c2VjcmV0"}"#),
            retry: RetryPolicy::default(),
            concurrency: 16,
            ..DestinationSpec::default()
        },
        subscription: None,
        request_id: request_id.clone(),
        actor: None,
    }));
    log.apply(Command::PutRoute(PutRoute {
        tenant: "acme".parse().unwrap(),
        id: "all".parse().unwrap(),
        patterns: "**".parse().unwrap(),
        disabled: false,
        destination: "hook".parse().unwrap(),
        request_id,
        actor: None,
        filter: String::new(),
    }));
    let partition = Partition::for_tenant(&"acme".parse().unwrap());
    log.apply(Command::AssignShards(AssignShards {
        moves: vec![ShardMove {
            shard: ShardId::for_destination(partition, &"hook".parse().unwrap()),
            from_epoch: Epoch(0),
            to: NodeId(1),
            how: MoveKind::Give,
        }],
    }));
    query::config::tenant(&log.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap()
}

fn event(tenant: &Tenant, sort: Sort, number: usize) -> NewEvent {
    let number = number.to_string();
    let order = ("order".to_owned(), number.clone());
    let key = IdempotencyKey {
        key_hash: xxhash_rust::xxh3::xxh3_128(number.as_bytes()),
        content_hash: 7,
        key: number,
    };
    NewEvent {
        tenant: tenant.number,
        event_type: "order.paid".parse().unwrap(),
        content_type: "application/json".to_owned(),
        payload: Payload {
            encoding: Encoding::Identity,
            bytes: Bytes::from(vec![b'x'; PAYLOAD_BYTES]),
            plain_bytes: u32::try_from(PAYLOAD_BYTES).unwrap(),
        },
        idempotency: (sort == Sort::Found).then_some(key),
        routing_revision: tenant.routing_revision,
        decisions: Vec::new(),
        destinations: vec![DestinationNo(1)],
        received_by: NodeId(1),
        details: EventDetails {
            attributes: (sort == Sort::Found).then_some(order).into_iter().collect(),
            ..EventDetails::default()
        },
        filter_errors: Vec::new(),
        working_key: None,
    }
}

fn attempt(partition: Partition, tenant: &Tenant, seq: EventSeq, at: u64, sort: Sort) -> Attempt {
    let (status, outcome, verdict) = match sort {
        Sort::Plain => (200, Outcome::Delivered, Verdict::Settle),
        Sort::Found => (401, failed(), Verdict::DeadLetter(DeathReason::Permanent)),
    };
    Attempt {
        exchange: None,
        rejections: Vec::new(),
        transformed_by: None,
        sent: None,
        transformed: None,
        delivery: DeliveryKey {
            partition,
            tenant: tenant.number,
            destination: DestinationNo(1),
            seq,
        },
        destination_index: Some(0),
        event_type: Some("order.paid".parse().unwrap()),
        run: Run(1),
        number: AttemptNumber(1),
        epoch: Epoch(1),
        node: NodeId(1),
        start: Timestamp(20_000 * Span::DAY.0 + at),
        duration: Span::from_millis(20),
        outcome,
        observed: Observed {
            status: Some(status),
            remote: "127.0.0.1:9".to_owned(),
            ..Observed::default()
        },
        verdict,
    }
}

fn failed() -> Outcome {
    Outcome::Failed(Failure {
        class: FailureClass::Permanent,
        cause: Cause::Auth,
        disables: false,
        slow_down: false,
        why: "the receiver said no".to_owned(),
    })
}
