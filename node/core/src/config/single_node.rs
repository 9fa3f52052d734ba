//! The defaults that `single_node = true` adds to a configuration, and the paths of the files that such a node
//! generates. `serve/single_node.rs` creates the files.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use pushrail_raft::directory::SECRETS_DIR;

use crate::config::Config;
use crate::config::keys::{ConfigKeys, ValueSource};

/// The file with the bootstrap key.
pub(crate) const BOOTSTRAP_KEY_FILE: &str = "first-key";
/// The file with the key ring.
pub(crate) const KEY_RING: &str = "credential-keys";
/// The file with the certificate of the gRPC and HTTP ports.
pub(crate) const CERTIFICATE: &str = "node.crt";
/// The file with that certificate's key.
pub(crate) const CERTIFICATE_KEY: &str = "node.key";

/// The directory in which the configuration of the Debian package and the image expects a cluster's secrets.
const PACKAGED_SECRETS: &str = "/etc/pushrail/secrets";

impl Config {
    /// Whether the node generates its own key ring.
    pub fn generates_key_ring(&self) -> bool {
        self.single_node && self.credentials.keys_file == Some(secrets_dir(&self.data_dir).join(KEY_RING))
    }

    /// Whether the node generates its own certificate.
    pub fn generates_certificate(&self) -> bool {
        self.single_node && self.tls.certificate_file == Some(secrets_dir(&self.data_dir).join(CERTIFICATE))
    }
}

/// Returns the directory of the generated files. The path starts with `/` or `./`, as the `_file` keys require.
pub(crate) fn secrets_dir(data_dir: &Path) -> PathBuf {
    Path::new(".")
        .join(data_dir)
        .join(SECRETS_DIR)
        .components()
        .collect()
}

/// If `single_node` is on, sets the keys that the user has left to the node.
pub(super) fn apply_defaults(keys: &mut ConfigKeys) {
    if keys.value("single_node") == Some("true") {
        unset_missing_files(keys, Path::new(PACKAGED_SECRETS));
        set_generated_file_paths(keys);
    }
}

/// Unsets the keys that name a file in `directory` that does not exist, so that the packaged configuration works
/// without a cluster's secrets. A missing file anywhere else is probably a mistake, and remains an error.
fn unset_missing_files(keys: &mut ConfigKeys, directory: &Path) {
    let is_missing = |keys: &ConfigKeys, key: &str| {
        let path = keys.value(key).map(Path::new);
        path.is_some_and(|path| path.starts_with(directory) && matches!(path.try_exists(), Ok(false)))
    };
    for group in [
        &["auth.bootstrap_key_file"][..],
        &["credentials.keys_file"],
        &["tls.certificate_file", "tls.key_file"],
    ] {
        if group.iter().all(|key| is_missing(keys, key)) {
            group.iter().for_each(|key| set_key(keys, key, ""));
        }
    }
    if is_missing(keys, "tls.peer_ca_file") {
        for key in [
            "tls.peer_certificate_file",
            "tls.peer_key_file",
            "tls.peer_ca_file",
        ] {
            set_key(keys, key, "");
        }
        // Without certificates, anyone who could reach the peer port would control the node.
        if let Some(peer) = parse_address(keys, "peer_listen")
            && keys.is_from_file("peer_listen")
        {
            let local = SocketAddr::from((Ipv4Addr::LOCALHOST, peer.port()));
            set_key(keys, "peer_listen", &local.to_string());
        }
    }
}

fn set_generated_file_paths(keys: &mut ConfigKeys) {
    // An empty value is not replaced here, so that an unset shell variable is an error and not a new cluster.
    for (key, value) in [("node_id", "1"), ("data_dir", "./pushrail-data")] {
        if keys.value(key).is_none() {
            set_key(keys, key, value);
        }
    }
    if matches!(keys.value("auth.required"), None | Some("auto")) {
        set_key(keys, "auth.required", "on");
    }
    let is_set = |key: &str| keys.value(key).is_some_and(|value| !value.is_empty());
    let is_open = |key: &str| parse_address(keys, key).is_some_and(|address| !address.ip().is_loopback());
    let is_exposed =
        (is_open("listen") || is_open("http_listen")) && keys.value("insecure_listen") != Some("true");
    let needs_certificate =
        (is_exposed || is_set("tls.names")) && !is_set("tls.certificate_file") && !is_set("tls.key_file");
    let needs_key_ring = !is_set("credentials.keys_file") && !is_set("credentials.keys");
    let files = [
        (
            "auth.bootstrap_key_file",
            BOOTSTRAP_KEY_FILE,
            !is_set("auth.bootstrap_key_file"),
        ),
        ("credentials.keys_file", KEY_RING, needs_key_ring),
        ("tls.certificate_file", CERTIFICATE, needs_certificate),
        ("tls.key_file", CERTIFICATE_KEY, needs_certificate),
    ];
    let directory = secrets_dir(Path::new(keys.value("data_dir").unwrap_or_default()));
    for (key, name, is_needed) in files {
        if is_needed {
            set_key(keys, key, &directory.join(name).to_string_lossy());
        }
    }
}

fn parse_address(keys: &ConfigKeys, key: &str) -> Option<SocketAddr> {
    keys.value(key)?.parse().ok()
}

fn set_key(keys: &mut ConfigKeys, key: &str, value: &str) {
    keys.set(key, value, ValueSource::Flag("--single-node".to_owned()));
}

#[cfg(test)]
mod tests;
