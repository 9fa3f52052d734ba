//! Each node's session, which is used to detect its repeated batches, and the stored responses to batches that a node
//! may still send again.

use pushrail_model::ids::{BatchNumber, BootId};

use crate::codec::wire::message;
use crate::keys::{SessionBatchKey, SessionKey};
use crate::responses::BatchResponses;
use crate::tables::RowKey;

/// The row that is used to detect a node's repeated and obsolete batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    /// Identifies the node's current process. Batches that the node sent before its last restart are ignored.
    pub(crate) boot: BootId,
    /// The lowest batch number for which the node still awaits a response. Batches with lower numbers are ignored.
    pub(crate) lowest_open: BatchNumber,
}

message!(Session = Session { boot, lowest_open });

impl RowKey for SessionKey {
    type Value = Session;
}

impl RowKey for SessionBatchKey {
    type Value = BatchResponses;
}
