//! Renders a run as one self-contained HTML page: the verdict, a timeline, the pauses in publishing, and the history of
//! each event that violates a rule.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::checker::{CheckReport, Verdict, format_count};
use crate::history::{History, Micros, PublishOutcome};

mod pauses;
mod timeline;
mod violations;

/// The name of the report file in a run's directory.
pub const FILE: &str = "report.html";

const STYLE: &str = include_str!("report/page.css");
const TEXT_FONT: &[u8] = include_bytes!("report/fonts/plex-sans.woff2");
const CODE_FONT: &[u8] = include_bytes!("report/fonts/plex-mono.woff2");
/// The maximum number of violations to show per rule.
const SHOWN_VIOLATIONS_MAX: usize = 20;

/// Renders the report page.
pub fn render_page(history: &History, check_report: &CheckReport) -> String {
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>{} · Pushrail under faults</title><style>{}{}{STYLE}</style><main>",
        verdict_class_and_label(&check_report.verdict).1,
        font_face_css("Plex Sans", TEXT_FONT),
        font_face_css("Plex Mono", CODE_FONT),
    );
    write_header(&mut page, history, check_report);
    page.push_str(&timeline::render_svg(history));
    write_guarantees(&mut page, check_report);
    pauses::write_table(&mut page, history);
    violations::write_violations(&mut page, history, check_report);
    page.push_str("</main></html>\n");
    page
}

fn font_face_css(name: &str, bytes: &[u8]) -> String {
    let data = STANDARD.encode(bytes);
    format!("@font-face{{font-family:\"{name}\";src:url(data:font/woff2;base64,{data});font-weight:100 700}}")
}

/// Returns the CSS class and the text for a verdict.
fn verdict_class_and_label(verdict: &Verdict) -> (&'static str, &'static str) {
    match verdict {
        Verdict::Valid => ("delivered", "Every promise was kept"),
        Verdict::Invalid => ("dead", "A promise was broken"),
        Verdict::Unknown(_) => ("waiting", "This run is inconclusive"),
    }
}

fn write_header(page: &mut String, history: &History, check_report: &CheckReport) {
    let run = &history.run;
    let (mark, label) = verdict_class_and_label(&check_report.verdict);
    let acknowledged: BTreeSet<&str> = history
        .publishes
        .iter()
        .filter_map(|publish| match &publish.answer {
            PublishOutcome::Accepted { event, .. } => Some(event.as_str()),
            PublishOutcome::Refused(_) | PublishOutcome::Unknown(_) => None,
        })
        .collect();
    let accepted = history
        .arrivals
        .iter()
        .filter(|arrival| arrival.is_accepted())
        .count();
    let reason = match &check_report.verdict {
        Verdict::Unknown(reason) => format!("<p>{}</p>", escape_html(reason)),
        Verdict::Valid | Verdict::Invalid => String::new(),
    };
    let stats = [
        ("Acknowledged", format_count(acknowledged.len(), "event")),
        ("Accepted by receivers", format_count(accepted, "arrival")),
        ("Injected", format_count(history.faults.len(), "fault")),
        (
            "Ran for",
            format!(
                "{} on {}",
                describe_run_time(history),
                format_count(usize::try_from(run.nodes).unwrap_or_default(), "node")
            ),
        ),
    ];
    append(
        page,
        &format!("<h1><span class=\"state {mark}\">{label}</span></h1>{reason}<dl class=\"figures\">"),
    );
    for (name, value) in stats {
        append(page, &format!("<div><dt>{name}</dt><dd>{value}</dd></div>"));
    }
    let binaries: String = run.binaries.iter().map(|flag| format!(" {flag}")).collect();
    let command = format!(
        "pushrail-jepsen run --nodes {} --workload {} --fault {} --time {}s --rate {} --seed {}{binaries}",
        run.nodes,
        join_names(&run.workloads),
        join_names(&run.faults),
        run.seconds,
        run.rate,
        run.seed
    );
    append(
        page,
        &format!(
            "</dl><p class=\"soft\">To repeat the run with the same seed: <code>{}</code></p>",
            escape_html(&command)
        ),
    );
}

/// Describes how long the run spent publishing events and injecting faults.
fn describe_run_time(history: &History) -> String {
    let planned = history.run.seconds;
    let ran = history.rest.as_ref().and_then(|rest| rest.ran);
    match ran.map(|ran| ran / 1_000_000) {
        Some(ran) if ran < planned => format!("{ran} of {planned} s"),
        Some(ran) => format!("{ran} s"),
        // The history does not say how long the run lasted, because the run was interrupted.
        None => format!("at most {planned} s"),
    }
}

fn join_names(names: &[String]) -> String {
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join(",")
    }
}

fn write_guarantees(page: &mut String, check_report: &CheckReport) {
    page.push_str("<h2>Promises</h2><table><thead><tr><th>Promise</th><th class=\"wide\">Checked</th><th class=\"num\">Broken</th></tr></thead><tbody>");
    for (promise, finding) in &check_report.findings {
        let (mark, times) = match finding.has_passed() {
            Some(true) => ("delivered", "never".to_owned()),
            Some(false) => ("dead", format_count(finding.violations.len(), "time")),
            None => ("waiting", "unknown".to_owned()),
        };
        append(
            page,
            &format!(
                "<tr><td class=\"wraps\"><span class=\"state {mark}\"><span>{promise}</span></span></td><td class=\"wide\">{}</td>\
                 <td class=\"num\">{times}</td></tr>",
                finding.description()
            ),
        );
    }
    page.push_str("</tbody></table>");
}

fn append(page: &mut String, text: &str) {
    page.push_str(text);
}

/// Escapes text for HTML.
fn escape_html(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            _ => escaped.push(character),
        }
    }
    escaped
}

/// Formats a time since the start of the run, such as `01:23.4`.
fn format_run_time(at: Micros) -> String {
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
fn format_duration(micros: Micros) -> String {
    if micros < 1_000_000 {
        format!("{} ms", micros / 1_000)
    } else {
        format!("{}.{} s", micros / 1_000_000, micros / 100_000 % 10)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::check_history;
    use crate::rules::fixtures::valid_history;

    #[test]
    fn page_shows_verdict_and_violations() {
        let mut history = valid_history();
        let whole = render_page(&history, &check_history(&history));
        history.deliveries.retain(|delivery| delivery.event != "evt_1");
        history.publishes[0].event_type = "order.<b>".to_owned();
        let broken = render_page(&history, &check_history(&history));

        assert!(whole.contains("Every promise was kept") && !whole.contains("evt_1"));
        assert!(broken.contains("A promise was broken") && broken.contains("has no delivery"));
        assert!(broken.contains("order.&lt;b&gt;") && !broken.contains("order.<b>"));
        assert!(
            !whole.contains("http://") && !whole.contains("https://"),
            "it works offline"
        );
    }

    #[test]
    fn page_shows_duration_and_rerun_command() {
        let mut history = valid_history();
        history.run.seconds = 600;
        history.run.binaries = vec!["--binary old/pushrail".to_owned()];
        history.rest.as_mut().unwrap().ran = Some(131_400_000);

        let short = render_page(&history, &check_history(&history));

        assert!(short.contains("131 of 600 s on 3 nodes"));
        assert!(short.contains("--seed 0 --binary old/pushrail</code>"));
    }

    #[test]
    fn formats_durations_readably() {
        assert_eq!(
            [format_duration(850_900), format_duration(2_450_000)],
            ["850 ms", "2.4 s"]
        );
        assert_eq!(format_run_time(83_400_000), "01:23.4");
    }
}
