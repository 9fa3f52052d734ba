//! The scenario language. Each line runs one action and returns its output. `ScenarioRunner::run_line` defines the
//! actions, such as `wait 5s`, `tenant acme request=r1 keys=1h dead=2d`, `destination acme/hook`, `route acme all
//! pattern=** to=hook`, `publish acme order.paid body=x key=k revision=3`, `attempt e1/hook delivered`, `attempt
//! e1/hook failed 500 retry=5s`, `pause acme/hook`, `resume acme/hook`, `replay acme e1/hook`, `discard acme e1/hook
//! by=ann`, `job replay acme/hook`, `advance acme job=1 take=2 read=9`, `cancel acme job=1`, `count read=9`, `give …`,
//! `batch … | …`, `show …`, and `upkeep by=retention` (which deletes all expired rows).

mod settings;

use std::collections::BTreeMap;

use bytes::Bytes;

use pushrail_machine::command::{
    AdvanceJob, Batch, CancelJob, Command, CountCauses, DesiredState, DiscardDeadLetters, InitCluster,
    MoveKind, ReleaseShards, SetDestinationState, SetJobState, StartJob, StartReplay,
};
use pushrail_machine::query;
use pushrail_machine::query::replays::ReplaySelection;
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::Destination;
use pushrail_model::ids::{
    AttemptNumber, BatchNumber, BootId, DestinationId, Epoch, EventId, JobNo, LogIndex, NodeId, Run, TenantId,
};
use pushrail_model::job::{JobCursor, JobKind};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::replay::ReplayScope;
use pushrail_model::retention::Retention;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::render;
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep_as;

/// A running scenario.
pub(crate) struct ScenarioRunner {
    machine: TestMachine,
    last: Option<Batch>,
}

/// The arguments of a line: positional words, and `name=value` pairs.
struct LineArgs<'a> {
    positional: Vec<&'a str>,
    named: BTreeMap<&'a str, &'a str>,
}

impl<'a> LineArgs<'a> {
    fn parse(line: &'a str) -> Self {
        let (named, positional): (Vec<&str>, Vec<&str>) =
            line.split_whitespace().partition(|word| word.contains('='));
        Self {
            positional,
            named: named
                .into_iter()
                .map(|word| word.split_once('=').unwrap())
                .collect(),
        }
    }

    fn positional(&self, index: usize) -> &'a str {
        self.positional
            .get(index)
            .unwrap_or_else(|| panic!("word {index} of {:?}", self.positional))
    }

    fn request_id(&self) -> &'a str {
        self.named.get("request").copied().unwrap_or_default()
    }

    fn text(&self, name: &str) -> String {
        self.named.get(name).copied().unwrap_or_default().to_owned()
    }

    fn required_u32(&self, name: &str) -> u32 {
        u32::try_from(self.required_u64(name)).unwrap()
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.named.get(name).map(|value| value.parse().unwrap())
    }

    fn required_u64(&self, name: &str) -> u64 {
        self.number(name)
            .unwrap_or_else(|| panic!("{name}= in {:?}", self.positional))
    }

    fn span(&self, name: &str) -> Option<Span> {
        self.named.get(name).map(|value| parse_span(value))
    }

    fn retention(&self) -> Retention {
        Retention {
            attempts: self.span("attempts"),
            events: self.span("events"),
            dead_letters: self.span("dead"),
            idempotency_keys: self.span("keys"),
        }
    }
}

/// Parses a duration such as `5s`, `90m`, `24h` or `2d`.
fn parse_span(text: &str) -> Span {
    let (number, unit) = text.split_at(text.len() - 1);
    let number: u64 = number.parse().unwrap();
    match unit {
        "s" => Span::from_secs(number),
        "m" => Span::from_secs(number * 60),
        "h" => Span(number * Span::HOUR.0),
        "d" => Span(number * Span::DAY.0),
        other => panic!("unit {other}"),
    }
}

