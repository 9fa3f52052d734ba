//! Encrypts credentials at rest: in the log, in the state and in snapshots. The API encrypts (seals) them, and delivery
//! decrypts (opens) them. The leader re-encrypts any credential that does not use the keyring's first key.

use std::fmt;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use chacha20poly1305::XNonce;
use chacha20poly1305::aead::{Aead as _, Payload};
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::time::Timestamp;

use crate::config::CredentialsConfig;
use crate::keyring::key::{EncryptionKey, key_id_from_name, parse};
use crate::text_file;

pub(crate) mod api_secret;
mod event_keys;
mod key;
pub mod required_keys;
mod sign_on;
mod signing_keys;

/// The first byte of an encrypted credential. An unencrypted credential is a JSON object, which never starts with this
/// byte.
const SEALED_MARKER: u8 = 1;
/// The length of a nonce. It is long enough that random nonces do not collide during a key's lifetime.
const NONCE_BYTES: usize = 24;
/// The domain separator for encrypted credentials. It is part of the authenticated data.
const DOMAIN: &[u8] = b"pushrail credential 1";

/// The keys could not be read.
#[derive(Debug, thiserror::Error)]
pub enum KeyringError {
    /// The file cannot be read.
    #[error("failed to read credentials.keys_file {path}")]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// An entry is invalid.
    #[error(
        "key {position} in {origin} is invalid: expected ID:KEY, where ID is 1 to 32 characters from a-z, 0-9, - and _, \
         and KEY is 32 bytes in standard base64; generate one with `openssl rand -base64 32`"
    )]
    InvalidEntry {
        /// The source of the keys.
        origin: &'static str,
        /// The entry's position, starting at 1. The entry itself is a secret, so it is not shown.
        position: usize,
    },
    /// The file has no key.
    #[error("credentials.keys_file {path} contains no keys; add one ID:KEY per line, or remove the setting")]
    Empty {
        /// The file's path.
        path: PathBuf,
    },
    /// Two keys have the same id.
    #[error("{origin} has two keys with the id `{id}`; give the new key a different id")]
    DuplicateId {
        /// The source of the keys.
        origin: &'static str,
        /// The id.
        id: String,
    },
}

/// This node cannot decrypt or encrypt a credential.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The node lacks the key.
    #[error(
        "it is encrypted with key `{key}`, which this node does not have; add that key to credentials.keys_file"
    )]
    KeyMissing {
        /// The key's id.
        key: String,
    },
    /// This node has no encryption key, but needs one: the cluster has encrypted credentials, or an event is private.
    #[error(
        "this node has no encryption key, but the cluster has encrypted credentials; copy the other nodes' keys \
         to credentials.keys_file; if the keys are lost, give all nodes a new key with a new id"
    )]
    NoKey,
    /// This node's key has the same id as the key that encrypted the data, but is a different key.
    #[error(
        "it is encrypted with a key `{key}` that differs from this node's key with the same id; all nodes need \
         the same keys in credentials.keys_file, and each key needs a unique id"
    )]
    KeyMismatch {
        /// The key's id.
        key: String,
    },
    /// The data is damaged, or was encrypted for another destination.
    #[error("key `{key}` cannot decrypt it: the data is corrupt, or belongs to another destination")]
    AuthenticationFailed {
        /// The key's id.
        key: String,
    },
}

/// How a credential is encrypted, relative to this node's keys. The variants are ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SealState {
    /// Encrypted with this node's first key.
    Sealed,
    /// Encrypted with one of this node's keys other than the first.
    Retiring,
    /// Not encrypted.
    Unsealed,
    /// Encrypted with a key that this node does not have.
    Locked,
}

impl SealState {
    /// All states, from best to worst.
    pub(crate) const ALL: [Self; 4] = [Self::Sealed, Self::Retiring, Self::Unsealed, Self::Locked];

    /// Returns the state's label in metrics.
    pub(crate) fn metric_label(self) -> &'static str {
        match self {
            Self::Sealed => "sealed",
            Self::Retiring => "retiring",
            Self::Unsealed => "unsealed",
            Self::Locked => "locked",
        }
    }
}

/// A node's encryption keys. The first key encrypts, and all keys decrypt.
#[derive(Default)]
pub struct Keyring {
    keys: Vec<EncryptionKey>,
    // Set if some stored credentials were encrypted with a key that differs from this node's first key but has the same
    // id. Other nodes would then be unable to decrypt what this node encrypts.
    conflict: AtomicBool,
    locked_destinations: AtomicU64,
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.keys.iter().map(|key| &key.id))
            .finish()
    }
}

