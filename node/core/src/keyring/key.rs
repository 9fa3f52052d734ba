//! A single encryption key, with its id, its unique name and its cipher.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chacha20poly1305::aead::{Aead as _, Payload};
use chacha20poly1305::{KeyInit as _, XChaCha20Poly1305, XNonce};
use sha2::{Digest as _, Sha256};

use super::NONCE_BYTES;

/// The maximum length of a key's id in bytes. The id is kept short because it is stored with every encrypted
/// credential.
const ID_BYTES_MAX: usize = 32;
/// The length of a key in bytes.
pub(super) const KEY_BYTES: usize = 32;
/// The constant from which a key's fingerprint is computed.
const FINGERPRINT: &[u8] = b"pushrail key fingerprint 1";
const FINGERPRINT_BYTES: usize = 4;
/// The separator between a key's id and its fingerprint. No id contains it.
const FINGERPRINT_SEPARATOR: char = '.';

/// A key of a node.
pub(super) struct EncryptionKey {
    /// The id that the operator chose.
    pub(super) id: String,
    /// The key's id followed by its fingerprint. This name is stored in front of encrypted data. If two nodes have
    /// different keys with the same id, the fingerprint tells the keys apart.
    pub(super) name: String,
    pub(super) cipher: XChaCha20Poly1305,
    /// A secret that is derived from the key and used to sign console sessions.
    pub(super) session_secret: u128,
}

/// Parses an entry `id:base64`.
pub(super) fn parse(entry: &str) -> Option<EncryptionKey> {
    let (id, encoded) = entry.split_once(':')?;
    let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'-' | b'_');
    if id.is_empty() || id.len() > ID_BYTES_MAX || !id.bytes().all(is_allowed) {
        return None;
    }
    let key: [u8; KEY_BYTES] = STANDARD.decode(encoded.trim()).ok()?.try_into().ok()?;
    let cipher = XChaCha20Poly1305::new(&key.into());
    let derived = Sha256::digest([b"pushrail sessions 1", key.as_slice()].concat());
    Some(EncryptionKey {
        session_secret: u128::from_be_bytes(*derived.first_chunk()?),
        id: id.to_owned(),
        name: format!("{id}{FINGERPRINT_SEPARATOR}{}", fingerprint(&cipher)?),
        cipher,
    })
}

/// Returns hex digits that distinguish keys without revealing anything else about them. The digits come from the
/// authentication tag of an empty message, encrypted with a nonce that no credential uses.
fn fingerprint(cipher: &XChaCha20Poly1305) -> Option<String> {
    let empty_payload = Payload {
        msg: &[],
        aad: FINGERPRINT,
    };
    let tag = cipher
        .encrypt(&XNonce::from([0; NONCE_BYTES]), empty_payload)
        .ok()?;
    let digits = tag
        .iter()
        .take(FINGERPRINT_BYTES)
        .map(|byte| format!("{byte:02x}"));
    Some(digits.collect())
}

/// Returns the id part of a key's name, without the fingerprint.
pub(super) fn key_id_from_name(name: &str) -> &str {
    name.split_once(FINGERPRINT_SEPARATOR).map_or(name, |(id, _)| id)
}
