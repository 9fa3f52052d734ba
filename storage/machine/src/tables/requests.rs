//! The results of requests that changed settings, which are kept for as long as the requests may be repeated.

use pushrail_model::ids::TenantNo;
use pushrail_model::time::Timestamp;

use crate::codec::wire::{WireFieldPair, WireMessage};
use crate::codec::{DecodeError, proto};
use crate::keys::RequestKey;
use crate::tables::RowKey;

/// The stored result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredRequest {
    /// The hash of the request's content, without credentials. A request with the same id and another hash is rejected.
    pub(crate) content_hash: u128,
    /// The object and version that resulted from the request.
    pub(crate) result: RequestResult,
    /// When the request was applied, in cluster time.
    pub(crate) at: Timestamp,
}

/// The object and version that resulted from a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestResult {
    /// The tenant's number.
    pub(crate) tenant: TenantNo,
    /// Identifies the object. For a destination, this is its internal number. For a route, it is the number that the
    /// route had when it was created. For the tenant itself, it is 0.
    pub(crate) object: u32,
    /// The object's version after the request.
    pub(crate) version: u64,
}

impl WireMessage for StoredRequest {
    type Message = proto::KnownRequest;

    fn to_wire(&self) -> proto::KnownRequest {
        let (content_hash_high, content_hash_low) = self.content_hash.split();
        proto::KnownRequest {
            content_hash_high,
            content_hash_low,
            tenant: self.result.tenant.0,
            object: self.result.object,
            version: self.result.version,
            at: self.at.0,
        }
    }

    fn from_wire(message: proto::KnownRequest) -> Result<Self, DecodeError> {
        Ok(Self {
            content_hash: WireFieldPair::join(message.content_hash_high, message.content_hash_low),
            result: RequestResult {
                tenant: TenantNo(message.tenant),
                object: message.object,
                version: message.version,
            },
            at: Timestamp(message.at),
        })
    }
}

impl RowKey for RequestKey {
    type Value = StoredRequest;
}
