//! Reports how long the cluster stopped acknowledging published events during each kind of fault.

use std::collections::BTreeMap;

use crate::history::{Answer, Fault, History, Micros};
use crate::judge::count;
use crate::report::{add, escape, length};

/// A pause in acknowledgements that begins within this time after a fault ends is still attributed to that fault.
const SETTLES: Micros = 5_000_000;
/// A gap between acknowledgements is considered normal if it is at most this many times the interval between two
/// publish calls.
const BETWEEN: Micros = 3;
/// Two faults that begin within this time of each other count as simultaneous, and a pause in acknowledgements is
/// attributed to both.
const AT_ONCE: Micros = 200_000;

/// Appends the table of pauses to the page.
pub(super) fn table(page: &mut String, history: &History) {
    let mut pauses: BTreeMap<&str, Vec<(Option<Micros>, &Fault)>> = BTreeMap::new();
    let times = acknowledged(history);
    let usual = AT_ONCE.max(BETWEEN * 1_000_000 / Micros::from(history.run.rate.max(1)));
    for fault in &history.faults {
        let others = history.faults.iter().map(|other| other.began);
        let later = others.filter(|began| *began > fault.began + AT_ONCE).min();
        let until = later.unwrap_or(Micros::MAX).min(fault.ended + SETTLES);
        let pause = longest(&times, usual, fault.began, until);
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
        let typical = typical.map_or_else(|| "–".to_owned(), |(pause, _)| length(*pause));
        let (most, text) = seen.last().map_or_else(
            || {
                (
                    "–".to_owned(),
                    "acknowledgements had already paused before the fault",
                )
            },
            |(pause, fault)| (length(*pause), fault.text.as_str()),
        );
        add(
            page,
            &format!(
                "<tr><td>{name}</td><td class=\"num\">{}</td><td class=\"num\">{typical}</td><td class=\"num\">{most}</td>\
                 <td class=\"wraps\">{}</td></tr>",
                count(all.len(), "time"),
                escape(text)
            ),
        );
    }
    page.push_str("</tbody></table></div>");
}

/// Returns the sorted times of all acknowledgements, followed by the time that publishing ended.
fn acknowledged(history: &History) -> Vec<Micros> {
    let accepted = history
        .publishes
        .iter()
        .filter(|publish| matches!(publish.answer, Answer::Accepted { .. }));
    let mut times: Vec<Micros> = accepted.map(|publish| publish.ended).collect();
    times.sort_unstable();
    // Add the time at which publishing ended, so that a pause that lasts until the end of the run is counted too.
    let end = history.rest.as_ref().and_then(|rest| rest.ended);
    times.extend(end.filter(|end| times.last().is_some_and(|last| last < end)));
    times
}

/// Returns the longest gap between two acknowledgements, among the gaps that began between `from` and `until`. A gap
/// that began up to `usual` before `from` also counts, where `usual` is the normal time between acknowledgements.
/// Returns `None` if an even earlier gap lasted for the whole interval.
fn longest(times: &[Micros], usual: Micros, from: Micros, until: Micros) -> Option<Micros> {
    let gaps = times.windows(2).filter_map(|pair| {
        let [begins, ends] = pair else { return None };
        let is_here = *begins + usual >= from && *begins < until && *ends > from;
        is_here.then_some(ends - begins)
    });
    gaps.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_belongs_to_the_fault_that_it_began_with() {
        let times = [10, 20, 70, 80, 180];

        assert_eq!(longest(&times, 10, 30, 60), Some(50));
        assert_eq!(longest(&times, 10, 75, 200), Some(100));
        assert_eq!(longest(&times, 10, 75, 79), Some(10));
        assert_eq!(longest(&[], 10, 30, 100), None);
    }

    #[test]
    fn one_that_had_begun_before_the_fault_is_not_its_own() {
        assert_eq!(longest(&[10, 20, 180, 190], 10, 100, 150), None);
        assert_eq!(longest(&[10, 20, 180, 190, 230], 10, 100, 200), Some(40));
    }
}
