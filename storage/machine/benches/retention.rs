//! Measures the apply thread's cost of deleting one day's attempts, events, deliveries, dead letters and idempotency
//! keys. The store holds a million attempts, or as many as the first argument says. For each task it reports the total
//! time and the longest step, including the commit to RocksDB. The times depend on the machine.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a benchmark prints its results"
)]

use std::time::{Duration, Instant};

use bytes::Bytes;

use pushrail_machine::apply;
use pushrail_machine::codec::{decode_entry, encode_batch, encode_entry_payload};
use pushrail_machine::command::{
    AcceptEvents, Batch, BucketKind, Command, PutDestination, PutRoute, PutTenant, RecordAttempts,
};
use pushrail_machine::query::{self, upkeep};
use pushrail_machine::txn::Txn;
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::{IdempotencyKey, NewEvent};
use pushrail_model::ids::{
    AttemptNumber, BatchNumber, BootId, DestinationNo, Epoch, EventSeq, LogIndex, NodeId, Run,
};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::payload::{Encoding, Payload};
use pushrail_model::retention::Retention;
use pushrail_model::retry::RetryPolicy;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};
use pushrail_rocks::{RocksOptions, RocksStore};

/// The number of days that the data is spread over. The tenants' retention has the same length.
const DAYS: u64 = 10;
const TENANTS: usize = 8;
const EVENTS_PER_ENTRY: usize = 250;
/// One in this many deliveries becomes a dead letter.
const DEAD_LETTER_INTERVAL: u64 = 50;
const PAYLOAD_BYTES: usize = 512;
const START_TIME: Timestamp = Timestamp(20_000 * Span::DAY.0);

fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // Test runners call every binary with `--list` to discover its tests. This benchmark has no tests to list.
        return;
    }
    let attempts = std::env::args().find_map(|argument| argument.parse::<u64>().ok());
    let attempts = attempts.unwrap_or(1_000_000);
    let folder = tempfile::tempdir().unwrap();
    let mut log = TimedMachine::new(RocksStore::open(folder.path(), &RocksOptions::default()).unwrap());
    let tenants = set_up(&mut log);
    let built = Instant::now();
    populate_store(&mut log, &tenants, attempts);
    log.wait_for_compactions();
    println!(
        "{attempts} attempts over {DAYS} days, built in {:?}",
        built.elapsed()
    );

    // Idempotency keys are kept for at most a week, so a real cluster would already have deleted the oldest keys.
    // Delete them before the measurement starts.
    log.time = START_TIME.plus(Span(DAYS * Span::DAY.0));
    bench_idempotency_keys(&mut log);
    log.wait_for_compactions();
    log.time = log.time.plus(Span::DAY);
    println!("a day later:");
    for job in [
        bench_dead_letters,
        bench_idempotency_keys,
        bench_attempts,
        bench_events,
        bench_retained_events,
    ] {
        job(&mut log);
    }
}

/// Returns this thread's CPU time, which other processes on the machine do not affect.
fn thread_cpu_time() -> Duration {
    let spent = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanos = spent.split(' ').next().and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.unwrap_or_default())
}

/// Returns the bytes that this thread has read from files, including reads from the page cache.
fn bytes_read() -> u64 {
    let all = std::fs::read_to_string("/proc/thread-self/io").unwrap_or_default();
    let read = all.lines().find_map(|line| line.strip_prefix("rchar: "));
    read.and_then(|bytes| bytes.parse().ok()).unwrap_or_default()
}

/// Decodes, applies and commits entries, which is all the work of the apply thread.
struct TimedMachine {
    store: RocksStore,
    index: u64,
    time: Timestamp,
    /// The wall-clock time and CPU time of each step.
    steps: Vec<(Duration, Duration)>,
    /// Bytes read from files in all steps.
    read: u64,
}

impl TimedMachine {
    fn new(store: RocksStore) -> Self {
        Self {
            store,
            index: 0,
            time: START_TIME,
            steps: Vec::new(),
            read: 0,
        }
    }

    fn apply(&mut self, command: Command) {
        self.index += 1;
        let batch = Batch {
            node: NodeId(1),
            boot: BootId(1),
            number: BatchNumber(self.index),
            lowest_open: BatchNumber(self.index),
            commands: vec![command],
        };
        let payload = encode_entry_payload(self.time, &[encode_batch(&batch)]);

        let read = bytes_read();
        let start = Instant::now();
        let before = thread_cpu_time();
        let entry = decode_entry(1, LogIndex(self.index), &payload).unwrap();
        let view = self.store.view();
        let mut txn = Txn::new(&view);
        apply(&mut txn, &entry).unwrap();
        self.store.commit(&txn.into_changes(), &[]).unwrap();
        self.steps.push((start.elapsed(), thread_cpu_time() - before));
        self.read += bytes_read() - read;
    }

