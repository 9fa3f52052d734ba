//! Computes the demo's final statistics, and formats them as a table.

use std::time::{Duration, Instant};

use harness::audit::AuditReport;
use harness::load::longest_pause;

use crate::run::PublishSummary;
use crate::scenario::{DemoScenario, EVENTS};

/// The statistics of a run.
pub(crate) struct RunStats {
    acknowledged: usize,
    repeats: usize,
    duplicates_acknowledged: usize,
    expected_deliveries: usize,
    longest_pause: Duration,
    acknowledged_per_second: f64,
    delivered_per_second: f64,
}

impl RunStats {
    pub(crate) fn compute(published: &PublishSummary, scene: &DemoScenario, audit: &AuditReport) -> Self {
        let acknowledged = &published.acknowledged;
        // The publish rate covers only the time before the leader was killed. The pause in acknowledgements that
        // follows the kill is reported separately.
        let before: Vec<Instant> = acknowledged
            .iter()
            .map(|item| item.at)
            .filter(|at| *at < published.killed_at)
            .collect();
        let elapsed = published.killed_at - published.started_at;
        let mut arrived: Vec<Instant> = Vec::new();
        for receiver in [&scene.healthy, &scene.offline] {
            arrived.extend(
                receiver
                    .requests()
                    .iter()
                    .filter(|item| item.response_status == Some(200))
                    .map(|item| item.at),
            );
        }
        debug_assert!(arrived.len() >= audit.delivered);
        Self {
            acknowledged: acknowledged.len(),
            repeats: published.repeats,
            duplicates_acknowledged: acknowledged.iter().filter(|item| item.duplicate).count(),
            expected_deliveries: acknowledged
                .iter()
                .map(|item| usize::try_from(item.deliveries).unwrap_or(0))
                .sum(),
            longest_pause: longest_pause(published.started_at, acknowledged),
            acknowledged_per_second: rate_per_second(before.len(), elapsed),
            delivered_per_second: peak_per_second(arrived),
        }
    }
}

#[allow(
    clippy::cast_precision_loss,
    reason = "the counts are small and only displayed"
)]
fn rate_per_second(count: usize, elapsed: Duration) -> f64 {
    count as f64 / elapsed.as_secs_f64().max(0.001)
}

/// Returns the largest number of `times` that fall within any period of one second.
fn peak_per_second(mut times: Vec<Instant>) -> f64 {
    times.sort_unstable();
    let within = |first: &Instant| times.partition_point(|at| *at < *first + Duration::from_secs(1));
    let peak = times
        .iter()
        .enumerate()
        .map(|(index, first)| within(first) - index)
        .max()
        .unwrap_or(0);
    rate_per_second(peak, Duration::from_secs(1))
}

pub(crate) fn format_report(stats: &RunStats, audit: &AuditReport) -> String {
    let mut rows = vec![
        ("events published", EVENTS.to_string()),
        ("acknowledged", stats.acknowledged.to_string()),
        (
            "calls retried",
            format!(
                "{} ({} events were already stored by an earlier call)",
                stats.repeats, stats.duplicates_acknowledged
            ),
        ),
        (
            "longest pause",
            format!(
                "{:.2} s between two acknowledgements",
                stats.longest_pause.as_secs_f64()
            ),
        ),
        ("deliveries", stats.expected_deliveries.to_string()),
        ("delivered", audit.delivered.to_string()),
        (
            "retried",
            format!("{} deliveries needed more than one attempt", audit.retried),
        ),
        ("dead letters", audit.dead_letter_count().to_string()),
    ];
    for (reason, count) in &audit.dead {
        rows.push(("", format!("{count} {reason}")));
    }
    rows.extend([
        (
            "duplicates",
            format!(
                "{} requests repeated an event that the endpoint already had",
                audit.duplicates
            ),
        ),
        (
            "acknowledged/s",
            format!(
                "{:.0} events/s until the leader was killed",
                stats.acknowledged_per_second
            ),
        ),
        (
            "delivered/s",
            format!(
                "{:.0} deliveries in the busiest second",
                stats.delivered_per_second
            ),
        ),
    ]);
    let lines: Vec<String> = rows
        .into_iter()
        .map(|(name, value)| format!("  {name:<17} {value}"))
        .collect();
    lines.join("\n")
}
