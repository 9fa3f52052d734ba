//! The leader's lease table, which records each member's last report and until when the member may start attempts.
//!
//! Invariant: if `is_over` returns true for a node, the node holds no lease from this or any previous leader. It
//! therefore returns false for every node at the start of a term. This holds only while this node is the leader, so
//! callers must confirm leadership. No node is granted a lease while its shards are being reassigned, because it would
//! start attempts for shards that it is losing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use pushrail_model::ids::{LogIndex, NodeId};
use tokio::sync::watch;

use crate::config::{LEASE, LEASE_MARGIN};
use crate::status::MemberReport;

/// The members' reports and leases in the current term of leadership.
pub(crate) struct LeaseTable {
    leading: Mutex<Option<Leading>>,
    // Changes whenever a report arrives or this node gains or loses leadership.
    changes: watch::Sender<u64>,
    // Incremented whenever a shard reassignment starts or ends, in any term. It is modified only while `leading` is
    // locked.
    givings: AtomicU64,
}

struct Leading {
    term: u64,
    since: Instant,
    members: BTreeMap<NodeId, Granted>,
    // The nodes whose shards are being reassigned.
    losing: BTreeSet<NodeId>,
}

/// The value of the lease table's reassignment counter when a lease request arrived. If the counter has changed since
/// then, shards may have moved during the request, so an expired lease is not renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Taken(u64);

/// The leader's record of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Granted {
    /// The member's last report.
    pub report: MemberReport,
    /// When the report was received.
    pub at: Instant,
    /// The time by which the member's lease has definitely expired.
    pub over_at: Instant,
}

impl LeaseTable {
    pub(crate) fn new() -> Self {
        Self {
            leading: Mutex::new(None),
            changes: watch::Sender::new(0),
            givings: AtomicU64::new(0),
        }
    }

    /// Records that this node became the leader in `term`, at or before `now`.
    pub(crate) fn lead(&self, term: u64, now: Instant) {
        let mut leading = self.lock();
        if leading.as_ref().is_some_and(|present| present.term == term) {
            return;
        }
        *leading = Some(Leading {
            term,
            since: now,
            members: BTreeMap::new(),
            losing: BTreeSet::new(),
        });
        drop(leading);
        self.moved();
    }

    /// Records that this node is no longer the leader.
    pub(crate) fn resign(&self) {
        let led = self.lock().take().is_some();
        if led {
            self.moved();
        }
    }

    /// Returns the term and start time of this node's leadership, if it is the leader.
    pub(crate) fn leading(&self) -> Option<(u64, Instant)> {
        let leading = self.lock();
        leading.as_ref().map(|present| (present.term, present.since))
    }

    /// Returns the current count of shard reassignments, which the caller later passes to `grant`.
    /// Order: call this when a lease request arrives, before confirming leadership for it.
    pub(crate) fn take_up(&self) -> Taken {
        Taken(self.givings.load(Ordering::Acquire))
    }

    /// Blocks leases for `owners` until the returned guard is dropped. Returns `None` if one of them may hold a lease
    /// or this node is no longer the leader in `term`.
    ///
    /// Order: call this before reassigning their shards, and hold the guard until this node has applied the
    /// reassignment. The commit index of any later lease then includes the reassignment, and a returning node applies
    /// that index before it uses the lease.
    pub(crate) fn give_away(
        self: &Arc<Self>,
        term: u64,
        owners: &BTreeSet<NodeId>,
        now: Instant,
    ) -> Option<GivingAway> {
        let mut leading = self.lock();
        let present = leading.as_mut().filter(|present| present.term == term)?;
        if !owners.iter().all(|owner| present.is_over(*owner, now)) {
            return None;
        }
        present.losing.clone_from(owners);
        self.givings.fetch_add(1, Ordering::AcqRel);
        Some(GivingAway {
            lease_table: Arc::clone(self),
            term,
        })
    }

    fn given_away(&self, term: u64) {
        let mut leading = self.lock();
        if let Some(present) = leading.as_mut().filter(|present| present.term == term) {
            present.losing.clear();
            self.givings.fetch_add(1, Ordering::AcqRel);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Leading>> {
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
        taken: Taken,
        now: Instant,
    ) -> bool {
        let mut leading = self.lock();
        let Some(present) = leading.as_mut().filter(|present| present.term == term) else {
            return false;
        };
        // Refuse the lease if the node is losing its shards, or if its lease has expired and a reassignment overlapped
        // with the request. A valid lease can be renewed, because its holder's shards are not being reassigned.
        let moved = self.givings.load(Ordering::Acquire) != taken.0;
        if present.losing.contains(&node) || (moved && present.is_over(node, now)) {
            return false;
        }
        let before = present.members.get(&node);
        if before.is_some_and(|before| before.report.boot > report.boot) {
            return false;
        }
        let over_at = now + LEASE + LEASE_MARGIN;
        present.members.insert(
            node,
            Granted {
                report,
                at: now,
                over_at,
            },
        );
        drop(leading);
        self.moved();
        true
    }

    /// Records a report without granting a lease. An existing lease remains valid.
    pub(crate) fn note(&self, term: u64, node: NodeId, report: MemberReport, now: Instant) {
        let mut leading = self.lock();
        let Some(present) = leading.as_mut().filter(|present| present.term == term) else {
            return;
        };
        // A lease from a previous leader may still be valid.
        let earlier = present.since + LEASE + LEASE_MARGIN;
        let before = present.members.get(&node);
        if before.is_some_and(|before| before.report.boot > report.boot) {
            return;
        }
        let over_at = before.map_or(earlier, |before| before.over_at);
        present.members.insert(
            node,
            Granted {
                report,
                at: now,
                over_at,
            },
        );
        drop(leading);
        self.moved();
    }

    /// Returns the record of each member that has reported.
    pub(crate) fn members(&self) -> BTreeMap<NodeId, Granted> {
        let leading = self.lock();
        leading
            .as_ref()
            .map(|present| present.members.clone())
            .unwrap_or_default()
    }

    /// Whether `node` definitely holds no lease. Either its last lease has expired, or it has none from this leader and
    /// all leases from previous leaders have expired.
    pub(crate) fn is_over(&self, node: NodeId, now: Instant) -> bool {
        let leading = self.lock();
        leading.as_ref().is_some_and(|present| present.is_over(node, now))
    }

    /// Whether this node has been the leader long enough for all leases from previous leaders to expire.
    pub(crate) fn is_settled(&self, now: Instant) -> bool {
        self.leading()
            .is_some_and(|(_, since)| now >= since + LEASE + LEASE_MARGIN)
    }

    /// Returns the fence that `node` last reported to this leader.
    pub(crate) fn fence(&self, node: NodeId) -> Option<LogIndex> {
        let leading = self.lock();
        leading
            .as_ref()
            .and_then(|present| present.members.get(&node))
            .map(|granted| granted.report.fence)
    }

    /// Returns a receiver that is notified whenever the table changes.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn moved(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }
}

impl Leading {
    fn is_over(&self, node: NodeId, now: Instant) -> bool {
        let over_at = self
            .members
            .get(&node)
            .map_or(self.since + LEASE + LEASE_MARGIN, |granted| granted.over_at);
        now >= over_at
    }
}

/// A guard that blocks leases for nodes whose shards are being reassigned, until it is dropped.
pub struct GivingAway {
    lease_table: Arc<LeaseTable>,
    term: u64,
}

impl Drop for GivingAway {
    fn drop(&mut self) {
        self.lease_table.given_away(self.term);
    }
}

#[cfg(test)]
mod tests;
