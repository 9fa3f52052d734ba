//! The setting `timeout`, with which a destination of any type replaces the node's time limit for an attempt.
//!
//! Invariant: a timeout above the node's maximum is rejected when it is set, but only capped when it is used. Lowering
//! the maximum therefore breaks no destination.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_model::units::{format_duration, parse_duration};

use crate::adapter::{DestinationClient, OutgoingEvent, SendResult};
use crate::http::preview::RequestPreview;
use crate::net::OutboundNetwork;
use crate::settings::value_type::ValueType;
use crate::settings::{InvalidField, Settings};
use crate::spec::{BatchLimits, FieldRequirement, FieldSpec};

/// The shortest timeout. Some databases accept time limits only in whole seconds.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The highest maximum that an operator can configure.
const TIMEOUT_MAX: Duration = Duration::from_secs(5 * 60);

/// The setting that holds the timeout.
pub(crate) const FIELD: FieldSpec = FieldSpec {
    name: "timeout",
    form: ValueType::Duration { max: TIMEOUT_MAX },
    presence: FieldRequirement::Default(""),
    docs: "The time limit for an attempt, at least 1s. The default and the maximum are both 20s, unless the operator \
         of this service has changed them.",
    example: "10s",
};

/// Checks the timeout in `settings` against the node's maximum, unless the `previous` settings have the same timeout.
pub fn check_change(
    previous: &[u8],
    settings: &[u8],
    net: &OutboundNetwork,
) -> Result<(), Vec<InvalidField>> {
    let [previous, requested] =
        [previous, settings].map(|json| parse_duration(Settings::parse(json).ok()?.text(FIELD.name)));
    let max = net.timeout_max().max(TIMEOUT_MIN);
    match requested {
        Some(timeout) if requested != previous && !(TIMEOUT_MIN..=max).contains(&timeout) => {
            let [min, max, timeout] = [TIMEOUT_MIN, max, timeout].map(format_duration);
            let reason = format!("must be between {min} and {max}, got {timeout}");
            Err(vec![InvalidField::new("settings.timeout", reason)])
        }
        None if is_set(settings) => {
            let [min, max] = [TIMEOUT_MIN, max].map(format_duration);
            let reason = format!("must be a duration between {min} and {max}, with a unit such as `s`");
            Err(vec![InvalidField::new("settings.timeout", reason)])
        }
        Some(_) | None => Ok(()),
    }
}

fn is_set(settings: &[u8]) -> bool {
    let settings = Settings::parse(settings).unwrap_or_default();
    let value = settings.as_object().get(FIELD.name);
    value.is_some_and(|value| !value.is_null() && value != "")
}

/// Makes callers wait `extra` longer for this link than the node's default timeout allows.
pub(crate) fn extend(link: Arc<dyn DestinationClient>, extra: Duration) -> Arc<dyn DestinationClient> {
    if extra.is_zero() {
        return link;
    }
    Arc::new(ExtendedTimeoutClient { link, extra })
}

struct ExtendedTimeoutClient {
    link: Arc<dyn DestinationClient>,
    extra: Duration,
}

#[async_trait]
impl DestinationClient for ExtendedTimeoutClient {
    fn batch_limits(&self) -> BatchLimits {
        self.link.batch_limits()
    }

    fn extra_timeout(&self) -> Duration {
        self.link.extra_timeout() + self.extra
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        self.link.send(batch).await
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        self.link.preview_request(batch)
    }

    async fn probe(&self) -> SendResult {
        self.link.probe().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::NetConfig;

    #[tokio::test]
    async fn lowered_maximum_caps_existing_timeout() {
        let net = OutboundNetwork::new(NetConfig::default()).unwrap();
        let settings = br#"{"timeout":"1m"}"#;

        let capped = net.with_timeout(Duration::from_secs(60));

        assert_eq!(capped.timeout(), Duration::from_secs(20));
        assert_eq!(check_change(settings, settings, &net), Ok(()));
        assert!(check_change(b"", settings, &net).is_err());
    }
}
