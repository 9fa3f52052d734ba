//! Encrypts private payloads in the age file format. age encrypts each file with its own *file key*, and the payload's
//! file key also serves as the *event's key*. The tenant can recover this key with its age identities (private keys).
//! The cluster holds the key while it delivers the event. The same key decrypts any data that is encrypted for the
//! event later.

#![allow(deprecated, reason = "every implementation of age supports X25519")]

use std::cell::Cell;
use std::collections::HashSet;
use std::io::{Read as _, Write as _};

use age::secrecy::ExposeSecret as _;
use age::{DecryptError, Decryptor, EncryptError, Encryptor, Identity, Recipient, x25519};
use age_core::format::{FILE_KEY_BYTES, FileKey, Stanza};
use age_core::primitives::hkdf;
use bytes::Bytes;
use pushrail_model::limits;
use pushrail_model::payload::{Encoding, Payload};

/// The placeholder that is shown instead of an encrypted error message.
pub const SEALED: &str = "sealed";
/// The tag of Pushrail's own entry (stanza) in an age header. The entry holds the file's key, encrypted with the
/// event's key. Other implementations of age ignore this entry.
const STANZA: &str = "pushrail-event";
const SALT_BYTES: usize = 16;

/// The key that decrypts one event's payload and all other data that is encrypted for that event.
#[derive(Clone, Copy)]
pub struct EventKey(pub [u8; FILE_KEY_BYTES]);

/// Validates age recipients (public keys), and returns them in canonical form without duplicates. Errors never contain
/// a secret key.
pub fn recipients(inputs: &[String]) -> Result<Vec<String>, String> {
    if inputs.len() > limits::RECIPIENTS_MAX {
        return Err(format!(
            "{} recipients were given; at most {} are allowed",
            inputs.len(),
            limits::RECIPIENTS_MAX
        ));
    }
    let mut recipients = Vec::new();
    for text in inputs.iter().map(|text| text.trim()) {
        if text.to_ascii_uppercase().contains("AGE-SECRET-KEY") {
            return Err(
                "this is a secret key; use its public key, which `age-keygen -y FILE` prints".to_owned(),
            );
        }
        let invalid =
            || format!("`{text:.70}` is not an age X25519 recipient; expected `age1` and 58 more characters");
        let recipient = text
            .parse::<x25519::Recipient>()
            .map_err(|_| invalid())?
            .to_string();
        // Test the public key by encrypting an empty payload with it. Catch panics, because age panics if the key is a
        // low-order curve point, for which the key exchange has no result.
        let usable =
            std::panic::catch_unwind(|| seal_payload(std::slice::from_ref(&recipient), b"").is_some());
        if !usable.unwrap_or_default() {
            return Err(invalid());
        }
        if !recipients.contains(&recipient) {
            recipients.push(recipient);
        }
    }
    Ok(recipients)
}

/// Encrypts an event's payload, and returns it with its key. Returns `None` if a recipient is invalid.
pub fn seal_payload(recipients: &[String], plain: &[u8]) -> Option<(Payload, EventKey)> {
    let capture = FileKeyCapture::default();
    let sealed = encrypt(recipients, &capture, plain)?;
    Some((sealed, capture.key.get()?))
}

/// Decrypts an age file. Returns `None` if it is not encrypted for this identity, or is damaged.
pub fn open(sealed: &[u8], identity: &dyn Identity) -> Option<Bytes> {
    let mut reader = Decryptor::new_buffered(sealed)
        .ok()?
        .decrypt(std::iter::once(identity))
        .ok()?;
    let mut plain = Vec::with_capacity(sealed.len());
    reader.read_to_end(&mut plain).ok()?;
    Some(plain.into())
}

impl EventKey {
    /// Unwraps the key of an encrypted payload.
    pub fn of(payload: &[u8], identity: &dyn Identity) -> Option<Self> {
        let capture = FileKeyCapture {
            identity: Some(identity),
            ..FileKeyCapture::default()
        };
        open(payload, &capture).and(capture.key.get())
    }

    /// Encrypts data that belongs to this event.
    pub fn seal(&self, recipients: &[String], plain: &[u8]) -> Option<Payload> {
        encrypt(recipients, self, plain)
    }

