//! Checks the pending warnings about client certificates.

use pushrail_model::time::Timestamp;

use crate::invariants::InvariantChecker;
use crate::query::config;
use crate::store::{StoreError, StoreReader};
use crate::tables::certificate_warnings;

/// Checks that each pending warning is for the current certificate of a destination.
pub(super) fn check_expiry_warnings(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    for key in certificate_warnings::list_pending(read, Timestamp::MAX, usize::MAX)? {
        let destination = config::destination_by_number(read, key.partition, key.tenant, key.destination)?;
        let expires = destination.and_then(|destination| destination.spec.certificate_expires);
        check.record_violation_unless(expires == Some(key.expires), || {
            format!("{key:?} is pending, but the expiry of the destination's certificate is {expires:?}")
        });
    }
    Ok(())
}
