//! The portal's settings: how it looks, and what it offers to customers. They apply to the whole cluster.

/// The maximum length of the product's name, in characters. It must fit in the portal's header.
pub const NAME_CHARS_MAX: usize = 64;
/// The maximum size of a logo. The image must fit in a log entry and in a form submission to the console.
pub const LOGO_BYTES_MAX: usize = 64 * 1024;

/// The portal's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortalSettings {
    /// The product's name, or empty.
    pub name: String,
    /// The metadata of the product's logo. The image is stored separately, because every page reads the settings.
    pub logo: Option<Logo>,
    /// The accent color as `#rrggbb`, or empty for the default.
    pub accent: String,
    /// The theme, unless a portal link specifies another one.
    pub theme: Theme,
    /// The destination types that customers can add, sorted by name. If empty, they can add all types.
    pub kinds: Vec<String>,
    /// Whether customers can add and change filters.
    pub filters: bool,
    /// Whether customers can add and change transforms.
    pub transforms: bool,
    /// The version of the settings. The default settings have version 1.
    pub version: u64,
}

impl Default for PortalSettings {
    fn default() -> Self {
        Self {
            name: String::new(),
            logo: None,
            accent: String::new(),
            theme: Theme::System,
            kinds: Vec::new(),
            filters: true,
            transforms: true,
            version: 1,
        }
    }
}

/// The description of a logo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logo {
    /// The image's media type.
    pub content_type: String,
    /// The image's size in bytes.
    pub size: u32,
    /// The SHA-256 hash of the image, in hexadecimal.
    pub digest: String,
}

/// A color theme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Theme {
    /// Light or dark, as the visitor's system prefers.
    System,
    /// Always light.
    Light,
    /// Always dark.
    Dark,
}
