//! Starts a node with `single_node = true`: generates its secrets, and forms a cluster of only this node.
//!
//! Invariant: a cluster is formed only while the file `secrets/forming` exists. That file is created only in an empty
//! directory, before any other file, and is deleted before the node serves its first request. An interrupted first
//! start can therefore be continued, and no other directory ever gets a new cluster or a new key ring.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use pushrail_raft::directory::{SECRETS_DIR, discard_partly_created_node, has_identity};
use pushrail_raft::error::{InitError, StartError};
use pushrail_raft::replica::Replica;
use pushrail_raft::types::NodeAddresses;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::config::Config;
use crate::config::single_node::{KEY_RING, secrets_dir};
use crate::serve::exit;
use crate::serve::single_node::error::SingleNodeError;

pub mod error;
mod files;

/// The marker of a first start that has not finished.
const FIRST_START_MARKER: &str = "forming";
/// How long the node tries to form its cluster. It normally takes less than a second.
const FORM_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval at which the node checks its own progress.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The data directory of a single node. No other single node can use it until this value is dropped.
pub(super) struct SingleNodeDir {
    data_dir: PathBuf,
    is_forming: bool,
    _lock: File,
}

impl SingleNodeDir {
    /// Checks the data directory, and generates the files that the node needs to start.
    pub(super) fn prepare(config: &Config) -> Result<Self, SingleNodeError> {
        let root = &config.data_dir;
        let failed = |source| directory_error(root, source);
        files::create_directory(root).map_err(failed)?;
        let lock = File::open(root).map_err(failed)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => SingleNodeError::InUse(root.clone()),
            TryLockError::Error(source) => failed(source),
        })?;
        let secrets = secrets_dir(root);
        let marker = secrets.join(FIRST_START_MARKER);
        let is_forming = marker.try_exists().map_err(failed)? || !has_identity(root);
        if is_forming {
            create_first_start_marker(config, &marker)?;
            discard_partly_created_node(root).map_err(failed)?;
            files::generate_keys(config)?;
        } else if config.generates_key_ring() && !secrets.join(KEY_RING).try_exists().map_err(failed)? {
            return Err(SingleNodeError::KeyRingMissing(secrets.join(KEY_RING)));
        } else if !secrets.exists() {
            warn!(
                "the data directory was not created with --single-node, so no cluster is formed and no key is written"
            );
        }
        if config.generates_certificate() {
            files::generate_certificate(config)?;
        }
        Ok(Self {
            data_dir: root.clone(),
            is_forming,
            _lock: lock,
        })
    }

    /// Forms the cluster if this is the first start. `listen_addresses` has the peer, gRPC and HTTP addresses.
    pub(super) async fn form_cluster(
        &self,
        replica: &Replica,
        listen_addresses: [SocketAddr; 3],
    ) -> Result<(), SingleNodeError> {
        if !self.is_forming {
            return Ok(());
        }
        let [peer, client, http] = listen_addresses.map(|address| reachable_address(address).to_string());
        let sole_member = BTreeMap::from([(replica.node_id(), NodeAddresses { peer, client, http })]);
        let until = Instant::now() + FORM_TIMEOUT;
        loop {
            let status = replica.status();
            // An interrupted start may have stored the members already, possibly with other addresses.
            let members = match status.members.len() {
                0 => sole_member.clone(),
                1 => status.members.into_iter().collect(),
                _ => break,
            };
            match replica.init_cluster(members).await {
                Ok(()) => break,
                Err(
                    InitError::AlreadyInitialised
                    | InitError::Unfinished(_)
                    | InitError::IneligibleMembers(_),
                ) if status.failed.is_none() && Instant::now() < until => {
                    sleep(POLL_INTERVAL).await;
                }
                Err(error) => return Err(SingleNodeError::Form(error)),
            }
        }
        let secrets = secrets_dir(&self.data_dir);
        let finish = || {
            fs::remove_file(secrets.join(FIRST_START_MARKER))?;
            File::open(&secrets)?.sync_all()
        };
        finish().map_err(|source| directory_error(&self.data_dir, source))?;
        info!("formed a new cluster of one node");
        Ok(())
    }
}

/// Waits until the node is ready, and then logs where to find it and its secrets.
pub(super) async fn announce_when_ready(config: Config, replica: Replica, http: SocketAddr) {
    while !replica.lease().is_held() {
        sleep(POLL_INTERVAL).await;
    }
    let members = replica.status().members.len();
    if members > 1 {
        warn!(
            members,
            "this node's cluster has other members; remove --single-node from its configuration"
        );
        return;
    }
    let scheme = match config.tls.certificate_file {
        Some(_) => "https",
        None => "http",
    };
    let first_key = config
        .auth
        .bootstrap_key_file
        .as_deref()
        .filter(|path| path.exists());
    let authority = config
        .generates_certificate()
        .then(|| secrets_dir(&config.data_dir).join(files::AUTHORITY));
    info!(
        console = format!("{scheme}://{}/console", reachable_address(http)),
        api_key_file = first_key.and_then(Path::to_str),
        ca_file = authority.as_deref().and_then(Path::to_str),
        "the single node is ready"
    );
}

/// Corrects the advice for damaged data, which assumes that other nodes have a copy.
pub(super) fn log_recovery_advice(exit_code: u8) {
    if exit_code == exit::DAMAGE {
        tracing::error!(
            "a single node has no other nodes to recover from, and forms a new, empty cluster on an empty directory; \
             keep the directory `secrets`, and restore a backup with `pushrail cluster restore`"
        );
    }
}

/// Creates the marker of a first start, unless an interrupted start has left it.
fn create_first_start_marker(config: &Config, marker: &Path) -> Result<(), SingleNodeError> {
    let root = &config.data_dir;
    let failed = |source| directory_error(root, source);
    if marker.exists() {
        return Ok(());
    }
    if let Some(name) = first_dir_entry(root).map_err(failed)? {
        let path = root.clone();
        return Err(SingleNodeError::NotEmpty { path, name });
    }
    // A cluster that has grown has opened this port. If its first node lost its disk and still had the flag, it would
    // otherwise form a second cluster at the address of a member.
    if !config.peer_listen.ip().is_loopback() {
        return Err(SingleNodeError::ExpectsPeers(config.peer_listen));
    }
    let create = || {
        files::create_directory(&secrets_dir(root))?;
        File::create(marker)?.sync_all()?;
        File::open(secrets_dir(root))?.sync_all()?;
        File::open(root)?.sync_all()
    };
    create().map_err(failed)
}

/// Returns the name of an entry of `root`. Ignores `lost+found`, and an empty directory for the secrets.
fn first_dir_entry(root: &Path) -> io::Result<Option<String>> {
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        let name = entry.file_name();
        let is_unused = name == SECRETS_DIR && fs::read_dir(entry.path())?.next().is_none();
        if name != "lost+found" && !is_unused {
            return Ok(Some(name.to_string_lossy().into_owned()));
        }
    }
    Ok(None)
}

/// Returns an address at which this machine can reach a listen address.
fn reachable_address(listen: SocketAddr) -> SocketAddr {
    if listen.ip().is_unspecified() {
        SocketAddr::from((Ipv4Addr::LOCALHOST, listen.port()))
    } else {
        listen
    }
}

fn directory_error(root: &Path, source: io::Error) -> SingleNodeError {
    let path = root.to_path_buf();
    SingleNodeError::Directory(StartError::Directory { path, source })
}