    /// Resets the measurements, flushes, and waits until no compaction is running.
    fn wait_for_compactions(&mut self) {
        self.steps.clear();
        self.read = 0;
        self.store.flush().unwrap();
        while self.store.properties().unwrap().background_jobs > 0 {
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Prints a task's measurements and resets them.
    fn report_and_reset(&mut self, job: &str, rows: u64, scan_time: Duration) {
        let steps = std::mem::take(&mut self.steps);
        let read = std::mem::take(&mut self.read) / 1024;
        let cpu_time: Duration = steps.iter().map(|(_, on_cpu)| on_cpu).sum();
        let longest = steps.iter().map(|(_, on_cpu)| *on_cpu).max().unwrap_or_default();
        let wall_time: Duration = steps.iter().map(|(clock, _)| clock).sum();
        println!(
            "{job}: {rows} in {} steps, {cpu_time:.1?} of apply in all ({wall_time:.1?} by the clock), the longest \
             {longest:.2?}, {read} KiB read; {scan_time:.1?} of looking",
            steps.len(),
        );
    }
}

fn time_scan<T>(spent: &mut Duration, scan: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let found = scan();
    *spent += start.elapsed();
    found
}

fn bench_dead_letters(log: &mut TimedMachine) {
    let mut rows = 0;
    let mut spent = Duration::ZERO;
    loop {
        let view = log.store.view();
        let found = time_scan(&mut spent, || {
            let retentions = upkeep::tenant_retentions(&view).unwrap();
            upkeep::expired_dead_letters::plan_dead_letter_expiry(
                &view,
                &retentions,
                log.time,
                &mut Vec::new(),
            )
            .unwrap()
        });
        if found.is_empty() {
            break;
        }
        for command in found {
            rows += u64::try_from(command.letters.len()).unwrap();
            log.apply(Command::ExpireDeadLetters(command));
        }
    }
    log.report_and_reset("dead letters", rows, spent);
}

fn bench_idempotency_keys(log: &mut TimedMachine) {
    bench_buckets(log, BucketKind::IdempotencyKeys, "hours of idempotency keys");
}

fn bench_attempts(log: &mut TimedMachine) {
    bench_buckets(log, BucketKind::Attempts, "days of attempts");
}

fn bench_buckets(log: &mut TimedMachine, rows: BucketKind, job: &str) {
    let mut count = 0;
    let mut spent = Duration::ZERO;
    loop {
        let view = log.store.view();
        let found = time_scan(&mut spent, || {
            let retentions = upkeep::tenant_retentions(&view).unwrap();
            upkeep::buckets::plan_expired_bucket_drops(&view, rows, &retentions, log.time, 256).unwrap()
        });
        if found.is_empty() {
            break;
        }
        for command in found {
            count += u64::try_from(command.tenants.len()).unwrap();
            log.apply(Command::DropBuckets(command));
        }
    }
    log.report_and_reset(job, count, spent);
}

fn bench_events(log: &mut TimedMachine) {
    let mut rows = 0;
    let mut spent = Duration::ZERO;
    loop {
        let view = log.store.view();
        let found = time_scan(&mut spent, || {
            let retentions = upkeep::tenant_retentions(&view).unwrap();
            let expired = retentions.iter().map(|tenant_retention| {
                upkeep::events::ExpiredEventSearch::new(log.time)
                    .next_step(&view, tenant_retention)
                    .map(|step| step.map(|step| step.command))
            });
            expired.filter_map(Result::unwrap).collect::<Vec<_>>()
        });
        if found.is_empty() {
            break;
        }
        for command in found {
            rows += u64::try_from(command.events.len()).unwrap();
            log.apply(Command::DropEvents(command));
        }
    }
    log.report_and_reset("events with their deliveries", rows, spent);
}

fn bench_retained_events(log: &mut TimedMachine) {
    let mut rows = 0;
    let mut spent = Duration::ZERO;
    let view = log.store.view();
    for tenant_retention in upkeep::tenant_retentions(&view).unwrap() {
        let found = time_scan(&mut spent, || {
            upkeep::retained::scan_retained_events(&view, &tenant_retention, None, usize::MAX, log.time)
                .unwrap()
        });
        if let Some(command) = found.command {
            rows += u64::try_from(command.events.len()).unwrap();
            log.apply(Command::DropRetained(command));
        }
    }
    log.report_and_reset("carried events", rows, spent);
}

/// Creates tenants whose retention equals the age of the oldest data. Advancing the clock by a day then makes exactly
/// one day's data expire.
fn set_up(log: &mut TimedMachine) -> Vec<Tenant> {
    let kept = Some(Span(DAYS * Span::DAY.0));
    for position in 0..TENANTS {
        let id = format!("tenant-{position}");
        log.apply(Command::PutTenant(PutTenant {
            quota: Default::default(),
            id: id.parse().unwrap(),
            description: String::new(),
            request_id: "r1".to_owned(),
            actor: None,
            retention: Retention {
                attempts: kept,
                events: kept,
                dead_letters: kept,
                idempotency_keys: Some(limits::IDEMPOTENCY_WINDOW_MAX),
            },
            recipients: Vec::new(),
            profile: Default::default(),
        }));
        log.apply(Command::PutDestination(PutDestination {
            tenant: id.parse().unwrap(),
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
            request_id: "r1".to_owned(),
            actor: None,
        }));
        log.apply(Command::PutRoute(PutRoute {
            tenant: id.parse().unwrap(),
            id: "all".parse().unwrap(),
            patterns: "**".parse().unwrap(),
            disabled: false,
            destination: "hook".parse().unwrap(),
            request_id: "r1".to_owned(),
            actor: None,
            filter: String::new(),
        }));
    }
    query::config::tenants(&log.store.view(), None, TENANTS).unwrap()
}

fn populate_store(log: &mut TimedMachine, tenants: &[Tenant], attempts: u64) {
    let entries = attempts.div_ceil(EVENTS_PER_ENTRY as u64);
    for entry in 0..entries {
        log.time = START_TIME.plus(Span(DAYS * Span::DAY.0 / entries * entry));
        let tenant = &tenants[usize::try_from(entry).unwrap() % tenants.len()];
        let partition = Partition::for_tenant(&tenant.id);
        let events = (0..EVENTS_PER_ENTRY)
            .map(|position| event(tenant, entry, position))
            .collect();
        log.apply(Command::AcceptEvents(AcceptEvents { partition, events }));
        let index = log.index;
        let attempts = (0..u32::try_from(EVENTS_PER_ENTRY).unwrap())
            .map(|position| attempt(partition, tenant, EventSeq { index, position }, log.time))
            .collect();
        log.apply(Command::RecordAttempts(RecordAttempts { partition, attempts }));
    }
}

fn event(tenant: &Tenant, entry: u64, position: usize) -> NewEvent {
    let key = format!("{entry}-{position}");
    NewEvent {
        tenant: tenant.number,
        event_type: "order.paid".parse().unwrap(),
        content_type: "application/json".to_owned(),
        payload: Payload {
            encoding: Encoding::Identity,
            bytes: Bytes::from(vec![b'x'; PAYLOAD_BYTES]),
            plain_bytes: u32::try_from(PAYLOAD_BYTES).unwrap(),
        },
        idempotency: Some(IdempotencyKey {
            key_hash: xxhash_rust::xxh3::xxh3_128(key.as_bytes()),
            content_hash: 7,
            key,
        }),
        routing_revision: tenant.routing_revision,
        decisions: Vec::new(),
        destinations: vec![DestinationNo(1)],
        received_by: NodeId(1),
        details: Default::default(),
        filter_errors: Vec::new(),
        working_key: None,
    }
}

fn attempt(partition: Partition, tenant: &Tenant, seq: EventSeq, start: Timestamp) -> Attempt {
    let is_dead_letter = u64::from(seq.position) % DEAD_LETTER_INTERVAL == 0;
    let outcome = if is_dead_letter {
        Outcome::Failed(Failure {
            class: FailureClass::Permanent,
            cause: Cause::Auth,
            disables: false,
            slow_down: false,
            why: "the receiver said no".to_owned(),
        })
    } else {
        Outcome::Delivered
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
        epoch: Epoch(0),
        node: NodeId(1),
        start,
        duration: Span::from_millis(20),
        verdict: if is_dead_letter {
            Verdict::DeadLetter(DeathReason::Permanent)
        } else {
            Verdict::Settle
        },
        outcome,
        observed: Observed {
            status: Some(200),
            excerpt: Bytes::from_static(b"a few words from the receiver"),
            remote: "127.0.0.1:9".to_owned(),
            ..Observed::default()
        },
    }
}
