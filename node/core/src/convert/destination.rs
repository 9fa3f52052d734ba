//! Converts a destination to its API message and to the fields of the change log.

use std::collections::BTreeMap;

use pushrail_adapters::registry;
use pushrail_api::v1;
use pushrail_machine::query::counts::DestinationCounts;
use pushrail_model::destination::{Destination, DestinationSpec, DestinationState};
use pushrail_model::ids::{NodeId, TenantId};
use pushrail_model::limits;
use pushrail_model::retry::{RetryDelays, RetryPolicy};
use pushrail_model::time::Span;
use pushrail_model::units::format_duration;

use crate::convert::{moment, span};
use crate::keyring;

/// Whether a destination matches a list's filter.
pub(crate) fn matches_filter(request: &v1::ListDestinationsRequest, destination: &Destination) -> bool {
    let mut labels = request.labels.iter();
    (request.kind.is_empty() || request.kind == destination.spec.kind)
        && labels.all(|(name, text)| destination.spec.labels.get(name) == Some(text))
}

/// Returns a destination's fields for the change log, always in the same order.
pub(crate) fn change_log_fields(
    spec: &DestinationSpec,
    state: &DestinationState,
) -> Vec<(&'static str, String)> {
    let state = match state {
        DestinationState::Active => "active".to_owned(),
        DestinationState::Paused => "paused".to_owned(),
        DestinationState::Disabled { why: reason } => format!("disabled: {reason}"),
        DestinationState::Removed { .. } => "removed".to_owned(),
    };
    vec![
        ("kind", spec.kind.clone()),
        ("settings", String::from_utf8_lossy(&spec.settings).into_owned()),
        ("retry", format_retry_policy(&spec.retry)),
        ("concurrency", spec.concurrency.to_string()),
        ("description", spec.description.clone()),
        ("labels", format_labels(&spec.labels)),
        ("rate_limit", format_rate_limit(spec.rate_limit)),
        ("hold_behind_dead", format_hold_behind_dead(spec.hold_behind_dead)),
        ("disable_after", format_disable_after(spec.disable_after)),
        ("transform", spec.transform.clone()),
        ("state", state),
    ]
}

/// Returns a destination's limit on events per second. If it has no limit of its own, returns the default of its
/// destination type. 0 means no limit.
pub(crate) fn effective_rate_limit(spec: &DestinationSpec) -> u32 {
    match spec.rate_limit {
        0 => registry::default_rate_limit(spec),
        configured => configured,
    }
}

/// Returns a destination's limit on concurrent requests. The state does not record whether a user chose the stored
/// limit. A stored limit that equals the general default is therefore treated as unset, and the destination type's
/// default is returned instead.
pub(crate) fn effective_concurrency(spec: &DestinationSpec) -> u32 {
    match registry::find_adapter(&spec.kind) {
        Some(adapter) if spec.concurrency == limits::DESTINATION_CONCURRENCY_DEFAULT => {
            adapter.default_concurrency()
        }
        Some(_) | None => spec.concurrency,
    }
}

/// Formats a rate limit. The result is empty if the destination has no limit of its own.
fn format_rate_limit(rate_limit: u32) -> String {
    match rate_limit {
        0 => String::new(),
        rate_limit => rate_limit.to_string(),
    }
}

/// Formats `hold_behind_dead`. The result is empty for the default.
fn format_hold_behind_dead(holds: bool) -> String {
    if holds { "true" } else { "" }.to_owned()
}

/// Formats `disable_after`. The result is empty for the default.
fn format_disable_after(after: Option<Span>) -> String {
    match after {
        None => String::new(),
        Some(Span::ZERO) => "never".to_owned(),
        Some(after) => format_duration(after.as_duration()),
    }
}

