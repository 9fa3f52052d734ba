//! Checks a history: indexes its records and runs every rule against them.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::history::{Answer, Arrival, Attempt, Delivery, History, Micros, Publish, What};
use crate::rules;

/// The time within which a node records an attempt's outcome, if no fault is active.
const RECORDED_WITHIN: Micros = 10_000_000;
/// The time allowed for a request to reach the receiver after its attempt has started.
pub const IN_FLIGHT: Micros = 500_000;
/// The time that a resumed process is allowed for finishing the requests that it began before it was suspended.
const WAKES: Micros = 1_000_000;
/// How long after a node's process ends a receiver may still read a request from that process. A restarted node needs
/// longer than this to send anything, so a request within this time cannot come from the new process.
const READ_WITHIN: Micros = 1_000_000;
/// The minimum number of events for a meaningful run.
const EVENTS_MIN: usize = 10;

/// Identifies a delivery by its tenant, destination and event.
pub type Way<'a> = (&'a str, &'a str, &'a str);

/// A history with indexes for the rules.
pub struct Evidence<'a> {
    /// The whole history.
    pub history: &'a History,
    /// The first acknowledged publish call for each event, keyed by the event's ID.
    pub accepted: BTreeMap<&'a str, &'a Publish>,
    /// The publish calls for each payload, keyed by the payload's hash.
    pub bodies: HashMap<&'a str, Vec<&'a Publish>>,
    /// The arrivals of each delivery at its receiver, earliest first.
    pub arrivals: HashMap<Way<'a>, Vec<&'a Arrival>>,
    /// The recorded attempts of each delivery, in order.
    pub attempts: HashMap<Way<'a>, Vec<&'a Attempt>>,
    /// The recorded deliveries.
    pub deliveries: HashMap<Way<'a>, &'a Delivery>,
    /// The IDs of the deliveries that a discard command covered.
    pub discarded: HashSet<&'a str>,
    /// The start and end time of each fault, in order.
    faults: Vec<(Micros, Micros)>,
}

impl<'a> Evidence<'a> {
    /// Indexes a history.
    pub fn new(history: &'a History) -> Self {
        let mut evidence = Self {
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
        evidence.faults.sort_unstable();
        for order in history.orders.iter().filter(|order| order.what == What::Discard) {
            evidence
                .discarded
                .extend(order.deliveries.iter().map(String::as_str));
        }
        for publish in &history.publishes {
            evidence.bodies.entry(&publish.body).or_default().push(publish);
            if let Answer::Accepted { event, .. } = &publish.answer {
                evidence.accepted.entry(event).or_insert(publish);
            }
        }
        for arrival in &history.arrivals {
            let way = (
                arrival.tenant.as_str(),
                arrival.destination.as_str(),
                arrival.event.as_str(),
            );
            evidence.arrivals.entry(way).or_default().push(arrival);
        }
        for arrivals in evidence.arrivals.values_mut() {
            arrivals.sort_by_key(|arrival| arrival.at);
        }
        for attempt in &history.attempts {
            let way = (
                attempt.tenant.as_str(),
                attempt.destination.as_str(),
                attempt.event.as_str(),
            );
            evidence.attempts.entry(way).or_default().push(attempt);
        }
        for attempts in evidence.attempts.values_mut() {
            attempts.sort_by_key(|attempt| (attempt.run, attempt.number, attempt.started));
        }
        for delivery in &history.deliveries {
            let way = (
                delivery.tenant.as_str(),
                delivery.destination.as_str(),
                delivery.event.as_str(),
            );
            evidence.deliveries.insert(way, delivery);
        }
        evidence
    }

    /// Returns the arrivals of a delivery at its receiver, earliest first.
    pub fn arrivals_of<'s>(&'s self, way: Way<'s>) -> &'s [&'a Arrival] {
        self.arrivals.get(&way).map_or(&[], Vec::as_slice)
    }

    /// Returns the recorded attempts of a delivery.
    pub fn attempts_of<'s>(&'s self, way: Way<'s>) -> &'s [&'a Attempt] {
        self.attempts.get(&way).map_or(&[], Vec::as_slice)
    }

    /// Returns whether it is acceptable that the cluster recorded no attempt for this request. There are two such
    /// cases. The sending node may have exited before it could record the attempt. Or the connection may have broken,
    /// which can make a single attempt arrive twice.
    pub fn may_lack_record(&self, arrival: &Arrival) -> bool {
        let (Some(sender), Some(_)) = (arrival.sender, arrival.status) else {
            return true;
        };
        let mut lives = self.history.lives.iter();
        let life = lives.find(|life| {
            life.node == sender && life.began <= arrival.at && arrival.at <= life.ended + READ_WITHIN
        });
        life.is_some_and(|life| !self.is_calm_between(arrival.at, life.ended))
    }

    /// Whether the sending node was suspended just before this request arrived. If so, the attempt may have begun much
    /// earlier than its arrival.
    pub fn had_stopped(&self, arrival: &Arrival) -> bool {
        self.history.faults.iter().any(|fault| {
            let sender = arrival
                .sender
                .is_none_or(|sender| fault.stopped.contains(&sender));
            sender && fault.began <= arrival.at && arrival.at <= fault.ended + WAKES
        })
    }

    /// Whether the interval contains a fault-free period that is long enough for a node to record an attempt
    /// (`RECORDED_WITHIN`).
    fn is_calm_between(&self, from: Micros, to: Micros) -> bool {
        let mut calm_since = from;
        for &(began, ended) in &self.faults {
            if began >= to {
                break;
            }
            if began >= calm_since + RECORDED_WITHIN {
                return true;
            }
            calm_since = calm_since.max(ended);
        }
        to >= calm_since + RECORDED_WITHIN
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
    pub fn of(event: &str, at: Option<Micros>, text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            event: Some(event.to_owned()),
            at,
        }
    }

    /// Creates a violation that concerns no particular event.
    pub fn general(at: Option<Micros>, text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            event: None,
            at,
        }
    }
}

