//! The errors that a replica returns to its callers.

use std::io;
use std::path::PathBuf;

use pushrail_machine::store::StoreError;
use pushrail_model::ids::{LogIndex, NodeId};

/// The recovery advice for a data directory that has lost data.
pub const RECOVERY_ADVICE: &str = "to recover the data from the other nodes, move this node's data directory aside and \
     start the node with an empty one; if `pushrail cluster status` does not show the node as live within a minute, \
     restart the leader so that the next leader sends it the data";

/// The advice for a node that was removed from its cluster.
pub const REMOVED_ADVICE: &str = "this node was permanently removed from the cluster, and its id cannot be reused; to add \
     this machine again, start a node with a new id and an empty directory, then run `pushrail cluster add`";

/// A replica could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory could not be used.
    #[error("failed to use data directory {path}")]
    Directory {
        /// The data directory.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The data directory is not this node's, is in use, or is damaged.
    #[error("data directory {path}: {reason}")]
    Rejected {
        /// The data directory.
        path: PathBuf,
        /// The reason and the suggested fix.
        reason: String,
    },
    /// The data directory is corrupt or has lost data.
    #[error("data directory {path}: {reason}")]
    Damaged {
        /// The data directory.
        path: PathBuf,
        /// A description of the damage, its location and the suggested fix.
        reason: String,
    },
    /// The data directory was written by an incompatible version of this program.
    #[error("data directory {path}: {reason}")]
    Version {
        /// The data directory.
        path: PathBuf,
        /// The affected file and the version that can read it.
        reason: String,
    },
    /// The node was removed from its cluster.
    #[error("data directory {path}: {REMOVED_ADVICE}")]
    Removed {
        /// The data directory.
        path: PathBuf,
    },
    /// The state could not be opened.
    #[error("failed to open the state database")]
    State(#[from] StoreError),
    /// The log could not be opened.
    #[error("failed to open the Raft log")]
    Log(#[source] io::Error),
    /// The peer address could not be bound.
    #[error("failed to listen for peers on {address}")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// A setting is invalid.
    #[error("{0}")]
    Setting(String),
    /// The Raft core failed to start.
    #[error("failed to start the consensus core: {0}")]
    Core(String),
}

/// The category of a fatal error, which determines the exit code of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureCause {
    /// A disk write, sync or read failed.
    Disk,
    /// Data on the disk is corrupt.
    Damage,
    /// The node's data is intact but has diverged from the other nodes' data.
    Diverged,
    /// The data directory is an older copy of this node's directory.
    Outdated,
    /// A background task or thread exited unexpectedly, which is a bug.
    Internal,
    /// The cluster has permanently removed the node.
    Removed,
    /// Any other cause.
    Other,
}

/// A fatal error that stops the node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct FatalError {
    /// The category of the error.
    pub cause: FailureCause,
    /// The error message, including all its causes.
    pub reason: String,
}

impl FatalError {
    /// Creates a failure that is unrelated to the disk and the stored data.
    pub fn other(reason: impl Into<String>) -> Self {
        Self {
            cause: FailureCause::Other,
            reason: reason.into(),
        }
    }

    /// Creates a failure that indicates a bug.
    pub(crate) fn internal(reason: impl Into<String>) -> Self {
        Self {
            cause: FailureCause::Internal,
            reason: reason.into(),
        }
    }

    /// Creates a failure from an error of the state store.
    pub(crate) fn from_store_error(error: &StoreError) -> Self {
        let cause = match error {
            StoreError::Io { source, .. } => FailureCause::from_io_error(source),
            StoreError::Damaged { .. } | StoreError::DamagedEntry { .. } => FailureCause::Damage,
            StoreError::UnknownRow { .. } | StoreError::UnknownCommand { .. } => FailureCause::Other,
        };
        Self {
            cause,
            reason: format_error_chain(error),
        }
    }
}

impl FailureCause {
    /// Classifies a file I/O error.
    pub(crate) fn from_io_error(error: &io::Error) -> Self {
        if error.kind() == io::ErrorKind::InvalidData {
            Self::Damage
        } else {
            Self::Disk
        }
    }
}

