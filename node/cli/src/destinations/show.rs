//! Prints destinations.

use pushrail_api::json::of;
use pushrail_api::v1::{Destination, DestinationState, GetDestinationResponse, RetryPolicy, retry_policy};
use serde_json::Value;

use crate::destinations::{field_args, health};
use crate::error::CliError;
use crate::resource::{DetailedResource, Resource, StateFreshness};
use crate::session::{CommandOutput, Session};
use crate::table::format_pairs;
use crate::times::{self, TimeFormatter};
use crate::{format, kinds};

/// Prints one destination. The JSON output always includes its response rules. The text includes them only if
/// `with_rules` is set.
pub(super) fn print_destination(
    session: &Session,
    response: GetDestinationResponse,
    with_rules: bool,
) -> Result<(), CliError> {
    let state = StateFreshness::new(&response.applied, response.age);
    let destination = response.destination.unwrap_or_default();
    let mut text = format_pairs(&destination.details(&session.times));
    if with_rules {
        text.push_str(&kinds::format_response_rules(&response.rules));
    }
    let mut json = state.wrap_in_json_object(Destination::SINGULAR, destination.to_json());
    json["rules"] = Value::Array(response.rules.iter().map(of).collect());
    session.print_output(&CommandOutput {
        text,
        json,
        names: vec![destination.id()],
    })?;
    session.print_state_freshness(&state);
    Ok(())
}

impl Resource for Destination {
    const SINGULAR: &'static str = "destination";
    const PLURAL: &'static str = "destinations";
    const HEADERS: &'static [&'static str] = &[
        "destination",
        "kind",
        "state",
        "health",
        "scheduled",
        "dead",
        "delivered",
        "target",
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["target", "kind", "delivered"];

    fn id(&self) -> String {
        self.destination.clone()
    }

    fn table_row(&self, _: &TimeFormatter) -> Vec<String> {
        let counts = self.counts.unwrap_or_default();
        vec![
            self.destination.clone(),
            self.kind.clone(),
            format::destination_state(self.state),
            health::status_label(self),
            counts.scheduled.to_string(),
            counts.dead.to_string(),
            counts.delivered.to_string(),
            format_url_or_settings(self),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for Destination {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        let counts = self.counts.unwrap_or_default();
        let state = format::destination_state(self.state);
        let state = match self.state() {
            DestinationState::Paused => {
                format!("{state}, {}", times.format_with_relative(self.held_since))
            }
            DestinationState::Disabled => format!(
                "{state}, {}: {}",
                times.format_with_relative(self.held_since),
                self.disabled_why
            ),
            DestinationState::Active if self.probing => {
                format!(
                    "{state}, but recent attempts failed: probing the receiver with one event at a time until \
                     an attempt succeeds"
                )
            }
            DestinationState::Active | DestinationState::Removed | DestinationState::Unspecified => state,
        };
        let owner = match self.owner_node {
            0 => "no node".to_owned(),
            node => format!("node {node}"),
        };
        let mut details = vec![
            ("destination", self.destination.clone()),
            ("tenant", self.tenant.clone()),
            ("kind", self.kind.clone()),
            ("settings", self.settings.clone()),
            ("state", state),
            ("health", health::describe_health(self, times)),
            (
                "queue",
                format!(
                    "{} scheduled, {} dead, {} delivered",
                    counts.scheduled, counts.dead, counts.delivered
                ),
            ),
            ("credential", describe_credential_storage(self, times)),
            ("delivered by", format!("{owner}, shard {}", self.shard)),
            ("created", times.format_with_relative(self.created)),
            ("version", self.version.to_string()),
        ];
        if let expires @ Some(_) = self.client_certificate_expires {
            let verb = if times.is_past(expires) {
                "expired"
            } else {
                "expires"
            };
            details.push((
                "certificate",
                format!("{verb} {}", times.format_with_relative(expires)),
            ));
        }
        details.extend(field_args::detail_rows(self));
        details
    }
}

/// Describes how the destination's credential is encrypted, and until when any previous credentials remain valid.
fn describe_credential_storage(destination: &Destination, times: &TimeFormatter) -> String {
    let storage = match destination.credential_key.as_str() {
        "" => "not encrypted: no key ring was configured (credentials.keys_file)".to_owned(),
        key => format!("encrypted with key {key}"),
    };
    match destination.credential_overlap_until {
        None => storage,
        until => format!(
            "{storage}; all previous credentials expire by {}",
            times.format_with_relative(until)
        ),
    }
}

/// Returns a destination's URL, or all its settings as JSON if it has no URL.
pub(crate) fn format_url_or_settings(destination: &Destination) -> String {
    let settings = pushrail_model::json::parse(&destination.settings).unwrap_or_default();
    match settings.get("url").and_then(Value::as_str) {
        Some(url) => url.to_owned(),
        None => destination.settings.clone(),
    }
}

/// Describes a retry policy.
pub(super) fn describe_retry_policy(policy: Option<&RetryPolicy>) -> String {
    let Some(policy) = policy else {
        return String::new();
    };
    let length = |length| {
        times::duration_from_proto(length)
            .map(times::format_duration)
            .unwrap_or_default()
    };
    let window = length(policy.window);
    let waits = match &policy.waits {
        Some(retry_policy::Waits::Exponential(waits)) => format!(
            "up to {} within {window}; the delay starts at {}, grows by a factor of {} up to {}, \
             and is randomly shortened by up to half",
            format::count_with_noun(
                usize::try_from(waits.retries()).unwrap_or_default(),
                "retry",
                "retries"
            ),
            length(waits.first),
            waits.factor,
            length(waits.cap)
        ),
        Some(retry_policy::Waits::Explicit(waits)) if waits.waits.is_empty() => return "none".to_owned(),
        Some(retry_policy::Waits::Explicit(waits)) => {
            let waits: Vec<String> = waits.waits.iter().map(|wait| length(Some(*wait))).collect();
            format!("within {window}, with successive delays of {}", waits.join(", "))
        }
        None => format!("within {window}"),
    };
    format!(
        "{waits}; if the receiver is overloaded, the delay is at least {}",
        length(policy.floor)
    )
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::ExponentialWaits;

    use super::*;

    #[test]
    fn formats_retry_policy_as_sentence() {
        let seconds = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });
        let policy = RetryPolicy {
            waits: Some(retry_policy::Waits::Exponential(ExponentialWaits {
                first: seconds(5),
                factor: 4,
                cap: seconds(21_600),
                retries: Some(10),
            })),
            window: seconds(86_400),
            floor: seconds(60),
        };

        assert_eq!(
            describe_retry_policy(Some(&policy)),
            "up to 10 retries within 1 d; the delay starts at 5.0 s, grows by a factor of 4 up to 6 h, \
             and is randomly shortened by up to half; if the receiver is overloaded, the delay is at least 1 m"
        );
    }
}
