//! Defines the history of a run, which is stored in `history.jsonl` with one JSON object per line. Times are
//! microseconds since the start of the run, by the test machine's clock.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

use serde::{Deserialize, Serialize};

/// Microseconds since the run began.
pub type Micros = u64;

/// The name of the history file in a run's directory.
pub const FILE: &str = "history.jsonl";

/// The placeholder node ID under which requests from a restored cluster are recorded. No real member has this ID.
pub const RESTORED_NODE: u64 = 1_000_000;

/// An error that occurred while reading a history.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The file cannot be read.
    #[error("read {path}: {source}")]
    Read {
        /// The file's path.
        path: String,
        /// The underlying error.
        source: io::Error,
    },
    /// A line is not a valid record.
    #[error("{path}, line {line}: {source}")]
    Line {
        /// The file's path.
        path: String,
        /// The line number.
        line: usize,
        /// The parse error.
        source: serde_json::Error,
    },
    /// The history lacks the record that describes the run.
    #[error("{path} has no record of the run's parameters")]
    Empty {
        /// The file's path.
        path: String,
    },
}

/// One line of the history.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "snake_case")]
pub enum HistoryRecord {
    /// The run's parameters.
    Run(RunParameters),
    /// A destination and the event types that are routed to it.
    Destination(DestinationRecord),
    /// A call that published an event.
    Publish(PublishCall),
    /// An event that arrived at a receiver.
    Arrival(EventArrival),
    /// A command that a workload sent to change a destination or its dead letters.
    Order(DestinationCommand),
    /// A call that read an event or a destination.
    Read(ReadCall),
    /// A backup that was restored alongside the live cluster.
    Restore(RestoreRecord),
    /// An injected fault, with the times at which it began and ended.
    Fault(FaultRecord),
    /// A period in which the test machine was overloaded.
    Starved(StarvedPeriod),
    /// An observed leader change.
    Leader(LeaderChange),
    /// The lifetime of one process of a node.
    Life(ProcessLifetime),
    /// The outcome of waiting for the cluster to become idle.
    Rest(SettleRecord),
    /// A delivery, as the cluster reports it.
    Delivery(DeliveryRecord),
    /// An attempt, as the cluster reports it.
    Attempt(AttemptRecord),
    /// A summary of one node's data.
    Replica(ReplicaSummary),
}

/// The parameters of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RunParameters {
    /// The seed.
    pub seed: u64,
    /// The initial number of nodes.
    pub nodes: u64,
    /// Events published per second.
    pub rate: u32,
    /// The requested length of the run, in seconds.
    pub seconds: u64,
    /// The names of the workloads.
    pub workloads: Vec<String>,
    /// The names of the faults.
    pub faults: Vec<String>,
    /// The start time, in microseconds since the Unix epoch.
    pub began_unix: u64,
    /// The `--binary` and `--other-binary` flags of the run, with their values quoted for a shell.
    #[serde(default)]
    pub binaries: Vec<String>,
}

/// A destination and the event types that are routed to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DestinationRecord {
    /// The tenant.
    pub tenant: String,
    /// The destination's ID.
    pub destination: String,
    /// The first segments of the event types that are routed to this destination, such as `order` for `order.paid`.
    pub families: Vec<String>,
}

/// A call that published an event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PublishCall {
    /// When the call began.
    pub began: Micros,
    /// When the response arrived.
    pub ended: Micros,
    /// The node that was called.
    pub node: u64,
    /// The tenant.
    pub tenant: String,
    /// The event's type.
    pub event_type: String,
    /// The idempotency key, if any.
    pub key: Option<String>,
    /// The hash of the payload, which is unique to each event.
    pub body: String,
    /// The call's outcome.
    pub answer: PublishOutcome,
}

/// The outcome of a publish call.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PublishOutcome {
    /// The event was acknowledged.
    Accepted {
        /// The event's ID.
        event: String,
        /// Whether the response marked the call as a duplicate of an earlier call with the same idempotency key.
        duplicate: bool,
        /// The number of deliveries created for the event.
        deliveries: u32,
    },
    /// The response said that the event was definitely not accepted.
    Refused(String),
    /// The event may or may not have been accepted.
    Unknown(String),
}

