//! Forms a cluster and reads its membership. `reconciler.rs` changes the membership.

pub(crate) mod bootstrap;
pub(crate) mod reconciler;

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::StorageError;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use openraft::storage::StorageHelper;
use pushrail_model::ids::NodeId;

use crate::error::InitError;
use crate::log::store::LogStore;
use crate::state::machine::{Raft, StateMachine};
use crate::types::{NodeAddresses, StoredMembership, TypeConfig};

/// Initializes the cluster with these members. Does nothing if it already has the same members.
pub(crate) async fn initialize_cluster(
    raft: &Raft,
    members: &BTreeMap<NodeId, NodeAddresses>,
) -> Result<(), InitError> {
    let desired: BTreeMap<u64, NodeAddresses> = members
        .iter()
        .map(|(node, addresses)| (node.0, addresses.clone()))
        .collect();
    match raft.initialize(desired.clone()).await {
        Ok(()) => Ok(()),
        Err(RaftError::APIError(InitializeError::NotInMembers(_))) => Err(InitError::Members(
            "the node that received the request is not among the members".to_owned(),
        )),
        Err(RaftError::APIError(InitializeError::InvalidMembership(error))) => {
            Err(InitError::Members(error.to_string()))
        }
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
            // A node also counts as initialized if it is a follower in a cluster that another node formed.
            let now = effective_membership(raft);
            let same = now
                .nodes()
                .map(|(node, addresses)| (*node, addresses.clone()))
                .eq(desired);
            if same {
                Ok(())
            } else {
                Err(InitError::AlreadyInitialised)
            }
        }
        Err(RaftError::Fatal(fatal)) => Err(InitError::Stopped(fatal.to_string())),
    }
}

/// Returns all members and their addresses, as known to this node.
pub(crate) fn members(raft: &Raft) -> Vec<(NodeId, NodeAddresses)> {
    let now = effective_membership(raft);
    now.nodes()
        .map(|(node, addresses)| (NodeId(*node), addresses.clone()))
        .collect()
}

/// Returns the effective membership, which may not be committed yet.
pub(crate) fn effective_membership(raft: &Raft) -> Arc<StoredMembership> {
    Arc::clone(&raft.metrics().borrow_watched().membership_config)
}

/// Returns the latest membership in the state or the log, for use before the Raft core starts.
pub(crate) async fn load_last_membership(
    log: &mut LogStore,
    machine: &mut StateMachine,
) -> Result<StoredMembership, StorageError<TypeConfig>> {
    let known = StorageHelper::new(log, machine).get_membership().await?;
    Ok(known.effective().as_ref().clone())
}

/// Checks that there is at least one member and that each has a unique peer address.
pub(crate) fn validate_members(members: &BTreeMap<NodeId, NodeAddresses>) -> Result<(), InitError> {
    if members.is_empty() {
        return Err(InitError::Members(
            "a cluster needs at least one member".to_owned(),
        ));
    }
    let mut seen = BTreeMap::new();
    for (node, addresses) in members {
        if addresses.peer.is_empty() {
            return Err(InitError::Members(format!("node {node} has no peer address")));
        }
        if let Some(other) = seen.insert(addresses.peer.as_str(), node) {
            return Err(InitError::Members(format!(
                "nodes {other} and {node} have the same peer address, {}",
                addresses.peer
            )));
        }
    }
    Ok(())
}
