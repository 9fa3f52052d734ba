//! Limits the memory that connections keep between requests. A SQL driver's buffers grow to the largest statement of
//! their connection and never shrink, so only closing the connection frees them.

use std::sync::LazyLock;

use crate::adapter::OutgoingEvent;
use crate::fair_share::{FairShareLimiter, FairSharePermit};

/// The limit on the sum of each connection's largest statement. A driver keeps up to four times as much.
const STATEMENTS_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Buffers of this size are part of the usual cost of a connection.
const UNCOUNTED_BYTES: usize = 32 * 1024;

static SHARES: LazyLock<FairShareLimiter> = LazyLock::new(|| FairShareLimiter::new(STATEMENTS_BYTES_MAX));

/// The size of one connection's buffers.
#[derive(Default)]
pub(super) struct ConnectionBuffers {
    bytes: usize,
    share: Option<FairSharePermit>,
}

impl ConnectionBuffers {
    /// Notes that the connection sends `bytes` of values for this batch.
    pub(super) fn record_statement(&mut self, batch: &[OutgoingEvent<'_>], bytes: usize) {
        if bytes > self.bytes.max(UNCOUNTED_BYTES) {
            // Order: return the old share first, so that it does not count against the new one.
            (self.bytes, self.share) = (bytes, None);
            self.share = batch
                .first()
                .and_then(|first| SHARES.try_acquire(first.tenant, bytes));
        }
    }

    /// Whether the connection may stay open, because its buffers fit in its tenant's share.
    pub(super) fn may_be_kept(&self) -> bool {
        self.bytes == 0 || self.share.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::sample_event;

    #[test]
    fn large_buffers_are_kept_within_tenants_share() {
        let large = STATEMENTS_BYTES_MAX / 3;

        let connections = [("a", large), ("a", large), ("a", 100), ("b", large)].map(|(tenant, bytes)| {
            let mut buffers = ConnectionBuffers::default();
            buffers.record_statement(
                &[OutgoingEvent {
                    tenant,
                    ..sample_event("evt_1", b"")
                }],
                bytes,
            );
            buffers
        });

        assert_eq!(
            connections.each_ref().map(ConnectionBuffers::may_be_kept),
            [true, false, true, true]
        );
    }
}
