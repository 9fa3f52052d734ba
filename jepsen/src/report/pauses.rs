//! Reports how long the cluster stopped acknowledging published events during each kind of fault.

use std::collections::BTreeMap;

use crate::checker::format_count;
use crate::history::{FaultRecord, History, Micros, PublishOutcome};
use crate::report::{append, escape_html, format_duration};

/// A pause in acknowledgements that begins within this time after a fault ends is still attributed to that fault.
const RECOVERY_WINDOW: Micros = 5_000_000;
/// A gap between acknowledgements is considered normal if it is at most this many times the interval between two
/// publish calls.
const NORMAL_GAP_FACTOR: Micros = 3;
/// Two faults that begin within this time of each other count as simultaneous, and a pause in acknowledgements is
/// attributed to both.
const SIMULTANEOUS_WITHIN: Micros = 200_000;

/// Appends the table of pauses to the page.
pub(super) fn write_table(page: &mut String, history: &History) {
    let mut pauses: BTreeMap<&str, Vec<(Option<Micros>, &FaultRecord)>> = BTreeMap::new();
    let times = ack_times(history);
    let normal_gap =
        SIMULTANEOUS_WITHIN.max(NORMAL_GAP_FACTOR * 1_000_000 / Micros::from(history.run.rate.max(1)));
    for fault in &history.faults {
        let others = history.faults.iter().map(|other| other.began);
        let later = others
            .filter(|started_at| *started_at > fault.began + SIMULTANEOUS_WITHIN)
            .min();
        let until = later.unwrap_or(Micros::MAX).min(fault.ended + RECOVERY_WINDOW);
        let pause = longest_gap(&times, normal_gap, fault.began, until);
        pauses.entry(&fault.fault).or_default().push((pause, fault));
    }
    if pauses.is_empty() {
        return;
    }
    page.push_str(
        "<h2>Pauses in acknowledgements</h2><div class=\"scrolls\"><table><thead><tr><th>Fault</th><th class=\"num\">Times</th>\
         <th class=\"num\">Typical</th><th class=\"num\">Longest</th><th>Fault with the longest pause</th></tr></thead><tbody>",
    );
    for (name, all) in pauses {
        let mut seen: Vec<_> = all
            .iter()
            .filter_map(|(pause, fault)| Some(((*pause)?, *fault)))
            .collect();
        seen.sort_by_key(|(pause, _)| *pause);
        let typical = seen.get(seen.len().saturating_sub(1) / 2);
        let typical = typical.map_or_else(|| "–".to_owned(), |(pause, _)| format_duration(*pause));
        let (max, text) = seen.last().map_or_else(
            || {
                (
                    "–".to_owned(),
                    "acknowledgements had already paused before the fault",
                )
            },
            |(pause, fault)| (format_duration(*pause), fault.text.as_str()),
        );
        append(
            page,
            &format!(
                "<tr><td>{name}</td><td class=\"num\">{}</td><td class=\"num\">{typical}</td><td class=\"num\">{max}</td>\
                 <td class=\"wraps\">{}</td></tr>",
                format_count(all.len(), "time"),
                escape_html(text)
            ),
        );
    }
    page.push_str("</tbody></table></div>");
}

/// Returns the sorted times of all acknowledgements, followed by the time that publishing ended.
fn ack_times(history: &History) -> Vec<Micros> {
    let accepted = history
        .publishes
        .iter()
        .filter(|publish| matches!(publish.answer, PublishOutcome::Accepted { .. }));
    let mut times: Vec<Micros> = accepted.map(|publish| publish.ended).collect();
    times.sort_unstable();
    // Add the time at which publishing ended, so that a pause that lasts until the end of the run is counted too.
    let end = history.rest.as_ref().and_then(|rest| rest.ended);
    times.extend(end.filter(|end| times.last().is_some_and(|last| last < end)));
    times
}

/// Returns the longest gap between two acknowledgements, among the gaps that began between `from` and `until`. A gap
/// that began up to `normal_gap` before `from` also counts, where `normal_gap` is the normal time between
/// acknowledgements. Returns `None` if an even earlier gap lasted for the whole interval.
fn longest_gap(times: &[Micros], normal_gap: Micros, from: Micros, until: Micros) -> Option<Micros> {
    let gaps = times.windows(2).filter_map(|pair| {
        let [begins, ends] = pair else { return None };
        let is_here = *begins + normal_gap >= from && *begins < until && *ends > from;
        is_here.then_some(ends - begins)
    });
    gaps.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_is_attributed_to_active_fault() {
        let times = [10, 20, 70, 80, 180];

        assert_eq!(longest_gap(&times, 10, 30, 60), Some(50));
        assert_eq!(longest_gap(&times, 10, 75, 200), Some(100));
        assert_eq!(longest_gap(&times, 10, 75, 79), Some(10));
        assert_eq!(longest_gap(&[], 10, 30, 100), None);
    }

    #[test]
    fn pause_starting_before_fault_is_ignored() {
        assert_eq!(longest_gap(&[10, 20, 180, 190], 10, 100, 150), None);
        assert_eq!(longest_gap(&[10, 20, 180, 190, 230], 10, 100, 200), Some(40));
    }
}
