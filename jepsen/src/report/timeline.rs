//! Draws a run's timeline: rates and latencies over time, faults as bands, and leader changes.

use std::fmt::Write as _;

use crate::history::{FaultRecord, History, Micros, PublishOutcome};
use crate::report::{escape_html, format_duration};

const LEFT: f64 = 56.0;
const RIGHT: f64 = 990.0;
const RATES: ChartPanel = ChartPanel {
    top: 34.0,
    bottom: 144.0,
};
const LATENCIES: ChartPanel = ChartPanel {
    top: 184.0,
    bottom: 274.0,
};
const LANES_TOP: f64 = 306.0;
const LANE_HEIGHT: f64 = 20.0;
/// The minimum distance between the labels of two leader changes.
const LABEL_GAP_MIN: f64 = 14.0;
/// The approximate width of a character.
const CHAR_WIDTH: f64 = 5.6;
const SECOND: Micros = 1_000_000;

/// A part of the chart with its own vertical axis.
#[derive(Clone, Copy)]
struct ChartPanel {
    top: f64,
    bottom: f64,
}

/// Renders the timeline as SVG.
pub(super) fn render_svg(history: &History) -> String {
    let seconds = PerSecondStats::from_history(history);
    let to_x = |at: Micros| LEFT + (RIGHT - LEFT) * to_f64(at) / to_f64(seconds.end.max(SECOND));
    let lanes = assign_lanes(&history.faults);
    let height = LANES_TOP + LANE_HEIGHT * to_f64(lanes.len().max(1)) + 24.0;
    let mut svg = format!(
        "<h2>What happened</h2><div class=\"scrolls\"><svg viewBox=\"0 0 1000 {height:.0}\" role=\"img\" aria-label=\"Events \
         and latencies over time, with faults\">"
    );
    for fault in &history.faults {
        let from = to_x(fault.began);
        let to = to_x(fault.ended);
        for panel in [RATES, LATENCIES] {
            let width = to - from;
            let panel_height = panel.bottom - panel.top;
            append(
                &mut svg,
                &format!(
                    "<rect class=\"band\" x=\"{from:.1}\" y=\"{}\" width=\"{width:.1}\" height=\"{panel_height}\"/>",
                    panel.top
                ),
            );
        }
    }
    let step = tick_interval(seconds.end / SECOND);
    for tick in (0..=seconds.end / SECOND).step_by(usize::try_from(step).unwrap_or(1)) {
        let x = to_x(tick * SECOND);
        let y = height - 6.0;
        append(
            &mut svg,
            &format!(
                "<text x=\"{x:.1}\" y=\"{y:.0}\" text-anchor=\"middle\">{}:{:02}</text>",
                tick / 60,
                tick % 60
            ),
        );
    }
    let mut last_label_x = f64::NEG_INFINITY;
    for pair in history.leaders.windows(2) {
        let [before, now] = pair else { continue };
        if before.node != now.node {
            let x = to_x(now.at);
            // If two leader changes are too close together for both labels, the second change gets only a tooltip.
            let name = if x - last_label_x > LABEL_GAP_MIN {
                now.node.to_string()
            } else {
                String::new()
            };
            if !name.is_empty() {
                last_label_x = x;
            }
            let title = format!("node {} becomes the leader in term {}", now.node, now.term);
            append(
                &mut svg,
                &format!(
                    "<line class=\"leader\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{}\" y2=\"{}\"><title>{title}</title></line>\
                     <text x=\"{x:.1}\" y=\"{}\" text-anchor=\"middle\">{}</text>",
                    RATES.top,
                    LATENCIES.bottom,
                    RATES.top - 4.0,
                    name
                ),
            );
        }
    }
    let rates = [
        ("published", "acknowledged", &seconds.published),
        ("taken", "accepted by receivers", &seconds.accepted),
    ];
    draw_panel(&mut svg, RATES, "Events per second", &rates, &to_x);
    let latencies = [
        ("typical", "median", &seconds.median),
        ("slowest", "99th percentile", &seconds.slowest),
    ];
    draw_panel(
        &mut svg,
        LATENCIES,
        "Time to acknowledge, in milliseconds",
        &latencies,
        &to_x,
    );
    for (lane, faults) in (0_u32..).zip(&lanes) {
        let y = LANES_TOP + LANE_HEIGHT * f64::from(lane);
        for fault in faults {
            let x = to_x(fault.began);
            let to = to_x(fault.ended);
            let width = (to - x).max(2.0);
            let name = if to_f64(fault.fault.len()) * CHAR_WIDTH < width {
                fault.fault.as_str()
            } else {
                ""
            };
            let title = format!(
                "{}, for {}: {}",
                fault.fault,
                format_duration(fault.ended - fault.began),
                escape_html(&fault.text)
            );
            append(
                &mut svg,
                &format!(
                    "<g><title>{title}</title><rect class=\"fault\" x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"16\" \
                     rx=\"2\"/><text class=\"fault-name\" x=\"{:.1}\" y=\"{}\">{name}</text></g>",
                    x + 4.0,
                    y + 12.0
                ),
            );
        }
    }
    svg.push_str("</svg></div><p class=\"soft\">Shaded bands are faults. Hover over a fault's bar for details. Dashed lines mark leader changes, with the new leader's node ID.</p>");
    svg
}