impl ScenarioRunner {
    pub(crate) fn new() -> Self {
        Self {
            machine: TestMachine::new(),
            last: None,
        }
    }

    /// Runs one line, and returns its output.
    pub(crate) fn run_line(&mut self, line: &str) -> Vec<String> {
        let (head, rest) = line.split_once('|').unwrap_or((line, ""));
        let args = LineArgs::parse(head);
        match args.positional(0) {
            "wait" => {
                self.machine.time = self.machine.time.plus(parse_span(args.positional(1)));
                Vec::new()
            }
            "back" => {
                self.machine.time = self.machine.time.minus(parse_span(args.positional(1)));
                Vec::new()
            }
            "show" => render::run_show_command(&self.machine, &args.positional[1..]),
            "upkeep" => {
                let by = args.named.get("by").copied();
                let done = run_upkeep_as(&mut self.machine, by);
                done.iter()
                    .map(|done| render::format_upkeep(&self.machine, done))
                    .collect()
            }
            "again" => {
                let batch = self.last.clone().unwrap();
                self.apply(batch)
            }
            "together" => {
                let commands = rest.split('|').map(|line| self.parse_command(line)).collect();
                let batch = self.machine.batch(commands);
                self.apply(batch)
            }
            "batch" => {
                let commands = rest.split('|').map(|line| self.parse_command(line)).collect();
                let batch = Batch {
                    node: NodeId(args.required_u64("node")),
                    boot: BootId(args.required_u64("boot")),
                    number: BatchNumber(args.required_u64("number")),
                    lowest_open: BatchNumber(args.required_u64("lowest")),
                    commands,
                };
                self.apply(batch)
            }
            _ => {
                let command = self.parse_command(head);
                let batch = self.machine.batch(vec![command]);
                self.apply(batch)
            }
        }
    }

    fn apply(&mut self, batch: Batch) -> Vec<String> {
        self.last = Some(batch.clone());
        let applied = self.machine.apply(vec![batch]);
        render::format_apply_result(&self.machine, &applied)
    }

    fn parse_command(&self, line: &str) -> Command {
        let args = LineArgs::parse(line);
        let command = self.parse_command_without_actor(&args);
        match args.named.get("by") {
            Some(name) => samples::with_actor(command, name),
            None => command,
        }
    }

