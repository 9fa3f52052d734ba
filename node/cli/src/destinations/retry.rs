//! The flags that set a destination's retry policy. If a flag is omitted, a new destination gets the default, and an
//! existing destination keeps its current value.

use std::time::Duration;

use clap::Args;
use pushrail_api::v1::retry_policy::Waits;
use pushrail_api::v1::{ExplicitWaits, ExponentialWaits, RetryPolicy};
use pushrail_model::limits;

use crate::connection_args::range_parser;
use crate::times;

/// The flags for a retry policy. Put this struct last in a command's arguments, because clap also lists any later flags
/// under its help heading.
#[derive(Debug, Args)]
#[command(next_help_heading = "Retry options")]
pub(super) struct RetryFlags {
    /// List of delays, one for each retry, such as 1s,5s,1m. An empty list turns retries off
    #[arg(
        long,
        value_name = "DURATIONS",
        value_parser = parse_delays,
        conflicts_with_all = ["retry_first", "retry_factor", "retry_cap", "retries"]
    )]
    retry_waits: Option<RetryDelays>,
    /// Delay before the first retry. The default for a new destination is 5s
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    retry_first: Option<Duration>,
    /// Factor by which each delay grows. The default for a new destination is 4
    #[arg(long, value_name = "NUMBER", value_parser = range_parser(1, u32::MAX))]
    retry_factor: Option<u32>,
    /// Maximum delay between attempts. The default for a new destination is 6h
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    retry_cap: Option<Duration>,
    /// Number of retries after the first attempt. The default for a new destination is 10
    #[arg(long, value_name = "NUMBER", value_parser = range_parser(0, limits::RETRIES_MAX))]
    retries: Option<u32>,
    /// How long to keep retrying, counted from when the first attempt is due. The default for a new destination is 24h
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    retry_window: Option<Duration>,
    /// Minimum delay after a timeout or an overload response such as 429 or 503. It does not apply if the response has
    /// a Retry-After header. The default for a new destination is 60s
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    retry_floor: Option<Duration>,
}

/// A list of delays; empty for `--retry-waits ''`.
#[derive(Clone, Debug)]
struct RetryDelays(Vec<Duration>);

fn parse_delays(text: &str) -> Result<RetryDelays, String> {
    if text.trim().is_empty() {
        return Ok(RetryDelays(Vec::new()));
    }
    let waits = text.split(',').enumerate().map(|(at, wait)| {
        let delay_error = |reason| format!("delay {} is `{wait}`: {reason}", at + 1);
        times::parse_duration(wait.trim()).map_err(delay_error)
    });
    Ok(RetryDelays(waits.collect::<Result<_, _>>()?))
}

impl RetryFlags {
    /// Returns the retry policy that the flags describe, or `None` if no retry flag was given.
    pub(super) fn to_policy(&self) -> Option<RetryPolicy> {
        let exponential = ExponentialWaits {
            first: self.retry_first.map(times::duration_to_proto),
            factor: self.retry_factor.unwrap_or_default(),
            cap: self.retry_cap.map(times::duration_to_proto),
            retries: self.retries,
        };
        let waits = match &self.retry_waits {
            Some(waits) => Some(Waits::Explicit(ExplicitWaits {
                waits: waits.0.iter().copied().map(times::duration_to_proto).collect(),
            })),
            None if exponential == ExponentialWaits::default() => None,
            None => Some(Waits::Exponential(exponential)),
        };
        let policy = RetryPolicy {
            waits,
            window: self.retry_window.map(times::duration_to_proto),
            floor: self.retry_floor.map(times::duration_to_proto),
        };
        (policy != RetryPolicy::default()).then_some(policy)
    }
}
