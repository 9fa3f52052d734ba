//! Handles sign-in, sign-out and the cookies of the portal. Sessions are stored in cookies that scripts cannot read.
//!
//! Invariant: a portal cookie is valid only under its tenant's path, so opening a link never changes the visitor's
//! identity on other pages.

use axum::http::header::{COOKIE, SET_COOKIE};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use pushrail_api::ACTOR;
use tonic::Status;

use crate::backend::Session;
use crate::page_layout::{self, PageReply, PageResult};
use crate::params::{Params, build_url};
use crate::portal::entry;
use crate::request::ConsoleRequest;
use crate::view::form::{Field, Form, InputControl};

pub(super) const CONSOLE_COOKIE: &str = "pushrail-console";
const PORTAL_COOKIE: &str = "pushrail-portal";
/// The maximum number of cookies with the same name that are checked. The limit exists because each check costs a
/// lookup of an API key. A browser sends at most two such cookies.
const COOKIES_MAX: usize = 8;
/// The cookie attributes for an embedded portal. They let a browser store the cookie inside an iframe on another site,
/// and keep it separate for each embedding site.
const EMBEDDED_ATTRIBUTES: &str = "SameSite=None; Secure; Partitioned";

/// Finds the visitor's session, and returns whether the visitor may access the console.
pub(super) fn authenticate(request: &mut ConsoleRequest) -> Result<bool, Status> {
    for token in [PORTAL_COOKIE, CONSOLE_COOKIE]
        .map(|name| cookie_values(&request.parts.headers, name))
        .concat()
    {
        if let Some(session) = request.console.backend.session(&token)? {
            request.ancestors.clone_from(&session.origins);
            if session.is_portal {
                request.portal = Some(request.console.backend.portal_settings()?);
            }
            request.link = session.link.clone();
            request.session = Some(session);
            request.is_authorized = true;
            return Ok(true);
        }
    }
    request
        .parts
        .headers
        .insert(ACTOR, HeaderValue::from_static("console"));
    // On a node that requires no keys, a visitor with an expired portal session must be told that the session has
    // ended, instead of being admitted to the console.
    let backend = &request.console.backend;
    let tokens = portal_tokens(request);
    request.is_authorized = !backend.requires_key()
        && tokens
            .iter()
            .all(|token| backend.describe_session(token).is_none());
    Ok(request.is_authorized)
}

/// Responds to a visitor who has no session. Anyone who may be a customer gets the product's page instead of the
/// sign-in form.
pub(super) fn handle_unauthenticated(request: &mut ConsoleRequest) -> PageResult {
    let tokens = portal_tokens(request);
    if request.header("sec-fetch-dest") == "iframe" || !request.console.backend.requires_key() {
        return entry::show_session_ended(request, &tokens);
    }
    let target = request.parts.uri.path_and_query().filter(|_| !request.is_post());
    let sign_in = build_url(
        "/console/sign-in",
        &[("next", target.map_or("", |target| target.as_str()))],
    );
    if !tokens.is_empty() || may_be_customer(request) {
        entry::show_session_ended_with_link(request, &tokens, &sign_in)
    } else {
        page_layout::redirect(&sign_in)
    }
}

/// Returns whether a visitor without a portal cookie may be a customer. A browser sends that cookie only to its own
/// tenant's pages, and deletes it when it closes.
fn may_be_customer(request: &ConsoleRequest) -> bool {
    let path = request.parts.uri.path();
    let is_for_staff = ["/console/cluster", "/console/tenants", "/console/portal"].contains(&path);
    !is_for_staff
        && cookie_values(&request.parts.headers, CONSOLE_COOKIE).is_empty()
        && request
            .console
            .backend
            .portal_settings()
            .is_ok_and(|portal| !portal.name.is_empty())
}

/// Shows the sign-in form, and exchanges the submitted API key for a session.
pub(super) fn sign_in(request: &ConsoleRequest) -> PageResult {
    let next = page_after_sign_in(request);
    if !request.console.backend.requires_key() {
        return page_layout::redirect(next);
    }
    let rejection = match request.is_post().then(|| {
        request
            .console
            .backend
            .sign_in(request.params.get("key").trim(), &request.parts)
    }) {
        Some(Ok(token)) => {
            return redirect_with_cookies(
                next,
                vec![format_cookie(
                    CONSOLE_COOKIE,
                    &token,
                    "/console",
                    same_site_attributes(request),
                )],
            );
        }
        Some(Err(status)) => Some(status),
        None => None,
    };
    let key = Field::new("key", "API key", InputControl::Key).required();
    let key = key.with_hint("An administrator can create a key with `pushrail keys create`.");
    let mut form = Form::new("Sign in to Pushrail", "Sign in")
        .with_hidden_field("next", next)
        .with_section("", vec![key]);
    if let Some(url) = request.console.backend.sign_on_url() {
        form.sign_on = build_url(&url, &[("next", next)]);
    }
    form.into_page(&Params::default(), rejection)
}

