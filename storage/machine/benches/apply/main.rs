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
use pushrail_machine::{BatchResult, apply, query};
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
        return budget::check_budgets(EVENTS, || {
            for events_in_entry in [64, 1] {
                measure(events_in_entry, Workload::Plain, FORMAT_V2);
            }
        });
    }
    let batched = measure(64, Workload::Plain, FORMAT_V2);
    let unbatched = measure(1, Workload::Plain, FORMAT_V2);
    for (label, batched, unbatched) in [
        ("event accepted", batched.accept, unbatched.accept),
        ("attempt recorded", batched.record, unbatched.record),
    ] {
        println!(
            "{label}: {batched:?} among 64 to an entry, {unbatched:?} alone: {} % of it",
            batched.as_nanos() * 100 / unbatched.as_nanos().max(1),
        );
    }
    for workload in [Workload::Plain, Workload::Found] {
        let (with, without) = compare_index_costs(workload);
        for (label, with, without) in [
            ("accepted", with.accept, without.accept),
            ("recorded", with.record, without.record),
        ] {
            println!(
                "{workload:?}, {label}: {with:?} with the indexes, {without:?} without: {:+.1} %",
                (with.as_secs_f64() / without.as_secs_f64() - 1.0) * 100.0,
            );
        }
    }
}

/// The workload: the kind of events, and the outcome of their attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Workload {
    /// Events without attributes or keys, all delivered.
    Plain,
    /// Events that have an attribute and an idempotency key, and whose attempts all fail.
    Found,
}

/// Returns the lowest measured costs with and without the search indexes. The two kinds of run alternate, so that both
/// are measured under the same machine load.
fn compare_index_costs(workload: Workload) -> (ApplyCosts, ApplyCosts) {
    let least = |left: ApplyCosts, right: ApplyCosts| ApplyCosts {
        accept: left.accept.min(right.accept),
        record: left.record.min(right.record),
    };
    let rounds = (0..ROUNDS).map(|_| (measure(64, workload, FORMAT_V2), measure(64, workload, FORMAT_V1)));
    let all = rounds.reduce(|left, right| (least(left.0, right.0), least(left.1, right.1)));
    all.expect("there are rounds")
}

#[derive(Clone, Copy)]
struct ApplyCosts {
    accept: Duration,
    record: Duration,
}

/// An in-memory state that measures the time to decode each entry, apply it and collect its changes. Committing the
/// changes is not timed.
struct TimedMachine {
    store: MemoryStore,
    index: u64,
    spent: Vec<Duration>,
}

impl TimedMachine {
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
        match applied.results.into_iter().next() {
            Some(BatchResult::Applied(responses)) => responses.responses.into_iter().next().unwrap(),
            right => panic!("{right:?}"),
        }
    }

    /// Returns the time per event for the entries that were applied since the last call. It uses the median of the
    /// entries' times, because other processes on the machine hardly affect the median.
    fn take_time_per_event(&mut self, events_in_entry: usize) -> Duration {
        budget::end_part();
        let mut spent = std::mem::take(&mut self.spent);
        spent.sort();
        spent[spent.len() / 2] / u32::try_from(events_in_entry).unwrap()
    }
}

fn measure(events_in_entry: usize, workload: Workload, format: u32) -> ApplyCosts {
    let mut log = TimedMachine {
        store: MemoryStore::default(),
        index: 0,
        spent: Vec::new(),
    };
    log.apply(Command::RaiseFormat(RaiseFormat { format }));
    let tenant = set_up(&mut log);
    log.take_time_per_event(events_in_entry);

    let partition = Partition::for_tenant(&tenant.id);
    let mut first_of_entry = Vec::new();
    for entry in 0..EVENTS / events_in_entry {
        let first = entry * events_in_entry;
        let events = first..first + events_in_entry;
        let events = events.map(|number| event(&tenant, workload, number)).collect();
        let accepted = log.apply(Command::AcceptEvents(AcceptEvents { partition, events }));
        let Response::Events(responses) = &accepted else {
            panic!("{accepted:?}");
        };
        let Some(AcceptResult::Accepted { event, .. }) = responses.first() else {
            panic!("{responses:?}");
        };
        first_of_entry.push(event.seq.index);
    }
    let accept = log.take_time_per_event(events_in_entry);

    for index in first_of_entry {
        let attempts = (0..u32::try_from(events_in_entry).unwrap())
            .map(|position| {
                attempt(
                    partition,
                    &tenant,
                    EventSeq { index, position },
                    log.index,
                    workload,
                )
            })
            .collect();
        log.apply(Command::RecordAttempts(RecordAttempts { partition, attempts }));
    }
    let record = log.take_time_per_event(events_in_entry);

    let counts =
        query::counts::for_destination(&log.store, partition, tenant.number, DestinationNo(1)).unwrap();
    assert_eq!(
        counts.delivered + counts.dead,
        u64::try_from(EVENTS).unwrap(),
        "all was done"
    );
    ApplyCosts { accept, record }
}

fn set_up(log: &mut TimedMachine) -> Tenant {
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
            kind: MoveKind::Give,
        }],
    }));
    query::config::tenant(&log.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap()
}

fn event(tenant: &Tenant, workload: Workload, number: usize) -> NewEvent {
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
        idempotency: (workload == Workload::Found).then_some(key),
        routing_revision: tenant.routing_revision,
        decisions: Vec::new(),
        destinations: vec![DestinationNo(1)],
        received_by: NodeId(1),
        details: EventDetails {
            attributes: (workload == Workload::Found)
                .then_some(order)
                .into_iter()
                .collect(),
            ..EventDetails::default()
        },
        filter_errors: Vec::new(),
        working_key: None,
    }
}

fn attempt(partition: Partition, tenant: &Tenant, seq: EventSeq, at: u64, workload: Workload) -> Attempt {
    let (status, outcome, verdict) = match workload {
        Workload::Plain => (200, Outcome::Delivered, Verdict::Settle),
        Workload::Found => (401, failed_outcome(), Verdict::DeadLetter(DeathReason::Permanent)),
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

fn failed_outcome() -> Outcome {
    Outcome::Failed(Failure {
        class: FailureClass::Permanent,
        cause: Cause::Auth,
        disables: false,
        slow_down: false,
        why: "the receiver said no".to_owned(),
    })
}
