//! Checks that acknowledged events were delivered as the cluster claims. It compares each event's explanation (a node's
//! record of what happened to the event) with the requests that the receiver recorded, and lists every mismatch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use pushrail_api::v1;

use crate::api_client::{ApiClient, linearizable};
use crate::eventually::poll;
use crate::load::AcknowledgedEvent;
use crate::receiver::{SignatureCheck, WebhookReceiver};

const CONCURRENT_QUERIES: usize = 32;

/// A destination and its receiver.
#[derive(Clone)]
pub struct WebhookEndpoint {
    /// The tenant.
    pub tenant: String,
    /// The destination's id.
    pub destination: String,
    /// The receiver.
    pub receiver: Arc<WebhookReceiver>,
    /// The destination's path at the receiver.
    pub path: String,
}

/// The results for all acknowledged events.
#[derive(Debug, Default)]
pub struct AuditReport {
    /// Deliveries that arrived.
    pub delivered: usize,
    /// Deliveries with more than one attempt.
    pub retried: usize,
    /// The number of dead letters for each reason, such as `permanent, auth (401)`.
    pub dead: BTreeMap<String, usize>,
    /// The number of duplicates: requests that the receiver accepted for an event that it already had.
    pub duplicates: usize,
    /// All mismatches, each as a sentence.
    pub faults: Vec<String>,
}

impl AuditReport {
    /// The number of dead letters.
    pub fn dead_letter_count(&self) -> usize {
        self.dead.values().sum()
    }

    /// Panics if anything acknowledged is unaccounted for.
    pub fn assert_clean(&self) {
        let shown = &self.faults[..self.faults.len().min(10)];
        assert!(
            self.faults.is_empty(),
            "{} faults, such as {shown:#?}",
            self.faults.len()
        );
    }
}

/// Waits until none of these destinations has a scheduled delivery.
pub async fn wait_until_drained(
    api: &ApiClient,
    endpoints: &[WebhookEndpoint],
    within: Duration,
) -> Result<(), String> {
    poll(within, || async {
        let mut waiting = Vec::new();
        for endpoint in endpoints {
            let destination = api.destination(&endpoint.tenant, &endpoint.destination).await;
            let destination = destination.map_err(|status| status.to_string())?;
            let scheduled = destination.counts.map_or(0, |counts| counts.scheduled);
            if scheduled > 0 {
                waiting.push(format!(
                    "{} at {}/{}",
                    scheduled, endpoint.tenant, endpoint.destination
                ));
            }
        }
        if waiting.is_empty() {
            Ok(())
        } else {
            Err(format!("scheduled: {}", waiting.join(", ")))
        }
    })
    .await
}

/// Compares the record of every acknowledged event, read from one node, with the requests that the receivers got.
pub async fn audit_deliveries(
    api: &ApiClient,
    acknowledged: &[AcknowledgedEvent],
    endpoints: &[WebhookEndpoint],
) -> AuditReport {
    let mut audit = AuditReport::default();
    let accepted: BTreeMap<(&str, &str), BTreeMap<String, usize>> = endpoints
        .iter()
        .map(|endpoint| {
            let key = (endpoint.tenant.as_str(), endpoint.destination.as_str());
            (key, endpoint.receiver.accepted_counts(&endpoint.path))
        })
        .collect();
    audit.duplicates = accepted
        .values()
        .flat_map(BTreeMap::values)
        .map(|times| times - 1)
        .sum();

    for endpoint in endpoints {
        for request in endpoint.receiver.requests_to(&endpoint.path) {
            if let SignatureCheck::Invalid(reason) = request.signature {
                audit.faults.push(format!(
                    "a request for {} is signed wrongly: {reason}",
                    request.webhook_id
                ));
            }
        }
    }

    let mut ids = BTreeSet::new();
    for acked in acknowledged {
        if !ids.insert(&acked.event) {
            audit
                .faults
                .push(format!("two acknowledgements share the id {}", acked.event));
        }
    }

    let mut explanations = futures::stream::iter(acknowledged)
        .map(|acked| async move {
            (
                acked,
                api.explain(&acked.tenant, &acked.event, linearizable()).await,
            )
        })
        .buffer_unordered(CONCURRENT_QUERIES);
    while let Some((acked, explanation)) = explanations.next().await {
        match explanation {
            Err(status) => audit
                .faults
                .push(format!("{} is acknowledged and unknown: {status}", acked.event)),
            Ok(explanation) => audit.check_event(acked, &explanation, &accepted),
        }
    }
    audit
}

impl AuditReport {
    fn check_event(
        &mut self,
        acked: &AcknowledgedEvent,
        explanation: &v1::ExplainEventResponse,
        accepted: &BTreeMap<(&str, &str), BTreeMap<String, usize>>,
    ) {
        if explanation.deliveries.len() != usize::try_from(acked.deliveries).unwrap_or(usize::MAX) {
            let found = explanation.deliveries.len();
            self.faults.push(format!(
                "{} was acknowledged with {} deliveries and has {found}",
                acked.event, acked.deliveries
            ));
        }
        if usize::try_from(explanation.payload_bytes) != Ok(acked.payload.len()) {
            self.faults.push(format!(
                "{} has a payload of {} bytes",
                acked.event, explanation.payload_bytes
            ));
        }
        for explained in &explanation.deliveries {
            let Some(delivery) = &explained.delivery else {
                self.faults
                    .push(format!("{}: a delivery without itself", acked.event));
                continue;
            };
            self.retried += usize::from(explained.attempts.len() > 1);
            let key = (acked.tenant.as_str(), delivery.destination.as_str());
            let times = accepted
                .get(&key)
                .and_then(|counts| counts.get(&acked.event))
                .copied()
                .unwrap_or(0);
            match delivery.state() {
                v1::DeliveryState::Delivered => {
                    self.delivered += 1;
                    if times == 0 {
                        self.faults.push(format!(
                            "{} is delivered to {key:?}, which never took it",
                            acked.event
                        ));
                    }
                }
                v1::DeliveryState::Dead => self.count_dead_letter(&acked.event, delivery, explained),
                v1::DeliveryState::Scheduled
                | v1::DeliveryState::Expired
                | v1::DeliveryState::Discarded
                | v1::DeliveryState::Cancelled
                | v1::DeliveryState::Unspecified => {
                    self.faults
                        .push(format!("{} to {key:?} is {:?}", acked.event, delivery.state()));
                }
            }
        }
    }

    fn count_dead_letter(&mut self, event: &str, delivery: &v1::Delivery, explained: &v1::ExplainedDelivery) {
        let last = explained
            .attempts
            .last()
            .and_then(|attempt| Some((attempt.failure.as_ref()?, attempt.status)));
        let Some((failure, status)) = last else {
            self.faults
                .push(format!("{event} is dead without a failed attempt"));
            return;
        };
        if delivery.death_reason() == v1::DeathReason::Unspecified {
            self.faults.push(format!("{event} is dead without a reason"));
        }
        let label =
            |name: &str, prefix: &str| name.trim_start_matches(prefix).to_lowercase().replace('_', " ");
        let reason = label(delivery.death_reason().as_str_name(), "DEATH_REASON_");
        let cause = label(failure.cause().as_str_name(), "CAUSE_");
        let status = status.map(|status| format!(" ({status})")).unwrap_or_default();
        *self.dead.entry(format!("{reason}, {cause}{status}")).or_default() += 1;
    }
}