/// Returns the page to open after a sign-in. It is always a page of the console, whatever the request asks for.
pub(super) fn page_after_sign_in(request: &ConsoleRequest) -> &str {
    let next = request.params.get("next");
    let is_ours = next.starts_with("/console/") && next.bytes().all(|byte| byte.is_ascii_graphic());
    if is_ours { next } else { "/console" }
}

/// Removes this browser's sessions.
pub(super) fn sign_out(request: &ConsoleRequest) -> PageResult {
    let mut cookies = expired_portal_cookies(request, &request.base_path());
    cookies.push(format_cookie(
        CONSOLE_COOKIE,
        "",
        "/console",
        same_site_attributes(request),
    ));
    redirect_with_cookies("/console/sign-in", cookies)
}

/// Removes the portal's cookie, and reports that the session has ended.
pub(super) fn leave_portal(request: &mut ConsoleRequest) -> PageResult {
    let tokens = portal_tokens(request);
    let mut reply = entry::show_session_ended(request, &tokens)?;
    if let PageReply::Raw(response) = &mut reply {
        clear_portal_cookies(request, response);
    }
    Ok(reply)
}

/// Stores a portal session in a cookie for the pages below `base`, and redirects to `next`.
pub(super) fn set_portal_cookie_and_redirect(
    request: &ConsoleRequest,
    session: &Session,
    base: &str,
    next: &str,
) -> PageResult {
    let scope = if session.origins.is_empty() {
        same_site_attributes(request)
    } else {
        EMBEDDED_ATTRIBUTES
    };
    let mut cookies = expired_portal_cookies(request, base);
    cookies.push(format_cookie(PORTAL_COOKIE, &session.token, base, scope));
    redirect_with_cookies(next, cookies)
}

/// Returns the tokens in the portal's cookies, whether or not they are valid.
pub(super) fn portal_tokens(request: &ConsoleRequest) -> Vec<String> {
    cookie_values(&request.parts.headers, PORTAL_COOKIE)
}

/// Removes an expired portal cookie if the node requires no keys and the page is not embedded. Such a node has no
/// sign-in page, so the cookie would otherwise lock the operator out of the tenant's console pages.
pub(super) fn clear_cookie_if_auth_disabled(request: &ConsoleRequest, response: &mut Response) {
    if !request.console.backend.requires_key() && request.header("sec-fetch-dest") == "document" {
        clear_portal_cookies(request, response);
    }
}

fn clear_portal_cookies(request: &ConsoleRequest, response: &mut Response) {
    for cookie in expired_portal_cookies(request, &request.base_path()) {
        if let Ok(cookie) = HeaderValue::from_str(&cookie) {
            response.headers_mut().append(SET_COOKIE, cookie);
        }
    }
}

pub(super) fn cookie_values(headers: &HeaderMap, name: &str) -> Vec<String> {
    let found = find_cookies(headers, |cookie_name| cookie_name == name).into_iter();
    found.take(COOKIES_MAX).map(|(_, value)| value).collect()
}

/// Returns the name and value of each cookie whose name matches, in the order of the request.
pub(super) fn find_cookies(headers: &HeaderMap, matches: impl Fn(&str) -> bool) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for header in headers.get_all(COOKIE) {
        let header = String::from_utf8_lossy(header.as_bytes());
        let pairs = header.split(';').filter_map(|pair| pair.trim().split_once('='));
        found.extend(
            pairs
                .filter(|(name, _)| matches(name))
                .map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
    }
    found
}

fn same_site_attributes(request: &ConsoleRequest) -> &'static str {
    if request.is_secure() {
        "SameSite=Lax; Secure"
    } else {
        "SameSite=Lax"
    }
}

fn expired_portal_cookies(request: &ConsoleRequest, base: &str) -> Vec<String> {
    [same_site_attributes(request), EMBEDDED_ATTRIBUTES]
        .map(|scope| format_cookie(PORTAL_COOKIE, "", base, scope))
        .to_vec()
}

/// Formats a `Set-Cookie` value. An empty token removes the cookie.
pub(super) fn format_cookie(name: &str, token: &str, path: &str, scope: &str) -> String {
    let end = if token.is_empty() { "; Max-Age=0" } else { "" };
    format!("{name}={token}; Path={path}; HttpOnly; {scope}{end}")
}

pub(super) fn redirect_with_cookies(to: &str, cookies: Vec<String>) -> PageResult {
    let cookies = AppendHeaders(cookies.into_iter().map(|cookie| (SET_COOKIE, cookie)));
    Ok(PageReply::Raw((cookies, Redirect::to(to)).into_response()))
}

#[cfg(test)]
mod fuzz;
