//! Counts the deliveries that a replay would send, and prints one histogram per delivery state. The time axis shows
//! when the events were accepted. When dead letters are counted, it shows when the deliveries failed instead.

use std::time::Duration;

use pushrail_api::json::of;
use pushrail_api::v1::{
    CountDeadLettersRequest, CountDeadLettersResponse, CountReplayRequest, CountReplayResponse, ReplayPart,
};
use serde_json::json;

use crate::dlq::outcome;
use crate::error::CliError;
use crate::node_release::client_for_job;
use crate::resource::StateFreshness;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::times::{self, TimeFormatter};

/// The bar characters, from empty to full height.
const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Counts and prints the deliveries that a replay of a time range would send. `rate_limit` is the replay's rate limit.
pub(crate) async fn print_range_replay_counts(
    session: &Session,
    request: CountReplayRequest,
    rate_limit: u32,
) -> Result<(), CliError> {
    let client = client_for_job(session, &request.tenant, &request.event_type).await?;
    let mut counted = CountReplayResponse::default();
    loop {
        let response = client.count_replay(CountReplayRequest {
            page_token: counted.next_page_token.clone(),
            ..request.clone()
        });
        let response = response.await;
        let response = response.with_action(|| format!("count the events of {}", request.tenant))?;
        counted = merge_counts(counted, response);
        if counted.next_page_token.is_empty() {
            print_counts(session, &counted, "accepted", rate_limit)?;
            let private = sum_replay_counts(&counted.parts, |part| part.private_skipped);
            if private > 0 {
                outcome::explain_private_events(session, &request.tenant, &private.to_string());
            }
            if sum_replay_counts(&counted.parts, |part| part.to_replay) == 0 {
                outcome::explain_empty_replay(session, &request).await;
            }
            return Ok(());
        }
    }
}

/// Counts and prints the dead letters that a replay would send. A `rate_limit` of 0 means no limit.
pub(crate) async fn print_dead_letter_counts(
    session: &Session,
    request: CountDeadLettersRequest,
    rate_limit: u32,
) -> Result<(), CliError> {
    let client = client_for_job(session, &request.tenant, &request.event_type).await?;
    let mut counted = CountReplayResponse::default();
    loop {
        let response = client.count_dead_letters(CountDeadLettersRequest {
            page_token: counted.next_page_token.clone(),
            ..request.clone()
        });
        let response = response.await;
        let response =
            response.with_action(|| format!("count the dead letters of {}", request.destination))?;
        counted = merge_counts(counted, to_replay_counts(response));
        if counted.next_page_token.is_empty() {
            return print_counts(session, &counted, "dead-lettered", rate_limit);
        }
    }
}

/// Converts a `CountDeadLettersResponse` to a `CountReplayResponse`, so that the same code can print both. Every dead
/// letter counts as a delivery to replay.
fn to_replay_counts(response: CountDeadLettersResponse) -> CountReplayResponse {
    let parts = response.parts.into_iter().map(|part| ReplayPart {
        start: part.start,
        to_replay: part.dead,
        dead: part.dead,
        ..ReplayPart::default()
    });
    CountReplayResponse {
        parts: parts.collect(),
        until: response.until,
        next_page_token: response.next_page_token,
        applied: response.applied,
        age: response.age,
    }
}

fn print_counts(
    session: &Session,
    counted: &CountReplayResponse,
    noun: &str,
    rate_limit: u32,
) -> Result<(), CliError> {
    let to_replay = sum_replay_counts(&counted.parts, |part| part.to_replay);
    let state_info = StateFreshness::new(&counted.applied, counted.age);
    session.print_output(&CommandOutput {
        text: render_counts(counted, noun, rate_limit, &session.times),
        json: state_info.wrap_in_json_object(
            "count",
            json!({
                "to_replay": to_replay,
                "until": crate::json::from_timestamp(counted.until),
                "parts": counted.parts.iter().map(of).collect::<Vec<_>>(),
            }),
        ),
        names: vec![to_replay.to_string()],
    })?;
    session.print_state_freshness(&state_info);
    Ok(())
}

