//! Decrypts private events for an attempt, and encrypts the data that the attempt records.

use bytes::Bytes;
use pushrail_adapters::payload;
use pushrail_adapters::payload::compress;
use pushrail_api::private::{self, EventKey, SEALED};
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::outcome::Observed;
use pushrail_model::payload::Payload;

use crate::keyring::{Keyring, SealError};

/// Whether an event's data is stored as plaintext or encrypted, and with which key.
#[derive(Clone, Copy)]
pub(super) enum EventEncryption<'a> {
    Plain,
    Private { key: EventKey, recipients: &'a [String] },
}

impl<'a> EventEncryption<'a> {
    /// Returns the encryption that applies to a delivery's event.
    pub(super) fn for_delivery(keyring: &Keyring, due: &'a DueDelivery) -> Result<Self, SealError> {
        let Some(working_key) = &due.working_key else {
            return Ok(Self::Plain);
        };
        let tenant = (due.event.id.partition, due.event.new.tenant);
        Ok(Self::Private {
            key: keyring.open_event_key(tenant, &working_key.sealed)?,
            recipients: &working_key.recipients,
        })
    }

    /// Decompresses or decrypts a stored payload.
    pub(super) fn decode_payload(&self, stored: &Payload) -> Option<Bytes> {
        match self {
            Self::Plain => payload::decompress(stored).ok(),
            Self::Private { key, .. } => private::open(&stored.bytes, key),
        }
    }

    /// Compresses or encrypts bytes for storage.
    pub(super) fn encode_payload(&self, plain: Bytes) -> Option<Payload> {
        match self {
            Self::Plain => Some(compress(plain)),
            Self::Private { key, recipients } => key.seal(recipients, &plain),
        }
    }

    /// Encrypts the response excerpt and the error message of a private event, because both may contain its payload.
    pub(super) fn encrypt_response(&self, observed: &mut Observed) {
        if matches!(self, Self::Plain) || (observed.excerpt.is_empty() && observed.detail.is_empty()) {
            return;
        }
        let mut plain = Vec::new();
        if !observed.detail.is_empty() {
            plain = std::mem::replace(&mut observed.detail, SEALED.to_owned()).into_bytes();
            plain.push(b'\n');
        }
        plain.extend_from_slice(&observed.excerpt);
        observed.excerpt = self.encode_payload(plain.into()).unwrap_or_default().bytes;
        observed.excerpt_sealed = true;
    }
}
