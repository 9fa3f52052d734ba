//! The leader's lease table, which records each member's last report and until when the member may start attempts.
//!
//! Invariant: if `is_expired` returns true for a node, the node holds no lease from this or any previous leader. It
//! therefore returns false for every node at the start of a term. This holds only while this node is the leader, so
//! callers must confirm leadership. No node is granted a lease while its shards are being reassigned, because it would
//! start attempts for shards that it is losing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use pushrail_model::ids::{LogIndex, NodeId};
use tokio::sync::watch;

use crate::config::{LEASE_DURATION, LEASE_MARGIN};
use crate::status::MemberReport;

/// The members' reports and leases in the current term of leadership.
pub(crate) struct LeaseTable {
    leading: Mutex<Option<LeaderTerm>>,
    // Changes whenever a report arrives or this node gains or loses leadership.
    changes: watch::Sender<u64>,
    // Incremented whenever a shard reassignment starts or ends, in any term. It is modified only while `leading` is
    // locked.
    reassignments: AtomicU64,
}

struct LeaderTerm {
    term: u64,
    since: Instant,
    members: BTreeMap<NodeId, MemberLease>,
    // The nodes whose shards are being reassigned.
    blocked: BTreeSet<NodeId>,
}

/// The value of the lease table's reassignment counter when a lease request arrived. If the counter has changed since
/// then, shards may have moved during the request, so an expired lease is not renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReassignmentCount(u64);

/// The leader's record of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberLease {
    /// The member's last report.
    pub report: MemberReport,
    /// When the report was received.
    pub at: Instant,
    /// The time by which the member's lease has definitely expired.
    pub expires_at: Instant,
}

impl LeaseTable {
    pub(crate) fn new() -> Self {
        Self {
            leading: Mutex::new(None),
            changes: watch::Sender::new(0),
            reassignments: AtomicU64::new(0),
        }
    }

    /// Records that this node became the leader in `term`, at or before `now`.
    pub(crate) fn become_leader(&self, term: u64, now: Instant) {
        let mut leading = self.lock();
        if leading.as_ref().is_some_and(|current| current.term == term) {
            return;
        }
        *leading = Some(LeaderTerm {
            term,
            since: now,
            members: BTreeMap::new(),
            blocked: BTreeSet::new(),
        });
        drop(leading);
        self.notify_changed();
    }

    /// Records that this node is no longer the leader.
    pub(crate) fn resign(&self) {
        let was_leader = self.lock().take().is_some();
        if was_leader {
            self.notify_changed();
        }
    }

    /// Returns the term and start time of this node's leadership, if it is the leader.
    pub(crate) fn current_leadership(&self) -> Option<(u64, Instant)> {
        let leading = self.lock();
        leading.as_ref().map(|current| (current.term, current.since))
    }

    /// Returns the current count of shard reassignments, which the caller later passes to `grant`.
    /// Order: call this when a lease request arrives, before confirming leadership for it.
    pub(crate) fn reassignment_count(&self) -> ReassignmentCount {
        ReassignmentCount(self.reassignments.load(Ordering::Acquire))
    }

    /// Blocks leases for `owners` until the returned guard is dropped. Returns `None` if one of them may hold a lease
    /// or this node is no longer the leader in `term`.
    ///
    /// Order: call this before reassigning their shards, and hold the guard until this node has applied the
    /// reassignment. The commit index of any later lease then includes the reassignment, and a returning node applies
    /// that index before it uses the lease.
    pub(crate) fn begin_reassignment(
        self: &Arc<Self>,
        term: u64,
        owners: &BTreeSet<NodeId>,
        now: Instant,
    ) -> Option<ReassignmentGuard> {
        let mut leading = self.lock();
        let current = leading.as_mut().filter(|current| current.term == term)?;
        if !owners.iter().all(|owner| current.is_expired(*owner, now)) {
            return None;
        }
        current.blocked.clone_from(owners);
        self.reassignments.fetch_add(1, Ordering::AcqRel);
        Some(ReassignmentGuard {
            lease_table: Arc::clone(self),
            term,
        })
    }

