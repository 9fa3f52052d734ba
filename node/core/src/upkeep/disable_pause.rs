//! Pauses automatic disabling while a node delivers although its outbound network has failed, which it does when the
//! other nodes cannot take over. Every node keeps track of these outages, so that a new leader knows them too.

use std::collections::{HashSet, VecDeque};
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use metrics::gauge;
use pushrail_machine::query::outbound::had_no_response;
use pushrail_machine::query::upkeep::failing::FailingDestination;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::Replica;
use pushrail_raft::status::health::OutboundStatus;
use tracing::{error, info};

use crate::delivery::outbound::vote::TENANTS_MIN;
use crate::metrics::AUTO_DISABLE_PAUSED;

/// How often the members' health is read.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a failing node has to withdraw before the operator is alerted. The other nodes must check their own
/// networks first.
const ALERT_AFTER: Span = Span::from_secs(12);
/// How long after its start a node may not have noticed an outage yet, because few attempts were due.
const STARTUP: Duration = Duration::from_secs(10 * 60);
/// The number of past outages that are remembered. Outages of all nodes are rare.
const OUTAGES_MAX: usize = 64;

/// Decides which failing destinations are spared because of the cluster's own network.
pub(super) struct DisablePause {
    started_at: Instant,
    outages: Mutex<Outages>,
}

#[derive(Default)]
struct Outages {
    /// When the current outage began.
    current: Option<Timestamp>,
    /// The start and the end of each past outage, oldest first.
    past: VecDeque<(Timestamp, Timestamp)>,
}

impl DisablePause {
    pub(super) fn new() -> Self {
        Self {
            started_at: Instant::now(),
            outages: Mutex::default(),
        }
    }

    /// Follows the members' health until the future is dropped.
    pub(super) async fn watch(&self, replica: &Replica) -> Infallible {
        let mut was_alerting = false;
        loop {
            let health = replica.cluster_health();
            let is_outage = health
                .peers
                .values()
                .chain([&health.local])
                .any(|node| node.outbound == OutboundStatus::Failing && node.withdrawn.is_none());
            let is_paused = self.lock().update(is_outage, replica.lease().state_time_now());
            let is_alerting = is_paused && replica.leader_view().is_some();
            if is_alerting && !was_alerting {
                error!(
                    "automatic disabling is paused: nodes cannot connect to destinations, and no other node can take over"
                );
            } else if was_alerting && !is_paused {
                info!("automatic disabling is no longer paused");
            }
            was_alerting = is_alerting;
            gauge!(AUTO_DISABLE_PAUSED).set(u8::from(is_alerting));
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Removes the destinations that must not be disabled `now`. `onset` is the earliest time at which an outage that
    /// has not been noticed yet may have begun.
    pub(super) fn remove_spared(
        &self,
        found: &mut Vec<FailingDestination>,
        onset: Timestamp,
        now: Timestamp,
    ) {
        let may_be_outage = |failing: &FailingDestination| {
            failing.since >= onset && failing.last.as_ref().is_some_and(had_no_response)
        };
        let suspects = found.iter().filter(|failing| may_be_outage(failing));
        let tenants: HashSet<_> = suspects
            .map(|failing| (failing.partition, failing.tenant))
            .collect();
        if tenants.len() >= TENANTS_MIN && self.started_at.elapsed() < STARTUP {
            found.retain(|failing| !may_be_outage(failing));
        }
        let outages = self.lock();
        found.retain(|failing| outages.allows_disabling(failing, now));
    }

    fn lock(&self) -> MutexGuard<'_, Outages> {
        self.outages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Outages {
    /// Records whether there is an outage, and returns whether it has lasted long enough to alert the operator.
    fn update(&mut self, is_outage: bool, now: Timestamp) -> bool {
        let is_long = |start: &Timestamp| now.since(*start) >= ALERT_AFTER;
        // The cluster's time is zero until this node has heard from a leader.
        if is_outage && now > Timestamp::ZERO {
            return is_long(self.current.get_or_insert(now));
        }
        self.past
            .extend(self.current.take().filter(is_long).map(|start| (start, now)));
        if self.past.len() > OUTAGES_MAX {
            self.past.pop_front();
        }
        false
    }

    /// Whether a destination has failed for its whole period outside of outages, and again after the last outage.
    fn allows_disabling(&self, failing: &FailingDestination, now: Timestamp) -> bool {
        let overlaps = self
            .past
            .iter()
            .map(|(start, end)| end.since(failing.since.max(*start)));
        let period = overlaps.fold(failing.after, Span::plus);
        self.current.is_none()
            && now.since(failing.since) >= period
            && failing.last.map(|last| last.at) >= self.past.back().map(|(_, end)| *end)
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::health::LastFailure;
    use pushrail_model::ids::{DestinationNo, TenantNo};
    use pushrail_model::outcome::Cause;
    use pushrail_model::shard::Partition;

    use super::*;

    fn hour(hour: u64) -> Timestamp {
        Timestamp(hour * Span::HOUR.0)
    }

    /// Counts how many of several tenants' destinations are disabled. They may fail for five hours, and have been
    /// unreachable since hour 10.
    fn disabled(pause: &DisablePause, tenants: u32, onset: u64, last_failure: u64, now: u64) -> usize {
        let failing = |tenant| FailingDestination {
            partition: Partition::default(),
            tenant: TenantNo(tenant),
            destination: DestinationNo(1),
            since: hour(10),
            after: Span(5 * Span::HOUR.0),
            last: Some(LastFailure {
                cause: Cause::Network,
                status: None,
                at: hour(last_failure),
            }),
        };
        let mut found = (0..tenants).map(failing).collect();
        pause.remove_spared(&mut found, hour(onset), hour(now));
        found.len()
    }

    #[test]
    fn outage_does_not_count_towards_period() {
        let pause = DisablePause::new();

        assert!(!pause.lock().update(true, hour(12)));
        assert!(pause.lock().update(true, hour(13)));
        assert_eq!(disabled(&pause, 1, 9, 19, 19), 0);

        assert!(!pause.lock().update(false, hour(20)));
        assert_eq!(disabled(&pause, 1, 9, 22, 22), 0);
        assert_eq!(disabled(&pause, 1, 9, 19, 23), 0, "it has not failed since");
        assert_eq!(disabled(&pause, 1, 9, 22, 23), 1);
    }

    #[test]
    fn restarted_node_waits_only_if_state_suggests_outage() {
        let pause = DisablePause::new();

        assert_eq!(disabled(&pause, 3, 9, 15, 15), 0);
        assert_eq!(disabled(&pause, 1, 9, 15, 15), 1, "one dead receiver");
        assert_eq!(disabled(&pause, 3, 14, 15, 15), 3, "others have received events");
    }
}
