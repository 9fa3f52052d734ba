//! The interface between the console and the node that serves it. The node manages sessions, and calls the public API
//! on behalf of a session.

use async_trait::async_trait;
use axum::body::Body;
use axum::http::StatusCode;
use axum::http::request::Parts;
use bytes::Bytes;
use pushrail_api::v1::{PortalLogo, PortalSettings, Theme};
use tonic::Status;

/// A visitor's valid session.
pub struct Session {
    /// The signed token, which the browser stores in a cookie.
    pub token: String,
    /// Whether the session began with a portal link instead of an API key.
    pub is_portal: bool,
    /// The only tenant that the visitor may see. `None` means all tenants.
    pub tenant: Option<String>,
    /// Whether the visitor may make changes.
    pub can_write: bool,
    /// The origins whose pages may embed the console.
    pub origins: Vec<String>,
    /// The options of the portal link that began the session.
    pub link: PortalLinkOptions,
}

/// The options of a portal link.
#[derive(Clone, Default)]
pub struct PortalLinkOptions {
    /// The theme. If it is unspecified, the portal's settings apply.
    pub theme: Theme,
    /// The page that the link opens, as a path below the tenant's pages. Empty for the default.
    pub start_page: String,
    /// Whether the name, the logo and the navigation are hidden.
    pub hide_navigation: bool,
    /// The URL to which the visitor returns when the session has ended, or empty.
    pub return_url: String,
    /// Whether the link was created with an API key for all tenants, rather than with a tenant's own key.
    pub is_from_product: bool,
}

/// A single sign-on that has been started.
pub struct StartedSignOn {
    /// The provider's page to which the browser is sent.
    pub url: String,
    /// The `state` parameter, which the provider returns in the callback.
    pub state: String,
    /// The encrypted state of the sign-in, which the browser must keep until it returns.
    pub cookie: String,
}

/// The request with which the browser returns from the sign-on provider. Missing parameters are empty.
pub struct SignOnCallback<'a> {
    /// The browser's values for [`StartedSignOn::cookie`].
    pub cookies: &'a [String],
    /// The `state` parameter.
    pub state: &'a str,
    /// The `iss` parameter, or `None` if it is missing.
    pub issuer: Option<&'a str>,
    /// The authorization code.
    pub code: &'a str,
    /// The provider's error code.
    pub error: &'a str,
    /// The provider's description of the error.
    pub error_description: &'a str,
}

/// A single sign-on that has succeeded.
pub struct CompletedSignOn {
    /// The session's token.
    pub token: String,
    /// The console page that the visitor asked for at the start.
    pub next: String,
}

/// The visitor who submits a form.
#[derive(Clone, Copy)]
pub enum FormSubmitter<'a> {
    /// A visitor who is signing in or out.
    Anonymous,
    /// A visitor who may use the console. The session is `None` if the node does not require API keys.
    Authorized(Option<&'a Session>),
}

/// The node that serves the console. In each method, `from` is the head of the browser's HTTP request. The node uses it
/// to record the visitor's address.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Whether callers need an API key.
    fn requires_key(&self) -> bool;

    /// Returns the cluster's data format, which determines the features that pages offer.
    fn data_format(&self) -> u32;

    /// Returns the portal's settings from this node's state. Visitors without a session may see them.
    fn portal_settings(&self) -> Result<PortalSettings, Status>;

    /// Returns the metadata and the bytes of the portal's logo from this node's state, if there is a logo.
    fn portal_logo(&self) -> Result<Option<(PortalLogo, Bytes)>, Status>;

    /// Exchanges an API key for a session token.
    fn sign_in(&self, key: &str, from: &Parts) -> Result<String, Status>;

    /// Returns the absolute URL that starts a single sign-on, or `None` if single sign-on is off.
    fn sign_on_url(&self) -> Option<String>;

    /// Starts a single sign-on that leads to the console page `next`.
    async fn start_sign_on(&self, next: &str) -> Result<StartedSignOn, Status>;

    /// Exchanges the sign-on provider's response for a session token.
    async fn finish_sign_on(
        &self,
        callback: &SignOnCallback<'_>,
        from: &Parts,
    ) -> Result<CompletedSignOn, Status>;

    /// Exchanges a portal link's token for a session. Returns `None` if the link is invalid or has expired. If `in_tab`
    /// is true, the session is for a separate browser tab: its pages cannot be embedded, and they show the navigation.
    fn open_link(&self, link: &str, in_tab: bool, from: &Parts) -> Result<Option<Session>, Status>;

    /// Returns the session that a portal link or cookie describes. The signature must be valid, but the session may
    /// have expired. Use the result only to render the page that says that the session has ended, never to authorize a
    /// visitor.
    fn describe_session(&self, token: &str) -> Option<Session>;

    /// Checks a session token. Returns `None` if it is invalid or has expired.
    fn session(&self, token: &str) -> Result<Option<Session>, Status>;

    /// Reads the body of a submitted form, within the size, time and memory limits that apply to this visitor. On
    /// failure, returns the HTTP status and the text for the error response.
    async fn read_form(
        &self,
        form: Body,
        visitor: FormSubmitter<'_>,
        from: &Parts,
    ) -> Result<Bytes, (StatusCode, String)>;

    /// Calls the gRPC method at `path` with the session's permissions, and returns the encoded response.
    ///
    /// `credential` is a JSON object that is only used when a destination is updated. If the update would send a stored
    /// secret to a different place, the node rejects the update unless `credential` contains that secret. The node
    /// saves the update and the credential atomically.
    async fn call(
        &self,
        path: &str,
        request: Bytes,
        credential: String,
        session: Option<&Session>,
        from: &Parts,
    ) -> Result<Bytes, Status>;
}
