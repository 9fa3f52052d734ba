//! Turns random numbers into commands that a node, a shard's owner or the leader could send in the current state. Most
//! commands are valid, and some are late or repeated.

pub(super) mod backfills;
mod settings;

use pushrail_machine::command::{
    AdvanceJob, Batch, BucketKind, CancelJob, Command, CountCauses, DesiredState, DiscardDeadLetters,
    DropBuckets, IndexAttempts, MoveKind, RaiseFormat, ReleaseShards, SetDestinationState, SetJobState,
    StartJob, StartReplay,
};
use pushrail_machine::query::upkeep::index::{self, AttemptIndexBackfillState};
use pushrail_machine::query::upkeep::retained;
use pushrail_machine::{ApplyResult, query};
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::Destination;
use pushrail_model::format::{FORMAT_V2, FORMAT_V3};
use pushrail_model::ids::{
    AttemptNumber, BatchNumber, BootId, Epoch, EventSeq, JobNo, LogIndex, NodeId, Run,
};
use pushrail_model::job::{JobCursor, JobKind, JobWindow};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::replay::ReplayScope;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep;

const TENANTS: [&str; 3] = ["acme", "globex", "initech"];
const DESTINATIONS: [&str; 3] = ["hook", "bill", "lake"];
const PATTERNS: [&str; 4] = ["**", "order.*", "*.paid", "user.made,order.*"];
const TYPES: [&str; 3] = ["order.paid", "order.lost", "user.made"];
const REQUESTS: [&str; 5] = ["r1", "r2", "r3", "r4", ""];

/// One random operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RandomOp {
    kind: u8,
    /// Whether the operation joins the previous operation's batch.
    joined: bool,
    a: u8,
    b: u8,
    c: u8,
    d: u8,
}

impl From<(u8, u8, u8, u8, u8, u8)> for RandomOp {
    fn from((kind, joined, a, b, c, d): (u8, u8, u8, u8, u8, u8)) -> Self {
        Self {
            kind,
            joined: joined.is_multiple_of(3),
            a,
            b,
            c,
            d,
        }
    }
}

/// Runs all operations, and returns the resulting test state and the result of each entry.
pub(crate) fn run_ops(ops: &[RandomOp]) -> (TestMachine, Vec<ApplyResult>) {
    let mut generator = CommandGenerator::new();
    for (number, &op) in ops.iter().enumerate() {
        // In half of the test runs, raise the data format to 2 at a random step.
        if number == usize::from(ops[0].a) / 16 && ops[0].b.is_multiple_of(2) {
            generator.gathered.push(samples::raise_format());
        }
        generator.apply_op(op);
    }
    generator.flush_batch();
    (generator.machine, generator.applied)
}

struct CommandGenerator {
    machine: TestMachine,
    applied: Vec<ApplyResult>,
    gathered: Vec<Command>,
    attempts: Vec<Attempt>,
    proposed: Vec<Command>,
    sent: Vec<Batch>,
    boots: [u64; 3],
    numbers: [u64; 3],
}

/// Picks one of `choices`.
fn pick<T: Copy>(choices: &[T], random: u8) -> T {
    choices[usize::from(random) % choices.len()]
}

/// Builds the command that creates the tenant `id`. `acme` has a short retention, `globex` keeps dead letters for
/// longer than events, and any other tenant has the defaults.
fn create_tenant_command(id: &str) -> Command {
    let days = |number: u64| Some(Span(number * Span::DAY.0));
    let retention = match id {
        "acme" => Retention {
            attempts: days(2),
            events: days(1),
            dead_letters: days(1),
            idempotency_keys: Some(Span::HOUR),
        },
        "globex" => Retention {
            attempts: days(3),
            events: days(1),
            dead_letters: days(4),
            idempotency_keys: Some(limits::IDEMPOTENCY_WINDOW_MAX),
        },
        _ => Retention::default(),
    };
    samples::tenant_with_retention(id, "r1", retention)
}

