//! The console and the customer portal: pages under `/console`, rendered from responses of the public API.
//!
//! Invariant: a page reads and changes data only through API calls that are authorized with the visitor's session.
//! Invariant: only a POST request changes data, and only the console's own pages can send one.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

pub mod backend;

mod assets;
mod browser_security;
mod calls;
mod credential_fields;
mod curl;
mod destination_name;
mod entered_secrets;
mod kind_fields;
mod page_layout;
mod pages;
mod params;
mod portal;
mod request;
mod session;
mod sign_on;
mod view;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tonic::Status;

use crate::backend::{Backend, FormSubmitter};
use crate::page_layout::{PageReply, PageResult};
use crate::params::Params;
use crate::portal::{accent, entry, layout, logo};
use crate::request::ConsoleRequest;

pub use crate::portal::layout::start_pages;
pub use crate::sign_on::{SIGN_ON_CALLBACK, SIGN_ON_SECONDS_MAX, SIGN_ON_START};

/// The console's backend and settings.
#[derive(Clone)]
pub struct Console {
    /// The node that checks sessions and handles calls.
    pub backend: Arc<dyn Backend>,
    /// Whether this port is reachable only from this machine and requires no API key.
    pub is_local: bool,
    /// Whether this port uses TLS.
    pub has_tls: bool,
    /// The URL of the sandbox receiver's page.
    pub receiver_page: Option<String>,
}

/// Returns the router for all paths under `/console`.
pub fn router(console: Console) -> Router {
    Router::new()
        .route("/console/assets/{name}", get(assets::serve_file))
        .route("/console/accents/{name}", get(accent::serve_style_sheet))
        .route("/console/logo", get(logo::serve_image))
        .route("/console", get(handle_request))
        .route("/console/", get(handle_request))
        .route("/console/{*page}", get(handle_request).post(handle_request))
        .with_state(console)
}

async fn handle_request(State(console): State<Console>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    if let Err(reason) = browser_security::check_csrf(&parts, console.is_local) {
        return (StatusCode::FORBIDDEN, reason).into_response();
    }
    let params = if parts.method == Method::POST {
        Params::default()
    } else {
        Params::parse(parts.uri.query().unwrap_or_default().as_bytes())
    };
    let mut request = ConsoleRequest::new(console, parts, params);
    let outcome = dispatch(&mut request, body).await;
    if !matches!(outcome, Ok(PageReply::Raw(_))) {
        request.account = layout::load_account_name(&request).await;
    }
    let mut response = page_layout::respond_with_layout(&request, outcome);
    browser_security::add_security_headers(response.headers_mut(), &request.ancestors);
    response
}

async fn dispatch(request: &mut ConsoleRequest, body: Body) -> PageResult {
    let path = request.parts.uri.path().to_owned();
    let path: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).skip(1).collect();
    let is_open = matches!(
        path.as_slice(),
        ["sign-in" | "sign-out" | "enter"] | ["sign-on", ..] | ["t", _, "sign-out" | "enter"]
    );
    if !is_open && !session::authenticate(request)? {
        return session::handle_unauthenticated(request);
    }
    // Order: the form's body is read only after the visitor's session and role have been checked.
    if request.is_post() {
        let visitor = if is_open {
            FormSubmitter::Anonymous
        } else if request.can_write() {
            FormSubmitter::Authorized(request.session.as_ref())
        } else {
            return Err(Status::permission_denied(
                "this session is read-only, so you cannot make changes",
            ));
        };
        match request
            .console
            .backend
            .read_form(body, visitor, &request.parts)
            .await
        {
            Ok(form) => request.set_params(Params::parse(&form)),
            Err(rejection) => return Ok(PageReply::Raw(rejection.into_response())),
        }
    }
    match path.as_slice() {
        ["sign-in"] => return session::sign_in(request),
        ["sign-on"] if !request.is_post() => return sign_on::redirect_to_provider(request).await,
        ["sign-on", "callback"] if !request.is_post() => {
            return sign_on::handle_provider_callback(request).await;
        }
        ["sign-out"] if request.is_post() => return session::sign_out(request),
        ["t", _, "sign-out"] if request.is_post() => return session::leave_portal(request),
        ["enter"] => return entry::redeem_portal_link(request),
        ["t", _, "enter"] => return entry::continue_if_cookie_stored(request),
        _ if is_open => return Err(Status::not_found("this page does not exist")),
        _ => {}
    }
    let page = pages::find_handler(request, &path);
    page.ok_or_else(|| Status::not_found("this page does not exist"))?
        .await
}
