//! Checks the portal's settings.

use crate::invariants::Check;
use crate::query::portal;
use crate::store::{Read, StoreError};

/// Checks that an image is stored if and only if the settings describe a logo, and that the image has the recorded
/// size.
pub(super) fn check(check: &mut Check, read: &dyn Read) -> Result<(), StoreError> {
    let described = portal::settings(read)?.logo.map(|logo| logo.size as usize);
    let stored = portal::image(read)?.map(|image| image.len());
    check.expect(described == stored, || {
        format!("the portal's settings give its logo a size of {described:?} bytes, but the stored image has {stored:?}")
    });
    Ok(())
}
