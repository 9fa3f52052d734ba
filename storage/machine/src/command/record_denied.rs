//! `RecordDenied` records the requests that a node denied in one minute, and deletes expired records.

use pushrail_model::api_key::DenialSummary;
use pushrail_model::ids::NodeId;
use pushrail_model::limits;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::DeniedRequestsKey;
use crate::query::api_keys;
use crate::reject;
use crate::store::{StoreError, Table};
use crate::tables;

/// Records the requests that a node denied in one minute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordDenied {
    /// The node that denied the requests.
    pub node: NodeId,
    /// The minute, counted from the Unix epoch.
    pub minute: u32,
    /// One summary per API key, and one for requests without a valid key. If empty, only expired records are deleted.
    pub denied: Vec<DenialSummary>,
}

message!(RecordDenied = RecordDenied { node, minute, denied });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RecordDenied,
) -> Result<Response, StoreError> {
    if command.denied.len() > limits::COMMAND_DENIED_MAX {
        let limit = u64::try_from(limits::COMMAND_DENIED_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("refused keys in a command", limit));
    }
    if let Some((start, end)) = api_keys::expired_denials_range(context.now) {
        context.txn.delete_range(Table::Meta, start, end);
    }
    for denied in &command.denied {
        let key = DeniedRequestsKey {
            minute: command.minute,
            node: command.node,
            key: denied.key.as_ref().map(ToString::to_string).unwrap_or_default(),
        };
        // Add to the existing count, because a node that restarts can report the same minute twice.
        let before = tables::get(context.txn, &key)?.map_or(0, |before| before.count);
        let denied = DenialSummary {
            count: before.saturating_add(denied.count),
            ..denied.clone()
        };
        tables::put(context.txn, &key, &denied);
    }
    Ok(Response::Done)
}
