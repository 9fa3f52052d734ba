//! Reads the rows of a comparison at a limited pace, and computes their digest.
//!
//! Invariant: a cancelled scan yields no digest. The digest of a partial scan would differ, and stop a healthy node.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use metrics::counter;
use pushrail_machine::digest::{StateDigest, digest, slice_digest};
use pushrail_machine::query;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};

use crate::metrics::VERIFICATION_READ_BYTES_TOTAL;
use crate::state::VerificationRequest;

/// The scan pauses after this many bytes, to leave disk and CPU time for clients.
const CHUNK_BYTES: u64 = 1024 * 1024;
const PAUSE: Duration = Duration::from_millis(10);

/// Returns the digest and the position of the next slice, or `None` if the request was cancelled.
pub(super) fn compute_digest(
    request: VerificationRequest,
) -> Result<Option<(StateDigest, Bytes)>, StoreError> {
    let view = ThrottledView {
        request,
        bytes: Cell::new(0),
    };
    let result = match view.request.point.slice_bytes {
        0 => (digest(&view)?, Bytes::new()),
        bytes => {
            let position = query::state_comparison_round(&view)?.map(|round| round.position);
            slice_digest(&view, &position.unwrap_or_default(), bytes)?
        }
    };
    counter!(VERIFICATION_READ_BYTES_TOTAL).increment(view.bytes.get());
    Ok((!view.request.cancelled.is_cancelled()).then_some(result))
}

/// A view whose scans pause regularly, and end early if the request is cancelled.
struct ThrottledView {
    request: VerificationRequest,
    /// The bytes read since the last pause.
    bytes: Cell<u64>,
}

impl StoreReader for ThrottledView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.request.view.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        if self.request.cancelled.is_cancelled() {
            return Ok(());
        }
        self.request.view.scan(table, range, &mut |key, value| {
            self.bytes
                .set(self.bytes.get() + (key.len() + value.len()) as u64);
            if self.bytes.get() >= CHUNK_BYTES {
                counter!(VERIFICATION_READ_BYTES_TOTAL).increment(self.bytes.take());
                std::thread::sleep(PAUSE);
            }
            if self.request.cancelled.is_cancelled() {
                return Ok(ControlFlow::Break(()));
            }
            visitor(key, value)
        })
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::LogIndex;
    use pushrail_model::time::Timestamp;
    use pushrail_rocks::RocksOptions;

    use super::*;
    use crate::hints::HintSender;
    use crate::state::{OpenMode, StateHandle};

    #[tokio::test]
    async fn cancellation_affects_only_earlier_requests() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateHandle::open(
            dir.path(),
            OpenMode::Create,
            RocksOptions::default(),
            HintSender::default(),
        )
        .unwrap();
        let point = query::VerificationPoint {
            index: LogIndex(1),
            at: Timestamp::ZERO,
            slice_bytes: 100,
        };
        state.request_verification(point);
        let earlier = state.next_verification().await;

        state.cancel_verification();
        state.request_verification(point);

        assert_eq!(compute_digest(earlier).unwrap(), None);
        assert!(compute_digest(state.next_verification().await).unwrap().is_some());
    }
}