    fn parse_command_without_actor(&self, args: &LineArgs<'_>) -> Command {
        match args.positional(0) {
            "init" => Command::InitCluster(InitCluster {
                cluster: args.required_u64("cluster").into(),
                hash_key: args.required_u64("key"),
                format: 1,
            }),
            "tenant" => {
                samples::tenant_with_retention(args.positional(1), args.request_id(), args.retention())
            }
            "destination" => {
                let (tenant, destination) = args.positional(1).split_once('/').unwrap();
                samples::destination(tenant, destination, args.request_id())
            }
            "route" => samples::route(
                args.positional(1),
                args.positional(2),
                args.named["pattern"],
                args.named["to"],
                args.request_id(),
            ),
            "publish" => self.publish_command(args),
            "attempt" => samples::record_attempts(vec![self.parse_attempt(args)]),
            "pause" => set_destination_state_command(args, DesiredState::Paused),
            "hold" => set_job_state_command(args, DesiredState::Paused),
            "resume" if args.named.contains_key("job") => set_job_state_command(args, DesiredState::Active),
            "resume" => set_destination_state_command(args, DesiredState::Active),
            "replay" | "run-again" | "retry" => Command::StartReplay(StartReplay {
                tenant: args.positional(1).parse().unwrap(),
                request_id: args.request_id().to_owned(),
                deliveries: self.resolve_deliveries(&args.positional[2..]),
                content_hash: samples::content_hash(&args.positional[2..]),
                actor: None,
                by_destination: args.positional.contains(&"apart"),
                scope: match args.positional(0) {
                    "run-again" => ReplayScope::Ended,
                    "retry" => ReplayScope::Waiting,
                    _ => ReplayScope::DeadLetters,
                },
                retransform: false,
                refilter: false,
                working_key: None,
            }),
            "discard" => Command::DiscardDeadLetters(DiscardDeadLetters {
                tenant: args.positional(1).parse().unwrap(),
                legacy_actor: args.text("actor"),
                deliveries: self.resolve_deliveries(&args.positional[2..]),
                request_id: args.request_id().to_owned(),
                actor: None,
            }),
            "job" => self.start_job_command(args),
            "advance" => self.advance_job_command(args),
            "cancel" if args.named.contains_key("job") => Command::CancelJob(CancelJob {
                tenant: args.positional(1).parse().unwrap(),
                job: JobNo(args.required_u64("job")),
                legacy_actor: args.text("actor"),
                request_id: args.request_id().to_owned(),
                actor: None,
            }),
            "count" => Command::CountCauses(CountCauses {
                from: if args.positional.contains(&"stale") {
                    Bytes::from_static(b"elsewhere")
                } else {
                    query::dead_letters::cause_count_backfill_cursor(&self.machine.store)
                        .unwrap()
                        .unwrap_or_default()
                },
                read_max: args.required_u32("read"),
            }),
            "give" => self.shard_move(args, MoveKind::Give),
            "ask" => self.shard_move(args, MoveKind::Ask),
            "release" => Command::ReleaseShards(ReleaseShards {
                node: NodeId(args.required_u64("node")),
                shards: vec![(
                    resolve_shard(args.positional(1)),
                    Epoch(args.required_u64("epoch")),
                )],
            }),
            _ => settings::parse_command(&self.machine, args),
        }
    }

    fn publish_command(&self, args: &LineArgs<'_>) -> Command {
        let id = args.positional(1).parse().unwrap();
        let tenant = query::config::tenant(&self.machine.store, &id).unwrap();
        // If the tenant does not exist, use a made-up tenant row. This simulates a lagging node that publishes for a
        // tenant that has been removed.
        let tenant = tenant.unwrap_or_else(|| Tenant {
            id,
            number: pushrail_model::ids::TenantNo(99),
            description: String::new(),
            routing_revision: LogIndex(0),
            version: 1,
            created: self.machine.time,
            destinations: 0,
            routes: 0,
            next_destination: 1,
            next_route: 1,
            retention: Retention::default(),
            quota: Default::default(),
            spent_version: 0,
            removed: None,
            recipients: Vec::new(),
            profile: Default::default(),
            deleting: false,
            subject: String::new(),
        });
        let body = args.named.get("body").copied().unwrap_or("{}");
        let key = args.named.get("key").copied();
        let event_type = args.positional(2).parse().unwrap();
        let mut event = samples::event(&self.machine.store, &tenant, &event_type, body, key);
        if let Some(revision) = args.number("revision") {
            event.routing_revision = LogIndex(revision);
        }
        samples::accept_events(&tenant, vec![event])
    }

