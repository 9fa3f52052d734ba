//! The flags that set a tenant's retention periods, and the formatting of those periods.

use std::time::Duration;

use clap::Args;
use pushrail_api::v1::Retention;

use crate::times;

/// The flags for retention.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RetentionArgs {
    /// How long attempts are kept, from 1d to 365d. The default for a new tenant is 90d
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    keep_attempts: Option<Duration>,
    /// How long events and their payloads are kept, from 1d to 365d. They are kept longer while a delivery needs them.
    /// The default for a new tenant is 30d
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    keep_events: Option<Duration>,
    /// How long dead letters are kept, from 1d to 90d. The default for a new tenant is 14d
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    keep_dead_letters: Option<Duration>,
    /// How long idempotency keys are kept, from 1h to 7d. The default for a new tenant is 24h
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    keep_idempotency_keys: Option<Duration>,
}

impl RetentionArgs {
    /// Converts the flags to the API's message. If a flag is omitted, a new tenant gets the default period, and an
    /// existing tenant keeps its current period.
    pub(crate) fn to_proto(&self) -> Retention {
        let length = |length: Option<Duration>| length.map(times::duration_to_proto);
        Retention {
            attempts: length(self.keep_attempts),
            events: length(self.keep_events),
            dead_letters: length(self.keep_dead_letters),
            idempotency_keys: length(self.keep_idempotency_keys),
        }
    }
}

/// Formats retention periods, such as "attempts 90 d, events 30 d, dead letters 14 d, idempotency keys 1 d".
pub(crate) fn format_retention(retention: &Retention) -> String {
    let parts = [
        ("attempts", retention.attempts),
        ("events", retention.events),
        ("dead letters", retention.dead_letters),
        ("idempotency keys", retention.idempotency_keys),
    ];
    let known = parts.into_iter().filter_map(|(label, length)| {
        let length = times::duration_from_proto(length)?;
        Some(format!("{label} {}", times::format_duration(length)))
    });
    known.collect::<Vec<_>>().join(", ")
}

/// Returns a warning for each period that became shorter, which says what will be deleted and when.
pub(crate) fn describe_deletions(before: &Retention, after: &Retention) -> Vec<String> {
    let periods = [
        ("attempts", before.attempts, after.attempts, ""),
        (
            "events and their payloads",
            before.events,
            after.events,
            ", unless a waiting delivery or a dead letter needs them",
        ),
        ("dead letters", before.dead_letters, after.dead_letters, ""),
        (
            "idempotency keys",
            before.idempotency_keys,
            after.idempotency_keys,
            ", and will no longer prevent duplicates",
        ),
    ];
    let warnings = periods.into_iter().filter_map(|(data, before, after, remark)| {
        let (before, after) = times::duration_from_proto(before).zip(times::duration_from_proto(after))?;
        (after < before).then(|| {
            format!(
                "warning: {data} older than {} (previously {}) will be permanently deleted, starting within an \
                 hour{remark}",
                times::format_duration(after),
                times::format_duration(before)
            )
        })
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_has_only_specified_periods() {
        let retention = RetentionArgs {
            keep_events: Some(Duration::from_secs(3 * 86_400)),
            ..RetentionArgs::default()
        };

        let message = retention.to_proto();

        assert_eq!(format_retention(&message), "events 3 d");
        assert_eq!(message.attempts, None);
    }
}
