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
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_bytes_per_second: Option<u64>,
    /// Reject new events while this many deliveries are waiting. 0 means no limit, and is the default for a new tenant
    #[arg(long, value_name = "NUMBER")]
    max_deliveries_waiting: Option<u64>,
}

impl QuotaArgs {
    /// Applies the flags to the current quota. Returns `None` if no flag is set.
    pub(crate) fn over(&self, present: Option<Quota>) -> Option<Quota> {
        let nothing = self.max_events_per_second.is_none()
            && self.max_bytes_per_second.is_none()
            && self.max_deliveries_waiting.is_none();
        let present = present.unwrap_or_default();
        (!nothing).then(|| Quota {
            events_per_second: self.max_events_per_second.unwrap_or(present.events_per_second),
            bytes_per_second: self.max_bytes_per_second.unwrap_or(present.bytes_per_second),
            deliveries_waiting: self.max_deliveries_waiting.unwrap_or(present.deliveries_waiting),
        })
    }
}

fn size(text: &str) -> Result<u64, String> {
    let bytes = parse_size(text).or_else(|| text.parse().ok());
    let bytes = bytes.and_then(|bytes| u64::try_from(bytes).ok());
    bytes.ok_or_else(|| "expected a size such as 512KiB or 1MiB".to_owned())
}

/// Formats a quota, such as "100 events per second, 5000 waiting deliveries", or "none" if it has no limits.
pub(crate) fn in_words(quota: &Quota) -> String {
    let bytes = usize::try_from(quota.bytes_per_second).unwrap_or(usize::MAX);
    let parts = [
        (quota.events_per_second > 0).then(|| format!("{} events per second", quota.events_per_second)),
        (quota.bytes_per_second > 0).then(|| format!("{} per second", format::bytes(bytes))),
        (quota.deliveries_waiting > 0).then(|| format!("{} waiting deliveries", quota.deliveries_waiting)),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    match parts.is_empty() {
        true => "none".to_owned(),
        false => parts.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_given_stays() {
        let present = Quota {
            events_per_second: 5,
            bytes_per_second: 0,
            deliveries_waiting: 7,
        };
        let given = QuotaArgs {
            max_events_per_second: Some(0),
            max_bytes_per_second: Some(2048),
            ..QuotaArgs::default()
        };

        let quota = given.over(Some(present)).unwrap();

        assert_eq!((quota.events_per_second, quota.deliveries_waiting), (0, 7));
        assert_eq!(in_words(&quota), "2.0 KiB per second, 7 waiting deliveries");
        assert_eq!(in_words(&Quota::default()), "none");
        assert_eq!(QuotaArgs::default().over(Some(present)), None);
    }
}