impl CommandGenerator {
    fn new() -> Self {
        let mut generator = Self {
            machine: TestMachine::new(),
            applied: Vec::new(),
            gathered: Vec::new(),
            attempts: Vec::new(),
            proposed: Vec::new(),
            sent: Vec::new(),
            boots: [1; 3],
            numbers: [1; 3],
        };
        // Create some initial objects, so that most operations refer to something that exists.
        for tenant in &TENANTS[..2] {
            generator.gathered.push(create_tenant_command(tenant));
            for destination in &DESTINATIONS[..2] {
                generator
                    .gathered
                    .push(samples::destination(tenant, destination, "r1"));
                generator
                    .gathered
                    .push(samples::route(tenant, destination, "**", destination, "r1"));
            }
        }
        generator.flush_batch();
        generator
    }

    fn apply_op(&mut self, op: RandomOp) {
        if !op.joined {
            self.flush_batch();
        }
        match op.kind % 56 {
            0..=9 => self.publish(op),
            10..=19 => self.record_attempt(op),
            20 if op.d.is_multiple_of(2) => self.repeat_attempt(op),
            20 => self.repeat_request(op),
            21 | 22 => self.set_state(op),
            23 => self.replay(op),
            24..=26 => self.move_shard(op),
            27 => self.create_object(op),
            28 | 29 => self.advance_time(op),
            30 if op.d.is_multiple_of(2) => self.run_upkeep(op),
            30 => self.repeat_batch(op),
            31 => self.restart_node(op),
            32 | 33 => self.discard(op),
            34 | 35 => self.start_job(op),
            36..=39 => self.advance_job(op),
            40 => self.cancel_job(op),
            41 if op.d.is_multiple_of(2) => self.count_causes(op),
            41 => self.advance_indexing(op),
            42 => self.repeat_request(op),
            43 => self.replay(op),
            _ => self.change_settings(op),
        }
    }

    /// Applies the gathered commands as one batch, in its own entry.
    fn flush_batch(&mut self) {
        if self.gathered.is_empty() {
            return;
        }
        let received_by = self.sent.len() % 3;
        let number = self.numbers[received_by];
        self.numbers[received_by] += 1;
        let batch = Batch {
            node: NodeId(u64::try_from(received_by).unwrap() + 1),
            boot: BootId(self.boots[received_by]),
            number: BatchNumber(number),
            lowest_open: BatchNumber(number.saturating_sub(2).max(1)),
            commands: std::mem::take(&mut self.gathered),
        };
        self.sent.push(batch.clone());
        self.apply(vec![batch]);
    }

    fn apply(&mut self, batches: Vec<Batch>) {
        let applied = self.machine.apply(batches);
        self.applied.push(applied);
    }

    fn pick_tenant(&self, random: u8) -> Option<Tenant> {
        let id = pick(&TENANTS, random).parse().unwrap();
        query::config::tenant(&self.machine.store, &id).unwrap()
    }

    fn pick_destination(&self, tenant: u8, destination: u8) -> Option<Destination> {
        let id = pick(&DESTINATIONS, destination).parse().unwrap();
        query::config::destination(&self.machine.store, &self.pick_tenant(tenant)?, &id).unwrap()
    }

    /// Picks a delivery of one of the newest events.
    fn pick_delivery(&self, event: u8, index: u8) -> Option<DeliveryKey> {
        let back = usize::from(event) % self.machine.events.len().clamp(1, 12);
        let (tenant, id) = *self.machine.events.iter().rev().nth(back)?;
        let event = query::event::event(&self.machine.store, tenant, id).unwrap()?;
        let count = event.new.destinations.len();
        let destination = *event.new.destinations.get(usize::from(index) % count.max(1))?;
        Some(DeliveryKey {
            partition: id.partition,
            tenant,
            destination,
            seq: id.seq,
        })
    }