impl Keyring {
    /// Loads the configured keys, if there are any.
    pub fn load(config: &CredentialsConfig) -> Result<Self, KeyringError> {
        match &config.keys_file {
            Some(path) => {
                let text = text_file::read(path).map_err(|source| KeyringError::Read {
                    path: path.clone(),
                    source,
                })?;
                warn_if_others_can_access(path);
                let keyring = Self::parse(&text, "credentials.keys_file")?;
                if !keyring.can_seal() {
                    return Err(KeyringError::Empty { path: path.clone() });
                }
                Ok(keyring)
            }
            None => Self::parse(config.keys.expose(), "credentials.keys"),
        }
    }

    /// Parses keys of the form `id:base64`, separated by commas or lines; a line that begins with `#` is a comment.
    fn parse(text: &str, origin: &'static str) -> Result<Self, KeyringError> {
        let lines = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let entries = lines
            .flat_map(|line| line.split(','))
            .map(str::trim)
            .filter(|entry| !entry.is_empty());
        let mut keys: Vec<EncryptionKey> = Vec::new();
        for (position, entry) in (1..).zip(entries) {
            let key = parse(entry).ok_or(KeyringError::InvalidEntry { origin, position })?;
            if keys.iter().any(|other| other.id == key.id) {
                return Err(KeyringError::DuplicateId { origin, id: key.id });
            }
            keys.push(key);
        }
        Ok(Self {
            keys,
            ..Self::default()
        })
    }

