//! The portal: the console as a product's customers see it, with the product's name, logo and colors.

pub(super) mod accent;
pub(super) mod entry;
pub(super) mod layout;
pub(super) mod logo;
pub(super) mod wording;
