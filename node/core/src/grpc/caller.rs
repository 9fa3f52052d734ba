//! Identifies who made a change, using the caller's API key, the unverified name in the call's metadata, and the
//! caller's address.

use pushrail_api::{ACTOR, ACTOR_BIN};
use pushrail_model::change::Actor;
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use tonic::Request;
use tonic::metadata::MetadataMap;

use crate::auth::Caller;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::settings::name_reuse;
use crate::operations::settings::validator::too_long_message;

/// Returns the actor of a change.
pub(super) fn request_actor<T>(operations: &ApiOperations, request: &Request<T>) -> Result<Actor, ApiError> {
    let name = parse_actor_name(request.metadata())?;
    if name.len() > limits::ACTOR_BYTES_MAX {
        return Err(ApiError::invalid(
            ACTOR,
            too_long_message(&name, limits::ACTOR_BYTES_MAX),
        ));
    }
    let key = request.extensions().get::<Caller>();
    let name = match (key, name.as_str()) {
        (None, _) => name,
        (Some(key), "") => key.name.clone(),
        (Some(key), _) => format!("{}/{name}", key.name),
    };
    Ok(Actor {
        name,
        address: request
            .remote_addr()
            .map_or_else(String::new, |address| address.to_string()),
        received_by: operations.replica().node_id(),
    })
}

/// Whether the caller may see information about the cluster itself. This is always true if the node requires no keys.
pub(super) fn can_view_cluster<T>(request: &Request<T>) -> bool {
    request
        .extensions()
        .get::<Caller>()
        .is_none_or(Caller::can_view_cluster)
}

/// Returns the tenant to which the caller's key or session is limited. `None` means all tenants.
pub(super) fn tenant_scope<T>(request: &Request<T>) -> Option<TenantId> {
    request.extensions().get::<Caller>()?.tenant.clone()
}

/// If the caller is limited to one tenant, makes the request id specific to that tenant. The id then cannot collide
/// with one that a deleted tenant of the same name used.
pub(super) fn scope_request_id_to_tenant<T>(
    operations: &ApiOperations,
    mut request: Request<T>,
    request_id: impl FnOnce(&mut T) -> &mut String,
) -> Result<Request<T>, ApiError> {
    if let Some(tenant) = tenant_scope(&request) {
        let request_id = request_id(request.get_mut());
        name_reuse::scope_request_id_to_tenant(&operations.replica().view(), &tenant, request_id)?;
    }
    Ok(request)
}

fn parse_actor_name(metadata: &MetadataMap) -> Result<String, ApiError> {
    if let Some(value) = metadata.get_bin(ACTOR_BIN) {
        let text = value
            .to_bytes()
            .ok()
            .and_then(|bytes| String::from_utf8(bytes.into()).ok())
            .filter(|text| !text.contains(char::is_control));
        return text.ok_or_else(|| ApiError::invalid(ACTOR_BIN, "must be UTF-8 without control characters"));
    }
    let Some(value) = metadata.get(ACTOR) else {
        return Ok(String::new());
    };
    let text = value.to_str().map(str::to_owned);
    text.map_err(|_| ApiError::invalid(ACTOR, "must contain only visible ASCII characters"))
}

#[cfg(test)]
mod tests {
    use tonic::metadata::BinaryMetadataValue;

    use super::*;

    fn parse_headers(ascii: Option<&str>, binary: Option<&[u8]>) -> Result<String, ApiError> {
        let mut metadata = MetadataMap::new();
        if let Some(ascii) = ascii {
            metadata.insert(ACTOR, ascii.parse().unwrap());
        }
        if let Some(binary) = binary {
            metadata.insert_bin(ACTOR_BIN, BinaryMetadataValue::from_bytes(binary));
        }
        parse_actor_name(&metadata)
    }

    #[test]
    fn actor_name_allows_unicode_not_controls() {
        assert_eq!(parse_headers(None, None).unwrap(), "");
        assert_eq!(parse_headers(Some("ann"), None).unwrap(), "ann");
        assert_eq!(
            parse_headers(Some("ann"), Some("Jürgen Ω".as_bytes())).unwrap(),
            "Jürgen Ω"
        );
        assert!(parse_headers(None, Some(b"\xff")).is_err() && parse_headers(None, Some(b"a\nb")).is_err());
    }
}
