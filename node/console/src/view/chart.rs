//! Draws bar charts over time as SVG from the API's counters.

use askama::Template;
use askama::filters::HtmlSafe;
use pushrail_api::v1::{GetStatsRequest, StatsRow};

use crate::params::Params;
use crate::view::table::FilterForm;

/// The time ranges that a user can select: the value in the URL, the label, and the length in minutes.
const RANGES: [(&str, &str, i64); 5] = [
    ("", "1 hour", 60),
    ("6h", "6 hours", 6 * 60),
    ("24h", "24 hours", 24 * 60),
    ("7d", "7 days", 7 * 24 * 60),
    ("30d", "30 days", 30 * 24 * 60),
];

/// Returns the length in minutes of the time range that the URL selects.
pub(crate) fn selected_range_minutes(params: &Params) -> i64 {
    let chosen = RANGES.iter().find(|(value, ..)| *value == params.get("range"));
    chosen.map_or(60, |(.., minutes)| *minutes)
}

/// Returns the drop-down menu with which a user selects a time range.
pub(crate) fn time_range_dropdown(params: &Params) -> FilterForm {
    FilterForm::new(params, "").with_select(
        "range",
        "Time range",
        RANGES.map(|(value, text, _)| (value, text)),
    )
}

/// A time range that ends now, divided into steps of whole minutes.
#[derive(Clone, Copy)]
pub(crate) struct TimeWindow {
    since_seconds: i64,
    step_seconds: i64,
    steps: i64,
}

impl TimeWindow {
    /// Creates a window whose last step contains `now`.
    pub(crate) fn ending_at(now: jiff::Timestamp, minutes: i64, steps: i64) -> Self {
        Self {
            since_seconds: (now.as_second() / 60 + 1 - minutes) * 60,
            step_seconds: minutes / steps * 60,
            steps,
        }
    }

    pub(crate) fn stats_request(self) -> GetStatsRequest {
        GetStatsRequest {
            since: Some(prost_types::Timestamp {
                seconds: self.since_seconds,
                nanos: 0,
            }),
            every: Some(prost_types::Duration {
                seconds: self.step_seconds,
                nanos: 0,
            }),
            ..GetStatsRequest::default()
        }
    }

    /// Draws a bar for each row of statistics. Each bar has two stacked parts, whose sizes `values` returns. The first
    /// part is drawn normally, and the second is marked as failed.
    pub(crate) fn bar_chart(
        self,
        label: String,
        rows: &[StatsRow],
        values: fn(&StatsRow) -> (u64, u64),
    ) -> BarChart {
        let peak = rows
            .iter()
            .map(values)
            .map(|(good, bad)| good + bad)
            .max()
            .unwrap_or_default();
        // Round up, so that a single failure is visible.
        let height = |value: u64| (value * 99).div_ceil(peak.max(1));
        let bars = rows.iter().map(|row| {
            let step = (row.begins.unwrap_or_default().seconds - self.since_seconds) / self.step_seconds;
            let (good, bad) = values(row);
            Bar {
                x: step.clamp(0, self.steps - 1) * 5,
                good: height(good),
                bad: height(bad),
            }
        });
        BarChart {
            label,
            peak,
            width: self.steps * 5,
            bars: bars.collect(),
        }
    }
}

/// A bar chart.
#[derive(Template)]
#[template(path = "console/parts/bars.html")]
pub(crate) struct BarChart {
    label: String,
    /// The value of the highest bar.
    pub(crate) peak: u64,
    width: i64,
    bars: Vec<Bar>,
}

impl HtmlSafe for BarChart {}

struct Bar {
    x: i64,
    good: u64,
    bad: u64,
}
