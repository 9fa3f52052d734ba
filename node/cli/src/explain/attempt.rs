//! Prints one attempt as part of an event's explanation: what was sent, the response, and what happened next.

use pushrail_api::private;
use pushrail_api::v1::{Attempt, Refusal, verdict};
use pushrail_model::ids::DeliveryId;

use crate::times::{self, TimeFormatter};
use crate::{attempts, format, identity};

/// The maximum number of characters of a response that are shown with an attempt.
const EXCERPT_CHARS_MAX: usize = 160;

/// Returns the method and the URL that an attempt used.
pub(super) fn request_line(attempt: &Attempt) -> Option<String> {
    let method = attempt.request.as_ref().map(|request| request.method.as_str());
    let method = method.filter(|method| !method.is_empty()).unwrap_or("URL");
    Some(format!("{method} {}", attempts::describe_url(attempt)?))
}

pub(super) fn write_attempt(
    text: &mut String,
    tenant: &str,
    attempt: &Attempt,
    request_line: Option<&str>,
    times: &TimeFormatter,
) {
    let status = attempt
        .status
        .map(|status| format!("{status} "))
        .unwrap_or_default();
    let took = times::duration_from_proto(attempt.took)
        .map(times::format_duration)
        .unwrap_or_default();
    let (number, took) = if attempt.not_sent {
        ("-".to_owned(), String::new())
    } else {
        (format!("#{}", attempt.number), format!(", took {took}"))
    };
    text.push_str(&format!(
        "  {number:<3} {}  {status}{}{took}, by node {}\n",
        times.format_time(attempt.started),
        attempts::describe_outcome(attempt),
        attempt.node
    ));
    let mut lines = Vec::from_iter(request_line.map(str::to_owned));
    if let Some(exchange) = &attempt.exchange {
        lines.push(match exchange.events.saturating_sub(1) {
            1 => "sent in a batch with 1 other event".to_owned(),
            others => format!("sent in a batch with {others} other events"),
        });
    }
    let sealed = identity::encrypted_placeholder("explain", tenant, &attempt.event);
    match &attempt.sent_payload {
        Some(_) if attempt.sent_sealed => lines.push(format!("transformed: {sealed}")),
        Some(sent) => {
            lines.extend(format_excerpt("transformed", sent, false));
            lines.extend(
                attempt
                    .sent_request
                    .as_ref()
                    .and_then(|request| format_excerpt("request", request, false)),
            );
        }
        None if attempt.transformed_by.is_empty() => {}
        None if attempt.transformed_by == attempt.attempt => lines.push("transformed".to_owned()),
        None => lines.push("transformed: same payload".to_owned()),
    }
    lines.extend(
        attempt
            .refusals
            .iter()
            .map(|item| describe_batch_rejection(item, &attempt.delivery)),
    );
    if let Some(failure) = &attempt.failure {
        // Omit the failure's detail message if it contains the response's status code, because the status is already
        // printed above.
        let status_text = attempt
            .status
            .is_some_and(|status| attempt.detail.contains(&status.to_string()));
        let detail = if status_text
            || failure.why.starts_with(&attempt.detail)
            || matches!(attempt.detail.as_str(), "" | private::SEALED)
        {
            String::new()
        } else {
            format!(" ({})", attempt.detail)
        };
        lines.push(format!("{}{detail}", failure.why));
        if failure.disables_destination {
            lines.push("this failure disabled the destination".to_owned());
        }
        if attempt.excerpt_sealed {
            lines.push(format!("response: {sealed}"));
        } else if let Some(excerpt) = format_excerpt("response", &attempt.excerpt, attempt.excerpt_cut) {
            lines.push(excerpt);
        }
    } else if !matches!(attempt.detail.as_str(), "" | private::SEALED) {
        lines.push(attempt.detail.clone());
    }
    if let Some(retry_after) = times::duration_from_proto(attempt.retry_after) {
        lines.push(format!(
            "the receiver asked to wait {} before the next attempt",
            times::format_duration(retry_after)
        ));
    }
    if !attempt.effective {
        lines.push("this attempt was recorded too late to affect the delivery".to_owned());
    } else if let Some(verdict::Verdict::Retry(retry)) = attempt
        .verdict
        .as_ref()
        .and_then(|verdict| verdict.verdict.as_ref())
    {
        // Print the retry only if it was really scheduled, in which case `next_due` is set. Even a retryable failure
        // produces a dead letter if the retry would have been due after the end of the retry window.
        if attempt.next_due.is_some() {
            let after = times::duration_from_proto(retry.after)
                .map(times::format_duration)
                .unwrap_or_default();
            lines.push(format!(
                "retry after {after}, due at {}",
                times.format_time(attempt.next_due)
            ));
        }
    }
    for line in lines {
        text.push_str(&format!("      {}\n", format::escape_to_one_line(&line)));
    }
}

/// Describes an earlier batch that was rejected because of one of its events.
fn describe_batch_rejection(rejection: &Refusal, delivery: &str) -> String {
    let reason = rejection.failure.as_ref().map(|failure| failure.why.as_str());
    let detail = if rejection.first_delivery == delivery {
        if rejection.excerpt_sealed {
            Some(" (the response is sealed)".to_owned())
        } else {
            format_excerpt("response", &rejection.excerpt, rejection.excerpt_cut)
                .map(|response| format!(" ({response})"))
        }
    } else {
        let first = rejection.first_delivery.parse::<DeliveryId>().ok();
        first.map(|first| format!("; the response is recorded with event {}", first.event))
    };
    format!(
        "an earlier batch of {} was rejected because of one event other than this one: {}{}",
        format::count_with_noun(
            usize::try_from(rejection.events).unwrap_or_default(),
            "event",
            "events"
        ),
        reason.unwrap_or_default(),
        detail.unwrap_or_default()
    )
}

fn format_excerpt(label: &str, excerpt: &[u8], truncated: bool) -> Option<String> {
    let body = String::from_utf8_lossy(excerpt);
    let body: String = body
        .chars()
        .map(|character| if character.is_control() { ' ' } else { character })
        .collect();
    let body = body.trim();
    if body.is_empty() {
        return None;
    }
    let shown: String = body.chars().take(EXCERPT_CHARS_MAX).collect();
    let more = truncated || shown.len() < body.len();
    Some(format!("{label}: {shown}{}", if more { "…" } else { "" }))
}
