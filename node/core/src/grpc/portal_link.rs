//! Validates a request for a portal link and creates the link.

use pushrail_api::v1::{CreatePortalLinkRequest, CreatePortalLinkResponse, Role};
use pushrail_model::ids::TenantId;
use pushrail_model::time::Span;

use crate::auth::sessions::Portal;
use crate::auth::{Caller, Guard, grant};
use crate::convert;
use crate::operations::Operations;
use crate::operations::error::ApiError;
use crate::operations::parse;

const TTL_DEFAULT: Span = Span::from_secs(3600);
/// The maximum lifetime of a portal session. It is limited because an individual session cannot be revoked.
const TTL_MAX: Span = Span::from_secs(24 * 3600);
/// The maximum number of origins that may embed the portal. All of them must fit in one cookie.
const ORIGINS_MAX: usize = 8;

/// Creates a link that is signed with the caller's key.
pub(super) async fn create(
    operations: &Operations,
    guard: &Guard,
    caller: Option<&Caller>,
    request: CreatePortalLinkRequest,
) -> Result<CreatePortalLinkResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let writes = match Role::try_from(request.role) {
        Ok(Role::Tenant) => true,
        Ok(Role::Reader) => false,
        Ok(_) | Err(_) => return Err(ApiError::invalid("role", "must be `tenant` or `reader`")),
    };
    let ttl = request.ttl.as_ref().map_or(Some(TTL_DEFAULT), convert::span_of);
    let ttl = ttl.filter(|ttl| (1..=TTL_MAX.0).contains(&ttl.0));
    let ttl =
        ttl.ok_or_else(|| ApiError::invalid("ttl", "must be greater than zero and at most 24 hours"))?;
    let origins: Option<Vec<String>> = request
        .embed_origins
        .iter()
        .map(|text| grant::origin(text))
        .collect();
    let origins = origins
        .filter(|origins| origins.len() <= ORIGINS_MAX)
        .ok_or_else(|| {
            let why = format!(
                "must be at most {ORIGINS_MAX} origins without a path, such as https://app.example.com"
            );
            ApiError::invalid("embed_origins", why)
        })?;
    let base = match request.base_url.as_str() {
        "" => Some(String::new()),
        given => grant::origin(given),
    };
    let why = "must be a URL without a path, such as https://events.example.com";
    let base = base.ok_or_else(|| ApiError::invalid("base_url", why))?;
    let created = operations.query_tenant(parse::freshness(None)?, &tenant, |_, tenant| Ok(tenant.created));
    let tenant_created = created.await?.value;
    let (token, expires) = guard.link(
        caller,
        Portal {
            tenant,
            tenant_created,
            writes,
            ttl,
            origins,
        },
    )?;
    Ok(CreatePortalLinkResponse {
        url: format!("{base}/console/enter?link={token}"),
        expires: convert::moment(expires),
    })
}