/// An event that arrived at a receiver. A request with several events is recorded as one `EventArrival` for each event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EventArrival {
    /// When the request was fully received.
    pub at: Micros,
    /// When the response was sent or the sender disconnected.
    pub ended: Micros,
    /// The tenant.
    pub tenant: String,
    /// The destination's ID.
    pub destination: String,
    /// The event's ID.
    pub event: String,
    /// The hash of the payload.
    pub body: String,
    /// The number of events in the request.
    pub together: u32,
    /// The secrets that match the request's signature, as indexes into the destination's list of secrets. For a
    /// destination that is a database table, the secrets are compared with the request's password instead.
    pub signed_by: Vec<usize>,
    /// The node whose process sent the request, if known.
    pub sender: Option<u64>,
    /// The response status, or `None` if the connection broke first.
    pub status: Option<u16>,
}

impl EventArrival {
    /// Whether the receiver accepted the event.
    pub fn is_accepted(&self) -> bool {
        self.status.is_some_and(|status| (200..300).contains(&status))
    }

    /// Returns whether this event was the only one in its request, and the receiver rejected it permanently.
    pub fn is_rejected_alone(&self) -> bool {
        self.together == 1 && self.is_permanent_rejection()
    }

    /// Whether this event was part of a batch that the receiver rejected as a whole, without saying which event was at
    /// fault.
    pub fn is_rejected_in_batch(&self) -> bool {
        self.together > 1 && self.is_permanent_rejection()
    }

    fn is_permanent_rejection(&self) -> bool {
        self.status.is_some_and(is_permanent_rejection)
    }
}

/// Whether this status is a permanent rejection, which is 422 for webhooks and 500 for tables.
pub fn is_permanent_rejection(status: u16) -> bool {
    matches!(status, 422 | 500)
}

/// The kind of a command for a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandKind {
    /// Pause the destination.
    Pause,
    /// Resume the destination.
    Resume,
    /// Rotate the signing secret.
    Rotate,
    /// Replay dead letters.
    Replay,
    /// Discard dead letters.
    Discard,
}

/// A command that a workload sent to change a destination or its dead letters. It is recorded once the cluster
/// acknowledges it, or once the workload gives up.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DestinationCommand {
    /// When the first call began.
    pub began: Micros,
    /// When the command was acknowledged, or when the workload gave up.
    pub ended: Micros,
    /// The tenant.
    pub tenant: String,
    /// The destination's ID.
    pub destination: String,
    /// The kind of command.
    pub what: CommandKind,
    /// Whether the command was acknowledged.
    pub acknowledged: bool,
    /// For a replay or discard, the affected deliveries.
    pub deliveries: Vec<String>,
    /// For a rotation, the index of the new secret in the destination's list of secrets.
    pub secret: Option<usize>,
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConsistencyLevel {
    /// The read returns the state that the called node has applied so far, which may be stale.
    Local,
    /// The read passes the consistency token that was returned when the event was published. It therefore sees a state
    /// that is at least that recent.
    AtLeast,
    /// The read sees every write that was acknowledged before it began.
    Linearizable,
}

/// A call that read an event or a destination.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadCall {
    /// When the call began.
    pub began: Micros,
    /// When the response arrived.
    pub ended: Micros,
    /// The node that was called.
    pub node: u64,
    /// The consistency level.
    pub level: ConsistencyLevel,
    /// The tenant.
    pub tenant: String,
    /// What was read, and what was found.
    pub saw: ReadOutcome,
}

/// What a read found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadOutcome {
    /// The read asked for an event that had been acknowledged before the read began.
    Event {
        /// The event's ID.
        event: String,
        /// The hash of the event's payload as it was published.
        published: String,
        /// The hash of the payload that was read, or `None` if the node did not find the event.
        found: Option<String>,
    },
    /// The read asked whether a destination is paused.
    Destination {
        /// The destination's ID.
        destination: String,
        /// Whether the destination was paused.
        paused: bool,
    },
    /// The read failed with this error.
    Nothing(String),
}

