//! Validates a request for a portal link and creates the link.

use pushrail_api::v1::{CreatePortalLinkRequest, CreatePortalLinkResponse, Role};
use pushrail_model::ids::TenantId;
use pushrail_model::time::Span;
use url::Url;

use crate::auth::grant::LinkOptions;
use crate::auth::sessions::PortalLinkSpec;
use crate::auth::{AuthGuard, Caller, grant};
use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::settings::portal;
use crate::operations::settings::validator::too_long_message;

const TTL_DEFAULT: Span = Span::from_secs(3600);
/// The maximum lifetime of a portal session. It is limited because an individual session cannot be revoked.
const TTL_MAX: Span = Span::from_secs(24 * 3600);
/// The maximum number of origins that may embed the portal. All of them must fit in one cookie.
const ORIGINS_MAX: usize = 8;
/// The maximum length of a start page, which is part of the link.
const START_PAGE_BYTES_MAX: usize = 300;
/// The maximum length of a return URL, which must fit in the cookie together with the origins.
const RETURN_URL_BYTES_MAX: usize = 500;

/// Creates a link that is signed with the caller's key.
pub(super) async fn create(
    operations: &ApiOperations,
    guard: &AuthGuard,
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
        .map(|text| grant::parse_origin(text))
        .collect();
    let origins = origins
        .filter(|origins| origins.len() <= ORIGINS_MAX)
        .ok_or_else(|| {
            let reason = format!(
                "must list at most {ORIGINS_MAX} origins, each without a path, such as https://app.example.com"
            );
            ApiError::invalid("embed_origins", reason)
        })?;
    let base = match request.base_url.as_str() {
        "" => Some(String::new()),
        input => grant::parse_origin(input),
    };
    let reason = "must be a URL without a path, such as https://events.example.com";
    let base = base.ok_or_else(|| ApiError::invalid("base_url", reason))?;
    portal::parse_theme(request.theme).map_err(|reason| ApiError::invalid("theme", reason))?;
    let options = LinkOptions {
        theme: request.theme,
        start_page: validate_start_page(&request.start_page)
            .map_err(|reason| ApiError::invalid("start_page", reason))?,
        hide_navigation: request.hide_navigation,
        return_url: validate_return_url(&request.return_url)
            .map_err(|reason| ApiError::invalid("return_url", reason))?,
        is_from_product: caller.is_none_or(|caller| caller.tenant.is_none()),
    };
    let start_page = match options.start_page.as_str() {
        "" => "live".to_owned(),
        page => page.to_owned(),
    };
    let created = operations.query_tenant(parse::freshness(None)?, &tenant, |_, tenant| {
        Ok((!tenant.deleting).then_some(tenant.created))
    });
    let Some(tenant_created) = created.await?.value else {
        return Err(ApiError::TenantDeleting {
            id: tenant.to_string(),
        });
    };
    let (token, expires) = guard.create_portal_link(
        caller,
        PortalLinkSpec {
            tenant,
            tenant_created,
            writes,
            ttl,
            origins,
            options,
        },
    )?;
    Ok(CreatePortalLinkResponse {
        url: format!("{base}/console/enter?link={token}"),
        expires: convert::moment(expires),
        start_page,
    })
}

/// Checks that a start page stays below the tenant's pages, and returns it without a leading slash.
fn validate_start_page(text: &str) -> Result<String, String> {
    if text.len() > START_PAGE_BYTES_MAX {
        return Err(too_long_message(text, START_PAGE_BYTES_MAX));
    }
    let page = text.strip_prefix('/').unwrap_or(text);
    let (path, query) = page.split_once('?').unwrap_or((page, ""));
    let is_segment = |segment: &str| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        !matches!(segment, "." | "..") && segment.bytes().all(is_plain)
    };
    let first = path.split('/').next();
    let is_valid = pushrail_console::start_pages().any(|known| Some(known) == first)
        && path.split('/').all(is_segment)
        && query.bytes().all(|byte| byte.is_ascii_graphic());
    if let Some(list @ ("routes" | "jobs")) = first
        && path.trim_end_matches('/') == list
    {
        return Err(format!("must include an ID, as in `{list}/ID`; got {text:?}"));
    }
    if page.is_empty() || is_valid {
        return Ok(page.to_owned());
    }
    let known: Vec<&str> = pushrail_console::start_pages().collect();
    Err(format!(
        "must be a URL-encoded path that starts with one of {}; got {text:?}",
        known.join(", ")
    ))
}

/// Checks that a return URL leads to a web page, and normalizes it.
fn validate_return_url(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    if text.len() > RETURN_URL_BYTES_MAX {
        return Err(too_long_message(text, RETURN_URL_BYTES_MAX));
    }
    let url = Url::parse(text).ok().filter(|url| {
        matches!(url.scheme(), "http" | "https") && url.username().is_empty() && url.password().is_none()
    });
    let reason = "must be an http or https URL without a user name, such as https://app.example.com/webhooks";
    // Escape backslashes here, because they would take two bytes each in the token's JSON.
    let url = url.ok_or(reason)?.as_str().replace('\\', "%5C");
    if url.len() <= RETURN_URL_BYTES_MAX {
        Ok(url)
    } else {
        Err(too_long_message(&url, RETURN_URL_BYTES_MAX))
    }
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn fuzz_start_page_stays_within_tenant() {
        let base = Url::parse("https://a.example/console/t/acme/").unwrap();
        let fuzzer = Fuzzer::new(["destinations/hook/edit", "/events?q=order%3D17"]);

        let fuzzer = fuzzer
            .with_tokens(["..", "/", "%2e", "\\", "#", "?"])
            .with_cases(500);
        fuzzer.run_text(|text| {
            if let Ok(page) = validate_start_page(text) {
                let url = Url::parse(&format!("{base}{page}")).unwrap();
                assert!(url.as_str().starts_with(base.as_str()), "{url}");
            }
        });
    }
}