/// The result of checking one rule.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    /// What the rule checked, such as `36,000 events`, or `None` if there was nothing to check.
    pub looked_at: Option<String>,
    /// The violations found.
    pub violations: Vec<Violation>,
    /// The reasons that the result is inconclusive.
    pub untold: Vec<String>,
}

impl Finding {
    /// Creates a finding for a rule that checked `number` items of the kind `what`.
    pub fn of(number: usize, what: &str) -> Self {
        Self {
            looked_at: (number > 0).then(|| count(number, what)),
            ..Self::default()
        }
    }

    /// Returns whether Pushrail kept the guarantee that the rule checks, or `None` if the history has too little
    /// evidence to decide.
    pub fn is_kept(&self) -> Option<bool> {
        if self.violations.is_empty() {
            (self.looked_at.is_some() && self.untold.is_empty()).then_some(true)
        } else {
            Some(false)
        }
    }

    /// Returns a description of what the rule checked.
    pub fn words(&self) -> &str {
        self.looked_at.as_deref().unwrap_or("nothing to check")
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
pub struct Judgement {
    /// The text of each guarantee, with the result of the rule that checks it.
    pub findings: Vec<(&'static str, Finding)>,
    /// The overall result.
    pub verdict: Verdict,
}

/// Checks a history against all rules.
pub fn judge(history: &History) -> Judgement {
    let rules = rules::all();
    if let Some(why) = history.broke_off() {
        let findings = rules.iter().map(|rule| (rule.promise(), Finding::default()));
        return Judgement {
            findings: findings.collect(),
            verdict: Verdict::Unknown(why.to_owned()),
        };
    }
    let evidence = Evidence::new(history);
    let findings: Vec<_> = rules
        .iter()
        .map(|rule| (rule.promise(), rule.check(&evidence)))
        .collect();
    let is_broken = findings
        .iter()
        .any(|(_, finding)| finding.is_kept() == Some(false));
    let verdict = if is_broken {
        Verdict::Invalid
    } else {
        unknown(&evidence, &findings).map_or(Verdict::Valid, Verdict::Unknown)
    };
    Judgement { findings, verdict }
}

/// Returns why a history that violates no rule is still inconclusive, or `None` if it is conclusive.
fn unknown(evidence: &Evidence<'_>, findings: &[(&str, Finding)]) -> Option<String> {
    let history = evidence.history;
    let mut untold = findings.iter().flat_map(|(_, finding)| &finding.untold);
    if let Some(why) = untold.next() {
        return Some(why.clone());
    }
    if let Some(why) = history.rest.as_ref().and_then(|rest| rest.broke_off.as_ref()) {
        return Some(format!("fault injection stopped early: {why}"));
    }
    let why = if !history.is_told() {
        "the final outcomes of the deliveries could not be read from the cluster"
    } else if evidence.accepted.len() < EVENTS_MIN {
        "too few events were acknowledged to prove anything"
    } else if history.faults.is_empty() && !history.run.faults.is_empty() {
        "the run was too short to inject any fault: increase --time"
    } else {
        return None;
    };
    Some(why.to_owned())
}

/// Formats a count with its noun, such as `1,234 events`, `1 retry` or `2 retries`.
pub fn count(number: usize, what: &str) -> String {
    let digits = number.to_string();
    let mut grouped = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    match what.strip_suffix('y').filter(|stem| !stem.ends_with('e')) {
        _ if number == 1 => format!("{grouped} {what}"),
        Some(stem) => format!("{grouped} {stem}ies"),
        None => format!("{grouped} {what}s"),
    }
}
