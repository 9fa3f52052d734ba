//! The context of one console request: the visitor, the tenant, and the API calls made on the visitor's behalf.

use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method};
use bytes::Bytes;
use prost::Message as _;
use pushrail_api::v1::{Consistency, PortalSettings, consistency};
use pushrail_api::{ACTOR, ACTOR_BIN};
use pushrail_model::ids::TenantId;
use tonic::Status;

use crate::Console;
use crate::backend::{PortalLinkOptions, Session};
use crate::calls::ApiCall;
use crate::params::{Params, build_url};
use crate::portal::wording;

/// One request to the console.
pub(super) struct ConsoleRequest {
    pub(super) console: Console,
    pub(super) parts: Parts,
    /// The form fields of a POST request, or the query parameters of any other request.
    pub(super) params: Params,
    /// The tenant that the request refers to. Empty if there is none.
    pub(super) tenant: String,
    /// Whether the visitor has a session, or needs none.
    pub(super) is_authorized: bool,
    pub(super) session: Option<Session>,
    /// The origins that may embed the response.
    pub(super) ancestors: Vec<String>,
    /// The portal's settings if the page is shown in the portal, and `None` in the console.
    pub(super) portal: Option<PortalSettings>,
    /// The options of the portal link that the visitor opened.
    pub(super) link: PortalLinkOptions,
    /// The tenant's display name, if the portal's header shows it.
    pub(super) account: String,
}

impl ConsoleRequest {
    pub(super) fn new(console: Console, mut parts: Parts, params: Params) -> Self {
        // Remove the headers that identify an API caller, because a console visitor must be identified by the session
        // alone.
        for name in [AUTHORIZATION.as_str(), ACTOR, ACTOR_BIN] {
            parts.headers.remove(name);
        }
        let mut request = Self {
            console,
            parts,
            params: Params::default(),
            tenant: String::new(),
            is_authorized: false,
            session: None,
            ancestors: Vec::new(),
            portal: None,
            link: PortalLinkOptions::default(),
            account: String::new(),
        };
        request.set_params(params);
        request
    }

    /// Sets the request's form or query fields, and determines the tenant. The tenant comes from the URL path, or
    /// otherwise from the field `tenant`.
    pub(super) fn set_params(&mut self, params: Params) {
        let path = self.parts.uri.path().strip_prefix("/console/t/");
        let named = path.and_then(|rest| rest.split('/').next());
        let tenant = named.unwrap_or(params.get("tenant")).parse::<TenantId>();
        self.tenant = tenant.map(|tenant| tenant.to_string()).unwrap_or_default();
        self.params = params;
    }

    /// Calls the API for the page's tenant. If the URL has an `applied` parameter, as it does after a change, reads use
    /// it as their consistency token so that they include the change.
    pub(super) async fn call_api<C: ApiCall>(&self, request: C) -> Result<C::Response, Status> {
        self.call_api_with_credential(request, String::new()).await
    }

    /// Like `call`, but also passes the credential fields that were entered with a destination update.
    pub(super) async fn call_api_with_credential<C: ApiCall>(
        &self,
        request: C,
        credential: String,
    ) -> Result<C::Response, Status> {
        self.send_api_call(&self.tenant, request, credential).await
    }

    /// Like `call`, but for the given tenant instead of the page's tenant. An empty `tenant` means none. The node still
    /// authorizes the call.
    pub(super) async fn call_api_for_tenant<C: ApiCall>(
        &self,
        tenant: &str,
        request: C,
    ) -> Result<C::Response, Status> {
        self.send_api_call(tenant, request, String::new()).await
    }

