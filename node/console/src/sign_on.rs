//! The browser's side of single sign-on: the redirect to the provider, and the page to which the provider sends the
//! browser back. The node runs the protocol.

use askama::Template;
use pushrail_api::failure;
use pushrail_model::format::FORMAT_V4;
use tonic::{Code, Status};

use crate::backend::SignOnCallback;
use crate::page_layout::{PageReply, PageResult};
use crate::request::ConsoleRequest;
use crate::session::{self, CONSOLE_COOKIE};
use crate::view::display;

/// The path that starts a single sign-on.
pub const SIGN_ON_START: &str = "/console/sign-on";
/// The path to which the provider sends the browser back.
pub const SIGN_ON_CALLBACK: &str = "/console/sign-on/callback";
/// How long a person has to sign in at the provider. It leaves time to set up a second factor.
pub const SIGN_ON_SECONDS_MAX: i64 = 15 * 60;

/// The prefix of the cookies that each hold an unfinished sign-in. Version 0.2.0 uses one cookie with this name.
const PENDING_COOKIE: &str = "pushrail-sign-on";
/// The maximum number and total size of these cookies. Many proxies reject a request header above 8 KiB.
const PENDING_COOKIES_MAX: usize = 5;
const PENDING_BYTES_MAX: usize = 6000;
/// The size of the largest cookie that is set under two names. Many proxies reject response headers above 4 KiB.
const COPIED_BYTES_MAX: usize = 1000;
/// The maximum length of the URL that opens after the sign-in. It must fit in a cookie.
const NEXT_BYTES_MAX: usize = 2000;

#[derive(Template)]
#[template(path = "console/sign_on_failed.html")]
struct SignOnFailedPage {
    title: &'static str,
    reason: String,
}

/// Sends the browser to the provider. This is a GET request, because the content security policy does not let a form
/// lead to another site.
pub(super) async fn redirect_to_provider(request: &ConsoleRequest) -> PageResult {
    let next = Some(session::page_after_sign_in(request)).filter(|next| next.len() <= NEXT_BYTES_MAX);
    let started = match request
        .console
        .backend
        .start_sign_on(next.unwrap_or("/console"))
        .await
    {
        Ok(started) => started,
        Err(status) => return render_failure(&status),
    };
    let own_name = pending_cookie_name(&started.state);
    // Until the format is raised, the callback may reach a node of version 0.2.0.
    let names = if request.console.backend.data_format() >= FORMAT_V4 {
        vec![own_name.as_str()]
    } else if started.cookie.len() <= COPIED_BYTES_MAX {
        vec![own_name.as_str(), PENDING_COOKIE]
    } else {
        vec![PENDING_COOKIE]
    };
    let mut cookies = Vec::new();
    for name in &names {
        let cookie = format_pending_cookie(request, name, &started.cookie);
        cookies.push(format!("{cookie}; Max-Age={SIGN_ON_SECONDS_MAX}"));
    }
    cookies.extend(expire_oldest_cookies(request, &names, started.cookie.len()));
    session::redirect_with_cookies(&started.url, cookies)
}

/// Exchanges the provider's response for a session.
pub(super) async fn handle_provider_callback(request: &ConsoleRequest) -> PageResult {
    let own_name = pending_cookie_name(request.params.get("state"));
    let own = session::cookie_values(&request.parts.headers, &own_name);
    let shared = session::cookie_values(&request.parts.headers, PENDING_COOKIE);
    let callback = SignOnCallback {
        cookies: if own.is_empty() { &shared } else { &own },
        state: request.params.get("state"),
        issuer: request
            .params
            .names()
            .any(|name| name == "iss")
            .then(|| request.params.get("iss")),
        code: request.params.get("code"),
        error: request.params.get("error"),
        error_description: request.params.get("error_description"),
    };
    let finished = match request
        .console
        .backend
        .finish_sign_on(&callback, &request.parts)
        .await
    {
        Ok(finished) => finished,
        Err(status) => return render_failure(&status),
    };
    let mut cookies = vec![
        format_pending_cookie(request, &own_name, ""),
        session::format_cookie(
            CONSOLE_COOKIE,
            &finished.token,
            "/console",
            cookie_attributes(request),
        ),
    ];
    if callback.cookies == shared {
        cookies.push(format_pending_cookie(request, PENDING_COOKIE, ""));
    }
    session::redirect_with_cookies(&finished.next, cookies)
}

/// Removes the oldest unfinished sign-ins to make room for the cookies `new_names`, which have `value_bytes` each.
fn expire_oldest_cookies(request: &ConsoleRequest, new_names: &[&str], value_bytes: usize) -> Vec<String> {
    let is_older = |name: &str| name.starts_with(PENDING_COOKIE) && !new_names.contains(&name);
    let mut bytes = new_names.len() * value_bytes;
    let mut expired = Vec::new();
    // Browsers send the oldest cookie first.
    let older = session::find_cookies(&request.parts.headers, is_older);
    for (index, (name, value)) in older.iter().rev().enumerate() {
        bytes += value.len();
        if new_names.len() + index >= PENDING_COOKIES_MAX || bytes > PENDING_BYTES_MAX {
            expired.push(format_pending_cookie(request, name, ""));
        }
    }
    // This limits the size of the response. Later sign-ins remove the remaining cookies.
    expired.truncate(2 * PENDING_COOKIES_MAX);
    expired
}

/// Each sign-in has its own cookie, so that several tabs can sign in at once.
fn pending_cookie_name(state: &str) -> String {
    format!("{PENDING_COOKIE}-{state:.8}")
}

fn format_pending_cookie(request: &ConsoleRequest, name: &str, value: &str) -> String {
    session::format_cookie(name, value, SIGN_ON_START, cookie_attributes(request))
}

/// Returns the attributes of the cookies. `Strict` would not work, because the browser arrives from the provider's
/// site. The configured URL shows whether the browser uses TLS, even if a proxy does not report it.
fn cookie_attributes(request: &ConsoleRequest) -> &'static str {
    match request.console.backend.sign_on_url() {
        Some(url) if url.starts_with("https:") => "SameSite=Lax; Secure",
        Some(_) | None => "SameSite=Lax",
    }
}

fn render_failure(status: &Status) -> PageResult {
    let title = if status.code() == Code::PermissionDenied {
        "You do not have access"
    } else {
        "Single sign-on failed"
    };
    let reason = display::to_sentence(status.message());
    Ok(PageReply::Page {
        title: title.to_owned(),
        html: SignOnFailedPage { title, reason }.to_string(),
        status: failure::http_status(status.code()),
    })
}
