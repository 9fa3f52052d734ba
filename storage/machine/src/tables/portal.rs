//! The rows of the portal's settings and of its logo. Neither exists until the settings are first changed.

use bytes::Bytes;

use pushrail_model::portal::{Logo, PortalSettings, Theme};

use crate::codec::wire::{choice, message};
use crate::keys::{PortalImageKey, PortalKey};
use crate::tables::RowKey;

/// The image of the portal's logo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PortalImage(pub(crate) Bytes);

choice!(Theme = PortalTheme { System, Light, Dark });
message!(
    Logo = PortalLogo {
        content_type,
        size,
        digest
    }
);
message!(
    PortalSettings = PortalSettings {
        name,
        logo,
        accent,
        theme,
        kinds,
        filters,
        transforms,
        version
    }
);
message!(PortalImage = PortalImage { 0: image });

impl RowKey for PortalKey {
    type Value = PortalSettings;
}

impl RowKey for PortalImageKey {
    type Value = PortalImage;
}
