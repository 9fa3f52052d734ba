//! The flags that set a tenant's retention periods, and the formatting of those periods.

use std::time::Duration;

use clap::Args;
use pushrail_api::v1::Retention;

use crate::times;

/// The flags for retention.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RetentionArgs {
    /// How long attempts are kept, from 1d to 365d. The default for a new tenant is 90d
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    keep_attempts: Option<Duration>,
    /// How long events and their payloads are kept, from 1d to 365d. They are kept longer while a delivery needs them.
    /// The default for a new tenant is 30d
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    keep_events: Option<Duration>,
    /// How long dead letters are kept, from 1d to 90d. The default for a new tenant is 14d
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    keep_dead_letters: Option<Duration>,
    /// How long idempotency keys are kept, from 1h to 7d. The default for a new tenant is 24h
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    keep_idempotency_keys: Option<Duration>,
}

impl RetentionArgs {
    /// Converts the flags to the API's message. If a flag is omitted, a new tenant gets the default period, and an
    /// existing tenant keeps its current period.
    pub(crate) fn to_message(&self) -> Retention {
        let length = |length: Option<Duration>| length.map(times::duration);
        Retention {
            attempts: length(self.keep_attempts),
            events: length(self.keep_events),
            dead_letters: length(self.keep_dead_letters),
            idempotency_keys: length(self.keep_idempotency_keys),
        }
    }
}

/// Formats retention periods, such as "attempts 90 d, events 30 d, dead letters 14 d, idempotency keys 1 d".
pub(crate) fn in_words(retention: &Retention) -> String {
    let parts = [
        ("attempts", retention.attempts),
        ("events", retention.events),
        ("dead letters", retention.dead_letters),
        ("idempotency keys", retention.idempotency_keys),
    ];
    let known = parts.into_iter().filter_map(|(what, length)| {
        let length = times::length_of(length)?;
        Some(format!("{what} {}", times::length(length)))
    });
    known.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_given_is_asked_and_of_the_rest_nothing_is_said() {
        let retention = RetentionArgs {
            keep_events: Some(Duration::from_secs(3 * 86_400)),
            ..RetentionArgs::default()
        };

        let wish = retention.to_message();

        assert_eq!(in_words(&wish), "events 3 d");
        assert_eq!(wish.attempts, None);
    }
}
