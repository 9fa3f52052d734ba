//! The head (the latest hash) of the hash chain that links each tenant's change log entries.

use bytes::Bytes;
use pushrail_model::change::ChangeLink;

use crate::codec::wire::message;
use crate::keys::ChangeHeadKey;
use crate::tables::RowKey;

/// The end of the hash chain that links a tenant's change log entries. The tenant's next entry links to this hash.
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

impl RowKey for ChangeHeadKey {
    type Value = ChangeHead;
}
