//! The flags that set a destination's retry policy. If a flag is omitted, a new destination gets the default, and an
//! existing destination keeps its current value.

use std::time::Duration;

use clap::Args;
use pushrail_api::v1::retry_policy::Waits;
use pushrail_api::v1::{ExplicitWaits, ExponentialWaits, RetryPolicy};
use pushrail_model::limits;

use crate::connection_args::number;
use crate::times;

/// The flags for a retry policy. Put this struct last in a command's arguments, because clap also lists any later flags
/// under its help heading.
#[derive(Debug, Args)]
#[command(next_help_heading = "Retry options")]
pub(super) struct Retry {
    /// List of delays, one for each retry, such as 1s,5s,1m. An empty list turns retries off
    #[arg(
        long,
        value_name = "DURATIONS",
        value_parser = waits,
        conflicts_with_all = ["retry_first", "retry_factor", "retry_cap", "retries"]
    )]
    retry_waits: Option<Delays>,
    /// Delay before the first retry. The default for a new destination is 5s
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    retry_first: Option<Duration>,
    /// Factor by which each delay grows. The default for a new destination is 4
    #[arg(long, value_name = "NUMBER", value_parser = number(1, u32::MAX))]
    retry_factor: Option<u32>,
    /// Maximum delay between attempts. The default for a new destination is 6h
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    retry_cap: Option<Duration>,
    /// Number of retries after the first attempt. The default for a new destination is 10
    #[arg(long, value_name = "NUMBER", value_parser = number(0, limits::RETRIES_MAX))]
    retries: Option<u32>,
    /// How long to keep retrying, counted from when the first attempt is due. The default for a new destination is 24h
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    retry_window: Option<Duration>,
    /// Minimum delay after a timeout or an overload response such as 429 or 503. It does not apply if the response has
    /// a Retry-After header. The default for a new destination is 60s
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    retry_floor: Option<Duration>,
}

/// A list of delays; empty for `--retry-waits ''`.
#[derive(Clone, Debug)]
struct Delays(Vec<Duration>);

fn waits(text: &str) -> Result<Delays, String> {
    if text.trim().is_empty() {
        return Ok(Delays(Vec::new()));
    }
    let waits = text.split(',').enumerate().map(|(at, wait)| {
        let wrong = |why| format!("delay {} is `{wait}`: {why}", at + 1);
        times::span(wait.trim()).map_err(wrong)
    });
    Ok(Delays(waits.collect::<Result<_, _>>()?))
}

impl Retry {
    /// Returns the retry policy that the flags describe, or `None` if no retry flag was given.
    pub(super) fn given(&self) -> Option<RetryPolicy> {
        let growing = ExponentialWaits {
            first: self.retry_first.map(times::duration),
            factor: self.retry_factor.unwrap_or_default(),
            cap: self.retry_cap.map(times::duration),
            retries: self.retries,
        };
        let waits = match &self.retry_waits {
            Some(waits) => Some(Waits::Explicit(ExplicitWaits {
                waits: waits.0.iter().copied().map(times::duration).collect(),
            })),
            None if growing == ExponentialWaits::default() => None,
            None => Some(Waits::Exponential(growing)),
        };
        let given = RetryPolicy {
            waits,
            window: self.retry_window.map(times::duration),
            floor: self.retry_floor.map(times::duration),
        };
        (given != RetryPolicy::default()).then_some(given)
    }
}