    async fn send_api_call<C: ApiCall>(
        &self,
        tenant: &str,
        mut request: C,
        credential: String,
    ) -> Result<C::Response, Status> {
        let at_least = self.params.has("applied").then(|| Consistency {
            level: Some(consistency::Level::AtLeast(self.params.get_trimmed("applied"))),
        });
        request.set_scope(tenant, at_least);
        let backend = &self.console.backend;
        let request = Bytes::from(request.encode_to_vec());
        let session = self.session.as_ref();
        let response = match backend
            .call(C::path(), request.clone(), credential, session, &self.parts)
            .await
        {
            Err(error) if self.is_portal() => return Err(wording::rewrite_error(self, &error)),
            response => C::Response::decode(response?),
        };
        let mut response = response.map_err(|_| Status::internal("the API response could not be decoded"))?;
        if self.is_portal() {
            wording::rewrite_response(self, &request, &mut response);
        }
        Ok(response)
    }

    pub(super) fn is_post(&self) -> bool {
        self.parts.method == Method::POST
    }

    /// Returns whether to show the controls that make changes. The node still authorizes every call.
    pub(super) fn can_write(&self) -> bool {
        self.session.as_ref().is_none_or(|session| session.can_write)
    }

    /// Returns whether the page is shown in the portal. Its reader is then a customer, who must not see Pushrail's
    /// name, the tenant's id, node numbers, staff names or commands of the CLI.
    pub(super) fn is_portal(&self) -> bool {
        self.portal.is_some()
    }

    /// Returns the name by which the visitor knows the sender of the events.
    pub(super) fn product_name(&self) -> &str {
        let name = self.portal.as_ref().map(|portal| portal.name.as_str());
        name.filter(|name| !name.is_empty()).unwrap_or("Pushrail")
    }

    /// Returns whether the visitor may add destinations of this type. The node enforces this too.
    pub(super) fn allows_destination_kind(&self, kind: &str) -> bool {
        let kinds = self.portal.as_ref().map_or(&[][..], |portal| &portal.kinds);
        kinds.is_empty() || kinds.iter().any(|offered| offered == kind)
    }

    /// Returns whether the visitor may add and change filters. The node enforces this too.
    pub(super) fn allows_filters(&self) -> bool {
        self.portal.as_ref().is_none_or(|portal| portal.filters)
    }

    /// Returns whether the visitor may add and change transforms. The node enforces this too.
    pub(super) fn allows_transforms(&self) -> bool {
        self.portal.as_ref().is_none_or(|portal| portal.transforms)
    }

    /// Returns the only tenant that the visitor may see. `None` means all tenants.
    pub(super) fn own_tenant(&self) -> Option<&str> {
        self.session.as_ref()?.tenant.as_deref()
    }

    /// Returns the base path of the tenant's pages.
    pub(super) fn base_path(&self) -> String {
        tenant_base_path(&self.tenant)
    }

    /// Returns the URL of a page that lists some of the tenant's objects, with `filters` as its query parameters.
    pub(super) fn list_url(&self, page: &str, filters: &[(&str, &str)]) -> String {
        build_url(&format!("{}/{page}", self.base_path()), filters)
    }

    /// Returns the URL of one of the tenant's objects.
    pub(super) fn object_url(&self, list: &str, id: &str) -> String {
        format!("{}/{list}/{id}", self.base_path())
    }

    pub(super) fn header(&self, name: &str) -> &str {
        self.parts
            .headers
            .get(name)
            .map(HeaderValue::to_str)
            .and_then(Result::ok)
            .unwrap_or_default()
    }

    /// Returns whether the browser uses TLS, either to this node or to a proxy.
    pub(super) fn is_secure(&self) -> bool {
        self.console.has_tls
            || self.header("x-forwarded-proto") == "https"
            || self.header("origin").starts_with("https:")
    }

    /// Returns the URL at which the visitor can publish an event of this type.
    pub(super) fn publish_url(&self, event_type: &str) -> String {
        let scheme = if self.is_secure() { "https" } else { "http" };
        let host = self
            .parts
            .uri
            .authority()
            .map_or(self.header("host"), |host| host.as_str());
        build_url(
            &format!("{scheme}://{host}/v1/tenants/{}/events", self.tenant),
            &[("type", event_type)],
        )
    }
}

/// Returns the base path of a tenant's pages.
pub(super) fn tenant_base_path(tenant: &str) -> String {
    format!("/console/t/{tenant}")
}
