//! Queries for the portal's settings and its logo.

use bytes::Bytes;

use pushrail_model::portal::PortalSettings;

use crate::keys::{PortalImageKey, PortalKey};
use crate::store::{StoreError, StoreReader};
use crate::tables;

/// Returns the portal's settings, which are the defaults if they have never been changed.
pub fn settings(read: &dyn StoreReader) -> Result<PortalSettings, StoreError> {
    Ok(tables::get(read, &PortalKey {})?.unwrap_or_default())
}

/// Returns the image of the portal's logo, if there is one.
pub fn logo_image(read: &dyn StoreReader) -> Result<Option<Bytes>, StoreError> {
    Ok(tables::get(read, &PortalImageKey {})?.map(|image| image.0))
}