/// A backup that was restored alongside the live cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreRecord {
    /// When the latest successful backup began.
    pub backup_began: Micros,
    /// The contents of the restored cluster.
    pub found: Result<RestoredData, RestoreError>,
}

/// The contents of a restored cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoredData {
    /// The hash of each event's payload, by the event's id.
    pub events: BTreeMap<String, String>,
    /// The number of deliveries that the cluster would send if it were resumed.
    pub waiting: usize,
}

/// The reason that a restored cluster could not be read.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum RestoreError {
    /// A command failed, or the restored node exited.
    #[error("{0}")]
    Failed(String),
    /// The restore could not be checked, because the machine was too slow or no backup had succeeded.
    #[error("{0}")]
    Unknown(String),
}

/// An injected fault, with the times at which it began and ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FaultRecord {
    /// When the fault began.
    pub began: Micros,
    /// When the fault was fully undone.
    pub ended: Micros,
    /// The fault's name.
    pub fault: String,
    /// A description of what was done.
    pub text: String,
    /// The nodes that this fault cut off from the majority while they kept running.
    pub cut_off: Vec<u64>,
    /// The nodes that were suspended.
    pub stopped: Vec<u64>,
    /// If a node did not react to the fault as required, a description of what it failed to do.
    pub unmet: Option<String>,
    /// If the fault is known to leave a healthy majority, the nodes that may be outside that majority.
    #[serde(default)]
    pub impaired: Option<Vec<u64>>,
    /// The node that could not connect to the receivers.
    #[serde(default)]
    pub no_outbound: Option<u64>,
    /// The steps of storage maintenance during which the fault crashed a node.
    #[serde(default)]
    pub interrupted: Vec<(String, Crash)>,
}

/// A way to crash a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Crash {
    /// SIGKILL.
    Kill,
    /// A power failure, which also loses unsynced data.
    Power,
}

/// A period in which the test machine was short of CPU time, or its disk was slow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StarvedPeriod {
    /// When the period began.
    pub began: Micros,
    /// When the period ended.
    pub ended: Micros,
}

/// An observed leader change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeaderChange {
    /// When the change was observed.
    pub at: Micros,
    /// The new leader.
    pub node: u64,
    /// The leader's term.
    pub term: u64,
}

/// The lifetime of one process of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProcessLifetime {
    /// The node's ID.
    pub node: u64,
    /// When the process started.
    pub began: Micros,
    /// When the process ended.
    pub ended: Micros,
    /// How the process ended.
    pub end: ProcessExit,
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessExit {
    /// The test harness killed the process.
    Killed,
    /// The test harness stopped the process gracefully.
    Stopped,
    /// The process exited with this code, as it is required to do in response to the injected fault.
    Demanded(i32),
    /// The process exited unexpectedly. Contains the exit status and the last error from the node's log.
    Unasked(String),
}

/// The outcome of waiting for the cluster to become idle after the last fault. This is the last line of a complete
/// history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SettleRecord {
    /// The time by which the last fault had ended and publishing had stopped.
    pub healed: Micros,
    /// When the cluster finished its work or got stuck. `None` if it was still working or its status was unknown.
    pub done: Option<Micros>,
    /// The work that was still pending when the cluster got stuck. Empty if the cluster finished.
    pub waiting: Vec<String>,
    /// Why the final outcomes of the deliveries are unknown, or `None` if they are known.
    #[serde(default)]
    pub untold: Option<String>,
    /// How long the run spent publishing events and injecting faults.
    #[serde(default)]
    pub ran: Option<Micros>,
    /// When publishing and fault injection ended.
    #[serde(default)]
    pub ended: Option<Micros>,
    /// The reason that the run ended early, if it did.
    #[serde(default)]
    pub broke_off: Option<String>,
    /// The nodes from which the test intended to read the deliveries and attempts at the end of the run.
    #[serde(default)]
    pub nodes: Vec<u64>,
}

