//! Checks the issuer's keys.

use pushrail_model::issuer::KEYS_MAX;

use crate::invariants::InvariantChecker;
use crate::query;
use crate::store::{StoreError, StoreReader};

/// Checks that the issuer has keys if and only if it is on, and that they are sorted and within their limit.
pub(super) fn check(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let issuer = query::issuer(read)?;
    let count = issuer.keys.len();
    check.record_violation_unless(issuer.is_enabled() == (count > 0) && count <= KEYS_MAX, || {
        format!("the issuer has the URL {:?} and {count} keys", issuer.url)
    });
    check.record_violation_unless(issuer.keys.is_sorted_by_key(|key| key.signs_from), || {
        "the issuer's keys are not sorted by the time from which they sign".to_owned()
    });
    Ok(())
}
