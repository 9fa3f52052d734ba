//! Generates a single node's secrets: its key ring, its first API key and its certificates.
//!
//! Invariant: each file appears completely or not at all, and only its owner can read it.

use std::collections::BTreeSet;
use std::error::Error;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::certificates::generate::{self, CertificateKeyPair};
use crate::config::Config;
use crate::config::parsers;
use crate::config::single_node::{CERTIFICATE, CERTIFICATE_KEY, KEY_RING, secrets_dir};
use crate::serve::single_node::error::SingleNodeError;

/// The file with the CA's certificate, which clients must trust.
pub(super) const AUTHORITY: &str = "ca.crt";
const AUTHORITY_KEY: &str = "ca.key";

/// Generates the key ring and the first API key. Keeps those that exist, because someone may have read them.
pub(super) fn generate_keys(config: &Config) -> Result<(), SingleNodeError> {
    let is_missing = |path: &Path| match fs::metadata(path) {
        Ok(file) => file.is_file() && file.len() == 0,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    let key_ring = secrets_dir(&config.data_dir).join(KEY_RING);
    if config.generates_key_ring() && is_missing(&key_ring) {
        let key = STANDARD.encode(rand::random::<[u8; 32]>());
        write_secret(&key_ring, &format!("key-1:{key}\n"))?;
    }
    if let Some(path) = &config.auth.bootstrap_key_file
        && is_missing(path)
    {
        let [high, low] = rand::random::<[u128; 2]>();
        write_secret(path, &format!("{high:032x}{low:032x}\n"))?;
    }
    Ok(())
}

/// Issues a new certificate for the node, and first generates a CA if there is none. Every start does this, so the
/// certificate follows changes of the node's names, and a restart renews it.
pub(super) fn generate_certificate(config: &Config) -> Result<(), SingleNodeError> {
    let directory = secrets_dir(&config.data_dir);
    let failed = |source: Box<dyn Error + Send + Sync>| SingleNodeError::Certificate {
        path: directory.clone(),
        source,
    };
    if !directory.join(AUTHORITY).exists() {
        let authority = generate::generate_authority().map_err(|error| failed(error.into()))?;
        create_directory(&directory).map_err(|error| failed(error.into()))?;
        // Order: write the certificate last, because it shows that the CA is complete.
        write_secret(&directory.join(AUTHORITY_KEY), &authority.key)?;
        write_secret(&directory.join(AUTHORITY), &authority.certificate)?;
    }
    let read = |name: &str| fs::read_to_string(directory.join(name)).map_err(|error| failed(error.into()));
    let authority = CertificateKeyPair {
        certificate: read(AUTHORITY)?,
        key: read(AUTHORITY_KEY)?,
    };
    let node = generate::issue_node_certificate(&authority, config.node_id.0, &certificate_hosts(config))
        .map_err(|error| failed(error.into()))?;
    write_secret(&directory.join(CERTIFICATE_KEY), &node.key)?;
    write_secret(&directory.join(CERTIFICATE), &node.certificate)
}

/// Creates a directory, if it does not exist, that only its owner can access.
pub(super) fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Returns the host names and IP addresses that the certificate is valid for.
fn certificate_hosts(config: &Config) -> Vec<String> {
    let mut names = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    names.extend((parsers::host_list().parse)(host.trim()).unwrap_or_default());
    let listen_ips = [config.listen.ip(), config.http_listen.ip()];
    names.extend(
        listen_ips
            .iter()
            .filter(|ip| !ip.is_unspecified())
            .map(ToString::to_string),
    );
    names.extend(config.tls.names.iter().cloned());
    names.into_iter().collect()
}

fn write_secret(path: &Path, text: &str) -> Result<(), SingleNodeError> {
    let replace = || {
        let mut new = path.as_os_str().to_owned();
        new.push(".new");
        // An interrupted start may have left this file. If it cannot be removed, creating it fails below.
        fs::remove_file(&new).ok();
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, path)?;
        File::open(path.parent().unwrap_or(path))?.sync_all()
    };
    replace().map_err(|source| SingleNodeError::Write {
        path: path.to_path_buf(),
        source,
    })
}
