//! The sandbox's directory and ports. The directory is deleted on exit unless `--keep` was given. With `--keep`, the
//! next start must use the same ports, because the cluster's state contains its members' addresses.

use std::fs;
use std::io;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pushrail_cli::ports;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::sandbox::SandboxError;

/// The number of nodes.
pub(super) const NODES: usize = 3;
/// The file in which a sandbox started with `--keep` saves its ports for the next start.
const PORTS_FILE: &str = "sandbox.json";

/// A node's ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodePorts {
    pub(super) client: u16,
    pub(super) peer: u16,
    pub(super) http: u16,
}

/// The ports of the receiver and of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SandboxPorts {
    pub(super) page: u16,
    pub(super) nodes: [NodePorts; NODES],
}

/// The sandbox's data directory, and the ports that its nodes and receiver use.
#[derive(Debug)]
pub(super) struct SandboxDir {
    pub(super) path: PathBuf,
    pub(super) ports: SandboxPorts,
    // The guard that deletes a temporary directory, or `None` if the user chose the directory with `--keep`.
    temporary: Option<TempDir>,
}

impl SandboxDir {
    /// Creates a temporary directory.
    pub(super) fn create_temporary() -> Result<Self, SandboxError> {
        let created = tempfile::Builder::new().prefix("pushrail-sandbox-").tempdir();
        let directory = created.map_err(|source| SandboxError::Directory {
            path: std::env::temp_dir(),
            source,
        })?;
        Ok(Self {
            path: directory.path().to_owned(),
            ports: find_free_ports()?,
            temporary: Some(directory),
        })
    }

    /// Opens the directory given with `--keep`. It must be new, be empty, or come from an earlier sandbox.
    pub(super) fn open_persistent(path: &Path) -> Result<Self, SandboxError> {
        let failed = |source| SandboxError::Directory {
            path: path.to_owned(),
            source,
        };
        fs::create_dir_all(path).map_err(failed)?;
        let note = path.join(PORTS_FILE);
        let ports = match fs::read(&note) {
            Ok(text) => serde_json::from_slice(&text).map_err(|error| failed(io::Error::other(error)))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if fs::read_dir(path).map_err(failed)?.next().is_some() {
                    return Err(SandboxError::ForeignDirectory {
                        path: path.to_owned(),
                    });
                }
                let ports = find_free_ports()?;
                let text = serde_json::to_vec(&ports).map_err(|error| failed(io::Error::other(error)))?;
                fs::write(&note, text).map_err(failed)?;
                ports
            }
            Err(error) => return Err(failed(error)),
        };
        Ok(Self {
            path: path.to_owned(),
            ports,
            temporary: None,
        })
    }

    /// Whether the directory was given with `--keep`, and so is not deleted on exit.
    pub(super) fn is_persistent(&self) -> bool {
        self.temporary.is_none()
    }

    /// The data directory of a node.
    pub(super) fn data_dir(&self, node: usize) -> PathBuf {
        self.path.join(format!("node-{node}"))
    }

    /// Returns the path of the nodes' key ring file, and generates the file if it does not exist.
    pub(super) fn keys_file(&self) -> Result<PathBuf, SandboxError> {
        let path = self.path.join("keys");
        if !path.exists() {
            let key = STANDARD.encode(rand::random::<[u8; 32]>());
            let file = fs::File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&path);
            file.and_then(|mut file| writeln!(file, "sandbox:{key}"))
                .map_err(|source| SandboxError::Directory {
                    path: path.clone(),
                    source,
                })?;
        }
        Ok(path)
    }

    /// Deletes the directory if it is temporary, and otherwise does nothing.
    pub(super) fn remove_temporary(self) -> Result<(), SandboxError> {
        let path = self.path;
        match self.temporary {
            None => Ok(()),
            Some(directory) => directory
                .close()
                .map_err(|source| SandboxError::Directory { path, source }),
        }
    }
}

fn find_free_ports() -> Result<SandboxPorts, SandboxError> {
    let found = ports::find_free(3 * NODES + 1)?;
    let nodes = std::array::from_fn(|node| NodePorts {
        client: found[3 * node],
        peer: found[3 * node + 1],
        http: found[3 * node + 2],
    });
    Ok(SandboxPorts {
        page: found[3 * NODES],
        nodes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persistent_directory_reuses_ports() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("kept");

        let first = SandboxDir::open_persistent(&path).unwrap();
        let ports = first.ports.clone();
        first.remove_temporary().unwrap();

        assert_eq!(SandboxDir::open_persistent(&path).unwrap().ports, ports);
    }

    #[test]
    fn rejects_directory_with_other_data() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("thesis.txt"), "years of work").unwrap();

        let rejected = SandboxDir::open_persistent(directory.path()).unwrap_err();

        assert!(rejected.to_string().contains("empty"), "{rejected}");
    }

    #[test]
    fn temporary_directory_is_removed() {
        let directory = SandboxDir::create_temporary().unwrap();
        let path = directory.path.clone();
        fs::write(path.join("file"), "").unwrap();

        directory.remove_temporary().unwrap();

        assert!(!path.exists());
    }
}