    fn publish(&mut self, op: RandomOp) {
        let Some(tenant) = self.pick_tenant(op.a) else {
            return;
        };
        let key = [None, None, None, Some("k1"), Some("k2")][usize::from(op.c) % 5];
        let event_type = pick(&TYPES, op.b).parse().unwrap();
        let body = pick(&["one", "two"], op.d);
        let mut event = samples::event(&self.machine.store, &tenant, &event_type, body, key);
        if op.b > 128 {
            pick(&["", "o1", "o2"], op.c).clone_into(&mut event.details.ordering_key);
        }
        if query::data_format(&self.machine.store).unwrap() >= FORMAT_V2 {
            let order = ("order".to_owned(), (op.d % 4).to_string());
            event.details.attributes.extend((op.a > 99).then_some(order));
        }
        if op.d > 240 {
            event.routing_revision = LogIndex(1);
        }
        if op.d == 77 {
            event.destinations.reverse();
            event.destinations.extend(event.destinations.first().copied());
        }
        self.gathered.push(samples::accept_events(&tenant, vec![event]));
    }

    fn record_attempt(&mut self, op: RandomOp) {
        let Some(key) = self.pick_delivery(op.a, op.b) else {
            return;
        };
        let retry = |after, window| Verdict::Retry {
            after,
            window,
            retries_max: 10,
        };
        let transient = || samples::failed_outcome(FailureClass::Transient, Cause::Server);
        let permanent = || samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
        let (outcome, verdict) = match op.c % 8 {
            0 | 1 => (Outcome::Delivered, Verdict::Settle),
            3 | 5 if op.d > 160 && query::data_format(&self.machine.store).unwrap() >= FORMAT_V3 => {
                (permanent(), Verdict::Exclude)
            }
            2 | 3 => (transient(), retry(Span::from_secs(5), Span::DAY)),
            4 => (transient(), retry(Span::from_secs(3600), Span::from_secs(3000))),
            5 => (transient(), Verdict::DeadLetter(DeathReason::AttemptsExhausted)),
            6 => (permanent(), Verdict::DeadLetter(DeathReason::Permanent)),
            _ => {
                let mut outcome = permanent();
                if let Outcome::Failed(failure) = &mut outcome {
                    failure.disables = true;
                }
                (outcome, Verdict::DeadLetter(DeathReason::Permanent))
            }
        };
        let now = self.machine.time;
        let mut attempt = samples::attempt(&self.machine.store, key, now, outcome, verdict);
        // Make some of the generated attempts late, with an earlier epoch, run or number. Give others values that no
        // shard owner could have reported.
        match op.d % 16 {
            0 => attempt.epoch = Epoch(attempt.epoch.0.saturating_sub(1)),
            1 => attempt.run = Run(attempt.run.0.saturating_sub(1)),
            2 => attempt.number = AttemptNumber(attempt.number.0.saturating_sub(1)),
            3 => attempt.number = AttemptNumber(attempt.number.0 + 1),
            4 => attempt.run = Run(attempt.run.0 + 1),
            5 => attempt.start = attempt.start.minus(Span::DAY),
            _ => {}
        }
        self.attempts.push(attempt.clone());
        self.gathered.push(samples::record_attempts(vec![attempt]));
    }

    /// Repeats an attempt that was already recorded.
    fn repeat_attempt(&mut self, op: RandomOp) {
        let back = usize::from(op.a) % 8;
        if let Some(attempt) = self.attempts.iter().rev().nth(back) {
            self.gathered
                .push(samples::record_attempts(vec![attempt.clone()]));
        }
    }

    /// Repeats an earlier settings request, regardless of what has happened since.
    fn repeat_request(&mut self, op: RandomOp) {
        let batches = self.machine.entries.iter().flat_map(|entry| &entry.batches);
        let commands = batches.flat_map(|batch| &batch.commands);
        let requests: Vec<_> = commands
            .filter(|command| samples::request_identity(command).is_some())
            .collect();
        let back = usize::from(op.a) % requests.len();
        self.gathered.push(requests[requests.len() - 1 - back].clone());
    }