/// A series with one value for each second. A value is `None` if there was nothing to measure in that second.
type TimeSeries = Vec<Option<f64>>;

/// The metrics for each second.
struct PerSecondStats {
    end: Micros,
    published: TimeSeries,
    accepted: TimeSeries,
    median: TimeSeries,
    slowest: TimeSeries,
}

impl PerSecondStats {
    fn from_history(history: &History) -> Self {
        let publishes = history
            .publishes
            .iter()
            .filter(|publish| matches!(publish.answer, PublishOutcome::Accepted { .. }));
        let published: Vec<(Micros, Micros)> = publishes
            .map(|publish| (publish.ended, publish.ended - publish.began))
            .collect();
        let accepted = history.arrivals.iter().filter(|arrival| arrival.is_accepted());
        let accepted: Vec<Micros> = accepted.map(|arrival| arrival.at).collect();
        let ends = published
            .iter()
            .map(|(at, _)| *at)
            .chain(accepted.iter().copied());
        let end = ends
            .chain(history.faults.iter().map(|fault| fault.ended))
            .max()
            .unwrap_or_default();
        let count = usize::try_from(end / SECOND).unwrap_or_default() + 1;
        let mut latencies: Vec<Vec<Micros>> = vec![Vec::new(); count];
        for (at, latency) in &published {
            if let Some(second) = latencies.get_mut(second_index(*at)) {
                second.push(*latency);
            }
        }
        let mut arrived = vec![0.0; count];
        for at in accepted {
            if let Some(second) = arrived.get_mut(second_index(at)) {
                *second += 1.0;
            }
        }
        let percentile = |percent: usize| {
            let for_second = |second: &Vec<Micros>| {
                let mut sorted = second.clone();
                sorted.sort_unstable();
                let latency = sorted.get(sorted.len() * percent / 100);
                latency.map(|latency| to_f64(*latency) / 1000.0)
            };
            latencies.iter().map(for_second).collect()
        };
        Self {
            end,
            published: latencies
                .iter()
                .map(|second| Some(to_f64(second.len())))
                .collect(),
            accepted: arrived.into_iter().map(Some).collect(),
            median: percentile(50),
            slowest: percentile(99),
        }
    }
}

fn second_index(at: Micros) -> usize {
    usize::try_from(at / SECOND).unwrap_or(usize::MAX)
}

type ChartLine<'a> = (&'static str, &'static str, &'a TimeSeries);

