//! Lists the violations, each with the full history of its event.

use crate::history::{Answer, History, Micros};
use crate::judge::{Judgement, count};
use crate::report::{SHOWN, add, clock, escape, length};

/// Appends a section for each violated rule.
pub(super) fn all(page: &mut String, history: &History, judgement: &Judgement) {
    for (promise, finding) in judgement
        .findings
        .iter()
        .filter(|(_, finding)| !finding.violations.is_empty())
    {
        add(page, &format!("<h2>Broken: {promise}</h2>"));
        for violation in finding.violations.iter().take(SHOWN) {
            let at = violation.at.map(clock).unwrap_or_default();
            let text = escape(&violation.text);
            match &violation.event {
                Some(event) => {
                    add(
                        page,
                        &format!("<details><summary><span class=\"soft\">{at}</span> {text}</summary>"),
                    );
                    story(page, history, event);
                    page.push_str("</details>");
                }
                None => add(
                    page,
                    &format!("<p><span class=\"soft\">{at}</span></p><pre>{text}</pre>"),
                ),
            }
        }
        if finding.violations.len() > SHOWN {
            let more = count(finding.violations.len() - SHOWN, "case");
            add(page, &format!("<p class=\"soft\">And {more} more.</p>"));
        }
    }
}

/// One step in an event's history: its time, CSS class and description.
type Stop = (Micros, &'static str, String);

fn story(page: &mut String, history: &History, event: &str) {
    let mut stops: Vec<Stop> = Vec::new();
    let arrivals = || history.arrivals.iter().filter(|arrival| arrival.event == event);
    let bodies: Vec<&str> = arrivals().map(|arrival| arrival.body.as_str()).collect();
    for publish in &history.publishes {
        let (mark, said) = match &publish.answer {
            Answer::Accepted { event: id, .. } if id == event => {
                ("delivered", format!("acknowledged as {id}"))
            }
            Answer::Accepted { event: id, .. } => ("", format!("acknowledged as {id}")),
            Answer::Refused(why) => ("", format!("not accepted: {why}")),
            Answer::Unknown(why) => ("", format!("outcome unknown: {why}")),
        };
        if mark == "delivered" || bodies.contains(&publish.body.as_str()) {
            let took = length(publish.ended - publish.began);
            let text = format!(
                "{} published through node {}: {said}, after {took}",
                publish.event_type, publish.node
            );
            stops.push((publish.began, mark, text));
        }
    }
    for arrival in arrivals() {
        let sender = arrival.sender.map_or_else(
            || "an unidentified process".to_owned(),
            |node| format!("node {node}"),
        );
        let answer = arrival.status.map_or_else(
            || "no response".to_owned(),
            |status| format!("responded with {status}"),
        );
        let others = match arrival.together {
            1 => String::new(),
            together => format!(" in a batch of {together}"),
        };
        let mark = if arrival.is_taken() { "delivered" } else { "dead" };
        stops.push((
            arrival.at,
            mark,
            format!(
                "{} received the event from {sender}{others}: {answer}",
                arrival.destination
            ),
        ));
    }
    for attempt in history.attempts.iter().filter(|attempt| attempt.event == event) {
        let came = if attempt.delivered {
            "delivered".to_owned()
        } else {
            format!("failed: {}", attempt.why)
        };
        let text = format!(
            "The cluster recorded for {}: attempt {} of delivery run {} by node {}, {came}",
            attempt.destination, attempt.number, attempt.run, attempt.node
        );
        stops.push((attempt.started.saturating_sub(history.run.began_unix), "", text));
    }
    let (first, last) = (
        stops.iter().map(|(at, ..)| *at).min().unwrap_or_default(),
        stops.iter().map(|(at, ..)| *at).max().unwrap_or_default(),
    );
    let near = history
        .faults
        .iter()
        .filter(|fault| fault.began <= last && fault.ended >= first);
    stops.extend(near.map(|fault| {
        let text = format!(
            "Fault {}, for {}: {}",
            fault.fault,
            length(fault.ended - fault.began),
            fault.text
        );
        (fault.began, "dead", text)
    }));
    stops.sort();
    page.push_str("<ol class=\"story\">");
    for (at, mark, text) in stops {
        add(
            page,
            &format!(
                "<li><time>{}</time><span class=\"stop {mark}\"></span><div>{}</div></li>",
                clock(at),
                escape(&text)
            ),
        );
    }
    page.push_str("</ol>");
}
