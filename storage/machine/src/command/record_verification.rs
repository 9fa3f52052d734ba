//! `RecordVerification` advances the round of comparisons past the rows on which all members have agreed.

use bytes::Bytes;
use pushrail_model::ids::LogIndex;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{VerificationKey, VerificationRoundKey};
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::VerificationRound;

/// Records that all members agreed in a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordVerification {
    /// The comparison's index. The command has no effect if the comparison is already recorded, or is not the latest.
    pub index: LogIndex,
    /// Where the next slice starts. It is empty if the comparison reached the end of the state, which ends the round.
    pub next: Bytes,
}

message!(RecordVerification = RecordVerification { index, next });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RecordVerification,
) -> Result<Response, StoreError> {
    let round = tables::get(context.txn, &VerificationRoundKey {})?;
    let mut round = round.unwrap_or_else(|| VerificationRound::new(context.now));
    let point = tables::get(context.txn, &VerificationKey {})?;
    let Some(point) = point.filter(|point| point.index == command.index && point.index != round.agreed_index)
    else {
        return Ok(Response::Done);
    };
    if command.next.is_empty() {
        // A comparison of the whole state can end a round at any point, so that round does not show the state's size.
        if point.slice_bytes > 0 {
            round.previous_bytes = round.bytes;
        }
        round.bytes = 0;
        round.started = context.now;
    } else {
        round.bytes = round.bytes.saturating_add(point.slice_bytes);
    }
    round.position = command.next.clone();
    round.agreed_index = point.index;
    round.agreed_at = context.now;
    tables::put(context.txn, &VerificationRoundKey {}, &round);
    Ok(Response::Done)
}