/// A delivery, as the cluster reports it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DeliveryRecord {
    /// The tenant.
    pub tenant: String,
    /// The destination's ID.
    pub destination: String,
    /// The event's ID.
    pub event: String,
    /// The delivery's ID.
    pub delivery: String,
    /// The delivery's state, such as `delivered`, `dead` or `discarded`.
    pub state: String,
    /// The reason that the delivery is dead, or an empty string.
    pub reason: String,
}

/// An attempt, as the cluster reports it. Its times are by the cluster's clock.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AttemptRecord {
    /// The tenant.
    pub tenant: String,
    /// The destination's ID.
    pub destination: String,
    /// The event's ID.
    pub event: String,
    /// The number of the delivery's run (its series of attempts). Each replay starts a new run.
    pub run: u32,
    /// The attempt's number within the delivery's run.
    pub number: u32,
    /// The node that made the attempt.
    pub node: u64,
    /// The start time, in microseconds since the Unix epoch.
    pub started: u64,
    /// Whether the attempt succeeded.
    pub delivered: bool,
    /// The response status, if there was a response.
    pub status: Option<u32>,
    /// A description of the failure.
    pub why: String,
    /// Whether the attempt changed its delivery's state.
    pub effective: bool,
    /// If this attempt scheduled a retry, the time at which the retry is due, in microseconds since the Unix epoch.
    pub next_due: Option<u64>,
    /// The delay before the next attempt.
    pub retry_after: Option<Micros>,
    /// The number of events in the request.
    pub together: u32,
    /// How many earlier batches with this event the receiver rejected as a whole.
    pub refusals: usize,
}

/// A summary of one node's deliveries and attempts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ReplicaSummary {
    /// The node's ID.
    pub node: u64,
    /// The total number of deliveries and attempts.
    pub rows: u64,
    /// The hash of all of the node's deliveries and attempts, in order.
    pub hash: String,
    /// The error, if the node could not be read completely.
    pub failed: Option<String>,
}

/// All records of a run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The run's parameters.
    pub run: RunParameters,
    /// The destinations.
    pub destinations: Vec<DestinationRecord>,
    /// The publish calls.
    pub publishes: Vec<PublishCall>,
    /// The events that the receivers got.
    pub arrivals: Vec<EventArrival>,
    /// The commands for destinations.
    pub commands: Vec<DestinationCommand>,
    /// The calls that read an event or a destination.
    pub reads: Vec<ReadCall>,
    /// Backups that were restored.
    pub restores: Vec<RestoreRecord>,
    /// The faults that were injected.
    pub faults: Vec<FaultRecord>,
    /// The periods in which the test machine was overloaded.
    pub starved: Vec<StarvedPeriod>,
    /// The observed leader changes.
    pub leaders: Vec<LeaderChange>,
    /// The lifetimes of the node processes that ended during the run.
    pub lifetimes: Vec<ProcessLifetime>,
    /// The outcome of waiting for the cluster to become idle, or `None` if the run was interrupted.
    pub rest: Option<SettleRecord>,
    /// The deliveries that the cluster reported.
    pub deliveries: Vec<DeliveryRecord>,
    /// The attempts that the cluster reported.
    pub attempts: Vec<AttemptRecord>,
    /// A summary of each node's data.
    pub replicas: Vec<ReplicaSummary>,
    /// Whether the last line is truncated, which means that any later lines are lost too.
    pub is_truncated: bool,
}

impl History {
    /// Reads the history of the run in this directory.
    pub fn read(directory: &Path) -> Result<Self, HistoryError> {
        let path = directory.join(FILE);
        let name = path.display().to_string();
        let failed = |source| HistoryError::Read {
            path: name.clone(),
            source,
        };
        let mut history = Self::default();
        let mut started_at = false;
        let file = BufReader::new(File::open(&path).map_err(failed)?);
        let mut lines = file.lines().enumerate().peekable();
        while let Some((number, line)) = lines.next() {
            let record = match serde_json::from_str(&line.map_err(failed)?) {
                Ok(record) => record,
                Err(error) if error.is_eof() && lines.peek().is_none() => {
                    history.is_truncated = true;
                    break;
                }
                Err(source) => {
                    return Err(HistoryError::Line {
                        path: name,
                        line: number + 1,
                        source,
                    });
                }
            };
            started_at |= matches!(record, HistoryRecord::Run(_));
            history.add(record);
        }
        started_at
            .then_some(history)
            .ok_or(HistoryError::Empty { path: name })
    }

