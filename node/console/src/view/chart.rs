//! Draws bar charts over time as SVG from the API's counters.

use askama::Template;
use askama::filters::HtmlSafe;
use pushrail_api::v1::{GetStatsRequest, StatsRow};

use crate::params::Params;
use crate::view::display;
use crate::view::table::FilterForm;
use crate::view::widgets::TimeElement;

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
        let top = axis_top(peak);
        // Round up, so that a single failure is visible.
        let height = |value: u64| (value * 100).div_ceil(top);
        let bars = rows.iter().map(|row| {
            let (good, bad) = values(row);
            Bar {
                x: self.step_of(row) * 5,
                good: height(good + bad) - height(bad),
                bad: height(bad),
            }
        });
        BarChart {
            label,
            top,
            width: self.steps * 5,
            bars: bars.collect(),
        }
    }

    /// Adds axes to a chart of these rows. `unit` follows each number on the vertical axis, and `describe` returns the
    /// text that appears while the pointer is over a row's bar.
    pub(crate) fn add_axes(
        self,
        bars: BarChart,
        unit: &str,
        rows: &[StatsRow],
        describe: fn(&StatsRow) -> String,
    ) -> ChartWithAxes {
        let start_of = |step: i64| {
            TimeElement::new(Some(prost_types::Timestamp {
                seconds: self.since_seconds + step * self.step_seconds,
                nanos: 0,
            }))
        };
        let steps = (0..self.steps).map(|step| {
            let row = rows.iter().find(|row| self.step_of(row) == step)?;
            Some((start_of(step), describe(row)))
        });
        ChartWithAxes {
            scale: [bars.top, bars.top / 2, 0]
                .map(|value| format!("{}{unit}", display::format_number(value))),
            times: [0, self.steps / 2].map(start_of),
            steps: steps.collect(),
            bars,
        }
    }

    fn step_of(self, row: &StatsRow) -> i64 {
        let step = (row.begins.unwrap_or_default().seconds - self.since_seconds) / self.step_seconds;
        step.clamp(0, self.steps - 1)
    }
}

/// Rounds the highest value up to 2, 4, 6, 8 or 10 times a power of ten, so that half of it is a round number too.
fn axis_top(peak: u64) -> u64 {
    let peak = peak.max(2);
    peak.next_multiple_of(2 * 10_u64.pow((peak - 1).ilog10()))
}

/// A bar chart with axes, which shows a bar's values while the pointer is over it.
#[derive(Template)]
#[template(path = "console/parts/chart.html")]
pub(crate) struct ChartWithAxes {
    bars: BarChart,
    /// The labels of the vertical axis, from the top.
    scale: [String; 3],
    /// The start and the middle of the horizontal axis.
    times: [TimeElement; 2],
    /// The start and the values of each step that has a bar.
    steps: Vec<Option<(TimeElement, String)>>,
}

impl HtmlSafe for ChartWithAxes {}

/// A bar chart without axes, which fits in a table row.
#[derive(Template)]
#[template(path = "console/parts/bars.html")]
pub(crate) struct BarChart {
    label: String,
    /// The value at the top edge.
    top: u64,
    width: i64,
    bars: Vec<Bar>,
}

impl HtmlSafe for BarChart {}

struct Bar {
    x: i64,
    good: u64,
    bad: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_ends_at_round_even_number() {
        assert_eq!(
            [0, 1, 3, 10, 11, 100, 4001].map(axis_top),
            [2, 2, 4, 10, 20, 100, 6000]
        );
    }
}