    fn set_state(&mut self, op: RandomOp) {
        self.gathered
            .push(Command::SetDestinationState(SetDestinationState {
                tenant: pick(&TENANTS, op.a).parse().unwrap(),
                destination: pick(&DESTINATIONS, op.b).parse().unwrap(),
                desired: pick(
                    &[DesiredState::Active, DesiredState::Active, DesiredState::Paused],
                    op.c,
                ),
                request_id: format!("s{}", op.d % 8),
                actor: None,
            }));
    }

    fn replay(&mut self, op: RandomOp) {
        let deliveries = (0..6)
            .filter_map(|more| self.pick_delivery(op.a.wrapping_add(more), op.b))
            .collect();
        let command = StartReplay {
            tenant: pick(&TENANTS, op.c).parse().unwrap(),
            request_id: [format!("p{}", op.d % 32), String::new()][usize::from(op.d % 2)].clone(),
            deliveries,
            content_hash: u128::from(op.d % 64 / 32),
            actor: None,
            by_destination: op.d.is_multiple_of(3),
            scope: pick(
                &[ReplayScope::DeadLetters, ReplayScope::Ended, ReplayScope::Waiting],
                op.b,
            ),
            retransform: false,
            refilter: false,
            working_key: None,
        };
        self.push_with_actor(Command::StartReplay(command), op);
    }

    fn discard(&mut self, op: RandomOp) {
        let deliveries = (0..4).filter_map(|more| self.pick_delivery(op.a.wrapping_add(more), op.b));
        let command = DiscardDeadLetters {
            tenant: pick(&TENANTS, op.c).parse().unwrap(),
            legacy_actor: pick(&["", "ann"], op.d).to_owned(),
            deliveries: deliveries.collect(),
            request_id: String::new(),
            actor: None,
        };
        self.push_with_actor(Command::DiscardDeadLetters(command), op);
    }

    fn start_job(&mut self, op: RandomOp) {
        let window = JobWindow {
            since: Timestamp::ZERO,
            until: Timestamp::MAX,
            failed_only: op.d.is_multiple_of(2),
            first: EventSeq::ZERO,
            end: EventSeq {
                index: u64::MAX,
                position: 0,
            },
            include_cancelled: false,
            include_excluded: false,
        };
        // Some replay jobs cover the whole tenant.
        let whole = op.b % 5 == 1 && op.c.is_multiple_of(3);
        let command = StartJob {
            tenant: pick(&TENANTS, op.a).parse().unwrap(),
            kind: pick(&[JobKind::Replay, JobKind::Discard, JobKind::Retry], op.c),
            destination: (!whole).then(|| pick(&DESTINATIONS, op.b).parse().unwrap()),
            cause: pick(&[None, Some(Cause::Auth), Some(Cause::Server)], op.d),
            legacy_actor: String::new(),
            request_id: [format!("j{}", op.d % 16), String::new()][usize::from(op.c / 2 % 2)].clone(),
            actor: None,
            window: (whole || op.b.is_multiple_of(5) && op.c.is_multiple_of(3)).then_some(window),
            rate: 0,
            total: None,
            retransform: false,
            refilter: false,
            follow: false,
            private_skipped: 0,
            event_type: None,
        };
        self.push_with_actor(Command::StartJob(command), op);
    }

    /// Adds the command to the next batch. Half of the commands get an actor, and the rest have none, like commands
    /// from older versions.
    fn push_with_actor(&mut self, command: Command, op: RandomOp) {
        self.gathered.push(if op.d.is_multiple_of(2) {
            samples::with_actor(command, "ann")
        } else {
            command
        });
    }

