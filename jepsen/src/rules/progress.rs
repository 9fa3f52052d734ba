//! Checks that acknowledgements and due deliveries resume in time while a majority is healthy. The run is split into
//! periods at every change of faults, and times count from the start of a period.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::{DeliveryKey, IndexedHistory, RuleResult, Violation, format_count};
use crate::history::{CommandKind, FaultRecord, History, Micros, PublishCall, PublishOutcome};
use crate::plan::is_routed;
use crate::rules::Rule;

const SECOND: Micros = 1_000_000;
/// The promised times.
const ACKNOWLEDGED_WITHIN: Micros = 15 * SECOND;
const DELIVERED_WITHIN: Micros = 30 * SECOND;
const SHARDS_MOVED_WITHIN: Micros = 60 * SECOND;
/// The longest retry delay in `plan.rs`, with its jitter.
const RETRY_DELAY_MAX: Micros = 10 * SECOND;
/// How long a node may take to notice that a destination is reachable again. It pauses up to 30 s between probes.
const PROBED_WITHIN: Micros = 35 * SECOND;
/// A missed limit is inconclusive if the machine was starved for this percentage of the time that was allowed.
const STARVED_PERCENT: Micros = 25;

/// Returns how long a due delivery may wait during this fault.
pub(crate) fn delivery_limit(fault: &FaultRecord) -> Micros {
    fault
        .no_outbound
        .map_or(DELIVERED_WITHIN, |_| SHARDS_MOVED_WITHIN)
}

/// The rule that a healthy majority keeps working.
pub(super) struct ProgressRule;

impl Rule for ProgressRule {
    fn guarantee(&self) -> &'static str {
        "While a majority is healthy, acknowledgements resume within 15 s and due deliveries within 30 s, or 60 s \
         after an outbound fault"
    }

    fn check(&self, indexed: &IndexedHistory<'_>) -> RuleResult {
        let history = indexed.history;
        let periods = healthy_periods(history);
        let waits = delivery_waits(indexed);
        let mut finding = RuleResult::default();
        for period in &periods {
            for misses in [
                late_acknowledgements(history, period),
                late_deliveries(history, period, &waits),
            ] {
                let (excused, certain): (Vec<_>, Vec<_>) =
                    misses.into_iter().partition(|miss| was_starved(history, miss));
                if let Some(violation) = summarize(period, &certain) {
                    finding.violations.push(violation);
                } else if let Some(violation) = summarize(period, &excused) {
                    finding
                        .inconclusive
                        .push(format!("the machine was overloaded when {}", violation.text));
                }
            }
        }
        let long = periods
            .iter()
            .filter(|period| period.ended - period.began > period.delivery_limit());
        finding.checked = (!periods.is_empty()).then(|| {
            format!(
                "{} for acknowledgements, {} for deliveries",
                format_count(periods.len(), "period"),
                long.count()
            )
        });
        finding
    }
}

/// A time in which a majority was healthy, and no fault began or ended.
struct Period<'a> {
    began: Micros,
    ended: Micros,
    fault: Option<&'a FaultRecord>,
}

impl Period<'_> {
    fn delivery_limit(&self) -> Micros {
        self.fault.map_or(DELIVERED_WITHIN, delivery_limit)
    }
}

/// The time from when a delivery was due until its next request arrived, if one did.
struct DeliveryWait<'a> {
    key: DeliveryKey<'a>,
    due: Micros,
    arrived: Option<Micros>,
}

/// A missed time limit.
struct Miss<'a> {
    since: Micros,
    deadline: Micros,
    event: Option<&'a str>,
    text: String,
}

/// Returns the periods that are long enough to miss a limit.
fn healthy_periods(history: &History) -> Vec<Period<'_>> {
    let first = history.publishes.iter().map(|call| call.began).min();
    let Some((first, last)) = first.zip(history.rest.as_ref().and_then(|rest| rest.ended)) else {
        return Vec::new();
    };
    let changes = history.faults.iter().flat_map(|fault| [fault.began, fault.ended]);
    let changes: BTreeSet<Micros> = changes
        .filter(|at| (first..last).contains(at))
        .chain([first, last])
        .collect();
    let periods = changes
        .iter()
        .zip(changes.iter().skip(1))
        .filter_map(|(&began, &ended)| {
            let mut active = history
                .faults
                .iter()
                .filter(|fault| fault.began < ended && began < fault.ended);
            let fault = active.next();
            // Two faults that each leave a majority may leave none together.
            let is_healthy = fault.is_none_or(|fault| fault.impaired.is_some()) && active.next().is_none();
            (is_healthy && ended - began > ACKNOWLEDGED_WITHIN).then_some(Period { began, ended, fault })
        });
    periods.collect()
}

