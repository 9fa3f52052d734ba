//! Reads tenants' contacts, and the emails to them.

use pushrail_model::destination::DestinationState;
use pushrail_model::email::{Email, EmailKey, EmailTopic, RECORD_RETENTION};
use pushrail_model::ids::TenantNo;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;

use crate::keys::{ContactsKey, EmailByTimeKey, EmailDueKey, TableKey, prefix};
use crate::query::page::{Page, PageBudget, PageBuilder, range_after_cursor};
use crate::query::{cluster_time, config};
use crate::store::{KeyRange, StoreError, StoreReader, Table};
use crate::tables;
use crate::tables::emails::{BY_TIME_TAG, DUE_TAG, tenant_range};

/// An email with its key and its tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredEmail {
    /// The email's key.
    pub key: EmailKey,
    /// The tenant.
    pub tenant: Tenant,
    /// The email.
    pub email: Email,
}

impl StoredEmail {
    /// Returns the public id, which is also the local part of the `Message-ID` header.
    pub fn id(&self) -> String {
        format!(
            "eml_{:x}{:016x}{:x}",
            self.key.created.0, self.email.occurrence, self.key.number
        )
    }

    /// Whether the address is still a contact, and the destination has been neither removed nor paused. An email
    /// that reports a disabling applies only until the destination is resumed.
    pub fn still_applies(&self, read: &dyn StoreReader) -> Result<bool, StoreError> {
        let content = &self.email.content;
        let Ok(id) = content.destination.parse() else {
            return Ok(false);
        };
        let Some(destination) = config::destination(read, &self.tenant, &id)? else {
            return Ok(false);
        };
        if content.topic == EmailTopic::Disabled && destination.state == DestinationState::Active {
            return Ok(false);
        }
        // Dead letters also expire during a pause.
        let is_silenced =
            destination.state == DestinationState::Paused && content.topic != EmailTopic::DeadLettersExpiring;
        let contacts = contacts(read, self.key.partition, self.key.tenant)?;
        Ok(!self.tenant.deleting && !is_silenced && contacts.contains(&self.email.address))
    }
}

/// Returns a tenant's contact addresses.
pub fn contacts(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
) -> Result<Vec<String>, StoreError> {
    let contacts = tables::get(read, &ContactsKey { partition, tenant })?;
    Ok(contacts.unwrap_or_default().addresses)
}

/// Returns the first `limit` pending emails that are due at `from` or later. Also returns the `from` for the next
/// call, which skips the tombstones of sent emails.
pub fn pending(
    read: &dyn StoreReader,
    from: Timestamp,
    limit: usize,
) -> Result<(Vec<StoredEmail>, Timestamp), StoreError> {
    let range = KeyRange {
        start: prefix(&[&DUE_TAG, &from]),
        ..KeyRange::prefix(&[DUE_TAG])
    };
    let mut found = Vec::new();
    let mut next = cluster_time(read)?;
    tables::scan_keys(read, range, |key: EmailDueKey| {
        next = next.min(key.due);
        found.push(load(read, key.email)?);
        Ok(tables::continue_if(found.len() < limit))
    })?;
    Ok((found, next))
}

/// Returns the oldest emails whose retention has ended, as many as one command may delete.
pub fn expired(read: &dyn StoreReader, now: Timestamp) -> Result<Vec<EmailKey>, StoreError> {
    let range = KeyRange {
        end: Some(prefix(&[&BY_TIME_TAG, &now.minus(RECORD_RETENTION)])),
        ..KeyRange::prefix(&[BY_TIME_TAG])
    };
    let mut keys = Vec::new();
    tables::scan_keys(read, range, |key: EmailByTimeKey| {
        keys.push(key.email);
        Ok(tables::continue_if(keys.len() < limits::UPKEEP_ROWS_MAX))
    })?;
    Ok(keys)
}

/// Lists the emails of one tenant or of all, newest first.
pub fn list(
    read: &dyn StoreReader,
    tenant: Option<&Tenant>,
    keep: impl Fn(&Email) -> bool,
    after: Option<&[u8]>,
    budget: &mut PageBudget,
) -> Result<Page<StoredEmail>, StoreError> {
    let range = match tenant {
        Some(tenant) => tenant_range(Partition::for_tenant(&tenant.id), tenant.number, Timestamp::ZERO),
        None => KeyRange::prefix(&[BY_TIME_TAG]),
    };
    let range = range_after_cursor(range.descending(), after);
    let mut page = PageBuilder::new(budget);
    let mut visit = |cursor: Vec<u8>, key: EmailKey| {
        if page.is_exhausted() {
            return Ok(page.stop_scan());
        }
        let stored = load(read, key)?;
        page.record_examined_row(cursor, keep(&stored.email).then_some(stored));
        Ok(tables::continue_if(true))
    };
    match tenant {
        Some(_) => tables::scan_keys(read, range, |key: EmailKey| visit(key.encode(), key))?,
        None => tables::scan_keys(read, range, |key: EmailByTimeKey| visit(key.encode(), key.email))?,
    }
    Ok(page.finish())
}

fn load(read: &dyn StoreReader, key: EmailKey) -> Result<StoredEmail, StoreError> {
    let tenant = config::tenant_by_number(read, key.partition, key.tenant)?;
    let (email, tenant) = tables::get(read, &key)?.zip(tenant).ok_or_else(|| {
        tables::corrupt_row_error(
            Table::Meta,
            &key.encode(),
            "an indexed email or its tenant is missing",
        )
    })?;
    Ok(StoredEmail { key, tenant, email })
}
