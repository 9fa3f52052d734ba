//! Draws a run's timeline: rates and latencies over time, faults as bands, and leader changes.

use std::fmt::Write as _;

use crate::history::{Answer, Fault, History, Micros};
use crate::report::{escape, length};

const LEFT: f64 = 56.0;
const RIGHT: f64 = 990.0;
const RATES: Panel = Panel {
    top: 34.0,
    bottom: 144.0,
};
const LATENCIES: Panel = Panel {
    top: 184.0,
    bottom: 274.0,
};
const LANES_TOP: f64 = 306.0;
const LANE: f64 = 20.0;
/// The minimum distance between the labels of two leader changes.
const NAMES_APART: f64 = 14.0;
/// The approximate width of a character.
const LETTER: f64 = 5.6;
const SECOND: Micros = 1_000_000;

/// A part of the chart with its own vertical axis.
#[derive(Clone, Copy)]
struct Panel {
    top: f64,
    bottom: f64,
}

/// Renders the timeline as SVG.
pub(super) fn picture(history: &History) -> String {
    let seconds = Seconds::of(history);
    let across = |at: Micros| LEFT + (RIGHT - LEFT) * real(at) / real(seconds.end.max(SECOND));
    let lanes = lanes(&history.faults);
    let height = LANES_TOP + LANE * real(lanes.len().max(1)) + 24.0;
    let mut svg = format!(
        "<h2>What happened</h2><div class=\"scrolls\"><svg viewBox=\"0 0 1000 {height:.0}\" role=\"img\" aria-label=\"Events \
         and latencies over time, with faults\">"
    );
    for fault in &history.faults {
        let (from, to) = (across(fault.began), across(fault.ended));
        for panel in [RATES, LATENCIES] {
            let (width, tall) = (to - from, panel.bottom - panel.top);
            put(
                &mut svg,
                &format!(
                    "<rect class=\"band\" x=\"{from:.1}\" y=\"{}\" width=\"{width:.1}\" height=\"{tall}\"/>",
                    panel.top
                ),
            );
        }
    }
    let step = step(seconds.end / SECOND);
    for tick in (0..=seconds.end / SECOND).step_by(usize::try_from(step).unwrap_or(1)) {
        let (x, y) = (across(tick * SECOND), height - 6.0);
        put(
            &mut svg,
            &format!(
                "<text x=\"{x:.1}\" y=\"{y:.0}\" text-anchor=\"middle\">{}:{:02}</text>",
                tick / 60,
                tick % 60
            ),
        );
    }
    let mut named = f64::NEG_INFINITY;
    for pair in history.leaders.windows(2) {
        let [before, now] = pair else { continue };
        if before.node != now.node {
            let x = across(now.at);
            // If two leader changes are too close together for both labels, the second change gets only a tooltip.
            let name = if x - named > NAMES_APART {
                now.node.to_string()
            } else {
                String::new()
            };
            if !name.is_empty() {
                named = x;
            }
            let title = format!("node {} becomes the leader in term {}", now.node, now.term);
            put(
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
        ("taken", "accepted by receivers", &seconds.taken),
    ];
    panel(&mut svg, RATES, "Events per second", &rates, &across);
    let latencies = [
        ("typical", "median", &seconds.typical),
        ("slowest", "99th percentile", &seconds.slowest),
    ];
    panel(
        &mut svg,
        LATENCIES,
        "Time to acknowledge, in milliseconds",
        &latencies,
        &across,
    );
    for (lane, faults) in (0_u32..).zip(&lanes) {
        let y = LANES_TOP + LANE * f64::from(lane);
        for fault in faults {
            let (x, to) = (across(fault.began), across(fault.ended));
            let width = (to - x).max(2.0);
            let name = if real(fault.fault.len()) * LETTER < width {
                fault.fault.as_str()
            } else {
                ""
            };
            let title = format!(
                "{}, for {}: {}",
                fault.fault,
                length(fault.ended - fault.began),
                escape(&fault.text)
            );
            put(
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
type Values = Vec<Option<f64>>;

/// The metrics for each second.
struct Seconds {
    end: Micros,
    published: Values,
    taken: Values,
    typical: Values,
    slowest: Values,
}

impl Seconds {
    fn of(history: &History) -> Self {
        let publishes = history
            .publishes
            .iter()
            .filter(|publish| matches!(publish.answer, Answer::Accepted { .. }));
        let published: Vec<(Micros, Micros)> = publishes
            .map(|publish| (publish.ended, publish.ended - publish.began))
            .collect();
        let taken = history.arrivals.iter().filter(|arrival| arrival.is_taken());
        let taken: Vec<Micros> = taken.map(|arrival| arrival.at).collect();
        let ends = published.iter().map(|(at, _)| *at).chain(taken.iter().copied());
        let end = ends
            .chain(history.faults.iter().map(|fault| fault.ended))
            .max()
            .unwrap_or_default();
        let count = usize::try_from(end / SECOND).unwrap_or_default() + 1;
        let mut latencies: Vec<Vec<Micros>> = vec![Vec::new(); count];
        for (at, took) in &published {
            if let Some(second) = latencies.get_mut(place(*at)) {
                second.push(*took);
            }
        }
        let mut arrived = vec![0.0; count];
        for at in taken {
            if let Some(second) = arrived.get_mut(place(at)) {
                *second += 1.0;
            }
        }
        let of_a_hundred = |percent: usize| {
            let of = |second: &Vec<Micros>| {
                let mut sorted = second.clone();
                sorted.sort_unstable();
                let took = sorted.get(sorted.len() * percent / 100);
                took.map(|took| real(*took) / 1000.0)
            };
            latencies.iter().map(of).collect()
        };
        Self {
            end,
            published: latencies.iter().map(|second| Some(real(second.len()))).collect(),
            taken: arrived.into_iter().map(Some).collect(),
            typical: of_a_hundred(50),
            slowest: of_a_hundred(99),
        }
    }
}

fn place(at: Micros) -> usize {
    usize::try_from(at / SECOND).unwrap_or(usize::MAX)
}

type Line<'a> = (&'static str, &'static str, &'a Values);

/// Draws a panel's lines, with a legend above and axis labels at the side.
fn panel(svg: &mut String, panel: Panel, name: &str, lines: &[Line<'_>], across: &impl Fn(Micros) -> f64) {
    let most = lines
        .iter()
        .flat_map(|(.., values)| values.iter().flatten())
        .copied()
        .fold(1.0, f64::max);
    let most = round_up(most);
    let up = |value: f64| panel.bottom - (panel.bottom - panel.top) * value / most;
    for mark in [0.0, most / 2.0, most] {
        let y = up(mark);
        put(
            svg,
            &format!(
                "<line class=\"grid\" x1=\"{LEFT}\" x2=\"{RIGHT}\" y1=\"{y:.1}\" y2=\"{y:.1}\"/><text x=\"{}\" y=\"{:.1}\" \
                 text-anchor=\"end\">{mark:.0}</text>",
                LEFT - 6.0,
                y + 4.0
            ),
        );
    }
    put(
        svg,
        &format!(
            "<text class=\"name\" x=\"{LEFT}\" y=\"{}\">{name}</text>",
            panel.top - 16.0
        ),
    );
    let mut x = LEFT + real(name.len()) * LETTER + 24.0;
    for (class, words, values) in lines {
        put(
            svg,
            &format!(
                "<text class=\"{class}\" x=\"{x:.0}\" y=\"{}\">{words}</text>",
                panel.top - 16.0
            ),
        );
        x += real(words.len()) * LETTER + 16.0;
        let path = path(values, |second| across(second * SECOND + SECOND / 2), up);
        put(svg, &format!("<path class=\"{class}\" d=\"{path}\"/>"));
    }
}

/// Returns an SVG path through all values, with a gap wherever a value is missing.
fn path(values: &Values, across: impl Fn(Micros) -> f64, up: impl Fn(f64) -> f64) -> String {
    let mut path = String::new();
    let mut goes_on = false;
    for (second, value) in (0_u64..).zip(values) {
        if let Some(value) = value {
            let (x, y) = (across(second), up(*value));
            // An isolated point is drawn as a zero-length line with round caps.
            let step = if goes_on {
                format!("L{x:.1} {y:.1}")
            } else {
                format!("M{x:.1} {y:.1}h0")
            };
            put(&mut path, &step);
        }
        goes_on = value.is_some();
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
fn lanes(faults: &[Fault]) -> Vec<Vec<&Fault>> {
    let mut sorted: Vec<&Fault> = faults.iter().collect();
    sorted.sort_by_key(|fault| fault.began);
    let mut lanes: Vec<Vec<&Fault>> = Vec::new();
    for fault in sorted {
        let free = |lane: &&mut Vec<&Fault>| lane.last().is_none_or(|last| last.ended <= fault.began);
        match lanes.iter_mut().find(free) {
            Some(lane) => lane.push(fault),
            None => lanes.push(vec![fault]),
        }
    }
    lanes
}

/// Returns the seconds between ticks on the time axis, chosen so that the axis has about ten ticks.
fn step(seconds: u64) -> u64 {
    let steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800];
    steps
        .into_iter()
        .find(|step| seconds / step <= 12)
        .unwrap_or(3600)
}

fn put(svg: &mut String, text: &str) {
    // Writing to a string cannot fail.
    svg.write_str(text).unwrap_or_default();
}

/// Converts a number to a float. The chart's numbers are small enough to be exact.
#[allow(
    clippy::cast_precision_loss,
    reason = "a picture has thousands of points at most"
)]
fn real(number: impl TryInto<u64>) -> f64 {
    number.try_into().unwrap_or_default() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_a_gap_where_nothing_was_measured() {
        let line = path(&vec![Some(1.0), Some(2.0), None, Some(3.0)], real, |value| value);

        assert_eq!(line, "M0.0 1.0h0L1.0 2.0M3.0 3.0h0");
    }

    #[test]
    fn faults_at_the_same_time_stand_in_rows_of_their_own() {
        let fault = |began, ended| Fault {
            began,
            ended,
            ..Fault::default()
        };
        let faults = [fault(0, 10), fault(5, 8), fault(10, 12)];

        let rows: Vec<usize> = lanes(&faults).iter().map(Vec::len).collect();

        assert_eq!(rows, [2, 1]);
    }
}
