//! The flags that set a tenant's quota, and the formatting of a quota.

use clap::Args;
use pushrail_api::v1::Quota;
use pushrail_model::units::parse_size;

use crate::format;

/// The flags for a quota.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct QuotaArgs {
    /// Maximum average number of events published per second, or 0 for no limit. The default for a new tenant is 0
    #[arg(long, value_name = "NUMBER")]
    max_events_per_second: Option<u32>,
    /// Maximum average number of payload bytes published per second, such as 1MiB, or 0 for no limit. The default for a
    /// new tenant is 0
    #[arg(long, value_name = "SIZE", value_parser = parse_byte_size)]
    max_bytes_per_second: Option<u64>,
    /// Reject new events while this many deliveries are waiting. 0 means no limit, and is the default for a new tenant
    #[arg(long, value_name = "NUMBER")]
    max_deliveries_waiting: Option<u64>,
}

impl QuotaArgs {
    /// Applies the flags to the current quota. Returns `None` if no flag is set.
    pub(crate) fn apply_to(&self, current: Option<Quota>) -> Option<Quota> {
        let is_unset = self.max_events_per_second.is_none()
            && self.max_bytes_per_second.is_none()
            && self.max_deliveries_waiting.is_none();
        let current = current.unwrap_or_default();
        (!is_unset).then(|| Quota {
            events_per_second: self.max_events_per_second.unwrap_or(current.events_per_second),
            bytes_per_second: self.max_bytes_per_second.unwrap_or(current.bytes_per_second),
            deliveries_waiting: self.max_deliveries_waiting.unwrap_or(current.deliveries_waiting),
        })
    }
}

fn parse_byte_size(text: &str) -> Result<u64, String> {
    let bytes = parse_size(text).or_else(|| text.parse().ok());
    let bytes = bytes.and_then(|bytes| u64::try_from(bytes).ok());
    bytes.ok_or_else(|| "expected a size such as 512KiB or 1MiB".to_owned())
}

/// Formats a quota, such as "100 events per second, 5000 waiting deliveries", or "none" if it has no limits.
pub(crate) fn format_quota(quota: &Quota) -> String {
    let bytes = usize::try_from(quota.bytes_per_second).unwrap_or(usize::MAX);
    let parts = [
        (quota.events_per_second > 0).then(|| format!("{} events per second", quota.events_per_second)),
        (quota.bytes_per_second > 0).then(|| format!("{} per second", format::format_bytes(bytes))),
        (quota.deliveries_waiting > 0).then(|| format!("{} waiting deliveries", quota.deliveries_waiting)),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    if parts.is_empty() {
        "none".to_owned()
    } else {
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_flags_keep_current_limits() {
        let current = Quota {
            events_per_second: 5,
            bytes_per_second: 0,
            deliveries_waiting: 7,
        };
        let args = QuotaArgs {
            max_events_per_second: Some(0),
            max_bytes_per_second: Some(2048),
            ..QuotaArgs::default()
        };

        let quota = args.apply_to(Some(current)).unwrap();

        assert_eq!((quota.events_per_second, quota.deliveries_waiting), (0, 7));
        assert_eq!(format_quota(&quota), "2.0 KiB per second, 7 waiting deliveries");
        assert_eq!(format_quota(&Quota::default()), "none");
        assert_eq!(QuotaArgs::default().apply_to(Some(current)), None);
    }
}