/// Finds long gaps between acknowledgements. During a fault, each healthy node must acknowledge events. Between faults
/// any node will do, because some may still be catching up.
fn late_acknowledgements(history: &History, period: &Period<'_>) -> Vec<Miss<'static>> {
    let impaired = period.fault.and_then(|fault| fault.impaired.as_ref());
    let mut by_node: BTreeMap<Option<u64>, Vec<&PublishCall>> = BTreeMap::new();
    for call in &history.publishes {
        if (period.began..period.ended).contains(&call.ended)
            && impaired.is_none_or(|nodes| !nodes.contains(&call.node))
        {
            by_node.entry(impaired.map(|_| call.node)).or_default().push(call);
        }
    }
    let mut misses = Vec::new();
    for (node, mut calls) in by_node {
        calls.sort_by_key(|call| call.ended);
        // The start of each gap, and its last failed call. A gap in which no call fails shows only a low rate.
        let mut gaps = BTreeMap::new();
        let mut since = period.began;
        for call in calls {
            match call.answer {
                PublishOutcome::Accepted { duplicate: false, .. } => since = call.ended,
                // Recognizing a duplicate does not show that the cluster can write.
                PublishOutcome::Accepted { .. } => {}
                PublishOutcome::Refused(_) | PublishOutcome::Unknown(_) => {
                    gaps.insert(since, call.ended);
                }
            }
        }
        gaps.retain(|since, failed| *failed > since + ACKNOWLEDGED_WITHIN);
        let subject = node.map_or_else(|| "the cluster".to_owned(), |node| format!("node {node}"));
        misses.extend(gaps.into_iter().map(|(since, failed)| Miss {
            since,
            deadline: since + ACKNOWLEDGED_WITHIN,
            event: None,
            text: format!(
                "{subject} acknowledged no event for {} s",
                (failed - since) / SECOND
            ),
        }));
    }
    misses
}

/// Returns the long waits for first attempts and retries, except at the destinations that the run pauses.
fn delivery_waits<'a>(indexed: &IndexedHistory<'a>) -> Vec<DeliveryWait<'a>> {
    let history = indexed.history;
    let mut waits = Vec::new();
    for record in &history.destinations {
        let is_paused = history.commands.iter().any(|command| {
            command.what == CommandKind::Pause
                && command.tenant == record.tenant
                && command.destination == record.destination
        });
        if is_paused {
            continue;
        }
        for (event, call) in &indexed.accepted {
            if call.tenant != record.tenant || !is_routed(&call.event_type, &record.families) {
                continue;
            }
            let key = (record.tenant.as_str(), record.destination.as_str(), *event);
            let arrivals = indexed.delivery_arrivals(key);
            waits.push(DeliveryWait {
                key,
                due: call.ended,
                arrived: arrivals.first().map(|arrival| arrival.at),
            });
            let failed = arrivals
                .iter()
                .take_while(|arrival| !arrival.is_accepted() && !arrival.is_rejected_alone());
            waits.extend(
                failed
                    .zip(arrivals.iter().skip(1))
                    .map(|(failed, next)| DeliveryWait {
                        key,
                        due: failed.ended + RETRY_DELAY_MAX,
                        arrived: Some(next.at),
                    }),
            );
        }
    }
    waits.retain(|wait| wait.arrived.is_none_or(|at| at > wait.due + DELIVERED_WITHIN));
    waits
}

fn late_deliveries<'a>(history: &History, period: &Period<'_>, waits: &[DeliveryWait<'a>]) -> Vec<Miss<'a>> {
    let repaired = history
        .faults
        .iter()
        .filter(|fault| fault.no_outbound.is_some() && fault.ended <= period.began);
    let probed = repaired
        .map(|fault| fault.ended + PROBED_WITHIN)
        .max()
        .unwrap_or_default();
    let misses = waits.iter().filter_map(|wait| {
        let since = wait.due.max(period.began);
        let deadline = probed.max(since + period.delivery_limit());
        let until = wait.arrived.map_or(period.ended, |at| at.min(period.ended));
        let (tenant, destination, event) = wait.key;
        (until > deadline).then(|| Miss {
            since,
            deadline,
            event: Some(event),
            text: format!(
                "{event} was due at {tenant}/{destination} for {} s",
                (until - since) / SECOND
            ),
        })
    });
    misses.collect()
}

fn was_starved(history: &History, miss: &Miss<'_>) -> bool {
    let overlaps = history.starved.iter().map(|starved| {
        starved
            .ended
            .min(miss.deadline)
            .saturating_sub(starved.began.max(miss.since))
    });
    overlaps.sum::<Micros>() * 100 >= (miss.deadline - miss.since) * STARVED_PERCENT
}

/// Describes the earliest miss, because one stall makes thousands of deliveries late.
fn summarize(period: &Period<'_>, misses: &[Miss<'_>]) -> Option<Violation> {
    let first = misses.iter().min_by_key(|miss| miss.deadline)?;
    let fault = period.fault.map_or("no fault was active", |fault| &fault.text);
    Some(Violation {
        text: format!(
            "{} ({}): {fault}",
            first.text,
            format_count(misses.len(), "such case")
        ),
        event: first.event.map(str::to_owned),
        at: Some(first.deadline),
    })
}

#[cfg(test)]
mod tests;
