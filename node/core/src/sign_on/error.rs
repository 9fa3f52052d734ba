//! The ways in which a single sign-on fails. A `SignOnError` is shown to the visitor, who may be anyone. A
//! `ProviderError` has the details, and is only logged.

use std::error::Error;

use tonic::{Code, Status};

use crate::telemetry::error_chain;

/// The maximum number of characters of a provider's message that are logged or shown.
const MESSAGE_CHARS_MAX: usize = 400;

/// Why a person was not signed in.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignOnError {
    #[error("this sign-in has expired, was already used, or was started in another browser. Start again")]
    NotStarted,
    #[error("your identity provider did not sign you in. It reported `{error}`")]
    Declined { error: String },
    #[error(
        "your identity provider could not be reached, or its response was not valid. The node's log has the details. \
         Try again, or sign in with an API key"
    )]
    Provider,
    #[error("this node's key ring differs from that of the other nodes. Sign in with an API key")]
    Keyring,
    #[error(
        "you are signed in to your identity provider as `{subject}`, but none of your groups has access to this \
         console. Ask an administrator to add you to a group that does"
    )]
    NoRole { subject: String },
    #[error(
        "you are signed in to your identity provider as `{subject}`, but it reported no groups for you in the claim \
         `{claim}`. Ask an administrator to add you to a group that has access, or to check the provider's settings"
    )]
    NoGroups { subject: String, claim: String },
    #[error(
        "you are signed in to your identity provider as `{subject}`, but you are in more groups than it can report. \
         Ask an administrator to have it report only the groups or roles that are assigned to this application"
    )]
    TooManyGroups { subject: String },
    #[error(
        "you are signed in to your identity provider as `{subject}`, but that account does not belong to an \
         organization that has access to this console. Sign in with your work account"
    )]
    WrongDomain { subject: String },
}

impl From<SignOnError> for Status {
    fn from(error: SignOnError) -> Self {
        let code = match error {
            SignOnError::NotStarted | SignOnError::Declined { .. } => Code::Unauthenticated,
            SignOnError::Provider | SignOnError::Keyring => Code::Unavailable,
            SignOnError::NoRole { .. }
            | SignOnError::NoGroups { .. }
            | SignOnError::TooManyGroups { .. }
            | SignOnError::WrongDomain { .. } => Code::PermissionDenied,
        };
        Self::new(code, error.to_string())
    }
}

/// A request to the provider failed, or its response was rejected.
#[derive(Debug, thiserror::Error)]
#[error("failed to {action}: {reason}")]
pub(super) struct ProviderError {
    action: &'static str,
    reason: String,
}

impl ProviderError {
    pub(super) fn new(action: &'static str, cause: &dyn Error) -> Self {
        Self::with_reason(action, &error_chain(cause))
    }

    pub(super) fn with_reason(action: &'static str, reason: &str) -> Self {
        Self {
            action,
            reason: sanitize_message(reason),
        }
    }
}

/// Shortens untrusted text to one line of limited length.
pub(super) fn sanitize_message(text: &str) -> String {
    let chars = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    chars.take(MESSAGE_CHARS_MAX).collect()
}
