//! Waits for new log entries to be applied, on behalf of callers that long-poll a list of events or attempts.
//!
//! Invariant: a caller never waits on a node that cannot receive new entries. The call fails instead, so that the
//! caller can try another node.

use std::time::Duration;

use pushrail_adapters::fair_share::FairSharePermit;
use pushrail_model::ids::{LogIndex, TenantId};
use pushrail_raft::error::ReadError;
use tokio::time::{Instant, sleep_until};

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;

/// The maximum number of concurrent long polls on one node. Each long poll reads the state repeatedly. One tenant may
/// hold at most half of these polls.
pub(crate) const LONG_POLLS_MAX: usize = 512;
/// The minimum time between two reads of a long poll. Every applied entry wakes the poll, even one for another tenant,
/// so without a minimum the poll would read after every write.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// The maximum time between polls, so that a call soon notices if this node is stopping or falling behind.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// A node whose state is older than this is considered disconnected from its cluster. The value is one lease period
/// plus a margin.
const AGE_MAX: Duration = Duration::from_secs(3);

impl ApiOperations {
    /// Reserves a slot for a long poll.
    pub(crate) fn reserve_long_poll(&self, tenant: &TenantId) -> Result<FairSharePermit, ApiError> {
        let permit = self.inner.long_polls.try_acquire(tenant.as_str(), 1);
        permit.ok_or(ApiError::Busy {
            resource: "calls waiting for events or attempts (at most 256 for one tenant)",
        })
    }

    /// Waits until this node may have applied entries after the log index `seen`, but not past the deadline `until`.
    /// `polled_at` is the time at which the caller last read the state.
    pub(crate) async fn await_new_entries(
        &self,
        seen: LogIndex,
        polled_at: Instant,
        until: Instant,
    ) -> Result<(), ApiError> {
        sleep_until((polled_at + POLL_INTERVAL_MIN).min(until)).await;
        let remaining = until.saturating_duration_since(Instant::now());
        let next = LogIndex(seen.0.saturating_add(1));
        let applied = self
            .replica()
            .await_applied(next, remaining.min(POLL_INTERVAL_MAX))
            .await;
        match applied {
            _ if self.replica().is_leaving() => Err(ApiError::Stopping),
            Err(error) if !matches!(error, ReadError::Behind { .. }) => Err(error.into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

/// Fails if this node's state is so stale that a long poll should move to another node.
pub(crate) fn check_staleness(age: Option<Duration>) -> Result<(), ApiError> {
    match age {
        Some(age) if age <= AGE_MAX => Ok(()),
        Some(_) | None => Err(ApiError::Behind {
            reason: "this node is disconnected from the cluster or is lagging behind; another node may have \
                  newer data"
                .to_owned(),
        }),
    }
}
