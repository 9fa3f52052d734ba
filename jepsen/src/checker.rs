//! Checks a history: indexes its records and runs every rule against them.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::history::{
    AttemptRecord, CommandKind, DeliveryRecord, EventArrival, History, Micros, PublishCall, PublishOutcome,
};
use crate::rules;

/// The time within which a node records an attempt's outcome, if no fault is active.
const RECORDED_WITHIN: Micros = 10_000_000;
/// The time allowed for a request to reach the receiver after its attempt has started.
pub const IN_FLIGHT: Micros = 500_000;
/// The time that a resumed process is allowed for finishing the requests that it began before it was suspended.
const RESUME_GRACE: Micros = 1_000_000;
/// How long after a node's process ends a receiver may still read a request from that process. A restarted node needs
/// longer than this to send anything, so a request within this time cannot come from the new process.
const READ_WITHIN: Micros = 1_000_000;
/// The minimum number of events for a meaningful run.
const EVENTS_MIN: usize = 10;

/// Identifies a delivery by its tenant, destination and event.
pub type DeliveryKey<'a> = (&'a str, &'a str, &'a str);

/// A history with indexes for the rules.
pub struct IndexedHistory<'a> {
    /// The whole history.
    pub history: &'a History,
    /// The first acknowledged publish call for each event, keyed by the event's ID.
    pub accepted: BTreeMap<&'a str, &'a PublishCall>,
    /// The publish calls for each payload, keyed by the payload's hash.
    pub bodies: HashMap<&'a str, Vec<&'a PublishCall>>,
    /// The arrivals of each delivery at its receiver, earliest first.
    pub arrivals: HashMap<DeliveryKey<'a>, Vec<&'a EventArrival>>,
    /// The recorded attempts of each delivery, in order.
    pub attempts: HashMap<DeliveryKey<'a>, Vec<&'a AttemptRecord>>,
    /// The recorded deliveries.
    pub deliveries: HashMap<DeliveryKey<'a>, &'a DeliveryRecord>,
    /// The IDs of the deliveries that a discard command covered.
    pub discarded: HashSet<&'a str>,
    /// The start and end time of each fault, in order.
    faults: Vec<(Micros, Micros)>,
}

impl<'a> IndexedHistory<'a> {
    /// Indexes a history.
    pub fn new(history: &'a History) -> Self {
        let mut indexed = Self {
            history,
            accepted: BTreeMap::new(),
            bodies: HashMap::new(),
            arrivals: HashMap::new(),
            attempts: HashMap::new(),
            deliveries: HashMap::new(),
            discarded: HashSet::new(),
            faults: history
                .faults
                .iter()
                .map(|fault| (fault.began, fault.ended))
                .collect(),
        };
        indexed.faults.sort_unstable();
        for order in history
            .commands
            .iter()
            .filter(|order| order.what == CommandKind::Discard)
        {
            indexed
                .discarded
                .extend(order.deliveries.iter().map(String::as_str));
        }
        for publish in &history.publishes {
            indexed.bodies.entry(&publish.body).or_default().push(publish);
            if let PublishOutcome::Accepted { event, .. } = &publish.answer {
                indexed.accepted.entry(event).or_insert(publish);
            }
        }
        for arrival in &history.arrivals {
            let delivery_key = (
                arrival.tenant.as_str(),
                arrival.destination.as_str(),
                arrival.event.as_str(),
            );
            indexed.arrivals.entry(delivery_key).or_default().push(arrival);
        }
        for arrivals in indexed.arrivals.values_mut() {
            arrivals.sort_by_key(|arrival| arrival.at);
        }
        for attempt in &history.attempts {
            let delivery_key = (
                attempt.tenant.as_str(),
                attempt.destination.as_str(),
                attempt.event.as_str(),
            );
            indexed.attempts.entry(delivery_key).or_default().push(attempt);
        }
        for attempts in indexed.attempts.values_mut() {
            attempts.sort_by_key(|attempt| (attempt.run, attempt.number, attempt.started));
        }
        for delivery in &history.deliveries {
            let delivery_key = (
                delivery.tenant.as_str(),
                delivery.destination.as_str(),
                delivery.event.as_str(),
            );
            indexed.deliveries.insert(delivery_key, delivery);
        }
        indexed
    }

    /// Returns the arrivals of a delivery at its receiver, earliest first.
    pub fn delivery_arrivals<'s>(&'s self, delivery_key: DeliveryKey<'s>) -> &'s [&'a EventArrival] {
        self.arrivals.get(&delivery_key).map_or(&[], Vec::as_slice)
    }

    /// Returns the recorded attempts of a delivery.
    pub fn delivery_attempts<'s>(&'s self, delivery_key: DeliveryKey<'s>) -> &'s [&'a AttemptRecord] {
        self.attempts.get(&delivery_key).map_or(&[], Vec::as_slice)
    }

    /// Returns whether it is acceptable that the cluster recorded no attempt for this request. There are two such
    /// cases. The sending node may have exited before it could record the attempt. Or the connection may have broken,
    /// which can make a single attempt arrive twice.
    pub fn may_lack_record(&self, arrival: &EventArrival) -> bool {
        let (Some(sender), Some(_)) = (arrival.sender, arrival.status) else {
            return true;
        };
        let mut lifetimes = self.history.lifetimes.iter();
        let lifetime = lifetimes.find(|lifetime| {
            lifetime.node == sender
                && lifetime.began <= arrival.at
                && arrival.at <= lifetime.ended + READ_WITHIN
        });
        lifetime.is_some_and(|lifetime| !self.has_fault_free_period(arrival.at, lifetime.ended))
    }