/// Draws a panel's lines, with a legend above and axis labels at the side.
fn draw_panel(
    svg: &mut String,
    panel: ChartPanel,
    name: &str,
    lines: &[ChartLine<'_>],
    to_x: &impl Fn(Micros) -> f64,
) {
    let max = lines
        .iter()
        .flat_map(|(.., values)| values.iter().flatten())
        .copied()
        .fold(1.0, f64::max);
    let max = round_up(max);
    let to_y = |value: f64| panel.bottom - (panel.bottom - panel.top) * value / max;
    for mark in [0.0, max / 2.0, max] {
        let y = to_y(mark);
        append(
            svg,
            &format!(
                "<line class=\"grid\" x1=\"{LEFT}\" x2=\"{RIGHT}\" y1=\"{y:.1}\" y2=\"{y:.1}\"/><text x=\"{}\" y=\"{:.1}\" \
                 text-anchor=\"end\">{mark:.0}</text>",
                LEFT - 6.0,
                y + 4.0
            ),
        );
    }
    append(
        svg,
        &format!(
            "<text class=\"name\" x=\"{LEFT}\" y=\"{}\">{name}</text>",
            panel.top - 16.0
        ),
    );
    let mut x = LEFT + to_f64(name.len()) * CHAR_WIDTH + 24.0;
    for (class, label, values) in lines {
        append(
            svg,
            &format!(
                "<text class=\"{class}\" x=\"{x:.0}\" y=\"{}\">{label}</text>",
                panel.top - 16.0
            ),
        );
        x += to_f64(label.len()) * CHAR_WIDTH + 16.0;
        let path = svg_path(values, |second| to_x(second * SECOND + SECOND / 2), to_y);
        append(svg, &format!("<path class=\"{class}\" d=\"{path}\"/>"));
    }
}

/// Returns an SVG path through all values, with a gap wherever a value is missing.
fn svg_path(values: &TimeSeries, to_x: impl Fn(Micros) -> f64, to_y: impl Fn(f64) -> f64) -> String {
    let mut path = String::new();
    let mut is_drawing = false;
    for (second, value) in (0_u64..).zip(values) {
        if let Some(value) = value {
            let x = to_x(second);
            let y = to_y(*value);
            // An isolated point is drawn as a zero-length line with round caps.
            let step = if is_drawing {
                format!("L{x:.1} {y:.1}")
            } else {
                format!("M{x:.1} {y:.1}h0")
            };
            append(&mut path, &step);
        }
        is_drawing = value.is_some();
    }
    path
}

/// Rounds `number` up to a limit for the vertical axis. The limit and its half are both round numbers, because both are
/// shown as labels.
fn round_up(number: f64) -> f64 {
    let scale = 10_f64.powf(number.log10().floor());
    let steps = [1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0];
    let fitting = steps
        .into_iter()
        .map(|step| step * scale)
        .find(|step| *step >= number);
    fitting.unwrap_or(number)
}

/// Arranges the faults in as few rows as possible without overlaps.
fn assign_lanes(faults: &[FaultRecord]) -> Vec<Vec<&FaultRecord>> {
    let mut sorted: Vec<&FaultRecord> = faults.iter().collect();
    sorted.sort_by_key(|fault| fault.began);
    let mut lanes: Vec<Vec<&FaultRecord>> = Vec::new();
    for fault in sorted {
        let free = |lane: &&mut Vec<&FaultRecord>| lane.last().is_none_or(|last| last.ended <= fault.began);
        match lanes.iter_mut().find(free) {
            Some(lane) => lane.push(fault),
            None => lanes.push(vec![fault]),
        }
    }
    lanes
}

/// Returns the seconds between ticks on the time axis, chosen so that the axis has about ten ticks.
fn tick_interval(seconds: u64) -> u64 {
    let steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800];
    steps
        .into_iter()
        .find(|step| seconds / step <= 12)
        .unwrap_or(3600)
}

fn append(svg: &mut String, text: &str) {
    // Writing to a string cannot fail.
    svg.write_str(text).unwrap_or_default();
}

/// Converts a number to a float. The chart's numbers are small enough to be exact.
#[allow(
    clippy::cast_precision_loss,
    reason = "a picture has thousands of points at most"
)]
fn to_f64(number: impl TryInto<u64>) -> f64 {
    number.try_into().unwrap_or_default() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_gap_for_missing_values() {
        let line = svg_path(&vec![Some(1.0), Some(2.0), None, Some(3.0)], to_f64, |value| {
            value
        });

        assert_eq!(line, "M0.0 1.0h0L1.0 2.0M3.0 3.0h0");
    }

    #[test]
    fn overlapping_faults_get_separate_lanes() {
        let fault = |started_at, ended| FaultRecord {
            began: started_at,
            ended,
            ..FaultRecord::default()
        };
        let faults = [fault(0, 10), fault(5, 8), fault(10, 12)];

        let rows: Vec<usize> = assign_lanes(&faults).iter().map(Vec::len).collect();

        assert_eq!(rows, [2, 1]);
    }
}