    /// Whether the final outcomes of the deliveries were read from an idle cluster. Outcomes that were read from a busy
    /// cluster may be outdated.
    pub fn has_final_state(&self) -> bool {
        let is_idle = self.rest.as_ref().is_some_and(|rest| rest.done.is_some());
        is_idle && self.replicas.iter().any(|replica| replica.failed.is_none())
    }

    /// Returns why the history is incomplete, or `None` if it is complete. An incomplete history cannot be checked: it
    /// lacks the publish calls that were in flight, so their events would appear never to have been published.
    pub fn incomplete_reason(&self) -> Option<&'static str> {
        match &self.rest {
            _ if self.is_truncated => {
                Some("the last line of the history is truncated, and any later lines are missing")
            }
            None => Some(
                "the history has no final record: the run was interrupted, or the last lines are missing",
            ),
            Some(_) => None,
        }
    }

    /// Adds a record.
    pub fn add(&mut self, record: HistoryRecord) {
        match record {
            HistoryRecord::Run(run) => self.run = run,
            HistoryRecord::Destination(destination) => self.destinations.push(destination),
            HistoryRecord::Publish(publish) => self.publishes.push(publish),
            HistoryRecord::Arrival(arrival) => self.arrivals.push(arrival),
            HistoryRecord::Order(order) => self.commands.push(order),
            HistoryRecord::Read(read) => self.reads.push(read),
            HistoryRecord::Restore(restore) => self.restores.push(restore),
            HistoryRecord::Fault(fault) => self.faults.push(fault),
            HistoryRecord::Starved(period) => self.starved.push(period),
            HistoryRecord::Leader(leader) => self.leaders.push(leader),
            HistoryRecord::Life(lifetime) => self.lifetimes.push(lifetime),
            HistoryRecord::Rest(rest) => self.rest = Some(rest),
            HistoryRecord::Delivery(delivery) => self.deliveries.push(delivery),
            HistoryRecord::Attempt(attempt) => self.attempts.push(attempt),
            HistoryRecord::Replica(replica) => self.replicas.push(replica),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::{Verdict, check_history};

    /// Returns the verdict for a history with these lines.
    fn check_text(text: &str) -> Verdict {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(FILE), text).unwrap();
        check_history(&History::read(directory.path()).unwrap()).verdict
    }

    #[test]
    fn truncated_history_is_inconclusive() {
        let sound = crate::rules::fixtures::valid_history();
        let mut records = vec![HistoryRecord::Run(sound.run)];
        records.extend(sound.destinations.into_iter().map(HistoryRecord::Destination));
        records.extend(sound.publishes.into_iter().map(HistoryRecord::Publish));
        records.extend(sound.arrivals.into_iter().map(HistoryRecord::Arrival));
        records.extend(sound.deliveries.into_iter().map(HistoryRecord::Delivery));
        records.extend(sound.attempts.into_iter().map(HistoryRecord::Attempt));
        records.extend(sound.replicas.into_iter().map(HistoryRecord::Replica));
        records.extend(sound.rest.map(HistoryRecord::Rest));
        let lines = records
            .iter()
            .map(|record| serde_json::to_string(record).unwrap() + "\n");
        let lines: Vec<String> = lines.collect();
        let (last, before) = lines.split_last().unwrap();
        let (half, _) = last.split_at(last.len() / 2);

        let whole = check_text(&lines.concat());
        let cut = check_text(&(before.concat() + half));
        let short = check_text(&before.concat());

        assert_eq!(whole, Verdict::Valid);
        assert!(
            format!("{cut:?}").contains("last line of the history is truncated"),
            "{cut:?}"
        );
        assert!(
            format!("{short:?}").contains("last lines are missing"),
            "{short:?}"
        );
    }
}