    fn parse_attempt(&self, args: &LineArgs<'_>) -> Attempt {
        let failed = args.positional(2) == "failed";
        let status = failed.then(|| args.positional(3).parse::<u16>().unwrap());
        let window = args.span("window").unwrap_or(Span::DAY);
        let verdict = match (args.span("retry"), args.named.get("dead")) {
            (Some(after), _) => Verdict::Retry {
                after,
                window,
                retries_max: 10,
            },
            (None, Some(&"exhausted")) => Verdict::DeadLetter(DeathReason::AttemptsExhausted),
            (None, _) if failed => Verdict::DeadLetter(DeathReason::Permanent),
            (None, _) => Verdict::Settle,
        };
        let outcome = match (failed, args.span("retry")) {
            (false, _) => Outcome::Delivered,
            (true, Some(_)) => samples::failed_outcome(FailureClass::Transient, Cause::Server),
            (true, None) => samples::failed_outcome(FailureClass::Permanent, Cause::Rejected),
        };
        let key = self.resolve_delivery(args.positional(1));
        let mut attempt = samples::attempt(&self.machine.store, key, self.machine.time, outcome, verdict);
        attempt.observed.status = status.or(Some(200));
        if let Outcome::Failed(failure) = &mut attempt.outcome {
            failure.disables = args.positional.contains(&"disables");
        }
        let to_u32 = |number: u64| u32::try_from(number).unwrap();
        if let Some(run) = args.number("run") {
            attempt.run = Run(to_u32(run));
        }
        if let Some(number) = args.number("number") {
            attempt.number = AttemptNumber(to_u32(number));
        }
        if let Some(epoch) = args.number("epoch") {
            attempt.epoch = Epoch(epoch);
        }
        if let Some(ago) = args.span("ago") {
            attempt.start = attempt.start.minus(ago);
        }
        attempt
    }

    fn resolve_deliveries(&self, names: &[&str]) -> Vec<DeliveryKey> {
        let named = names.iter().filter(|name| name.contains('/'));
        named.map(|name| self.resolve_delivery(name)).collect()
    }

    /// Resolves a name such as `e1/hook`. If there is no such event, it returns the key of a nonexistent delivery.
    fn resolve_delivery(&self, name: &str) -> DeliveryKey {
        let (event, destination) = name.split_once('/').unwrap();
        let index: usize = event.strip_prefix('e').unwrap().parse().unwrap();
        let (tenant, id) = self.machine.events.get(index - 1).copied().unwrap_or((
            pushrail_model::ids::TenantNo(1),
            EventId {
                partition: Partition::for_tenant(&"acme".parse().unwrap()),
                seq: pushrail_model::ids::EventSeq {
                    index: 999,
                    position: 0,
                },
            },
        ));
        let explained =
            query::event::load_with_delivery_history(&self.machine.store, tenant, id, usize::MAX).unwrap();
        let matching = explained.and_then(|explained| {
            let mut matching = explained.deliveries.into_iter();
            matching.find(|delivery| delivery.destination.id.as_str() == destination)
        });
        // Prefer the key from the event's own deliveries, because a removed destination can no longer be looked up by
        // its id.
        if let Some(matching) = matching {
            return matching.key;
        }
        let destination = find_destination(&self.machine, id.partition, tenant, destination);
        DeliveryKey {
            partition: id.partition,
            tenant,
            destination: destination.number,
            seq: id.seq,
        }
    }

    /// Builds an `AdvanceJob` command that starts at the job's cursor. If the line says `stale`, the command starts at
    /// the job's beginning instead.
    fn advance_job_command(&self, args: &LineArgs<'_>) -> Command {
        let tenant: TenantId = args.positional(1).parse().unwrap();
        let partition = Partition::for_tenant(&tenant);
        let tenant = query::config::tenant(&self.machine.store, &tenant)
            .unwrap()
            .unwrap();
        let number = JobNo(args.required_u64("job"));
        let job = query::jobs::job(&self.machine.store, partition, tenant.number, number).unwrap();
        let fresh = job.filter(|_| !args.positional.contains(&"stale"));
        Command::AdvanceJob(AdvanceJob {
            partition,
            tenant: tenant.number,
            job: number,
            from: fresh.map_or_else(JobCursor::default, |job| job.cursor),
            taken_max: args.required_u32("take"),
            read_max: args.required_u32("read"),
            skipped_range: None,
        })
    }

