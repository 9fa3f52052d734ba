//! The pages at the start and the end of a portal session. They open a portal link, report that the browser blocked the
//! cookie, and report that the session has ended.
//!
//! Invariant: a return URL is used only if it comes from a token whose signature is valid.

use askama::Template;
use axum::http::header::REFRESH;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;

use crate::backend::PortalLinkOptions;
use crate::page_layout::{self, PageReply, PageResult};
use crate::params::build_url;
use crate::request::{ConsoleRequest, tenant_base_path};
use crate::session;

#[derive(Template)]
#[template(path = "console/portal/blocked.html")]
struct CookieBlockedPage {
    href: String,
}

#[derive(Template)]
#[template(path = "console/portal/ended.html")]
struct SessionEndedPage<'a> {
    title: &'a str,
    product: &'a str,
    /// The URL of the console's sign-in form, or empty if the page does not link to it.
    sign_in: &'a str,
    return_url: &'a str,
    /// The name of the site that the return URL leads to.
    site: String,
}

/// Exchanges a portal link for a session, and redirects so that the link does not stay in the address bar.
pub(crate) fn redeem_portal_link(request: &mut ConsoleRequest) -> PageResult {
    let token = request.params.get_trimmed("link");
    let backend = &request.console.backend;
    let Some(opened) = backend.open_link(&token, request.params.has("tab"), &request.parts)? else {
        return show_session_ended(request, &[token]);
    };
    let base = tenant_base_path(opened.tenant.as_deref().unwrap_or_default());
    // In an iframe, the browser may silently drop the cookie. Redirect to a page that checks whether the cookie was
    // stored.
    let destination = request.header("sec-fetch-dest");
    let may_be_framed =
        destination == "iframe" || (destination.is_empty() && request.header("accept").contains("text/html"));
    let next = if may_be_framed && !opened.origins.is_empty() {
        build_url(&format!("{base}/enter"), &[("link", &token)])
    } else {
        start_page_url(&base, &opened.link)
    };
    request.ancestors.clone_from(&opened.origins);
    session::set_portal_cookie_and_redirect(request, &opened, &base, &next)
}

/// Continues to the link's start page if the browser has stored the session's cookie, and otherwise offers a new tab.
pub(crate) fn continue_if_cookie_stored(request: &mut ConsoleRequest) -> PageResult {
    let token = request.params.get_trimmed("link");
    let Some(opened) = request.console.backend.open_link(&token, false, &request.parts)? else {
        return show_session_ended(request, &[token]);
    };
    request.ancestors = opened.origins;
    if !session::portal_tokens(request).is_empty() {
        let base = tenant_base_path(&opened.tenant.unwrap_or_default());
        return page_layout::redirect(&start_page_url(&base, &opened.link));
    }
    request.portal = Some(request.console.backend.portal_settings()?);
    request.link = opened.link;
    let href = build_url("/console/enter", &[("link", &token), ("tab", "true")]);
    page_layout::render_page("Continue in a new tab", &CookieBlockedPage { href })
}

/// Reports that the session has ended. `tokens` are the link or the cookies that the visitor presented.
pub(crate) fn show_session_ended(request: &mut ConsoleRequest, tokens: &[String]) -> PageResult {
    show_session_ended_with_link(request, tokens, "")
}

/// Like [`show_session_ended`], but with a link for staff to the URL `sign_in`, unless that is empty.
pub(crate) fn show_session_ended_with_link(
    request: &mut ConsoleRequest,
    tokens: &[String],
    sign_in: &str,
) -> PageResult {
    let backend = &request.console.backend;
    let previous = tokens.iter().find_map(|token| backend.describe_session(token));
    let (origins, link) = previous
        .map(|session| (session.origins, session.link))
        .unwrap_or_default();
    // The page contains no data and no form, so any site may embed it if the link's origins are unknown.
    request.ancestors = if origins.is_empty() {
        vec!["*".to_owned()]
    } else {
        origins
    };
    request.portal = Some(request.console.backend.portal_settings()?);
    request.link = link;
    (request.session, request.is_authorized) = (None, false);

    let link = &request.link;
    let name = request.portal.as_ref().map_or("", |portal| portal.name.as_str());
    let host = url::Url::parse(&link.return_url).ok();
    let host = host.and_then(|url| url.host_str().map(str::to_owned));
    let title = if tokens.is_empty() && !sign_in.is_empty() {
        "You are not signed in to this page"
    } else {
        "Your session has ended"
    };
    let page = SessionEndedPage {
        title,
        sign_in,
        product: if name.is_empty() { "the application" } else { name },
        return_url: &link.return_url,
        site: if link.is_from_product && !name.is_empty() {
            name.to_owned()
        } else {
            host.unwrap_or_default()
        },
    };
    let page = PageReply::Page {
        title: title.to_owned(),
        html: page.to_string(),
        status: StatusCode::UNAUTHORIZED,
    };
    let mut response = page_layout::respond_with_layout(request, Ok(page));
    redirect_to_return_url(request, &mut response);
    session::clear_cookie_if_auth_disabled(request, &mut response);
    Ok(PageReply::Raw(response))
}

/// Redirects the visitor to the return URL if the portal is open in its own tab. An iframe cannot navigate the page
/// that embeds it without a click. A link that was created with a tenant's own key also requires a click. Otherwise,
/// any tenant could use this site to redirect people to a site of its choice.
fn redirect_to_return_url(request: &ConsoleRequest, response: &mut Response) {
    let link = &request.link;
    if link.return_url.is_empty() || !link.is_from_product || request.header("sec-fetch-dest") == "iframe" {
        return;
    }
    // Use the `Refresh` header. An HTTP redirect would be blocked after a form submission, because the content security
    // policy lets forms lead only to this site.
    if let Ok(refresh) = HeaderValue::from_str(&format!("0; url={}", link.return_url)) {
        response.headers_mut().insert(REFRESH, refresh);
    }
}

fn start_page_url(base: &str, link: &PortalLinkOptions) -> String {
    match link.start_page.as_str() {
        "" => format!("{base}/live"),
        page => format!("{base}/{page}"),
    }
}
