//! The section `[webhook_defaults]`: the operator's retry settings for new webhooks.

use std::time::Duration;

use pushrail_adapters::retry_statuses;
use pushrail_model::limits;
use pushrail_model::retry::RetryPolicy;
use pushrail_model::time::Span;
use pushrail_model::units::{format_duration, parse_duration};

use crate::config::keys::ConfigKeys;
use crate::config::parsers::{self, ValueRule, new_rule};

const WINDOW_KEY: &str = "webhook_defaults.retry_window";

/// The values that are copied into a new webhook if its request omits them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookDefaults {
    /// The delay before each retry. If it is empty, the built-in schedule applies.
    pub retry_waits: Vec<Duration>,
    /// The retry window, or `None` for the built-in one.
    pub retry_window: Option<Duration>,
    /// The setting `retry_statuses`, or an empty string.
    pub retry_statuses: String,
}

impl WebhookDefaults {
    pub(super) fn read(keys: &mut ConfigKeys) -> Self {
        let defaults = Self {
            retry_waits: keys.read_or_default("webhook_defaults.retry_waits", "", delay_list()),
            retry_window: keys.read_or_default(WINDOW_KEY, "", window_or_empty()),
            retry_statuses: keys.read_or_default("webhook_defaults.retry_statuses", "", status_list()),
        };
        let total: Duration = defaults.retry_waits.iter().sum();
        let window = defaults
            .retry_window
            .map_or(RetryPolicy::default().window, Span::from_duration);
        if Span::from_duration(total) >= window {
            let allowed = format!(
                "more than {}, the sum of webhook_defaults.retry_waits, and at most 7d",
                format_duration(total)
            );
            keys.add_value_error(WINDOW_KEY, &allowed);
        }
        defaults
    }
}

fn delay_list() -> ValueRule<Vec<Duration>> {
    let allowed = format!(
        "up to {} durations of at most 7d each, such as 5s,5m,2h",
        limits::RETRIES_MAX
    );
    new_rule(allowed, |text| {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let delays: Vec<Duration> = parts.map(parse_duration).collect::<Option<_>>()?;
        let is_valid = u32::try_from(delays.len()).is_ok_and(|count| count <= limits::RETRIES_MAX)
            && delays
                .iter()
                .all(|delay| Span::from_duration(*delay) <= limits::RETRY_WINDOW_MAX);
        is_valid.then_some(delays)
    })
}

fn window_or_empty() -> ValueRule<Option<Duration>> {
    let rule = parsers::duration_in_range("1s", "7d");
    new_rule(
        format!("{}, or an empty value", rule.allowed),
        move |text| match text {
            "" => Some(None),
            text => (rule.parse)(text).map(Some),
        },
    )
}

fn status_list() -> ValueRule<String> {
    new_rule(retry_statuses::FORMAT.description, |text| {
        (retry_statuses::FORMAT.check)(text)
            .is_ok()
            .then(|| text.to_owned())
    })
}
