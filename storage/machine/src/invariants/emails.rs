//! Checks the indexes of emails.

use std::collections::BTreeSet;

use pushrail_model::email::EmailKey;

use crate::invariants::InvariantChecker;
use crate::keys::TableKey;
use crate::store::{KeyRange, StoreError, StoreReader, Table};
use crate::tables::{self, emails};

/// Checks that the indexes have exactly the rows that the emails imply.
pub(super) fn check_indexes(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let mut expected = BTreeSet::new();
    for (key, email) in
        tables::read_rows::<EmailKey>(read, KeyRange::prefix(&[emails::EMAILS_TAG]), usize::MAX)?
    {
        expected.insert(emails::by_time_key(key).encode());
        expected.extend(emails::due_key(key, &email).map(|due| due.encode()));
    }
    let mut found = BTreeSet::new();
    for tag in [emails::BY_TIME_TAG, emails::DUE_TAG] {
        read.scan(Table::Meta, KeyRange::prefix(&[tag]), &mut |key, _| {
            found.insert(key.to_vec());
            Ok(tables::continue_if(true))
        })?;
    }
    check.expect_same_keys("email indexes", &expected, &found);
    Ok(())
}
