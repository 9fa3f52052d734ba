//! Defines and parses the flags that filter the output of the `list` commands.

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use pushrail_api::v1::{AttemptOutcome, Cause, DeliveryState, EventOutcome, HealthStatus, Order, StatsGroup};

use crate::connection_args::parse_non_empty;
use crate::error::CliError;
use crate::session::Session;

/// The flags that filter a list by event type and time range, and set its sort order.
#[derive(Clone, Debug, Args)]
pub(crate) struct FilterArgs {
    #[command(flatten)]
    pub(crate) event_type: EventTypeFlag,
    #[command(flatten)]
    pub(crate) period: TimeRangeFlags,
}

/// The `--type` flag, which selects events by their type.
#[derive(Clone, Debug, Args)]
pub(crate) struct EventTypeFlag {
    /// Only events whose type matches this pattern, such as order.paid or 'order.*'. Can be repeated
    #[arg(long = "type", value_name = "PATTERN", value_parser = parse_non_empty)]
    event_type: Vec<String>,
}

impl EventTypeFlag {
    /// Returns the value of a request's `event_type` field.
    pub(crate) fn to_proto(&self) -> String {
        self.event_type.join(",")
    }
}

/// The flags that filter a list by time range, and set its sort order.
#[derive(Clone, Debug, Args)]
pub(crate) struct TimeRangeFlags {
    /// Only results at or after this time, such as '2026-11-24 10:00', 08:26 (today), 2026-11-24, yesterday, or 2h
    /// (ago). Times are local unless you pass --utc
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Only results before this time, in the same formats as --since
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// List the oldest first
    #[arg(long)]
    oldest_first: bool,
}

type TimeBound = Option<prost_types::Timestamp>;

impl TimeRangeFlags {
    /// Parses `--since` and `--until`, and returns them in that order.
    pub(crate) fn parse_bounds(&self, session: &Session) -> Result<(TimeBound, TimeBound), CliError> {
        let read = |text: &Option<String>, flag: &str| {
            let text = text.as_deref();
            text.map(|text| parse_time_flag(session, flag, text)).transpose()
        };
        Ok((read(&self.since, "--since")?, read(&self.until, "--until")?))
    }

    /// Returns the order as the API's enum value.
    pub(crate) fn order(&self) -> i32 {
        i32::from(if self.oldest_first {
            Order::OldestFirst
        } else {
            Order::NewestFirst
        })
    }
}

/// Parses the value of a time flag.
pub(crate) fn parse_time_flag(
    session: &Session,
    flag: &str,
    text: &str,
) -> Result<prost_types::Timestamp, CliError> {
    let read = session.times.parse_time(text);
    read.map_err(|expected| CliError::usage(format!("parse {flag} {text}"), format!("expected {expected}")))
}

macro_rules! choices {
    ($($name:ident, $choice:ty, $prefix:literal, $count:literal, $synonyms:expr;)*) => {
        $(
            /// Returns a parser for an API enum. It accepts the names that tables and JSON output show, and lists them
            /// for shell completion. It also accepts synonyms, which are the names that other commands use.
            pub(crate) fn $name() -> impl TypedValueParser<Value = $choice> {
                const SYNONYMS: &[(&str, &str)] = &$synonyms;
                let choices = (1..$count).filter_map(|number| <$choice>::try_from(number).ok());
                let words = choices.map(|choice| {
                    let name = choice.as_str_name().trim_start_matches($prefix).to_lowercase();
                    let synonym = SYNONYMS.iter().find(|pair| pair.1 == name).map(|pair| pair.0);
                    PossibleValue::new(name.replace('_', "-")).aliases(synonym).aliases([name.replace('_', " "), name])
                });
                PossibleValuesParser::new(words).map(|word| {
                    let synonym = SYNONYMS.iter().find(|pair| pair.0.eq_ignore_ascii_case(&word));
                    let word = synonym.map_or(word.as_str(), |pair| pair.1);
                    let name = format!("{}{}", $prefix, word.to_uppercase().replace(['-', ' '], "_"));
                    <$choice>::from_str_name(&name).unwrap_or_default()
                })
            }
        )*
    };
}

choices! {
    cause, Cause, "CAUSE_", 32, [];
    outcome, AttemptOutcome, "ATTEMPT_OUTCOME_", 8, [];
    event_outcome, EventOutcome, "EVENT_OUTCOME_", 8, [("dead", "failed"), ("scheduled", "waiting")];
    state, DeliveryState, "DELIVERY_STATE_", 16, [("failed", "dead"), ("waiting", "scheduled")];
    health, HealthStatus, "HEALTH_STATUS_", 8, [];
    group, StatsGroup, "STATS_GROUP_", 8, [("type", "kind")];
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[arg(long, value_parser = cause())]
        cause: Option<Cause>,
        #[arg(long, value_parser = outcome())]
        outcome: Option<AttemptOutcome>,
        #[arg(long, value_parser = state())]
        state: Option<DeliveryState>,
    }

    #[test]
    fn parses_choices_and_lists_them_on_error() {
        let read = |line: &str| TestCli::try_parse_from(line.split_whitespace());

        assert_eq!(read("x --cause too-large").unwrap().cause, Some(Cause::TooLarge));
        assert_eq!(read("x --cause too_large").unwrap().cause, Some(Cause::TooLarge));
        let both = read("x --outcome failed --state dead").unwrap();
        assert_eq!(
            (both.outcome, both.state),
            (Some(AttemptOutcome::Failed), Some(DeliveryState::Dead))
        );
        for invalid in ["unspecified", "401"] {
            let reason = read(&format!("x --cause {invalid}")).err().unwrap().to_string();
            assert!(
                reason.contains("auth") && reason.contains("too-large"),
                "{reason}"
            );
        }
    }
}
