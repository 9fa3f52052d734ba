//! `VerifySlice` marks the entry at which the nodes compare the next slice of their states. The round's position moves
//! only with `RecordVerification`, so a slice that was interrupted is compared again.

use pushrail_model::ids::LogIndex;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{VerificationKey, VerificationRoundKey};
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::{VerificationPoint, VerificationRound};

/// Makes the nodes compare the next slice of their states as of this entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifySlice {
    /// The index of the previous comparison, or 0 if there was none. The command has no effect if another comparison
    /// has started since, so that it does not replace one that an operator requested.
    pub previous: LogIndex,
    /// The size of the slice, in bytes of keys and values.
    pub bytes: u64,
}

message!(VerifySlice = VerifySlice { previous, bytes });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &VerifySlice,
) -> Result<Response, StoreError> {
    if tables::get(context.txn, &VerificationKey {})?.is_some_and(|last| last.index != command.previous) {
        return Ok(Response::Done);
    }
    if tables::get(context.txn, &VerificationRoundKey {})?.is_none() {
        tables::put(
            context.txn,
            &VerificationRoundKey {},
            &VerificationRound::new(context.now),
        );
    }
    let point = VerificationPoint {
        index: context.index,
        at: context.now,
        slice_bytes: command.bytes,
    };
    tables::put(context.txn, &VerificationKey {}, &point);
    Ok(Response::Done)
}