    /// Whether the keyring has a key to encrypt with.
    pub fn can_seal(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Returns a secret derived from each key, in the order of the keys, for signing console sessions.
    pub(crate) fn session_secrets(&self) -> Vec<u128> {
        self.keys.iter().map(|key| key.session_secret).collect()
    }

    /// Whether a stored credential conflicts with this node's keys. It conflicts if the key that encrypted it differs
    /// from this node's first key but has the same id. If this node has no keys, every encrypted credential conflicts.
    pub(crate) fn conflicts_with_credential(&self, stored: &Bytes) -> bool {
        sealing_key_name(stored).is_some_and(|name| {
            let first = self.keys.first();
            first.is_none_or(|first| key_id_from_name(name) == first.id && name != first.name)
        })
    }

    /// The number of destinations whose credentials this keyring cannot decrypt, as of the last count.
    pub(crate) fn locked_destination_count(&self) -> u64 {
        self.locked_destinations.load(Ordering::Relaxed)
    }

    pub(crate) fn set_locked_destination_count(&self, count: u64) {
        self.locked_destinations.store(count, Ordering::Relaxed);
    }

    /// Records whether any stored credential conflicts with this node's keys. While there is a conflict, this node
    /// refuses to encrypt.
    pub(crate) fn set_has_key_conflict(&self, conflict: bool) {
        self.conflict.store(conflict, Ordering::Release);
    }

    /// Encrypts a credential for its destination. If the cluster uses no encryption keys, the credential is returned
    /// unencrypted. Fails if other nodes have keys and this node has none, or if this node's key differs from the other
    /// nodes' key with the same id.
    pub(crate) fn seal(
        &self,
        tenant: &TenantId,
        destination: &DestinationId,
        plain: &[u8],
    ) -> Result<Bytes, SealError> {
        self.seal_with_context(&credential_context(tenant, destination), plain)
    }

    fn seal_with_context(&self, owner: &[u8], plain: &[u8]) -> Result<Bytes, SealError> {
        let conflict = self.conflict.load(Ordering::Acquire);
        let Some(key) = self.keys.first() else {
            return if conflict {
                Err(SealError::NoKey)
            } else {
                Ok(Bytes::copy_from_slice(plain))
            };
        };
        if conflict {
            return Err(SealError::KeyMismatch { key: key.id.clone() });
        }
        let nonce: [u8; NONCE_BYTES] = rand::random();
        let payload = Payload {
            msg: plain,
            aad: &associated_data(owner, &key.name),
        };
        let sealed = key
            .cipher
            .encrypt(&XNonce::from(nonce), payload)
            .expect("a credential is far smaller than the cipher's limit");
        let length =
            u8::try_from(key.name.len()).expect("the length of a key id is checked when it is parsed");
        let mut out = Vec::with_capacity(2 + key.name.len() + NONCE_BYTES + sealed.len());
        out.extend_from_slice(&[SEALED_MARKER, length]);
        out.extend_from_slice(key.name.as_bytes());
        out.extend_from_slice(&nonce);
        out.extend_from_slice(&sealed);
        Ok(out.into())
    }

    /// Decrypts a destination's credential.
    pub(crate) fn unseal(
        &self,
        tenant: &TenantId,
        destination: &DestinationId,
        stored: &Bytes,
    ) -> Result<Bytes, SealError> {
        self.unseal_with_context(&credential_context(tenant, destination), stored)
    }

    fn unseal_with_context(&self, owner: &[u8], stored: &Bytes) -> Result<Bytes, SealError> {
        if !is_sealed(stored) {
            return Ok(stored.clone());
        }
        let Some((name, nonce, sealed)) = split_sealed(stored) else {
            return Err(SealError::AuthenticationFailed { key: String::new() });
        };
        let id = key_id_from_name(name).to_owned();
        let Some(key) = self.keys.iter().find(|key| key.name == name) else {
            return Err(if self.keys.iter().any(|key| key.id == id) {
                SealError::KeyMismatch { key: id }
            } else {
                SealError::KeyMissing { key: id }
            });
        };
        let payload = Payload {
            msg: sealed,
            aad: &associated_data(owner, name),
        };
        match key.cipher.decrypt(&XNonce::from(nonce), payload) {
            Ok(plain) => Ok(plain.into()),
            Err(_) => Err(SealError::AuthenticationFailed { key: id }),
        }
    }

    /// Returns a destination's spec with its credential decrypted. Also returns the destination's previous credentials
    /// that are still valid at `now`, newest first.
    pub(crate) fn decrypt_destination_spec(
        &self,
        tenant: &TenantId,
        destination: &Destination,
        now: Timestamp,
    ) -> Result<(DestinationSpec, Vec<Bytes>), SealError> {
        let open = |stored: &Bytes| self.unseal(tenant, &destination.id, stored);
        let spec = DestinationSpec {
            credential: open(&destination.spec.credential)?,
            ..destination.spec.clone()
        };
        let unexpired = destination
            .previous
            .iter()
            .filter(|previous| previous.until > now);
        let previous = unexpired
            .map(|previous| open(&previous.credential))
            .collect::<Result<_, _>>()?;
        Ok((spec, previous))
    }

    /// Returns how a credential is encrypted. This reads only the key's name, and does not decrypt anything.
    pub(crate) fn seal_state(&self, stored: &Bytes) -> SealState {
        let Some(name) = sealing_key_name(stored) else {
            return SealState::Unsealed;
        };
        match self.keys.iter().position(|key| key.name == name) {
            Some(0) => SealState::Sealed,
            Some(_) => SealState::Retiring,
            None => SealState::Locked,
        }
    }

    /// Whether the leader should re-encrypt a credential, because it is unencrypted or does not use the keyring's first
    /// key.
    pub(crate) fn needs_resealing(&self, stored: &Bytes) -> bool {
        let Some(first) = self.keys.first() else {
            return false;
        };
        !stored.is_empty() && sealing_key_name(stored) != Some(first.name.as_str())
    }
}

/// Returns the id of the key that encrypted a credential, or `None` if the credential is not encrypted.
pub(crate) fn sealing_key_id(stored: &Bytes) -> Option<&str> {
    sealing_key_name(stored).map(key_id_from_name)
}

fn sealing_key_name(stored: &Bytes) -> Option<&str> {
    split_sealed(stored).map(|(name, _, _)| name)
}

fn is_sealed(stored: &Bytes) -> bool {
    stored.first() == Some(&SEALED_MARKER)
}

fn split_sealed(stored: &Bytes) -> Option<(&str, [u8; NONCE_BYTES], &[u8])> {
    let (&[SEALED_MARKER, length], rest) = stored.split_first_chunk::<2>()? else {
        return None;
    };
    let (name, rest) = rest.split_at_checked(usize::from(length))?;
    let (nonce, sealed) = rest.split_first_chunk::<NONCE_BYTES>()?;
    Some((std::str::from_utf8(name).ok()?, *nonce, sealed))
}

/// Returns the authenticated data that binds an encrypted credential to its destination, so that it cannot be moved to
/// another one. The parts are separated by zero bytes, which ids never contain.
fn credential_context(tenant: &TenantId, destination: &DestinationId) -> Vec<u8> {
    let parts = [
        DOMAIN,
        tenant.as_str().as_bytes(),
        destination.as_str().as_bytes(),
    ];
    parts.join(&0)
}

fn associated_data(owner: &[u8], key: &str) -> Vec<u8> {
    [owner, key.as_bytes()].join(&0)
}

/// Warns if other users can access the key file. Its group may read it, because Kubernetes mounts secrets that way.
fn warn_if_others_can_access(path: &Path) {
    let mode = std::fs::metadata(path).map(|found| found.permissions().mode());
    if let Ok(mode) = mode
        && mode & 0o027 != 0
    {
        tracing::warn!(
            path = %path.display(),
            mode = format!("{:03o}", mode & 0o777),
            "other users can access the encryption key file; restrict it with chmod 600"
        );
    }
}

#[cfg(test)]
mod tests;
