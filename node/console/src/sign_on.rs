//! The browser's side of single sign-on: the redirect to the provider, and the page to which the provider sends the
//! browser back. The node runs the protocol.

use askama::Template;
use pushrail_api::failure;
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

/// The cookie that holds an unfinished sign-in.
const PENDING_COOKIE: &str = "pushrail-sign-on";
/// The maximum length of the URL that opens after the sign-in. It must fit in that cookie.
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
    let cookie = session::format_cookie(
        PENDING_COOKIE,
        &started.cookie,
        SIGN_ON_START,
        cookie_attributes(request),
    );
    session::redirect_with_cookies(
        &started.url,
        vec![format!("{cookie}; Max-Age={SIGN_ON_SECONDS_MAX}")],
    )
}

/// Exchanges the provider's response for a session.
pub(super) async fn handle_provider_callback(request: &ConsoleRequest) -> PageResult {
    let cookies = session::cookie_values(&request.parts.headers, PENDING_COOKIE);
    let callback = SignOnCallback {
        cookies: &cookies,
        state: request.params.get("state"),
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
    let cookies = vec![
        session::format_cookie(PENDING_COOKIE, "", SIGN_ON_START, cookie_attributes(request)),
        session::format_cookie(
            CONSOLE_COOKIE,
            &finished.token,
            "/console",
            cookie_attributes(request),
        ),
    ];
    session::redirect_with_cookies(&finished.next, cookies)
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
