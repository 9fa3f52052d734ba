//! Checks the portal's settings.

use crate::invariants::Check;
use crate::query::portal;
use crate::store::{Read, StoreError};

/// Checks that an image is stored exactly if the settings describe a logo, and that it has the described size.
pub(super) fn check(check: &mut Check, read: &dyn Read) -> Result<(), StoreError> {
    let described = portal::settings(read)?.logo.map(|logo| logo.size as usize);
    let stored = portal::image(read)?.map(|image| image.len());
    check.expect(described == stored, || {
        format!("the portal's logo has {described:?} bytes, but its image has {stored:?}")
    });
    Ok(())
}
