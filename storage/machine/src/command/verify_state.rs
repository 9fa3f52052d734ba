//! `VerifyState` marks the entry at which the nodes compare their states. Each node computes its digest outside
//! `apply`.

use pushrail_model::response::Response;

use crate::codec::wire::WireMessage;
use crate::codec::{DecodeError, proto};
use crate::context::ApplyContext;
use crate::keys::VerificationKey;
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::VerificationPoint;

/// Makes the nodes compare their states as of this entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifyState;

impl WireMessage for VerifyState {
    type Message = proto::VerifyState;

    fn to_wire(&self) -> proto::VerifyState {
        proto::VerifyState {}
    }

    fn from_wire(_: proto::VerifyState) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}

pub(super) fn handle(context: &mut ApplyContext<'_, '_>, _: &VerifyState) -> Result<Response, StoreError> {
    let row = VerificationPoint {
        index: context.index,
        at: context.now,
        slice_bytes: 0,
    };
    tables::put(context.txn, &VerificationKey {}, &row);
    Ok(Response::Done)
}
