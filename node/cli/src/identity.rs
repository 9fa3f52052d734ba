//! Decrypts private events locally with the customer's age identities. The identities never leave this machine.

use std::path::PathBuf;

use age::x25519;
use bytes::Bytes;
use clap::Args;
use pushrail_api::private::{self, EventKey};
use pushrail_api::v1::{Attempt, Event, GetEventRequest};

use crate::change_args::linearizable;
use crate::error::CliError;
use crate::input;
use crate::session::{Session, Trying as _};

/// The identities.
#[derive(Debug, Args)]
pub(crate) struct IdentityFlag {
    /// File with an age identity that opens a private event on this machine; - is stdin
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
}

/// What opens one private event.
pub(crate) struct Opener {
    identities: Vec<x25519::Identity>,
    pub(crate) key: EventKey,
}

impl IdentityFlag {
    /// Fetches an event, and unwraps its key; `None` without the flag, or if the event is not sealed.
    pub(crate) async fn fetch(
        &self,
        session: &Session,
        tenant: &str,
        event: &str,
    ) -> Result<Option<Opener>, CliError> {
        if self.identity.is_none() {
            return Ok(None);
        }
        let request = GetEventRequest {
            tenant: tenant.to_owned(),
            event: event.to_owned(),
            consistency: linearizable(),
        };
        let answer = session
            .client
            .get_event(request)
            .await
            .trying(|| format!("open event {event}"))?;
        self.opener(&answer.event.unwrap_or_default())
    }

    /// The same for an event that is at hand, with its payload.
    pub(crate) fn opener(&self, event: &Event) -> Result<Option<Opener>, CliError> {
        let Some(path) = self.identity.as_ref().filter(|_| event.sealed) else {
            return Ok(None);
        };
        let text = input::read_text(path)?;
        let identities: Vec<x25519::Identity> =
            text.lines().filter_map(|line| line.trim().parse().ok()).collect();
        let Some(key) = identities
            .iter()
            .find_map(|identity| EventKey::of(&event.payload, identity))
        else {
            let wrong = match identities.is_empty() {
                true => format!(
                    "{} has no line AGE-SECRET-KEY-1…, as `age-keygen` writes it",
                    path.display()
                ),
                false => format!("it is sealed for no identity in {}", path.display()),
            };
            return Err(CliError::failed(format!("open event {}", event.event), wrong));
        };
        Ok(Some(Opener { identities, key }))
    }
}

impl Opener {
    /// Opens what an attempt sent, and what came back.
    pub(crate) fn attempt(&self, attempt: &mut Attempt) {
        attempt.excerpt_sealed &= !self.open(&mut attempt.excerpt);
        for refusal in &mut attempt.refusals {
            refusal.excerpt_sealed &= !self.open(&mut refusal.excerpt);
        }
        for sent in attempt.sent_payload.iter_mut().chain(&mut attempt.sent_request) {
            attempt.sent_sealed &= !self.open(sent);
        }
    }

    /// Opens bytes in their place; says whether it could. The answer to a batch may have another event's key.
    pub(crate) fn open(&self, sealed: &mut Bytes) -> bool {
        let by_identity = || {
            self.identities
                .iter()
                .find_map(|identity| private::open(sealed, identity))
        };
        let plain = private::open(sealed, &self.key).or_else(by_identity);
        plain.map(|plain| *sealed = plain).is_some()
    }
}

/// Says that something is sealed, and which command opens it.
pub(crate) fn sealed(verb: &str, tenant: &str, event: &str) -> String {
    format!("sealed; to open it: pushrail events {verb} {event} --tenant {tenant} --identity FILE")
}