    /// Encrypts or decrypts a file key by XORing it with a keystream derived from the event's key and `salt`. No
    /// integrity check is needed here, because age verifies the result with the MAC in the file's header.
    fn xor_file_key(&self, salt: &[u8], key: &[u8; FILE_KEY_BYTES]) -> [u8; FILE_KEY_BYTES] {
        let pad = hkdf(salt, STANZA.as_bytes(), &self.0);
        std::array::from_fn(|at| key[at] ^ pad[at])
    }
}

impl Recipient for EventKey {
    fn wrap_file_key(&self, file_key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let salt: [u8; SALT_BYTES] = rand::random();
        let stanza = Stanza {
            tag: STANZA.to_owned(),
            args: Vec::new(),
            body: [salt, self.xor_file_key(&salt, file_key.expose_secret())].concat(),
        };
        Ok((vec![stanza], HashSet::new()))
    }
}

impl Identity for EventKey {
    fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        let (salt, wrapped) = stanza
            .body
            .split_at_checked(SALT_BYTES)
            .filter(|_| stanza.tag == STANZA)?;
        Some(Ok(FileKey::new(Box::new(
            self.xor_file_key(salt, wrapped.try_into().ok()?),
        ))))
    }

    /// Returns a file's key. A file without a `pushrail-event` stanza is the event's payload, whose file key is the
    /// event's key itself.
    fn unwrap_stanzas(&self, stanzas: &[Stanza]) -> Option<Result<FileKey, DecryptError>> {
        let wrapped = stanzas.iter().find_map(|stanza| self.unwrap_stanza(stanza));
        wrapped.or_else(|| Some(Ok(FileKey::new(Box::new(self.0)))))
    }
}

fn encrypt(recipients: &[String], extra_recipient: &dyn Recipient, plain: &[u8]) -> Option<Payload> {
    let recipients = recipients.iter().map(|text| text.parse().ok());
    let recipients: Vec<x25519::Recipient> = recipients.collect::<Option<_>>()?;
    let all = recipients
        .iter()
        .map(|recipient| recipient as &dyn Recipient)
        .chain([extra_recipient]);
    let mut writer = Encryptor::with_recipients(all)
        .ok()?
        .wrap_output(Vec::new())
        .ok()?;
    writer.write_all(plain).ok()?;
    Some(Payload {
        encoding: Encoding::Age,
        bytes: writer.finish().ok()?.into(),
        plain_bytes: plain.len().try_into().ok()?,
    })
}

/// Captures a file's key while the file is encrypted, or while an identity decrypts it.
#[derive(Default)]
struct FileKeyCapture<'a> {
    identity: Option<&'a dyn Identity>,
    key: Cell<Option<EventKey>>,
}

impl Recipient for FileKeyCapture<'_> {
    fn wrap_file_key(&self, file_key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        self.key.set(Some(EventKey(*file_key.expose_secret())));
        Ok(Default::default())
    }
}

impl Identity for FileKeyCapture<'_> {
    fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        let file_key = self.identity?.unwrap_stanza(stanza)?;
        Some(file_key.inspect(|file_key| self.key.set(Some(EventKey(*file_key.expose_secret())))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_identity_or_event_key_decrypts() {
        let identity = x25519::Identity::generate();
        let recipients = [identity.to_public().to_string()];

        let (payload, key) = seal_payload(&recipients, b"secret").unwrap();
        let response = key.seal(&recipients, b"secret").unwrap();

        let (_, other) = seal_payload(&recipients, b"secret").unwrap();
        assert_eq!(EventKey::of(&payload.bytes, &identity).unwrap().0, key.0);
        for sealed in [payload.bytes, response.bytes] {
            assert_eq!(open(&sealed, &identity).unwrap(), "secret");
            assert_eq!(open(&sealed, &key).unwrap(), "secret");
            assert_eq!(open(&sealed, &other), None);
            assert_eq!(open(&sealed, &x25519::Identity::generate()), None);
        }
    }

    #[test]
    fn rejects_secret_key_or_low_order_recipient() {
        let secret = x25519::Identity::generate()
            .to_string()
            .expose_secret()
            .to_owned();
        let zero = "age1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq5cu47z".to_owned();

        assert!(!recipients(&[secret]).unwrap_err().contains("AGE-SECRET"));
        assert!(recipients(&[zero]).is_err());
    }
}
