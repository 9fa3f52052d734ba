//! Lists the violations, each with the full history of its event.

use crate::checker::{CheckReport, format_count};
use crate::history::{History, Micros, PublishOutcome};
use crate::report::{SHOWN_VIOLATIONS_MAX, append, escape_html, format_duration, format_run_time};

/// Appends a section for each violated rule.
pub(super) fn write_violations(page: &mut String, history: &History, check_report: &CheckReport) {
    for (promise, finding) in check_report
        .findings
        .iter()
        .filter(|(_, finding)| !finding.violations.is_empty())
    {
        append(page, &format!("<h2>Broken: {promise}</h2>"));
        for violation in finding.violations.iter().take(SHOWN_VIOLATIONS_MAX) {
            let at = violation.at.map(format_run_time).unwrap_or_default();
            let text = escape_html(&violation.text);
            match &violation.event {
                Some(event) => {
                    append(
                        page,
                        &format!("<details><summary><span class=\"soft\">{at}</span> {text}</summary>"),
                    );
                    write_event_timeline(page, history, event);
                    page.push_str("</details>");
                }
                None => append(
                    page,
                    &format!("<p><span class=\"soft\">{at}</span></p><pre>{text}</pre>"),
                ),
            }
        }
        if finding.violations.len() > SHOWN_VIOLATIONS_MAX {
            let more = format_count(finding.violations.len() - SHOWN_VIOLATIONS_MAX, "case");
            append(page, &format!("<p class=\"soft\">And {more} more.</p>"));
        }
    }
}

/// One step in an event's history: its time, CSS class and description.
type TimelineStep = (Micros, &'static str, String);

fn write_event_timeline(page: &mut String, history: &History, event: &str) {
    let mut steps: Vec<TimelineStep> = Vec::new();
    let arrivals = || history.arrivals.iter().filter(|arrival| arrival.event == event);
    let bodies: Vec<&str> = arrivals().map(|arrival| arrival.body.as_str()).collect();
    for publish in &history.publishes {
        let (mark, description) = match &publish.answer {
            PublishOutcome::Accepted { event: id, .. } if id == event => {
                ("delivered", format!("acknowledged as {id}"))
            }
            PublishOutcome::Accepted { event: id, .. } => ("", format!("acknowledged as {id}")),
            PublishOutcome::Refused(reason) => ("", format!("not accepted: {reason}")),
            PublishOutcome::Unknown(reason) => ("", format!("outcome unknown: {reason}")),
        };
        if mark == "delivered" || bodies.contains(&publish.body.as_str()) {
            let elapsed = format_duration(publish.ended - publish.began);
            let text = format!(
                "{} published through node {}: {description}, after {elapsed}",
                publish.event_type, publish.node
            );
            steps.push((publish.began, mark, text));
        }
    }
    for arrival in arrivals() {
        let sender = arrival.sender.map_or_else(
            || "an unidentified process".to_owned(),
            |node| format!("node {node}"),
        );
        let response = arrival.status.map_or_else(
            || "no response".to_owned(),
            |status| format!("responded with {status}"),
        );
        let others = match arrival.together {
            1 => String::new(),
            batch_size => format!(" in a batch of {batch_size}"),
        };
        let mark = if arrival.is_accepted() {
            "delivered"
        } else {
            "dead"
        };
        steps.push((
            arrival.at,
            mark,
            format!(
                "{} received the event from {sender}{others}: {response}",
                arrival.destination
            ),
        ));
    }
    for attempt in history.attempts.iter().filter(|attempt| attempt.event == event) {
        let outcome = if attempt.delivered {
            "delivered".to_owned()
        } else {
            format!("failed: {}", attempt.why)
        };
        let text = format!(
            "The cluster recorded for {}: attempt {} of delivery run {} by node {}, {outcome}",
            attempt.destination, attempt.number, attempt.run, attempt.node
        );
        steps.push((attempt.started.saturating_sub(history.run.began_unix), "", text));
    }
    let first = steps.iter().map(|(at, ..)| *at).min().unwrap_or_default();
    let last = steps.iter().map(|(at, ..)| *at).max().unwrap_or_default();
    let nearby_faults = history
        .faults
        .iter()
        .filter(|fault| fault.began <= last && fault.ended >= first);
    steps.extend(nearby_faults.map(|fault| {
        let text = format!(
            "Fault {}, for {}: {}",
            fault.fault,
            format_duration(fault.ended - fault.began),
            fault.text
        );
        (fault.began, "dead", text)
    }));
    steps.sort();
    page.push_str("<ol class=\"story\">");
    for (at, mark, text) in steps {
        append(
            page,
            &format!(
                "<li><time>{}</time><span class=\"stop {mark}\"></span><div>{}</div></li>",
                format_run_time(at),
                escape_html(&text)
            ),
        );
    }
    page.push_str("</ol>");
}
