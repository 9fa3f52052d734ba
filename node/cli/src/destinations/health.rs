//! Prints the health status of destinations, together with the reason for it.

use pushrail_api::json::of;
use pushrail_api::v1::{Destination, HealthStatus, ListDestinationsResponse};
use serde_json::Value;

use crate::format;
use crate::resource::{ListResponse, Resource, StateFreshness};
use crate::times::TimeFormatter;

/// A list of destinations that is printed with health columns.
pub(super) struct HealthList(pub(super) ListDestinationsResponse);

/// One row of a [`HealthList`].
pub(super) struct HealthRow(Destination);

impl ListResponse for HealthList {
    type Row = HealthRow;

    fn into_parts(self) -> (Vec<HealthRow>, String, StateFreshness) {
        let (rows, next, info) = self.0.into_parts();
        (rows.into_iter().map(HealthRow).collect(), next, info)
    }
}

impl Resource for HealthRow {
    const SINGULAR: &'static str = Destination::SINGULAR;
    const PLURAL: &'static str = Destination::PLURAL;
    const HEADERS: &'static [&'static str] = &["tenant", "destination", "health", "since", "why"];

    fn id(&self) -> String {
        self.0.id()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        let health = self.0.health.clone().unwrap_or_default();
        vec![
            self.0.tenant.clone(),
            self.0.destination.clone(),
            status_label(&self.0),
            times.format_relative(health.failing_since).unwrap_or_default(),
            health.why,
        ]
    }

    fn to_json(&self) -> Value {
        of(&self.0)
    }
}

/// Returns a destination's health status as one word.
pub(super) fn status_label(destination: &Destination) -> String {
    let status = destination.health.as_ref().map(|health| health.status);
    match status {
        Some(status) => format::health(status),
        None => "-".to_owned(),
    }
}

/// Describes a destination's health: the status, its reason, and how many attempts succeeded and failed in the last 15
/// minutes.
pub(super) fn describe_health(destination: &Destination, times: &TimeFormatter) -> String {
    let Some(health) = &destination.health else {
        return "-".to_owned();
    };
    let mut text = status_label(destination);
    if health.status() != HealthStatus::Healthy {
        text = format!("{text}: {}", health.why);
    }
    if health.failing_since.is_some() && health.status() != HealthStatus::Healthy {
        text = format!(
            "{text}, since {}",
            times.format_with_relative(health.failing_since)
        );
    }
    format!(
        "{text}; {} delivered and {} failed in the last 15 minutes",
        health.recent_delivered, health.recent_failed
    )
}
