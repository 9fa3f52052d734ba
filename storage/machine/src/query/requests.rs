//! Looks up the stored results of requests that changed settings. For some changes, a node must read the tenant,
//! destination or route before it can propose the command. Before that read, the node uses these queries to check
//! whether the request has already been applied.

use bytes::Bytes;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::time::Span;

use crate::command::PutDestination;
use crate::requests;
use crate::store::{StoreError, StoreReader};

pub use crate::requests::{RequestIdentity, RequestOperation, RequestTarget};

/// A request that was already applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppliedRequest {
    /// The hash of the request's content; see [`create_destination_request_hash`] and [`rotate_credential_request_hash`].
    pub content_hash: u128,
    /// Whether the tenant, destination or route that the request applied to still exists.
    pub object_exists: bool,
}

/// Looks up a request that was applied earlier. Returns `None` if no result is stored for the request.
pub fn find_applied(
    read: &dyn StoreReader,
    request: &RequestIdentity<'_>,
) -> Result<Option<AppliedRequest>, StoreError> {
    let Some(known) = requests::find_stored_result(read, request)? else {
        return Ok(None);
    };
    Ok(Some(AppliedRequest {
        content_hash: known.content_hash,
        object_exists: requests::object_exists(read, request, &known.result)?,
    }))
}

/// Returns the hash that a repeated request to create a destination must match. The hash excludes the credential,
/// because a node may generate a new credential for each repeat.
pub fn create_destination_request_hash(command: &PutDestination) -> u128 {
    requests::content_hash(&PutDestination {
        spec: DestinationSpec {
            credential: Bytes::new(),
            certificate_expires: None,
            ..command.spec.clone()
        },
        request_id: String::new(),
        actor: None,
        ..command.clone()
    })
}

/// Returns the hash that a repeated request to rotate a credential must match. The hash excludes the credential,
/// because a node may generate a new credential for each repeat.
///
/// Invariant: the hash covers `keeps_secret`. A repeat without that option would otherwise be shown the kept secret.
pub fn rotate_credential_request_hash(overlap: Span, keeps_secret: bool) -> u128 {
    (u128::from(keeps_secret) << 64) | u128::from(overlap.0)
}
