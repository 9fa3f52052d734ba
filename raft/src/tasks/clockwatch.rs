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
use crate::time::agreement::Agreement;
use crate::time::timekeeper::{Sight, Timekeeper, signed};

/// The interval between checks of the clocks.
const LOOK: Duration = Duration::from_millis(200);

/// The task that monitors the members' clocks.
pub(crate) struct ClockWatch {
    time: Arc<Timekeeper>,
    leadership_transfer: LeadershipTransfer,
    stop: CancellationToken,
    // The members whose offset was exported at the last check (`shown`), and those whose clock was skewed (`off`).
    shown: BTreeSet<NodeId>,
    off: BTreeSet<NodeId>,
    // Whether this node has already logged that writes are blocked and that no other node can take over as leader.
    stuck: bool,
}

impl ClockWatch {
    pub(crate) fn new(
        time: Arc<Timekeeper>,
        leadership_transfer: LeadershipTransfer,
        stop: CancellationToken,
    ) -> Self {
        Self {
            time,
            leadership_transfer,
            stop,
            shown: BTreeSet::new(),
            off: BTreeSet::new(),
            stuck: false,
        }
    }

    /// Checks the clocks periodically until the node stops.
    pub(crate) async fn run(mut self) {
        let mut tick = tokio::time::interval(LOOK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                () = self.stop.cancelled() => return,
            }
            let sight = self.time.sight();
            self.show(sight.as_ref());
            let Some(sight) = sight else {
                self.stuck = false;
                self.off.clear();
                continue;
            };
            self.warn(&sight);
            self.leadership_transfer.look(&sight).await;
        }
    }

    fn show(&mut self, sight: Option<&Sight>) {
        let known = sight.map(|sight| sight.ahead.clone()).unwrap_or_default();
        for node in &self.shown {
            if !known.contains_key(node) {
                offset(*node, 0);
            }
        }
        for (node, ahead) in &known {
            offset(*node, *ahead);
        }
        self.shown = known.into_keys().collect();
        let time_ahead = sight.and_then(|sight| sight.time_ahead).unwrap_or(0);
        ::metrics::gauge!(metrics::STATE_TIME_OFFSET_SECONDS).set(seconds(time_ahead));
        let apart = sight.is_some_and(|sight| sight.apart.is_some());
        ::metrics::gauge!(metrics::CLOCKS_APART).set(if apart { 1.0 } else { 0.0 });
    }

    /// Logs once when a clock becomes skewed, and once when it recovers.
    fn warn(&mut self, sight: &Sight) {
        for (node, ahead) in &sight.off {
            if self.off.insert(*node) {
                tracing::warn!(%node, ahead = signed(*ahead),
                    "a node's clock differs from the majority's; synchronize that node's clock");
            }
        }
        let right: Vec<NodeId> = self
            .off
            .iter()
            .copied()
            .filter(|node| !sight.off.contains_key(node))
            .collect();
        for node in right {
            self.off.remove(&node);
            tracing::info!(%node, "a node's clock agrees with the majority's again");
        }
        let stuck = matches!(&sight.agreement, Agreement::Apart { transfer_candidates, .. } if transfer_candidates.is_empty());
        if stuck && !self.stuck {
            let why = sight.apart.as_deref().unwrap_or_default();
            tracing::error!(why, "writes are rejected until the clocks are synchronized");
        }
        self.stuck = stuck;
    }
}

fn offset(node: NodeId, micros: i64) {
    ::metrics::gauge!(metrics::CLOCK_OFFSET_SECONDS, "node" => node.to_string()).set(seconds(micros));
}

#[allow(clippy::cast_precision_loss, reason = "metric values may be rounded")]
fn seconds(micros: i64) -> f64 {
    micros as f64 / 1e6
}
