//! Monitors the members' clocks on the leader. It exports their offsets as metrics, warns about clock skew, and
//! triggers a leadership transfer if this node is unfit to lead.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use pushrail_model::ids::NodeId;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::leadership::handover::LeadershipTransfer;
use crate::metrics;
use crate::time::agreement::ClockAgreement;
use crate::time::leader_clock::{ClockObservation, LeaderClock, format_signed_offset};

/// The interval between checks of the clocks.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The task that monitors the members' clocks.
pub(crate) struct ClockMonitor {
    time: Arc<LeaderClock>,
    leadership_transfer: LeadershipTransfer,
    stop: CancellationToken,
    // The members whose offset was exported at the last check (`exported`), and those whose clock was skewed
    // (`skewed`).
    exported: BTreeSet<NodeId>,
    skewed: BTreeSet<NodeId>,
    // Whether this node has already logged that writes are blocked and that no other node can take over as leader.
    stuck: bool,
}

impl ClockMonitor {
    pub(crate) fn new(
        time: Arc<LeaderClock>,
        leadership_transfer: LeadershipTransfer,
        stop: CancellationToken,
    ) -> Self {
        Self {
            time,
            leadership_transfer,
            stop,
            exported: BTreeSet::new(),
            skewed: BTreeSet::new(),
            stuck: false,
        }
    }

    /// Checks the clocks periodically until the node stops.
    pub(crate) async fn run(mut self) {
        let mut tick = tokio::time::interval(CHECK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                () = self.stop.cancelled() => return,
            }
            let observation = self.time.observe_clocks();
            self.export_metrics(observation.as_ref());
            let Some(observation) = observation else {
                self.stuck = false;
                self.skewed.clear();
                continue;
            };
            self.log_skew_changes(&observation);
            self.leadership_transfer.transfer_if_needed(&observation).await;
        }
    }

    fn export_metrics(&mut self, observation: Option<&ClockObservation>) {
        let known = observation
            .map(|observation| observation.ahead.clone())
            .unwrap_or_default();
        for node in &self.exported {
            if !known.contains_key(node) {
                set_offset_gauge(*node, 0);
            }
        }
        for (node, ahead) in &known {
            set_offset_gauge(*node, *ahead);
        }
        self.exported = known.into_keys().collect();
        let time_ahead = observation
            .and_then(|observation| observation.time_ahead)
            .unwrap_or(0);
        ::metrics::gauge!(metrics::STATE_TIME_OFFSET_SECONDS).set(micros_to_seconds(time_ahead));
        let is_skewed = observation.is_some_and(|observation| observation.skew_message.is_some());
        ::metrics::gauge!(metrics::CLOCKS_APART).set(if is_skewed { 1.0 } else { 0.0 });
    }

    /// Logs once when a clock becomes skewed, and once when it recovers.
    fn log_skew_changes(&mut self, observation: &ClockObservation) {
        for (node, ahead) in &observation.skewed {
            if self.skewed.insert(*node) {
                tracing::warn!(%node, ahead = format_signed_offset(*ahead),
                    "a node's clock differs from the majority's; synchronize that node's clock");
            }
        }
        let recovered: Vec<NodeId> = self
            .skewed
            .iter()
            .copied()
            .filter(|node| !observation.skewed.contains_key(node))
            .collect();
        for node in recovered {
            self.skewed.remove(&node);
            tracing::info!(%node, "a node's clock agrees with the majority's again");
        }
        let stuck = matches!(&observation.agreement, ClockAgreement::Skewed { transfer_candidates, .. } if transfer_candidates.is_empty());
        if stuck && !self.stuck {
            let reason = observation.skew_message.as_deref().unwrap_or_default();
            tracing::error!(
                why = reason,
                "writes are rejected until the clocks are synchronized"
            );
        }
        self.stuck = stuck;
    }
}

fn set_offset_gauge(node: NodeId, micros: i64) {
    ::metrics::gauge!(metrics::CLOCK_OFFSET_SECONDS, "node" => node.to_string())
        .set(micros_to_seconds(micros));
}

#[allow(clippy::cast_precision_loss, reason = "metric values may be rounded")]
fn micros_to_seconds(micros: i64) -> f64 {
    micros as f64 / 1e6
}