    /// Advances one of the running jobs, sometimes from a stale cursor.
    fn advance_job(&mut self, op: RandomOp) {
        let running = query::jobs::list_running(&self.machine.store, None, 8).unwrap();
        let Some((partition, tenant, job)) = running.get(usize::from(op.a) % running.len().max(1)) else {
            return;
        };
        let stale = op.d > 230;
        self.gathered.push(Command::AdvanceJob(AdvanceJob {
            partition: *partition,
            tenant: *tenant,
            job: job.number,
            from: if stale { JobCursor::default() } else { job.cursor },
            taken_max: u32::from(op.b % 4),
            read_max: u32::from(op.c % 6) + 1,
            skipped_range: None,
        }));
    }

    fn cancel_job(&mut self, op: RandomOp) {
        // Prefer an unfinished job, if there is one.
        let jobs = self.pick_tenant(op.a).map(|tenant| {
            query::jobs::list(
                &self.machine.store,
                Partition::for_tenant(&tenant.id),
                tenant.number,
            )
            .unwrap()
        });
        let mut jobs = jobs.unwrap_or_default().into_iter();
        let running = jobs.find(|job| !job.state.is_finished());
        if op.d.is_multiple_of(3) {
            let command = SetJobState {
                tenant: pick(&TENANTS, op.a).parse().unwrap(),
                job: running.map_or(JobNo(u64::from(op.b % 6)), |job| job.number),
                desired: pick(&[DesiredState::Paused, DesiredState::Active], op.c),
                request_id: String::new(),
                actor: None,
            };
            return self.push_with_actor(Command::SetJobState(command), op);
        }
        let command = CancelJob {
            tenant: pick(&TENANTS, op.a).parse().unwrap(),
            job: running.map_or(JobNo(u64::from(op.b % 6)), |job| job.number),
            legacy_actor: "ann".to_owned(),
            request_id: String::new(),
            actor: None,
        };
        self.push_with_actor(Command::CancelJob(command), op);
    }

    fn count_causes(&mut self, op: RandomOp) {
        let from = query::dead_letters::cause_count_backfill_cursor(&self.machine.store).unwrap();
        self.gathered.push(Command::CountCauses(CountCauses {
            from: from.unwrap_or_default(),
            read_max: u32::from(op.a % 3) + 1,
        }));
    }

    /// Raises the data format, or runs one step of the index backfill.
    fn advance_indexing(&mut self, op: RandomOp) {
        match index::next_index_backfill_step(&self.machine.store).unwrap() {
            AttemptIndexBackfillState::Step(step) => {
                self.gathered.push(Command::IndexAttempts(IndexAttempts {
                    read_max: u32::from(op.a % 5) + 1,
                    ..step
                }))
            }
            AttemptIndexBackfillState::NotYet | AttemptIndexBackfillState::Done => {
                self.gathered
                    .push(Command::RaiseFormat(RaiseFormat { format: FORMAT_V2 }));
            }
        }
    }

    fn move_shard(&mut self, op: RandomOp) {
        let Some(destination) = self.pick_destination(op.a, op.b) else {
            return;
        };
        let ownership = query::assignment::for_shard(&self.machine.store, destination.shard).unwrap();
        let epoch = ownership.map_or(0, |ownership| ownership.epoch.0);
        let epoch = if op.d > 230 {
            epoch.saturating_sub(1)
        } else {
            epoch
        };
        let node = u64::from(op.c % 3) + 1;
        self.gathered.push(match op.d % 3 {
            0 => samples::shard_move(destination.shard, epoch, node, MoveKind::Give),
            1 => samples::shard_move(destination.shard, epoch, node, MoveKind::Ask),
            _ => Command::ReleaseShards(ReleaseShards {
                node: ownership.map_or(NodeId(node), |ownership| ownership.owner),
                shards: vec![(destination.shard, Epoch(epoch))],
            }),
        });
    }