    /// Whether the sending node was suspended just before this request arrived. If so, the attempt may have begun much
    /// earlier than its arrival.
    pub fn was_sender_suspended(&self, arrival: &EventArrival) -> bool {
        self.history.faults.iter().any(|fault| {
            let sender = arrival
                .sender
                .is_none_or(|sender| fault.stopped.contains(&sender));
            sender && fault.began <= arrival.at && arrival.at <= fault.ended + RESUME_GRACE
        })
    }

    /// Whether the interval contains a fault-free period that is long enough for a node to record an attempt
    /// (`RECORDED_WITHIN`).
    fn has_fault_free_period(&self, from: Micros, to: Micros) -> bool {
        let mut fault_free_since = from;
        for &(started_at, ended) in &self.faults {
            if started_at >= to {
                break;
            }
            if started_at >= fault_free_since + RECORDED_WITHIN {
                return true;
            }
            fault_free_since = fault_free_since.max(ended);
        }
        to >= fault_free_since + RECORDED_WITHIN
    }
}

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// A one-sentence description.
    pub text: String,
    /// The affected event, if any.
    pub event: Option<String>,
    /// When the violation was observed.
    pub at: Option<Micros>,
}

impl Violation {
    /// Creates a violation that concerns an event.
    pub fn for_event(event: &str, at: Option<Micros>, text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            event: Some(event.to_owned()),
            at,
        }
    }

    /// Creates a violation that concerns no particular event.
    pub fn without_event(at: Option<Micros>, text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            event: None,
            at,
        }
    }
}

/// The result of checking one rule.
#[derive(Clone, Debug, Default)]
pub struct RuleResult {
    /// What the rule checked, such as `36,000 events`, or `None` if there was nothing to check.
    pub checked: Option<String>,
    /// The violations found.
    pub violations: Vec<Violation>,
    /// The reasons that the result is inconclusive.
    pub inconclusive: Vec<String>,
}

impl RuleResult {
    /// Creates a finding for a rule that checked `number` items of the kind `noun`.
    pub fn new(number: usize, noun: &str) -> Self {
        Self {
            checked: (number > 0).then(|| format_count(number, noun)),
            ..Self::default()
        }
    }

    /// Returns whether Pushrail kept the guarantee that the rule checks, or `None` if the history has too little
    /// evidence to decide.
    pub fn has_passed(&self) -> Option<bool> {
        if self.violations.is_empty() {
            (self.checked.is_some() && self.inconclusive.is_empty()).then_some(true)
        } else {
            Some(false)
        }
    }

    /// Returns a description of what the rule checked.
    pub fn description(&self) -> &str {
        self.checked.as_deref().unwrap_or("nothing to check")
    }
}

/// The overall result of checking a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All promises were kept.
    Valid,
    /// At least one promise was broken.
    Invalid,
    /// The result is inconclusive, because the history is too short or incomplete, or the machine was too slow.
    Unknown(String),
}

/// The findings and the verdict for a history.
pub struct CheckReport {
    /// The text of each guarantee, with the result of the rule that checks it.
    pub findings: Vec<(&'static str, RuleResult)>,
    /// The overall result.
    pub verdict: Verdict,
}

/// Checks a history against all rules.
pub fn check_history(history: &History) -> CheckReport {
    let rules = rules::all_rules();
    if let Some(reason) = history.incomplete_reason() {
        let findings = rules.iter().map(|rule| (rule.guarantee(), RuleResult::default()));
        return CheckReport {
            findings: findings.collect(),
            verdict: Verdict::Unknown(reason.to_owned()),
        };
    }
    let indexed = IndexedHistory::new(history);
    let findings: Vec<_> = rules
        .iter()
        .map(|rule| (rule.guarantee(), rule.check(&indexed)))
        .collect();
    let is_broken = findings
        .iter()
        .any(|(_, finding)| finding.has_passed() == Some(false));
    let verdict = if is_broken {
        Verdict::Invalid
    } else {
        inconclusive_reason(&indexed, &findings).map_or(Verdict::Valid, Verdict::Unknown)
    };
    CheckReport { findings, verdict }
}

/// Returns why a history that violates no rule is still inconclusive, or `None` if it is conclusive.
fn inconclusive_reason(indexed: &IndexedHistory<'_>, findings: &[(&str, RuleResult)]) -> Option<String> {
    let history = indexed.history;
    let mut inconclusive = findings.iter().flat_map(|(_, finding)| &finding.inconclusive);
    if let Some(reason) = inconclusive.next() {
        return Some(reason.clone());
    }
    if let Some(reason) = history.rest.as_ref().and_then(|rest| rest.broke_off.as_ref()) {
        return Some(format!("fault injection stopped early: {reason}"));
    }
    let reason = if !history.has_final_state() {
        "the final outcomes of the deliveries could not be read from the cluster"
    } else if indexed.accepted.len() < EVENTS_MIN {
        "too few events were acknowledged to prove anything"
    } else if history.faults.is_empty() && !history.run.faults.is_empty() {
        "the run was too short to inject any fault: increase --time"
    } else {
        return None;
    };
    Some(reason.to_owned())
}

/// Formats a count with its noun, such as `1,234 events`, `1 retry` or `2 retries`.
pub fn format_count(number: usize, noun: &str) -> String {
    let digits = number.to_string();
    let mut grouped = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    match noun.strip_suffix('y').filter(|stem| !stem.ends_with('e')) {
        _ if number == 1 => format!("{grouped} {noun}"),
        Some(stem) => format!("{grouped} {stem}ies"),
        None => format!("{grouped} {noun}s"),
    }
}
