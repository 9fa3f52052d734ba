//! `pushrail stats`: shows how many deliveries succeeded and how long they took.

use std::time::Duration;

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::{GetStatsRequest, StatsGroup, StatsRow};

use crate::connection_args::{ConnectionArgs, ConsistencyFlag, parse_id_or_address, parse_non_empty};
use crate::error::CliError;
use crate::filter_args::{group, parse_time_flag};
use crate::resource::StateFreshness;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_to_fit;
use crate::times;

/// Show delivery statistics
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  pushrail stats --tenant acme --by destination
  pushrail stats --since 24h --every 1h")]
pub struct StatsArgs {
    #[command(flatten)]
    pub(crate) options: StatsOptions,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The flags that select and group the statistics.
#[derive(Debug, Args)]
pub(crate) struct StatsOptions {
    /// Only this tenant
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    tenant: Option<String>,
    /// Only this destination of the tenant
    #[arg(long, value_parser = parse_non_empty, requires = "tenant")]
    destination: Option<String>,
    /// Only destinations of this type, such as webhook
    #[arg(long, visible_alias = "type", value_parser = parse_non_empty)]
    kind: Option<String>,
    /// Show one row per tenant, destination or destination type (kind)
    #[arg(long, value_parser = group())]
    by: Option<StatsGroup>,
    /// Show one row per interval of this length, in whole minutes, such as 1m or 1h
    #[arg(long, value_name = "DURATION", value_parser = times::parse_nonzero_duration)]
    every: Option<Duration>,
    /// Start of the time range, such as 2h (ago) or '2026-11-24 10:00'. It can be at most 30 days ago [default: 1h]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// End of the time range, in the same formats as --since [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

pub(crate) async fn run(session: &Session, args: StatsOptions) -> Result<(), CliError> {
    let read = |text: &Option<String>, flag| {
        let text = text.as_deref();
        text.map(|text| parse_time_flag(session, flag, text)).transpose()
    };
    let request = GetStatsRequest {
        tenant: args.tenant.unwrap_or_default(),
        destination: args.destination.unwrap_or_default(),
        kind: args.kind.unwrap_or_default(),
        since: read(&args.since, "--since")?,
        until: read(&args.until, "--until")?,
        by: i32::from(args.by.unwrap_or_default()),
        every: args.every.map(times::duration_to_proto),
        consistency: Some(args.fresh.consistency),
    };
    let response = session.client.get_stats(request).await;
    let response = response.with_action(|| "get delivery statistics".to_owned())?;
    let total = response.total.clone().unwrap_or_default();
    let since = session.times.format_with_relative(total.begins);
    let mut shown = format!(
        "{}\nsince {since}, until {}\n",
        format_summary(&total),
        session.times.format_time(response.until)
    );
    if !response.rows.is_empty() {
        let optional: &[&str] = if session.wide {
            &[]
        } else {
            &["slowest", "average"]
        };
        let (heads, rows) = build_table(session, &response.rows);
        shown = format!("{shown}\n{}", format_to_fit(&heads, optional, rows));
    }
    session.print_output(&CommandOutput {
        text: shown,
        json: of(&response),
        names: Vec::new(),
    })?;
    if total.dead > 0 {
        session.print_note(
            "the percentage is delivered / (delivered + dead); a delivery counts as dead each time that it becomes a \
             dead letter, even if a replay delivers it later; to count the dead letters that remain, run: \
             pushrail destinations list",
        );
    }
    session.print_state_freshness(&StateFreshness::new(&response.applied, response.age));
    Ok(())
}

/// Formats the summary line, such as `14,827 delivered, 99.97 %`.
fn format_summary(row: &StatsRow) -> String {
    let mut parts = vec![format!("{} delivered", group_digits(row.delivered))];
    parts.extend(format_success_rate(row));
    if row.dead > 0 {
        parts.push(format!("{} dead", group_digits(row.dead)));
    }
    if row.failed_attempts > 0 {
        parts.push(format!("{} failed attempts", group_digits(row.failed_attempts)));
    }
    if let Some(mean) = times::duration_from_proto(row.mean) {
        parts.push(format!("{} on average", times::format_duration(mean)));
    }
    parts.join(", ")
}

/// Formats the success rate, `delivered / (delivered + dead)`, as a percentage. It is rounded down, so 100 % means that
/// there are no dead letters.
fn format_success_rate(row: &StatsRow) -> Option<String> {
    let ended = row.delivered + row.dead;
    let share = row.delivered.saturating_mul(10_000).checked_div(ended)?;
    Some(match share {
        10_000 => "100 %".to_owned(),
        share => format!("{}.{:02} %", share / 100, share % 100),
    })
}

/// Formats `14827` as `14,827`.
fn group_digits(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Returns the headings and the rows of the statistics table, without the columns that would be empty.
fn build_table(session: &Session, rows: &[StatsRow]) -> (Vec<&'static str>, Vec<Vec<String>>) {
    type Column<'a> = (&'static str, Box<dyn Fn(&StatsRow) -> String + 'a>);
    let length =
        |length| times::duration_from_proto(length).map_or_else(|| "-".to_owned(), times::format_duration);
    let all: [Column<'_>; 10] = [
        ("from", Box::new(|row| session.times.format_time(row.begins))),
        ("tenant", Box::new(|row| row.tenant.clone())),
        ("destination", Box::new(|row| row.destination.clone())),
        ("kind", Box::new(|row| row.kind.clone())),
        ("delivered", Box::new(|row| group_digits(row.delivered))),
        (
            "arrived",
            Box::new(|row| format_success_rate(row).unwrap_or_else(|| "-".to_owned())),
        ),
        ("dead", Box::new(|row| group_digits(row.dead))),
        ("failed", Box::new(|row| group_digits(row.failed_attempts))),
        ("average", Box::new(move |row| length(row.mean))),
        ("slowest", Box::new(move |row| length(row.slowest))),
    ];
    let one_time = rows
        .iter()
        .all(|row| Some(row.begins) == rows.first().map(|first| first.begins));
    let shown: Vec<&Column<'_>> = all
        .iter()
        .filter(|(head, show)| match *head {
            "from" => !one_time,
            _ => rows.iter().any(|row| !show(row).is_empty()),
        })
        .collect();
    let heads = shown.iter().map(|(head, _)| *head).collect();
    let cells = |row| shown.iter().map(|(_, show)| show(row)).collect();
    (heads, rows.iter().map(cells).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_summary_line() {
        let row = StatsRow {
            delivered: 14_827,
            dead: 4,
            failed_attempts: 1_012,
            mean: Some(times::duration_to_proto(Duration::from_millis(34))),
            ..StatsRow::default()
        };
        assert_eq!(
            format_summary(&row),
            "14,827 delivered, 99.97 %, 4 dead, 1,012 failed attempts, 34 ms on average"
        );
        assert_eq!(format_summary(&StatsRow::default()), "0 delivered");
        assert_eq!(group_digits(123), "123");
        assert_eq!(group_digits(1_234_567), "1,234,567");
    }
}
