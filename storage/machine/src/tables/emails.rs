//! The rows of tenants' contacts and of the emails to them.
//!
//! Invariant: every email is in the index by time, and exactly the pending ones are in the index by due time.

use pushrail_model::email::{Email, EmailContent, EmailKey, EmailProgress, EmailState, EmailTopic};
use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::codec::wire::{choice, message};
use crate::keys::{ContactsKey, EmailByTimeKey, EmailDueKey, prefix};
use crate::store::{KeyRange, StoreError};
use crate::tables::{self, MarkerKey, RowKey};
use crate::txn::Txn;

/// The first byte of every `EmailKey`.
pub(crate) const EMAILS_TAG: u8 = 181;
/// The first byte of every `EmailByTimeKey`.
pub(crate) const BY_TIME_TAG: u8 = 182;
/// The first byte of every `EmailDueKey`.
pub(crate) const DUE_TAG: u8 = 183;

/// A tenant's contacts.
#[derive(Default)]
pub(crate) struct Contacts {
    pub(crate) addresses: Vec<String>,
}

choice!(
    EmailTopic = EmailTopic {
        Failing,
        DisableWarning,
        Disabled,
        Recovered,
        DeadLettersExpiring
    }
);
choice!(
    EmailState = EmailState {
        Pending,
        Sent,
        Failed,
        Cancelled
    }
);
message!(Contacts = Contacts { addresses });
message!(
    EmailKey = EmailKey {
        partition,
        tenant,
        created,
        number
    }
);
message!(
    EmailContent = EmailContent {
        topic,
        destination,
        cause,
        status,
        waiting,
        dead_letters,
        deadline
    }
);
message!(
    EmailProgress = EmailProgress {
        state,
        at,
        attempts,
        error
    }
);
message!(
    Email = Email {
        occurrence,
        address,
        content,
        reaches_limit,
        progress
    }
);

impl RowKey for ContactsKey {
    type Value = Contacts;
}

impl RowKey for EmailKey {
    type Value = Email;
}

impl MarkerKey for EmailByTimeKey {}
impl MarkerKey for EmailDueKey {}

/// Returns the range of the emails that were queued for a tenant at or after `since`.
pub(crate) fn tenant_range(partition: Partition, tenant: TenantNo, since: Timestamp) -> KeyRange {
    KeyRange {
        start: prefix(&[&EMAILS_TAG, &partition, &tenant, &since]),
        ..KeyRange::prefix(&prefix(&[&EMAILS_TAG, &partition, &tenant]))
    }
}

/// Deletes a tenant's contacts and emails.
pub(crate) fn delete_all_for_tenant(
    txn: &mut Txn<'_>,
    partition: Partition,
    tenant: TenantNo,
) -> Result<(), StoreError> {
    let contacts = ContactsKey { partition, tenant };
    // The row stays if all addresses are removed, so a tenant without it has never had an email.
    if tables::exists(txn, &contacts)? {
        tables::delete(txn, &contacts);
        let range = tenant_range(partition, tenant, Timestamp::ZERO);
        for (key, email) in tables::read_rows::<EmailKey>(txn, range, usize::MAX)? {
            delete(txn, key, &email);
        }
    }
    Ok(())
}

/// Replaces the progress of a stored email.
pub(crate) fn set_progress(txn: &mut Txn<'_>, key: EmailKey, email: Email, progress: EmailProgress) {
    delete(txn, key, &email);
    insert(txn, key, &Email { progress, ..email });
}

/// Stores a new email with its index rows.
pub(crate) fn insert(txn: &mut Txn<'_>, key: EmailKey, email: &Email) {
    tables::put(txn, &key, email);
    tables::put_empty_row(txn, &by_time_key(key));
    if let Some(due) = due_key(key, email) {
        tables::put_empty_row(txn, &due);
    }
}

/// Deletes an email with its index rows.
pub(crate) fn delete(txn: &mut Txn<'_>, key: EmailKey, email: &Email) {
    tables::delete(txn, &key);
    tables::delete(txn, &by_time_key(key));
    if let Some(due) = due_key(key, email) {
        tables::delete(txn, &due);
    }
}

pub(crate) fn by_time_key(email: EmailKey) -> EmailByTimeKey {
    EmailByTimeKey {
        created: email.created,
        email,
    }
}

pub(crate) fn due_key(key: EmailKey, email: &Email) -> Option<EmailDueKey> {
    (email.progress.state == EmailState::Pending).then_some(EmailDueKey {
        due: email.progress.at,
        email: key,
    })
}