    fn end_reassignment(&self, term: u64) {
        let mut leading = self.lock();
        if let Some(current) = leading.as_mut().filter(|current| current.term == term) {
            current.blocked.clear();
            self.reassignments.fetch_add(1, Ordering::AcqRel);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<LeaderTerm>> {
        self.leading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a report and grants a lease for it. Returns `false` if this node no longer leads in `term`, the report
    /// is from an earlier boot of the node, or a shard reassignment overlapped with the request.
    ///
    /// Order: call this before sending the response, or a node could hold a lease that the leader does not know about.
    pub(crate) fn grant(
        &self,
        term: u64,
        node: NodeId,
        report: MemberReport,
        count_at_request: ReassignmentCount,
        now: Instant,
    ) -> bool {
        let mut leading = self.lock();
        let Some(current) = leading.as_mut().filter(|current| current.term == term) else {
            return false;
        };
        // Refuse the lease if the node is losing its shards, or if its lease has expired and a reassignment overlapped
        // with the request. A valid lease can be renewed, because its holder's shards are not being reassigned.
        let moved = self.reassignments.load(Ordering::Acquire) != count_at_request.0;
        if current.blocked.contains(&node) || (moved && current.is_expired(node, now)) {
            return false;
        }
        let before = current.members.get(&node);
        if before.is_some_and(|before| before.report.boot > report.boot) {
            return false;
        }
        let expires_at = now + LEASE_DURATION + LEASE_MARGIN;
        current.members.insert(
            node,
            MemberLease {
                report,
                at: now,
                expires_at,
            },
        );
        drop(leading);
        self.notify_changed();
        true
    }

    /// Records a report without granting a lease. An existing lease remains valid.
    pub(crate) fn record_report(&self, term: u64, node: NodeId, report: MemberReport, now: Instant) {
        let mut leading = self.lock();
        let Some(current) = leading.as_mut().filter(|current| current.term == term) else {
            return;
        };
        // A lease from a previous leader may still be valid.
        let earlier = current.since + LEASE_DURATION + LEASE_MARGIN;
        let before = current.members.get(&node);
        if before.is_some_and(|before| before.report.boot > report.boot) {
            return;
        }
        let expires_at = before.map_or(earlier, |before| before.expires_at);
        current.members.insert(
            node,
            MemberLease {
                report,
                at: now,
                expires_at,
            },
        );
        drop(leading);
        self.notify_changed();
    }

    /// Returns the record of each member that has reported.
    pub(crate) fn members(&self) -> BTreeMap<NodeId, MemberLease> {
        let leading = self.lock();
        leading
            .as_ref()
            .map(|current| current.members.clone())
            .unwrap_or_default()
    }

    /// Whether `node` definitely holds no lease. Either its last lease has expired, or it has none from this leader and
    /// all leases from previous leaders have expired.
    pub(crate) fn is_expired(&self, node: NodeId, now: Instant) -> bool {
        let leading = self.lock();
        leading
            .as_ref()
            .is_some_and(|current| current.is_expired(node, now))
    }

    /// Whether this node has been the leader long enough for all leases from previous leaders to expire.
    pub(crate) fn previous_leases_expired(&self, now: Instant) -> bool {
        self.current_leadership()
            .is_some_and(|(_, since)| now >= since + LEASE_DURATION + LEASE_MARGIN)
    }

    /// Returns the fence that `node` last reported to this leader.
    pub(crate) fn last_reported_fence(&self, node: NodeId) -> Option<LogIndex> {
        let leading = self.lock();
        leading
            .as_ref()
            .and_then(|current| current.members.get(&node))
            .map(|granted| granted.report.fence)
    }

    /// Returns a receiver that is notified whenever the table changes.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn notify_changed(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }
}

impl LeaderTerm {
    fn is_expired(&self, node: NodeId, now: Instant) -> bool {
        let expires_at = self
            .members
            .get(&node)
            .map_or(self.since + LEASE_DURATION + LEASE_MARGIN, |granted| {
                granted.expires_at
            });
        now >= expires_at
    }
}

/// A guard that blocks leases for nodes whose shards are being reassigned, until it is dropped.
pub struct ReassignmentGuard {
    lease_table: Arc<LeaseTable>,
    term: u64,
}

impl Drop for ReassignmentGuard {
    fn drop(&mut self) {
        self.lease_table.end_reassignment(self.term);
    }
}

#[cfg(test)]
mod tests;
