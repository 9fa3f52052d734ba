//! The head of each tenant's change log hash chain.

use bytes::Bytes;
use pushrail_model::change::ChangeLink;

use crate::codec::wire::message;
use crate::keys::ChangeHeadKey;
use crate::tables::Row;

/// The end of a tenant's change log hash chain. The tenant's next change log entry links to this hash.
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
