//! The pages at the start and the end of a portal session. They open a portal link, report that the browser blocked the
//! cookie, and report that the session has ended.
//!
//! Invariant: a return URL is used only if it comes from a token whose signature is valid.

use askama::Template;
use axum::http::header::REFRESH;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;

use crate::backend::Link;
use crate::frame::{self, Outcome, Reply};
use crate::params::address;
use crate::session;
use crate::visit::{Visit, base_of};

#[derive(Template)]
#[template(path = "console/portal/blocked.html")]
struct Blocked {
    href: String,
}

#[derive(Template)]
#[template(path = "console/portal/ended.html")]
struct Ended<'a> {
    title: &'a str,
    product: &'a str,
    /// The URL of the console's sign-in form, or empty if the page does not link to it.
    sign_in: &'a str,
    return_url: &'a str,
    /// The name of the site that the return URL leads to.
    site: String,
}

/// Exchanges a portal link for a session, and redirects so that the link does not stay in the address bar.
pub(crate) fn enter(visit: &mut Visit) -> Outcome {
    let token = visit.params.text("link");
    let backend = &visit.console.backend;
    let Some(opened) = backend.open_link(&token, visit.params.has("tab"), &visit.parts)? else {
        return ended(visit, &[token]);
    };
    let base = base_of(opened.tenant.as_deref().unwrap_or_default());
    // In an iframe, the browser may silently drop the cookie. Redirect to a page that checks whether the cookie was
    // stored.
    let destination = visit.header("sec-fetch-dest");
    let may_be_framed =
        destination == "iframe" || (destination.is_empty() && visit.header("accept").contains("text/html"));
    let next = match may_be_framed && !opened.origins.is_empty() {
        true => address(&format!("{base}/enter"), &[("link", &token)]),
        false => start_page(&base, &opened.link),
    };
    visit.ancestors.clone_from(&opened.origins);
    session::start_portal(visit, &opened, &base, &next)
}

/// Continues to the link's start page if the browser has stored the session's cookie, and otherwise offers a new tab.
pub(crate) fn confirm(visit: &mut Visit) -> Outcome {
    let token = visit.params.text("link");
    let Some(opened) = visit.console.backend.open_link(&token, false, &visit.parts)? else {
        return ended(visit, &[token]);
    };
    visit.ancestors = opened.origins;
    if !session::portal_tokens(visit).is_empty() {
        let base = base_of(&opened.tenant.unwrap_or_default());
        return frame::redirect(&start_page(&base, &opened.link));
    }
    visit.portal = Some(visit.console.backend.portal_settings()?);
    visit.link = opened.link;
    let href = address("/console/enter", &[("link", &token), ("tab", "true")]);
    frame::page("Continue in a new tab", &Blocked { href })
}

/// Reports that the session has ended. `tokens` are the link or the cookies that the visitor presented.
pub(crate) fn ended(visit: &mut Visit, tokens: &[String]) -> Outcome {
    closed(visit, tokens, "")
}

/// Like [`ended`], but with a link for staff to the URL `sign_in`, unless that is empty.
pub(crate) fn closed(visit: &mut Visit, tokens: &[String], sign_in: &str) -> Outcome {
    let backend = &visit.console.backend;
    let former = tokens.iter().find_map(|token| backend.former_session(token));
    let (origins, link) = former.map(|one| (one.origins, one.link)).unwrap_or_default();
    // The page contains no data and no form, so any site may embed it if the link's origins are unknown.
    visit.ancestors = if origins.is_empty() {
        vec!["*".to_owned()]
    } else {
        origins
    };
    visit.portal = Some(visit.console.backend.portal_settings()?);
    visit.link = link;
    (visit.session, visit.is_admitted) = (None, false);

    let link = &visit.link;
    let name = visit.portal.as_ref().map_or("", |portal| portal.name.as_str());
    let host = url::Url::parse(&link.return_url).ok();
    let host = host.and_then(|url| url.host_str().map(str::to_owned));
    let title = match tokens.is_empty() && !sign_in.is_empty() {
        true => "You are not signed in to this page",
        false => "Your session has ended",
    };
    let page = Ended {
        title,
        sign_in,
        product: if name.is_empty() { "the application" } else { name },
        return_url: &link.return_url,
        site: match link.is_from_product && !name.is_empty() {
            true => name.to_owned(),
            false => host.unwrap_or_default(),
        },
    };
    let page = Reply::Page {
        title: title.to_owned(),
        html: page.to_string(),
        status: StatusCode::UNAUTHORIZED,
    };
    let mut response = frame::respond(visit, Ok(page));
    send_back(visit, &mut response);
    session::forget_if_keyless(visit, &mut response);
    Ok(Reply::Bare(response))
}

/// Redirects the visitor to the return URL if the portal is open in its own tab. An iframe cannot navigate the page
/// that embeds it without a click. A link that was created with a tenant's own key also requires a click. Otherwise,
/// any tenant could use this site to redirect people to a site of its choice.
fn send_back(visit: &Visit, response: &mut Response) {
    let link = &visit.link;
    if link.return_url.is_empty() || !link.is_from_product || visit.header("sec-fetch-dest") == "iframe" {
        return;
    }
    // Use the `Refresh` header. An HTTP redirect would be blocked after a form submission, because the content security
    // policy lets forms lead only to this site.
    if let Ok(refresh) = HeaderValue::from_str(&format!("0; url={}", link.return_url)) {
        response.headers_mut().insert(REFRESH, refresh);
    }
}

fn start_page(base: &str, link: &Link) -> String {
    match link.start_page.as_str() {
        "" => format!("{base}/live"),
        page => format!("{base}/{page}"),
    }
}
