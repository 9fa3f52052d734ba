//! The reasons why a single node cannot start, each with its exit code and its remedy.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use pushrail_raft::error::{InitError, StartError};

use crate::serve::exit;

/// A single node could not start.
#[derive(Debug, thiserror::Error)]
pub enum SingleNodeError {
    /// A file or directory could not be used.
    #[error(transparent)]
    Directory(StartError),
    /// A secret could not be written.
    #[error("failed to write {path}")]
    Write {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Another single node runs on the directory.
    #[error("another process is using data directory {0}")]
    InUse(PathBuf),
    /// The directory contains files, but no node.
    #[error("data directory {path} is not empty, and has no complete node: it contains `{name}`")]
    NotEmpty {
        /// The data directory.
        path: PathBuf,
        /// One of the directory's entries.
        name: String,
    },
    /// The directory contains a node, but no key ring.
    #[error("the data directory contains a node, but its key ring {0} is missing")]
    KeyRingMissing(PathBuf),
    /// The directory is empty, but the configuration is that of a cluster's member.
    #[error(
        "the data directory is empty, but peer_listen = {0} is open to other nodes, so this node may be a member of a cluster"
    )]
    ExpectsPeers(SocketAddr),
    /// The certificate could not be generated.
    #[error("failed to generate a certificate from the files ca.crt and ca.key in {path}")]
    Certificate {
        /// The directory of the secrets.
        path: PathBuf,
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The cluster could not be formed.
    #[error("failed to form the cluster")]
    Form(#[source] InitError),
}

impl SingleNodeError {
    /// Returns the process's exit code.
    pub(in crate::serve) fn exit_code(&self) -> u8 {
        match self {
            Self::Directory(error) => exit::exit_code_for(error.cause()),
            Self::NotEmpty { .. }
            | Self::KeyRingMissing(_)
            | Self::ExpectsPeers(_)
            | Self::Certificate { .. } => exit::MISCONFIGURED,
            Self::Write { .. } | Self::InUse(_) | Self::Form(_) => exit::FAILED,
        }
    }

    /// Returns what the operator should do.
    pub(in crate::serve) fn suggested_fix(&self) -> &'static str {
        match self {
            Self::Directory(_) | Self::Write { .. } => {
                "check that the node's user can write to the directory, and that the disk is not full"
            }
            Self::InUse(_) => "stop that process, or choose another data_dir",
            Self::NotEmpty { .. } => {
                "nothing was changed; to form a new cluster, use an empty directory; if this node has lost data, \
                 restore a backup; if it is a member of a larger cluster, start it on an empty directory without \
                 --single-node"
            }
            Self::KeyRingMissing(_) => {
                "nothing was changed; put the key ring back, or set credentials.keys_file; if this directory was not \
                 created with --single-node, start the node without that flag"
            }
            Self::ExpectsPeers(_) => {
                "if the node is a member of a cluster, start it without --single-node, and the leader sends it the \
                 data; to form a new cluster, set peer_listen to a loopback address"
            }
            Self::Certificate { .. } => {
                "put both files back, or delete ca.crt to generate a new CA, which all clients must then trust"
            }
            Self::Form(_) => "see the preceding log lines for the cause, and start the node again",
        }
    }
}
