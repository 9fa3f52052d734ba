//! `RecordEmail` records the result of sending an email. Only a late success changes an email that is not pending.

use pushrail_model::email::{EmailKey, EmailProgress, EmailState};
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::store::StoreError;
use crate::tables::{self, emails};

/// Records the result of sending an email.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordEmail {
    /// The email.
    pub key: EmailKey,
    /// Its new progress.
    pub progress: EmailProgress,
}

message!(RecordEmail = RecordEmail { key, progress });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RecordEmail,
) -> Result<Response, StoreError> {
    if let Some(email) = tables::get(context.txn, &command.key)?
        && (email.progress.state == EmailState::Pending || command.progress.state == EmailState::Sent)
    {
        let mut progress = command.progress.clone();
        // Invariant: no email becomes due in the past, because the sender does not read that part of the index again.
        progress.at = progress.at.max(context.now);
        emails::set_progress(context.txn, command.key, email, progress);
    }
    Ok(Response::Done)
}
