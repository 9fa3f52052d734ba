//! Queries for the requested cluster membership.

use std::collections::BTreeMap;

use pushrail_model::ids::NodeId;
use pushrail_model::member::DesiredMember;

use crate::keys::MemberKey;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;

/// The first byte of every `MemberKey` in the `Meta` table.
const TAG: u8 = 5;

/// Returns the most recently requested membership of each node that a `ChangeMembers` command has added, removed or
/// given new addresses.
pub fn wishes(read: &dyn Read) -> Result<BTreeMap<NodeId, DesiredMember>, StoreError> {
    let rows = tables::rows::<MemberKey>(read, KeyRange::prefix(&[TAG]), usize::MAX)?;
    Ok(rows.into_iter().map(|(key, wish)| (key.node, wish)).collect())
}