/// Adds the counts of the next page to the totals.
fn merge_counts(totals: CountReplayResponse, mut next: CountReplayResponse) -> CountReplayResponse {
    for (part, before) in next.parts.iter_mut().zip(totals.parts) {
        part.to_replay += before.to_replay;
        part.delivered += before.delivered;
        part.dead += before.dead;
        part.expired += before.expired;
        part.scheduled += before.scheduled;
        part.discarded += before.discarded;
        part.private_skipped += before.private_skipped;
    }
    next
}

fn sum_replay_counts(parts: &[ReplayPart], count: impl Fn(&ReplayPart) -> u64) -> u64 {
    parts.iter().map(count).sum()
}

fn render_counts(
    counted: &CountReplayResponse,
    noun: &str,
    rate_limit: u32,
    times: &TimeFormatter,
) -> String {
    type CountGetter = fn(&ReplayPart) -> u64;
    let rows: [(&str, CountGetter); 5] = [
        ("delivered", |part| part.delivered),
        ("dead", |part| part.dead),
        ("expired", |part| part.expired),
        ("waiting", |part| part.scheduled),
        ("discarded", |part| part.discarded),
    ];
    let to_replay = sum_replay_counts(&counted.parts, |part| part.to_replay);
    let since = counted.parts.first().and_then(|part| part.start);
    let mut text = String::new();
    for (name, count) in rows {
        let total = sum_replay_counts(&counted.parts, count);
        if total > 0 {
            let bars = draw_histogram(&counted.parts.iter().map(count).collect::<Vec<_>>());
            text.push_str(&format!("{name:9}  {bars}  {total}\n"));
        }
    }
    if !text.is_empty() {
        let since = times.format_time(since);
        let until = times.format_time(counted.until);
        text = format!("{noun} from {since} to {until}\n\n{text}\n");
    }
    let estimate = Duration::from_secs(to_replay.div_ceil(rate_limit.max(1).into()));
    text.push_str(&match (to_replay, rate_limit) {
        (0, _) => "nothing to replay\n".to_owned(),
        (_, 0) => format!("to replay: {to_replay}\n"),
        _ => {
            let estimate = times::format_duration(estimate);
            format!(
                "to replay: {to_replay}; at {rate_limit} events per second this takes at least {estimate}\n"
            )
        }
    });
    text
}

/// Draws a histogram with one character for each count. The largest count gets a full-height bar, and zero gets a
/// space.
fn draw_histogram(counts: &[u64]) -> String {
    let largest = counts.iter().copied().max().unwrap_or_default().max(1);
    let bar = |count: u64| {
        // The height is rounded up, so that every count above zero is visible.
        let height = (u128::from(count) * 8).div_ceil(u128::from(largest));
        let height = usize::try_from(height).unwrap_or_default();
        BARS.get(height).copied().unwrap_or(' ')
    };
    counts.iter().map(|count| bar(*count)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::times::tests::{fixed_formatter, proto_timestamp};

    #[test]
    fn bars_scale_from_empty_to_full() {
        assert_eq!(draw_histogram(&[0, 1, 50, 100]), " ▁▄█");
        assert_eq!(draw_histogram(&[0, 0]), "  ");
        assert_eq!(draw_histogram(&[u64::MAX, 1]), "█▁");
    }

    #[test]
    fn count_fits_80_columns_with_estimate() {
        let part = |delivered, dead| ReplayPart {
            start: proto_timestamp("2026-11-24T10:00:00Z"),
            to_replay: delivered + dead,
            delivered,
            dead,
            ..ReplayPart::default()
        };
        let first = CountReplayResponse {
            parts: vec![part(1_000_000, 0); 60],
            until: proto_timestamp("2026-11-24T12:00:00Z"),
            ..CountReplayResponse::default()
        };
        let second = CountReplayResponse {
            parts: vec![part(0, 10); 60],
            ..first.clone()
        };

        let text = render_counts(&merge_counts(first, second), "accepted", 100, &fixed_formatter());

        assert!(
            text.starts_with("accepted from 12:00:00 +02:00 to 14:00:00 +02:00\n"),
            "{text}"
        );
        assert!(
            text.contains("  60000000\n") && text.contains("  600\n"),
            "{text}"
        );
        assert!(
            text.contains("to replay: 60000600; at 100 events per second this takes at least 6 d 22 h"),
            "{text}"
        );
        assert!(text.lines().all(|line| line.chars().count() <= 81), "{text}");
    }
}
