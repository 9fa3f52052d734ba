//! Authenticates requests to destinations: signatures, tokens and cloud credentials.

#[cfg(feature = "aws")]
pub(crate) mod aws;
pub(crate) mod bearer;
pub(crate) mod credential_fallback;
pub(crate) mod entra;
#[cfg(feature = "google")]
pub(crate) mod google;
pub(crate) mod oauth;
pub mod sign;
pub(crate) mod tokens;
