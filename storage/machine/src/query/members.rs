//! Queries for the requested cluster membership.

use std::collections::BTreeMap;

use pushrail_model::ids::NodeId;
use pushrail_model::member::DesiredMember;

use crate::keys::MemberKey;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// The first byte of every `MemberKey` in the `Meta` table.
const TAG: u8 = 5;

/// Returns the most recently requested membership of each node that a `ChangeMembers` command has added, removed or
/// given new addresses.
pub fn desired_members(read: &dyn StoreReader) -> Result<BTreeMap<NodeId, DesiredMember>, StoreError> {
    let rows = tables::read_rows::<MemberKey>(read, KeyRange::prefix(&[TAG]), usize::MAX)?;
    Ok(rows
        .into_iter()
        .map(|(key, desired)| (key.node, desired))
        .collect())
}
