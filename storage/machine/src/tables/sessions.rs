//! The nodes' sessions, and the responses to batches that their senders may still repeat.

use pushrail_model::ids::{BatchNumber, BootId};

use crate::answers::Answers;
use crate::codec::wire::message;
use crate::keys::{SessionBatchKey, SessionKey};
use crate::tables::Row;

/// A node's current boot, and its lowest batch that has no response yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    /// The current boot. Batches of earlier boots are ignored.
    pub(crate) boot: BootId,
    /// The lowest open batch. Batches with lower numbers are ignored.
    pub(crate) lowest_open: BatchNumber,
}

message!(Session = Session { boot, lowest_open });

impl Row for SessionKey {
    type Value = Session;
}

impl Row for SessionBatchKey {
    type Value = Answers;
}