    /// Builds the command that starts a job for a destination or a tenant, from a line such as `job retry acme/hook` or
    /// `job window acme since=2h until=1h failed`.
    fn start_job_command(&self, args: &LineArgs<'_>) -> Command {
        let (tenant, destination) = args
            .positional(2)
            .split_once('/')
            .unwrap_or((args.positional(2), ""));
        let tenant: TenantId = tenant.parse().unwrap();
        let destination: Option<DestinationId> =
            (!destination.is_empty()).then(|| destination.parse().unwrap());
        let ago = |name| args.span(name).map(|ago| self.machine.time.minus(ago));
        let mut window = None;
        let kind = match args.positional(1) {
            "replay" => JobKind::Replay,
            "discard" => JobKind::Discard,
            "retry" => JobKind::Retry,
            "window" => {
                let number = query::config::tenant(&self.machine.store, &tenant)
                    .unwrap()
                    .unwrap()
                    .number;
                let selection = ReplaySelection {
                    since: ago("since").unwrap_or(Timestamp::ZERO),
                    until: ago("until").unwrap_or(Timestamp::MAX),
                    failed_only: args.positional.contains(&"failed"),
                    include_cancelled: false,
                    include_excluded: false,
                    event_type: None,
                };
                let tenant_key = (Partition::for_tenant(&tenant), number);
                window = Some(
                    query::replays::resolve_window(&self.machine.store, tenant_key, &selection).unwrap(),
                );
                JobKind::Replay
            }
            other => panic!("no such job: {other}"),
        };
        Command::StartJob(StartJob {
            tenant,
            kind,
            destination,
            cause: args.named.get("cause").map(|name| parse_cause(name)),
            legacy_actor: args.text("actor"),
            request_id: args.request_id().to_owned(),
            actor: None,
            window,
            rate: args.number("rate").map_or(0, |rate| u32::try_from(rate).unwrap()),
            total: args.number("total"),
            retransform: false,
            refilter: false,
            follow: false,
            private_skipped: 0,
            event_type: None,
        })
    }

    fn shard_move(&self, args: &LineArgs<'_>, kind: MoveKind) -> Command {
        samples::shard_move(
            resolve_shard(args.positional(1)),
            args.required_u64("from"),
            args.required_u64("to"),
            kind,
        )
    }
}

fn set_job_state_command(args: &LineArgs<'_>, desired: DesiredState) -> Command {
    Command::SetJobState(SetJobState {
        tenant: args.positional(1).parse().unwrap(),
        job: JobNo(args.required_u64("job")),
        desired,
        request_id: args.request_id().to_owned(),
        actor: None,
    })
}

fn parse_cause(name: &str) -> Cause {
    match name {
        "server" => Cause::Server,
        "rejected" => Cause::Rejected,
        other => panic!("cause {other}"),
    }
}

fn set_destination_state_command(args: &LineArgs<'_>, desired: DesiredState) -> Command {
    let (tenant, destination) = args.positional(1).split_once('/').unwrap();
    Command::SetDestinationState(SetDestinationState {
        tenant: tenant.parse().unwrap(),
        destination: destination.parse().unwrap(),
        desired,
        request_id: args.request_id().to_owned(),
        actor: None,
    })
}

/// Returns the shard for a name such as `acme/hook`, whether or not the destination exists.
fn resolve_shard(name: &str) -> ShardId {
    let (tenant, destination) = name.split_once('/').unwrap();
    ShardId::for_destination(
        Partition::for_tenant(&tenant.parse().unwrap()),
        &destination.parse().unwrap(),
    )
}

/// Returns the destination `name` of the tenant with this number.
fn find_destination(
    machine: &TestMachine,
    partition: Partition,
    tenant: pushrail_model::ids::TenantNo,
    name: &str,
) -> Destination {
    let tenants = query::config::tenants(&machine.store, None, usize::MAX).unwrap();
    let has_number =
        |other: &&Tenant| other.number == tenant && Partition::for_tenant(&other.id) == partition;
    let tenant = tenants.iter().find(has_number).unwrap();
    query::config::destination(&machine.store, tenant, &name.parse().unwrap())
        .unwrap()
        .unwrap_or_else(|| panic!("destination {name}"))
}
