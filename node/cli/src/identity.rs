//! Decrypts private events locally with the customer's age identities (private keys). The identities never leave this
//! machine.

use std::path::PathBuf;

use age::x25519;
use bytes::Bytes;
use clap::Args;
use pushrail_api::private::{self, EventKey};
use pushrail_api::v1::{Attempt, Event, GetEventRequest};

use crate::change_args::linearizable_consistency;
use crate::error::CliError;
use crate::input;
use crate::session::{ErrorContext as _, Session};

/// The `--identity` flag, which names a file with private keys.
#[derive(Debug, Args)]
pub(crate) struct IdentityFlag {
    /// File with an age identity (private key) to decrypt a private event locally, or - for stdin
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
}

/// The keys that decrypt one private event.
pub(crate) struct EventDecryptor {
    identities: Vec<x25519::Identity>,
    pub(crate) key: EventKey,
}

impl IdentityFlag {
    /// Fetches an event, and uses the identities to recover the key that decrypts the event's data. Returns `None` if
    /// `--identity` is not set or the event is not encrypted.
    pub(crate) async fn fetch_decryptor(
        &self,
        session: &Session,
        tenant: &str,
        event: &str,
    ) -> Result<Option<EventDecryptor>, CliError> {
        if self.identity.is_none() {
            return Ok(None);
        }
        let request = GetEventRequest {
            tenant: tenant.to_owned(),
            event: event.to_owned(),
            consistency: linearizable_consistency(),
        };
        let response = session
            .client
            .get_event(request)
            .await
            .with_action(|| format!("decrypt event {event}"))?;
        self.decryptor_for(&response.event.unwrap_or_default())
    }

    /// Like [`Self::fetch_decryptor`], for an event that was already fetched with its payload.
    pub(crate) fn decryptor_for(&self, event: &Event) -> Result<Option<EventDecryptor>, CliError> {
        let Some(path) = self.identity.as_ref() else {
            return Ok(None);
        };
        if !event.sealed {
            return Ok(None);
        }
        let text = input::read_text(path)?;
        let identities: Vec<x25519::Identity> =
            text.lines().filter_map(|line| line.trim().parse().ok()).collect();
        let Some(key) = identities
            .iter()
            .find_map(|identity| EventKey::of(&event.payload, identity))
        else {
            let message = if identities.is_empty() {
                format!(
                    "{} contains no age identity; expected a line that starts with AGE-SECRET-KEY-1, as written \
                     by `age-keygen`",
                    path.display()
                )
            } else {
                format!(
                    "the event was not encrypted for any identity in {}",
                    path.display()
                )
            };
            return Err(CliError::new(format!("decrypt event {}", event.event), message));
        };
        Ok(Some(EventDecryptor { identities, key }))
    }
}

impl EventDecryptor {
    /// Decrypts a delivery's attempts, including any URL and method that its transform set.
    pub(crate) fn decrypt_attempts(&self, attempts: &mut [Attempt]) {
        // A transform's result is stored only with the first attempt that sent it, but it also applies to the attempts
        // that follow.
        let mut by = String::new();
        let mut changes = serde_json::Value::Null;
        for attempt in attempts {
            self.decrypt_attempt(attempt);
            if let Some(json) = attempt.sent_request.as_ref()
                && !attempt.sent_sealed
            {
                by.clone_from(&attempt.transformed_by);
                changes = pushrail_model::json::parse(json).unwrap_or_default();
            }
            if let Some(request) = attempt.request.as_mut()
                && by == attempt.transformed_by
            {
                for (name, value) in [("url", &mut request.url), ("method", &mut request.method)] {
                    if value.is_empty() {
                        changes[name].as_str().unwrap_or_default().clone_into(value);
                    }
                }
            }
        }
    }

    /// Decrypts an attempt's request and responses.
    fn decrypt_attempt(&self, attempt: &mut Attempt) {
        attempt.excerpt_sealed &= !self.decrypt_in_place(&mut attempt.excerpt);
        for rejection in &mut attempt.refusals {
            rejection.excerpt_sealed &= !self.decrypt_in_place(&mut rejection.excerpt);
        }
        for sent in attempt.sent_payload.iter_mut().chain(&mut attempt.sent_request) {
            attempt.sent_sealed &= !self.decrypt_in_place(sent);
        }
    }

    /// Decrypts `sealed` in place, and returns whether it succeeded. If the event's key cannot decrypt the data, the
    /// identities are tried too. That is needed because the response to a batch may be encrypted with the key of
    /// another event in the batch.
    pub(crate) fn decrypt_in_place(&self, sealed: &mut Bytes) -> bool {
        let by_identity = || {
            self.identities
                .iter()
                .find_map(|identity| private::open(sealed, identity))
        };
        let plain = private::open(sealed, &self.key).or_else(by_identity);
        plain.map(|plain| *sealed = plain).is_some()
    }
}

/// Returns the text that is shown instead of encrypted data. It includes the command that decrypts the data.
pub(crate) fn encrypted_placeholder(verb: &str, tenant: &str, event: &str) -> String {
    format!(
        "sealed (encrypted); to decrypt it: pushrail events {verb} {event} --tenant {tenant} --identity FILE"
    )
}
