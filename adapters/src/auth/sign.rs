//! How a receiver can know that a request is ours.

#[cfg(feature = "google")]
pub(crate) mod jwt;
#[cfg(feature = "aws")]
pub(crate) mod sigv4;
pub mod standard_webhooks;
