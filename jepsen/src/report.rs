//! Renders a run as one self-contained HTML page: the verdict, a timeline, the pauses in publishing, and the history of
//! each event that violates a rule.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::history::{Answer, History, Micros};
use crate::judge::{Judgement, Verdict, count};

mod pauses;
mod stories;
mod timeline;

/// The name of the report file in a run's directory.
pub const FILE: &str = "report.html";

const STYLE: &str = include_str!("report/page.css");
const TEXT_FONT: &[u8] = include_bytes!("report/fonts/plex-sans.woff2");
const CODE_FONT: &[u8] = include_bytes!("report/fonts/plex-mono.woff2");
/// The maximum number of violations to show per rule.
const SHOWN: usize = 20;

/// Renders the report page.
pub fn page(history: &History, judgement: &Judgement) -> String {
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>{} · Pushrail under faults</title><style>{}{}{STYLE}</style><main>",
        verdict(&judgement.verdict).1,
        font("Plex Sans", TEXT_FONT),
        font("Plex Mono", CODE_FONT),
    );
    head(&mut page, history, judgement);
    page.push_str(&timeline::picture(history));
    promises(&mut page, judgement);
    pauses::table(&mut page, history);
    stories::all(&mut page, history, judgement);
    page.push_str("</main></html>\n");
    page
}

fn font(name: &str, bytes: &[u8]) -> String {
    let data = STANDARD.encode(bytes);
    format!("@font-face{{font-family:\"{name}\";src:url(data:font/woff2;base64,{data});font-weight:100 700}}")
}

/// Returns the CSS class and the text for a verdict.
fn verdict(verdict: &Verdict) -> (&'static str, &'static str) {
    match verdict {
        Verdict::Valid => ("delivered", "Every promise was kept"),
        Verdict::Invalid => ("dead", "A promise was broken"),
        Verdict::Unknown(_) => ("waiting", "This run is inconclusive"),
    }
}

fn head(page: &mut String, history: &History, judgement: &Judgement) {
    let run = &history.run;
    let (mark, words) = verdict(&judgement.verdict);
    let acknowledged: BTreeSet<&str> = history
        .publishes
        .iter()
        .filter_map(|publish| match &publish.answer {
            Answer::Accepted { event, .. } => Some(event.as_str()),
            Answer::Refused(_) | Answer::Unknown(_) => None,
        })
        .collect();
    let taken = history
        .arrivals
        .iter()
        .filter(|arrival| arrival.is_taken())
        .count();
    let why = match &judgement.verdict {
        Verdict::Unknown(why) => format!("<p>{}</p>", escape(why)),
        Verdict::Valid | Verdict::Invalid => String::new(),
    };
    let figures = [
        ("Acknowledged", count(acknowledged.len(), "event")),
        ("Accepted by receivers", count(taken, "arrival")),
        ("Injected", count(history.faults.len(), "fault")),
        (
            "Ran for",
            format!(
                "{} on {}",
                ran(history),
                count(usize::try_from(run.nodes).unwrap_or_default(), "node")
            ),
        ),
    ];
    add(
        page,
        &format!("<h1><span class=\"state {mark}\">{words}</span></h1>{why}<dl class=\"figures\">"),
    );
    for (name, figure) in figures {
        add(page, &format!("<div><dt>{name}</dt><dd>{figure}</dd></div>"));
    }
    let binaries: String = run.binaries.iter().map(|flag| format!(" {flag}")).collect();
    let command = format!(
        "pushrail-jepsen run --nodes {} --workload {} --fault {} --time {}s --rate {} --seed {}{binaries}",
        run.nodes,
        list(&run.workloads),
        list(&run.faults),
        run.seconds,
        run.rate,
        run.seed
    );
    add(
        page,
        &format!(
            "</dl><p class=\"soft\">To repeat the run with the same seed: <code>{}</code></p>",
            escape(&command)
        ),
    );
}

