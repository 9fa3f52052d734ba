//! What happened in a run, as the file `history.jsonl` holds it: one JSON object a line. Times are microseconds since the
//! run began, by the clock of the machine.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

use serde::{Deserialize, Serialize};

/// Microseconds since the run began.
pub type Micros = u64;

/// The file of a run's directory.
pub const FILE: &str = "history.jsonl";

/// The sender of whatever a restored cluster sends. No member has this number.
pub const RESTORED_NODE: u64 = 1_000_000;

/// A history cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The file cannot be read.
    #[error("read {path}: {source}")]
    Read {
        /// Which file.
        path: String,
        /// Why not.
        source: io::Error,
    },
    /// A line is not what a run writes.
    #[error("{path}, line {line}: {source}")]
    Line {
        /// Which file.
        path: String,
        /// Which line.
        line: usize,
        /// What is wrong.
        source: serde_json::Error,
    },
    /// The run did not get as far as its beginning.
    #[error("{path} does not say what was run")]
    Empty {
        /// Which file.
        path: String,
    },
}

/// One line.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "snake_case")]
pub enum Record {
    /// What was run.
    Run(Run),
    /// A destination and what is routed to it.
    Destination(Destination),
    /// A call that published an event.
    Publish(Publish),
    /// An event that a receiver got.
    Arrival(Arrival),
    /// An order about a destination or its dead letters.
    Order(Order),
    /// A read.
    Read(Read),
    /// A backup that was restored beside the live cluster.
    Restore(Restore),
    /// A fault, from its beginning to its end.
    Fault(Fault),
    /// A node was seen to lead from here on.
    Leader(Leader),
    /// A process of a node, from its start to its end.
    Life(Life),
    /// How the cluster came to rest.
    Rest(Rest),
    /// What the cluster says of a delivery.
    Delivery(Delivery),
    /// What the cluster says of an attempt.
    Attempt(Attempt),
    /// What a node holds.
    Replica(Replica),
}

/// What was run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Run {
    /// The seed.
    pub seed: u64,
    /// How many nodes began.
    pub nodes: u64,
    /// Events a second.
    pub rate: u32,
    /// For how long faults were made, in seconds.
    pub seconds: u64,
    /// The names of the workloads.
    pub workloads: Vec<String>,
    /// The names of the faults.
    pub faults: Vec<String>,
    /// When it began: microseconds since 1970.
    pub began_unix: u64,
    /// The flags that named programs, with these, as a shell takes them.
    #[serde(default)]
    pub binaries: Vec<String>,
}

/// A destination and what is routed to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Destination {
    /// Whose.
    pub tenant: String,
    /// Its id.
    pub destination: String,
    /// The first segments of the event types that are routed to it.
    pub families: Vec<String>,
}

/// A call that published an event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Publish {
    /// When the call began.
    pub began: Micros,
    /// When its answer was there.
    pub ended: Micros,
    /// The node that was asked.
    pub node: u64,
    /// Whose event.
    pub tenant: String,
    /// Its type.
    pub event_type: String,
    /// The idempotency key, where one was given.
    pub key: Option<String>,
    /// The hash of the payload: every event has its own.
    pub body: String,
    /// The answer.
    pub answer: Answer,
}

/// What became of a call that changes something.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The event is acknowledged.
    Accepted {
        /// Its id.
        event: String,
        /// Whether the answer says that the key came before.
        duplicate: bool,
        /// How many deliveries it has.
        deliveries: u32,
    },
    /// Certainly not accepted, says the answer.
    Refused(String),
    /// Nobody knows.
    Unknown(String),
}

/// An event that a receiver got.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Arrival {
    /// When its request had come in whole.
    pub at: Micros,
    /// When it was answered, or the sender gave up.
    pub ended: Micros,
    /// Whose.
    pub tenant: String,
    /// At which destination.
    pub destination: String,
    /// Its id.
    pub event: String,
    /// The hash of its payload.
    pub body: String,
    /// How many events its request had.
    pub together: u32,
    /// The numbers of the secrets by which the signature is right, or with which a table was asked.
    pub signed_by: Vec<usize>,
    /// The node whose process sent it.
    pub sender: Option<u64>,
    /// The status that went back; none where the connection broke first.
    pub status: Option<u16>,
}

