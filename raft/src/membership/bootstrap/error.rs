//! The reasons why a node cannot become a member of a cluster.

use std::time::Duration;

use pushrail_model::ids::{BootId, NodeId};
use tonic::Status;

use crate::error::StartError;

/// A node cannot become a member. The message is shown after the node's ID and address.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MemberError {
    #[error("does not respond ({}); start it, or correct its peer address", .0.message())]
    Unreachable(Status),
    #[error("responds, but not on a peer port; use the node's peer address")]
    NotPeerPort,
    #[error("is node {0}; correct the id or the address")]
    WrongNode(NodeId),
    #[error(
        "is another process with the same node id (start number {boot}); stop the one that runs on a copy of the \
         data directory"
    )]
    DuplicateProcess { boot: BootId },
    #[error(
        "already belongs to cluster {}, which consists of {}; use a node that is not in a cluster, or restart this \
         one with an empty directory if you no longer need that cluster",
        .cluster.as_deref().unwrap_or("(no id yet)"),
        format_node_list(.members)
    )]
    AlreadyInCluster {
        cluster: Option<String>,
        members: Vec<NodeId>,
    },
    #[error(
        "is currently joining a new cluster that consists of {}; try again in {} s",
        format_node_list(.members),
        .retry_after.as_secs()
    )]
    JoiningAnotherCluster {
        retry_after: Duration,
        members: Vec<NodeId>,
    },
    #[error(
        "supports data formats up to {supported}, but the cluster uses format {required}; run the same version as \
         the other nodes"
    )]
    UnsupportedFormat { supported: u32, required: u32 },
    #[error("is stopping")]
    Stopping,
    /// The request to form the cluster failed on another node, or did not reach it.
    #[error("{}", .0.message())]
    Rejected(Status),
    /// The right to vote could not be stored.
    #[error(transparent)]
    Directory(#[from] StartError),
}

fn format_node_list(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("node {node}")).collect();
    names.join(", ")
}