/// Describes how long the run spent publishing events and injecting faults.
fn ran(history: &History) -> String {
    let wanted = history.run.seconds;
    let ran = history.rest.as_ref().and_then(|rest| rest.ran);
    match ran.map(|ran| ran / 1_000_000) {
        Some(ran) if ran < wanted => format!("{ran} of {wanted} s"),
        Some(ran) => format!("{ran} s"),
        // The history does not say how long the run lasted, because the run was interrupted.
        None => format!("at most {wanted} s"),
    }
}

fn list(names: &[String]) -> String {
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join(",")
    }
}

fn promises(page: &mut String, judgement: &Judgement) {
    page.push_str("<h2>Promises</h2><table><thead><tr><th>Promise</th><th class=\"wide\">Checked</th><th class=\"num\">Broken</th></tr></thead><tbody>");
    for (promise, finding) in &judgement.findings {
        let (mark, times) = match finding.is_kept() {
            Some(true) => ("delivered", "never".to_owned()),
            Some(false) => ("dead", count(finding.violations.len(), "time")),
            None => ("waiting", "unknown".to_owned()),
        };
        add(
            page,
            &format!(
                "<tr><td class=\"wraps\"><span class=\"state {mark}\"><span>{promise}</span></span></td><td class=\"wide\">{}</td>\
                 <td class=\"num\">{times}</td></tr>",
                finding.words()
            ),
        );
    }
    page.push_str("</tbody></table>");
}

fn add(page: &mut String, text: &str) {
    page.push_str(text);
}

/// Escapes text for HTML.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            _ => escaped.push(letter),
        }
    }
    escaped
}

/// Formats a time since the start of the run, such as `01:23.4`.
fn clock(at: Micros) -> String {
    let tenths = at / 100_000;
    let mut text = String::new();
    // Writing to a string cannot fail.
    write!(
        text,
        "{:02}:{:02}.{}",
        tenths / 600,
        tenths / 10 % 60,
        tenths % 10
    )
    .unwrap_or_default();
    text
}

/// Formats a duration, such as `850 ms` or `2.4 s`.
fn length(micros: Micros) -> String {
    if micros < 1_000_000 {
        format!("{} ms", micros / 1_000)
    } else {
        format!("{}.{} s", micros / 1_000_000, micros / 100_000 % 10)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::judge;
    use crate::rules::sound_history::sound;

    #[test]
    fn a_page_shows_the_verdict_and_the_story_of_what_breaks_a_rule() {
        let mut history = sound();
        let whole = page(&history, &judge(&history));
        history.deliveries.retain(|delivery| delivery.event != "evt_1");
        history.publishes[0].event_type = "order.<b>".to_owned();
        let broken = page(&history, &judge(&history));

        assert!(whole.contains("Every promise was kept") && !whole.contains("evt_1"));
        assert!(broken.contains("A promise was broken") && broken.contains("has no delivery"));
        assert!(broken.contains("order.&lt;b&gt;") && !broken.contains("order.<b>"));
        assert!(
            !whole.contains("http://") && !whole.contains("https://"),
            "it works offline"
        );
    }

    #[test]
    fn a_page_says_for_how_long_it_ran_and_how_to_run_it_again() {
        let mut history = sound();
        history.run.seconds = 600;
        history.run.binaries = vec!["--binary old/pushrail".to_owned()];
        history.rest.as_mut().unwrap().ran = Some(131_400_000);

        let short = page(&history, &judge(&history));

        assert!(short.contains("131 of 600 s on 3 nodes"));
        assert!(short.contains("--seed 0 --binary old/pushrail</code>"));
    }

    #[test]
    fn lengths_of_time_are_read_at_a_glance() {
        assert_eq!([length(850_900), length(2_450_000)], ["850 ms", "2.4 s"]);
        assert_eq!(clock(83_400_000), "01:23.4");
    }
}
