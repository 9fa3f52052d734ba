//! A tenant's identity at the cluster's OpenID Connect issuer, which destinations use instead of a stored cloud key.
//!
//! Invariant: a token is sent only to the server that its audience names, and never appears in a reply or a log.

pub mod signing;

use crate::adapter::{SendFault, SendResult};

/// Issues tokens for one tenant. The node implements this trait.
pub trait TenantTokenIssuer: Send + Sync {
    /// Returns a short-lived, signed token for this audience. The error says why there is none, for the attempt log.
    fn issue_token(&self, audience: &str) -> Result<String, String>;
}

/// What a customer tells its cloud to trust.
#[derive(Clone, Copy, Debug)]
pub struct FederatedPrincipal<'a> {
    /// The issuer's public URL, exactly as in a token's `iss` claim.
    pub issuer: &'a str,
    /// The tenant's subject, exactly as in a token's `sub` claim.
    pub subject: &'a str,
}

/// Creates the reply for a request that was not sent because there is no token. `reason` is the error of
/// [`TenantTokenIssuer::issue_token`], or says that there is no identity. The failure is transient, because an operator
/// can fix it.
pub fn no_token_result(reason: &str) -> SendResult {
    let detail = format!("Pushrail could not issue a token for keyless access: {reason}");
    SendResult::from_fault(SendFault::NoToken, &detail)
}