impl Arrival {
    /// Whether the receiver took it.
    pub fn is_taken(&self) -> bool {
        self.status.is_some_and(|status| (200..300).contains(&status))
    }

    /// Whether the receiver said that it never wants this event.
    pub fn is_refused(&self) -> bool {
        self.together == 1 && self.is_refusal()
    }

    /// Whether its request was refused because of some event in it: nobody can say yet which one.
    pub fn is_refused_together(&self) -> bool {
        self.together > 1 && self.is_refusal()
    }

    fn is_refusal(&self) -> bool {
        self.status.is_some_and(is_refusal)
    }
}

/// Whether a receiver says by this status that an event will never do: webhooks by 422, tables by 500.
pub fn is_refusal(status: u16) -> bool {
    matches!(status, 422 | 500)
}

/// What is asked of a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// Start no more attempts.
    Pause,
    /// Go on.
    Resume,
    /// Sign by another secret, too.
    Rotate,
    /// Run dead letters again.
    Replay,
    /// Give dead letters up.
    Discard,
}

/// An order that was acknowledged, or given up.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    /// When the first call began.
    pub began: Micros,
    /// When it was acknowledged, or given up.
    pub ended: Micros,
    /// Whose.
    pub tenant: String,
    /// Which destination.
    pub destination: String,
    /// What was asked.
    pub what: What,
    /// Whether it was acknowledged.
    pub acknowledged: bool,
    /// Replayed or discarded: the deliveries that were.
    pub deliveries: Vec<String>,
    /// Rotated: the number of the new secret.
    pub secret: Option<usize>,
}

/// How fresh a read was to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// Whatever the node has.
    Local,
    /// At least what the token of the acknowledgement stands for.
    AtLeast,
    /// All that was acknowledged before.
    Linearizable,
}

/// A read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Read {
    /// When the call began.
    pub began: Micros,
    /// When its answer was there.
    pub ended: Micros,
    /// The node that was asked.
    pub node: u64,
    /// How fresh.
    pub level: Level,
    /// Whose.
    pub tenant: String,
    /// What was read, and what was found.
    pub saw: Saw,
}

/// What a read found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Saw {
    /// An event that was acknowledged before the read began.
    Event {
        /// Its id.
        event: String,
        /// The hash of its payload as published.
        published: String,
        /// As read; none: there is no such event, says the node.
        found: Option<String>,
    },
    /// Whether a destination is paused.
    Destination {
        /// Its id.
        destination: String,
        /// Whether it is.
        paused: bool,
    },
    /// The node refused to answer.
    Nothing(String),
}

/// A backup that was restored beside the live cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Restore {
    /// When the newest backup that succeeded began.
    pub backup_began: Micros,
    /// What the restored cluster held.
    pub found: Result<Restored, NotRestored>,
}

/// What a restored cluster held.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Restored {
    /// The hash of each event's payload, by the event's id.
    pub events: BTreeMap<String, String>,
    /// Deliveries that it would send if it were resumed.
    pub waiting: usize,
}

/// Why no restored cluster was read.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum NotRestored {
    /// A command failed, or the restored node ended.
    #[error("{0}")]
    Failed(String),
    /// The machine was too slow, or there was no backup.
    #[error("{0}")]
    Unknown(String),
}

/// A fault, from its beginning to its end.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Fault {
    /// When it began.
    pub began: Micros,
    /// When all was as before again.
    pub ended: Micros,
    /// Its name.
    pub fault: String,
    /// What was done, in words.
    pub text: String,
    /// Nodes that ran and were cut off from every majority.
    pub cut_off: Vec<u64>,
    /// Nodes that stood still.
    pub stopped: Vec<u64>,
    /// What a node should have done about it, and did not.
    pub unmet: Option<String>,
}