/// Converts a destination, without its credential.
pub(crate) fn to_proto(
    tenant: &TenantId,
    destination: &Destination,
    counts: DestinationCounts,
    owner: Option<NodeId>,
    health: Option<v1::Health>,
) -> v1::Destination {
    let (state, disabled_reason) = match &destination.state {
        DestinationState::Active => (v1::DestinationState::Active, String::new()),
        DestinationState::Paused => (v1::DestinationState::Paused, String::new()),
        DestinationState::Disabled { why: reason } => (v1::DestinationState::Disabled, reason.clone()),
        DestinationState::Removed { .. } => (v1::DestinationState::Removed, String::new()),
    };
    v1::Destination {
        tenant: tenant.to_string(),
        destination: destination.id.to_string(),
        kind: destination.spec.kind.clone(),
        settings: String::from_utf8_lossy(&destination.spec.settings).into_owned(),
        retry: Some(retry_policy_to_proto(&destination.spec.retry)),
        concurrency: effective_concurrency(&destination.spec),
        description: destination.spec.description.clone(),
        labels: destination.spec.labels.clone(),
        rate_limit: effective_rate_limit(&destination.spec),
        hold_behind_dead: destination.spec.hold_behind_dead,
        disable_after: span(destination.spec.effective_disable_after().unwrap_or(Span::ZERO)),
        transform: destination.spec.transform.clone(),
        probing: false,
        health,
        state: i32::from(state),
        disabled_why: disabled_reason,
        held_since: destination.held_since.and_then(moment),
        version: destination.version,
        created: moment(destination.created),
        counts: Some(v1::DestinationCounts {
            scheduled: counts.scheduled,
            dead: counts.dead,
            delivered: counts.delivered,
            expired: counts.expired,
            discarded: counts.discarded,
        }),
        shard: u32::from(destination.shard.number()),
        owner_node: owner.map_or(0, |owner| owner.0),
        credential_key: keyring::sealing_key_id(&destination.spec.credential)
            .unwrap_or_default()
            .to_owned(),
        credential_overlap_until: destination
            .previous
            .iter()
            .map(|previous| previous.until)
            .max()
            .and_then(moment),
        client_certificate_expires: destination.spec.certificate_expires.and_then(moment),
        removed_by: match &destination.state {
            DestinationState::Removed { by, .. } => by.clone(),
            DestinationState::Active | DestinationState::Paused | DestinationState::Disabled { .. } => {
                String::new()
            }
        },
    }
}

fn retry_policy_to_proto(policy: &RetryPolicy) -> v1::RetryPolicy {
    let waits = match &policy.waits {
        RetryDelays::Exponential {
            first,
            factor,
            cap,
            retries,
        } => v1::retry_policy::Waits::Exponential(v1::ExponentialWaits {
            first: span(*first),
            factor: *factor,
            cap: span(*cap),
            retries: Some(*retries),
        }),
        RetryDelays::Explicit(waits) => v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
            waits: waits.iter().filter_map(|wait| span(*wait)).collect(),
        }),
    };
    v1::RetryPolicy {
        waits: Some(waits),
        window: span(policy.window),
        floor: span(policy.min_delay),
    }
}

/// Prints a retry policy on one line.
fn format_retry_policy(policy: &RetryPolicy) -> String {
    let waits = match &policy.waits {
        RetryDelays::Exponential {
            first,
            factor,
            cap,
            retries,
        } => format!(
            "first {}, factor {factor}, cap {}, {retries} retries",
            format_span(*first),
            format_span(*cap)
        ),
        RetryDelays::Explicit(waits) => {
            let waits: Vec<String> = waits.iter().map(|wait| format_span(*wait)).collect();
            format!("waits {}", waits.join(","))
        }
    };
    format!(
        "{waits}; window {}, floor {}",
        format_span(policy.window),
        format_span(policy.min_delay)
    )
}

/// Formats labels as `name=value` pairs on one line.
pub(crate) fn format_labels(labels: &BTreeMap<String, String>) -> String {
    let labels = labels.iter().map(|(name, text)| format!("{name}={text}"));
    labels.collect::<Vec<_>>().join(", ")
}

fn format_span(length: Span) -> String {
    format_duration(length.as_duration())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_retry_policy_on_one_line() {
        assert_eq!(
            format_retry_policy(&RetryPolicy::default()),
            "first 5s, factor 4, cap 6h, 10 retries; window 1d, floor 1m"
        );
    }
}