    fn create_object(&mut self, op: RandomOp) {
        let tenant = pick(&TENANTS, op.a);
        let destination = pick(&DESTINATIONS, op.b);
        let request = pick(&REQUESTS, op.d);
        let command = match op.c % 3 {
            0 if request == "r1" => create_tenant_command(tenant),
            0 => samples::tenant(tenant, request),
            1 if op.d % 4 == 3 => {
                samples::destination_with_route(tenant, destination, "route-1", "order.*,*.paid", request)
            }
            1 => samples::destination(tenant, destination, request),
            _ => {
                let route = format!("route-{}", op.d % 5);
                samples::route(tenant, &route, pick(&PATTERNS, op.d), destination, request)
            }
        };
        self.push_with_actor(command, op);
    }

    /// Applies some of the maintenance commands that a leader would propose now. Sometimes it also applies commands
    /// that a leader would not propose: leftovers from the previous round, or commands for rows that have not expired.
    fn run_upkeep(&mut self, op: RandomOp) {
        self.flush_batch();
        let found = upkeep::proposed_commands(&self.machine);
        let limit = 1 + usize::from(op.a % 8);
        let mut commands: Vec<_> = found
            .into_iter()
            .skip(usize::from(op.b % 3))
            .take(limit)
            .collect();
        if op.c.is_multiple_of(4) {
            commands.append(&mut self.proposed.clone());
        }
        if op.c.is_multiple_of(5)
            && let Some(key) = self.pick_delivery(op.a, op.b)
        {
            let again =
                retained::build_drop_command(&self.machine.store, key.partition, key.tenant, vec![key.seq]);
            commands.push(Command::DropRetained(again.unwrap()));
            commands.push(Command::DropBuckets(DropBuckets {
                partition: key.partition,
                rows: pick(&[BucketKind::Attempts, BucketKind::IdempotencyKeys], op.b),
                bucket: self.machine.time.day() - u32::from(op.b % 4),
                tenants: vec![key.tenant],
            }));
            commands.push(Command::DropBuckets(DropBuckets {
                partition: key.partition,
                rows: BucketKind::Requests,
                bucket: self.machine.time.hour() + u32::from(op.b % 26),
                tenants: Vec::new(),
            }));
        }
        if op.d.is_multiple_of(2) {
            commands = commands
                .into_iter()
                .map(|command| samples::with_actor(command, "retention"))
                .collect();
        }
        self.proposed.clone_from(&commands);
        self.gathered.append(&mut commands);
        self.flush_batch();
    }

    fn advance_time(&mut self, op: RandomOp) {
        let span = match op.a % 6 {
            4 => Span(Span::DAY.0 / 8 * u64::from(op.b % 32)),
            5 => Span(Span::DAY.0 * u64::from(op.b % 8)),
            0 => Span::from_secs(u64::from(op.b)),
            1 => Span::from_secs(60 * u64::from(op.b)),
            2 => Span::from_secs(900 * u64::from(op.b)),
            _ => {
                // Move the clock backwards, because a new leader's clock may be behind the cluster time.
                self.machine.time = self.machine.time.minus(Span::from_secs(u64::from(op.b)));
                return;
            }
        };
        self.machine.time = self.machine.time.plus(span);
    }

    /// Applies an earlier batch again, once or twice in one entry.
    fn repeat_batch(&mut self, op: RandomOp) {
        let back = usize::from(op.a) % 10;
        let Some(batch) = self.sent.iter().rev().nth(back).cloned() else {
            return;
        };
        self.flush_batch();
        if op.b.is_multiple_of(2) {
            self.apply(vec![batch]);
        } else {
            self.apply(vec![batch.clone(), batch]);
        }
    }

    fn restart_node(&mut self, op: RandomOp) {
        let received_by = usize::from(op.a) % 3;
        self.boots[received_by] += 1;
        self.numbers[received_by] = 1;
    }
}