/// A node was seen to lead from here on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Leader {
    /// When that was seen.
    pub at: Micros,
    /// Which node.
    pub node: u64,
    /// In which term.
    pub term: u64,
}

/// A process of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Life {
    /// Which node.
    pub node: u64,
    /// When it was started.
    pub began: Micros,
    /// When it ended.
    pub ended: Micros,
    /// How.
    pub end: End,
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// Killed by the run.
    Killed,
    /// Told to stop by the run, in order.
    Stopped,
    /// By itself, as the fault that it met demands.
    Demanded(i32),
    /// By itself, and nothing was done to it. The last lines of its log.
    Unasked(String),
}

/// How the cluster came to rest after the last fault. The last line: without it something is missing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Rest {
    /// When the last fault was over and nothing more was published.
    pub healed: Micros,
    /// When nothing moved any more; none: it still did, or nobody could say.
    pub done: Option<Micros>,
    /// What was still owed then.
    pub waiting: Vec<String>,
    /// Why nobody can say what became of everything, where that is so.
    #[serde(default)]
    pub untold: Option<String>,
    /// For how long events were published and faults made.
    #[serde(default)]
    pub ran: Option<Micros>,
    /// When that ended.
    #[serde(default)]
    pub ended: Option<Micros>,
    /// Why that was shorter than it should have been.
    #[serde(default)]
    pub broke_off: Option<String>,
    /// The nodes that had to say what they hold.
    #[serde(default)]
    pub nodes: Vec<u64>,
}

/// What the cluster says of a delivery.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Delivery {
    /// Whose.
    pub tenant: String,
    /// Where it goes.
    pub destination: String,
    /// Its event.
    pub event: String,
    /// Its id.
    pub delivery: String,
    /// `delivered`, `dead`, `discarded`, …
    pub state: String,
    /// Why it is dead; empty where it is not.
    pub reason: String,
}

/// What the cluster says of an attempt. Its times are the cluster's own.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Attempt {
    /// Whose.
    pub tenant: String,
    /// At which destination.
    pub destination: String,
    /// Of which event.
    pub event: String,
    /// In which run of its delivery.
    pub run: u32,
    /// Its number in that run.
    pub number: u32,
    /// The node that made it.
    pub node: u64,
    /// When it began: microseconds since 1970.
    pub started: u64,
    /// Whether it was delivered.
    pub delivered: bool,
    /// The answer's status, where there was one.
    pub status: Option<u32>,
    /// Why it failed, in words.
    pub why: String,
    /// Whether it moved its delivery.
    pub effective: bool,
    /// When the next attempt became due by it: microseconds since 1970.
    pub next_due: Option<u64>,
    /// How long the next attempt was to wait.
    pub retry_after: Option<Micros>,
    /// How many events its request had.
    pub together: u32,
    /// How many requests with this event in them were refused before, because of some event in them.
    pub refusals: usize,
}

/// What a node holds of deliveries and attempts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Replica {
    /// Which node.
    pub node: u64,
    /// How many of both.
    pub rows: u64,
    /// The hash of all of them, in order.
    pub hash: String,
    /// Why it could not be read to its end.
    pub failed: Option<String>,
}

