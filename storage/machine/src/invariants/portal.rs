//! Checks the portal's settings.

use crate::invariants::InvariantChecker;
use crate::query::portal;
use crate::store::{StoreError, StoreReader};

/// Checks that an image is stored if and only if the settings describe a logo, and that the image has the recorded
/// size.
pub(super) fn check_logo_image(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    let described = portal::settings(read)?.logo.map(|logo| logo.size as usize);
    let stored = portal::logo_image(read)?.map(|image| image.len());
    check.record_violation_unless(described == stored, || {
        format!("the portal's settings give its logo a size of {described:?} bytes, but the stored image has {stored:?}")
    });
    Ok(())
}
