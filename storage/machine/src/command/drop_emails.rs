//! `DropEmails` deletes the emails whose retention has ended.

use pushrail_model::email::EmailKey;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::store::StoreError;
use crate::tables::{self, emails};

/// Deletes old emails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropEmails {
    /// The emails.
    pub keys: Vec<EmailKey>,
}

message!(DropEmails = DropEmails { keys });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &DropEmails,
) -> Result<Response, StoreError> {
    for key in &command.keys {
        if let Some(email) = tables::get(context.txn, key)? {
            emails::delete(context.txn, *key, &email);
        }
    }
    Ok(Response::Done)
}