impl StartError {
    /// Returns the category of this error.
    pub fn cause(&self) -> FailureCause {
        match self {
            Self::Damaged { .. } => FailureCause::Damage,
            Self::Removed { .. } => FailureCause::Removed,
            Self::Directory { source, .. } if is_path_or_permission_error(source) => FailureCause::Other,
            Self::Directory { source, .. } | Self::Log(source) => FailureCause::from_io_error(source),
            Self::State(error) => FatalError::from_store_error(error).cause,
            Self::Rejected { .. }
            | Self::Version { .. }
            | Self::Listen { .. }
            | Self::Setting(_)
            | Self::Core(_) => FailureCause::Other,
        }
    }
}

/// Whether the error indicates a wrong path or wrong permissions rather than a faulty disk.
fn is_path_or_permission_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::PermissionDenied | io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists
    )
}

/// Returns a message that says whether a file in format `found` needs an earlier or a later version of Pushrail.
/// `known` is the format that this version writes.
pub(crate) fn version_advice(found: u8, known: u8) -> String {
    let version = if found > known { "a later" } else { "an earlier" };
    format!(
        "was written by {version} version of Pushrail, and you need that version to open it: it has format \
         {found}, but this version reads format {known}"
    )
}

/// Formats an error with all its causes.
pub(crate) fn format_error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

/// Wraps an I/O error. `operation` describes the operation that failed.
pub(crate) fn io_error(operation: String, source: io::Error) -> StoreError {
    StoreError::Io { operation, source }
}

/// The cluster could not be formed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InitError {
    /// This node already belongs to a cluster with different members.
    #[error("this node already belongs to a cluster")]
    AlreadyInitialised,
    /// The list of members is invalid.
    #[error("{0}")]
    Members(String),
    /// Some members are unreachable or unsuitable, so no cluster was formed.
    #[error("the cluster was not created: {}", format_ineligible(.0))]
    IneligibleMembers(Vec<IneligibleMember>),
    /// The cluster was formed, but its first command has not been confirmed yet. The caller should retry the request.
    #[error("the cluster was created, but its first command is not confirmed yet: {0}")]
    Unfinished(String),
    /// The node has stopped.
    #[error("the node has stopped: {0}")]
    Stopped(String),
}

/// A requested member that cannot join the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("node {node} at {address} {reason}")]
pub struct IneligibleMember {
    /// The requested node ID.
    pub node: NodeId,
    /// The address that was contacted.
    pub address: String,
    /// The problem and the suggested fix.
    pub reason: String,
}

fn format_ineligible(members: &[IneligibleMember]) -> String {
    let descriptions: Vec<String> = members.iter().map(IneligibleMember::to_string).collect();
    descriptions.join("; ")
}

/// A proposed command got no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command was definitely not accepted and never will be.
    #[error("not accepted: {reason}")]
    NotAccepted {
        /// The reason.
        reason: String,
    },
    /// The command may have been accepted, or may still be accepted later.
    #[error("it is unknown whether the command was accepted: {reason}")]
    Unknown {
        /// The reason.
        reason: String,
    },
}

impl ProposeError {
    /// Whether the command was definitely not accepted.
    pub fn is_definitely_rejected(&self) -> bool {
        match self {
            Self::NotAccepted { .. } => true,
            Self::Unknown { .. } => false,
        }
    }
}

/// A read or a wait failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader confirmed the read in time.
    #[error("no leader confirmed the read: {reason}")]
    NoLeader {
        /// The reason.
        reason: String,
    },
    /// This node has not yet applied the requested index.
    #[error("this node has applied the log up to index {applied}, but the read requires index {requested}")]
    Behind {
        /// The applied index.
        applied: LogIndex,
        /// The requested index.
        requested: LogIndex,
    },
    /// A node that holds a lease did not confirm in time that it has applied the change.
    #[error("node {owner} has not confirmed that it applied the change at index {requested}")]
    Fence {
        /// The late node, which may be a previous owner of the shard.
        owner: NodeId,
        /// The log index that the owner's fence had to reach. A fence is the index that a node reports to promise that
        /// it starts no attempt based on an older state. It can be lower than the owner's applied index.
        requested: LogIndex,
    },
    /// The token was issued by another Raft group.
    #[error("the token belongs to another Raft group")]
    ForeignToken,
    /// The state could not be read.
    #[error("failed to read the state: {0}")]
    State(String),
    /// The cluster has removed this node.
    #[error("this node was removed from the cluster")]
    Removed,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}
