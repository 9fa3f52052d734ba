//! The head of each tenant's change log hash chain.

use bytes::Bytes;
use pushrail_model::change::ChangeLink;

use crate::codec::wire::message;
use crate::keys::ChangeHeadKey;
use crate::tables::Row;

/// The head of a hash chain, which the tenant's next entry links to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChangeHead {
    /// The number of entries in the chain.
    pub(crate) number: u64,
    /// The hash of the last entry, or empty if there is none.
    pub(crate) hash: Bytes,
}

message!(ChangeHead = ChangeHead { number, hash });
message!(
    ChangeLink = ChangeLink {
        number,
        previous,
        hash
    }
);

impl Row for ChangeHeadKey {
    type Value = ChangeHead;
}