/// All that a run wrote.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// What was run.
    pub run: Run,
    /// The destinations.
    pub destinations: Vec<Destination>,
    /// Calls that published.
    pub publishes: Vec<Publish>,
    /// What the receivers got.
    pub arrivals: Vec<Arrival>,
    /// Orders about destinations.
    pub orders: Vec<Order>,
    /// Reads.
    pub reads: Vec<Read>,
    /// Backups that were restored.
    pub restores: Vec<Restore>,
    /// Faults.
    pub faults: Vec<Fault>,
    /// Who led from when on.
    pub leaders: Vec<Leader>,
    /// Processes that ended.
    pub lives: Vec<Life>,
    /// How the cluster came to rest; none: the run broke off.
    pub rest: Option<Rest>,
    /// Deliveries, as the cluster tells them.
    pub deliveries: Vec<Delivery>,
    /// Attempts, as the cluster tells them.
    pub attempts: Vec<Attempt>,
    /// What each node holds.
    pub replicas: Vec<Replica>,
    /// Whether the last line is cut short: what came after it is gone, too.
    pub is_cut: bool,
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
        let mut began = false;
        let file = BufReader::new(File::open(&path).map_err(failed)?);
        let mut lines = file.lines().enumerate().peekable();
        while let Some((number, line)) = lines.next() {
            let record = match serde_json::from_str(&line.map_err(failed)?) {
                Ok(record) => record,
                Err(error) if error.is_eof() && lines.peek().is_none() => {
                    history.is_cut = true;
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
            began |= matches!(record, Record::Run(_));
            history.add(record);
        }
        began.then_some(history).ok_or(HistoryError::Empty { path: name })
    }

    /// Whether the cluster said what became of everything, and was at rest then: before, each answer is soon untrue.
    pub fn is_told(&self) -> bool {
        let at_rest = self.rest.as_ref().is_some_and(|rest| rest.done.is_some());
        at_rest && self.replicas.iter().any(|replica| replica.failed.is_none())
    }

    /// Why nothing can be judged by it, if that is so: calls that were under way are not on record, and what arrived could not
    /// be told from what was never published.
    pub fn broke_off(&self) -> Option<&'static str> {
        match &self.rest {
            _ if self.is_cut => {
                Some("the last line of the history is cut short, and what came after it is missing")
            }
            None => Some(
                "the history does not say how the run ended: it broke off, or its last lines are missing",
            ),
            Some(_) => None,
        }
    }

    /// Takes one more record.
    pub fn add(&mut self, record: Record) {
        match record {
            Record::Run(run) => self.run = run,
            Record::Destination(destination) => self.destinations.push(destination),
            Record::Publish(publish) => self.publishes.push(publish),
            Record::Arrival(arrival) => self.arrivals.push(arrival),
            Record::Order(order) => self.orders.push(order),
            Record::Read(read) => self.reads.push(read),
            Record::Restore(restore) => self.restores.push(restore),
            Record::Fault(fault) => self.faults.push(fault),
            Record::Leader(leader) => self.leaders.push(leader),
            Record::Life(life) => self.lives.push(life),
            Record::Rest(rest) => self.rest = Some(rest),
            Record::Delivery(delivery) => self.deliveries.push(delivery),
            Record::Attempt(attempt) => self.attempts.push(attempt),
            Record::Replica(replica) => self.replicas.push(replica),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::{Verdict, judge};

    /// What the judge says of a history with these lines.
    fn verdict(text: &str) -> Verdict {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(FILE), text).unwrap();
        judge(&History::read(directory.path()).unwrap()).verdict
    }

    #[test]
    fn a_history_without_its_end_proves_nothing_and_that_is_said() {
        let sound = crate::rules::sound_history::sound();
        let mut records = vec![Record::Run(sound.run)];
        records.extend(sound.destinations.into_iter().map(Record::Destination));
        records.extend(sound.publishes.into_iter().map(Record::Publish));
        records.extend(sound.arrivals.into_iter().map(Record::Arrival));
        records.extend(sound.deliveries.into_iter().map(Record::Delivery));
        records.extend(sound.attempts.into_iter().map(Record::Attempt));
        records.extend(sound.replicas.into_iter().map(Record::Replica));
        records.extend(sound.rest.map(Record::Rest));
        let lines = records
            .iter()
            .map(|record| serde_json::to_string(record).unwrap() + "\n");
        let lines: Vec<String> = lines.collect();
        let (last, before) = lines.split_last().unwrap();
        let (half, _) = last.split_at(last.len() / 2);

        let whole = verdict(&lines.concat());
        let cut = verdict(&(before.concat() + half));
        let short = verdict(&before.concat());

        assert_eq!(whole, Verdict::Valid);
        assert!(
            format!("{cut:?}").contains("last line of the history is cut"),
            "{cut:?}"
        );
        assert!(
            format!("{short:?}").contains("last lines are missing"),
            "{short:?}"
        );
    }
}
