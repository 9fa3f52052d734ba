//! Prints the health status of destinations, together with the reason for it.

use pushrail_api::json::of;
use pushrail_api::v1::{Destination, HealthStatus, ListDestinationsResponse};
use serde_json::Value;

use crate::format;
use crate::resource::{ListResponse, Resource, StateInfo};
use crate::times::Times;

/// A list of destinations that is printed with health columns.
pub(super) struct HealthList(pub(super) ListDestinationsResponse);

/// One row of a [`HealthList`].
pub(super) struct HealthRow(Destination);

impl ListResponse for HealthList {
    type Row = HealthRow;

    fn open(self) -> (Vec<HealthRow>, String, StateInfo) {
        let (rows, next, info) = self.0.open();
        (rows.into_iter().map(HealthRow).collect(), next, info)
    }
}

impl Resource for HealthRow {
    const ONE: &'static str = Destination::ONE;
    const MANY: &'static str = Destination::MANY;
    const HEADS: &'static [&'static str] = &["tenant", "destination", "health", "since", "why"];

    fn id(&self) -> String {
        self.0.id()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        let health = self.0.health.clone().unwrap_or_default();
        vec![
            self.0.tenant.clone(),
            self.0.destination.clone(),
            word(&self.0),
            times.distance(health.failing_since).unwrap_or_default(),
            health.why,
        ]
    }

    fn json(&self) -> Value {
        of(&self.0)
    }
}

/// Returns a destination's health status as one word.
pub(super) fn word(destination: &Destination) -> String {
    let status = destination.health.as_ref().map(|health| health.status);
    match status {
        Some(status) => format::health(status),
        None => "-".to_owned(),
    }
}

/// Describes a destination's health: the status, its reason, and how many attempts succeeded and failed in the last 15
/// minutes.
pub(super) fn in_words(destination: &Destination, times: &Times) -> String {
    let Some(health) = &destination.health else {
        return "-".to_owned();
    };
    let mut text = word(destination);
    if health.status() != HealthStatus::Healthy {
        text = format!("{text}: {}", health.why);
    }
    if health.failing_since.is_some() && health.status() != HealthStatus::Healthy {
        text = format!("{text}, since {}", times.with_distance(health.failing_since));
    }
    format!(
        "{text}; {} delivered and {} failed in the last 15 minutes",
        health.recent_delivered, health.recent_failed
    )
}
