//! The context of one console request: the visitor, the tenant, and the API calls made on the visitor's behalf.

use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method};
use prost::Message as _;
use pushrail_api::v1::{Consistency, consistency};
use pushrail_api::{ACTOR, ACTOR_BIN};
use pushrail_model::ids::TenantId;
use tonic::Status;

use crate::Console;
use crate::backend::Session;
use crate::calls::Call;
use crate::params::{Params, address};

/// A request.
pub(super) struct Visit {
    pub(super) console: Console,
    pub(super) parts: Parts,
    /// The form of a POST; otherwise the query.
    pub(super) params: Params,
    /// The tenant that the address names; empty: none.
    pub(super) tenant: String,
    /// Whether the visitor has a session, or needs none.
    pub(super) is_admitted: bool,
    pub(super) session: Option<Session>,
    /// The origins that may embed the answer.
    pub(super) ancestors: Vec<String>,
}

impl Visit {
    pub(super) fn new(console: Console, mut parts: Parts, params: Params) -> Self {
        // The session alone says who calls.
        for name in [AUTHORIZATION.as_str(), ACTOR, ACTOR_BIN] {
            parts.headers.remove(name);
        }
        let mut visit = Self {
            console,
            parts,
            params: Params::default(),
            tenant: String::new(),
            is_admitted: false,
            session: None,
            ancestors: Vec::new(),
        };
        visit.set_params(params);
        visit
    }

    /// Sets the fields of the request. They name the tenant if the path does not.
    pub(super) fn set_params(&mut self, params: Params) {
        let path = self.parts.uri.path().strip_prefix("/console/t/");
        let named = path.and_then(|rest| rest.split('/').next());
        let tenant = named.unwrap_or(params.get("tenant")).parse::<TenantId>();
        self.tenant = tenant.map(|tenant| tenant.to_string()).unwrap_or_default();
        self.params = params;
    }

    /// Calls the API about the page's tenant. After a change, `applied` in the address names the state that holds it.
    pub(super) async fn call<C: Call>(&self, request: C) -> Result<C::Answer, Status> {
        self.call_with(request, String::new()).await
    }

    /// The same, with the credential fields that were entered along with an update of a destination.
    pub(super) async fn call_with<C: Call>(
        &self,
        mut request: C,
        credential: String,
    ) -> Result<C::Answer, Status> {
        let at_least = self.params.has("applied").then(|| Consistency {
            level: Some(consistency::Level::AtLeast(self.params.text("applied"))),
        });
        request.complete(&self.tenant, at_least);
        let (backend, request) = (&self.console.backend, request.encode_to_vec().into());
        let answer = backend
            .call(C::PATH, request, credential, self.session.as_ref(), &self.parts)
            .await?;
        C::Answer::decode(answer).map_err(|_| Status::internal("the answer cannot be read"))
    }

    pub(super) fn is_post(&self) -> bool {
        self.parts.method == Method::POST
    }

    /// Whether to offer changes. The guard decides whether they are made.
    pub(super) fn writes(&self) -> bool {
        self.session.as_ref().is_none_or(|session| session.writes)
    }

    /// The one tenant that the visitor may see; `None`: all.
    pub(super) fn own_tenant(&self) -> Option<&str> {
        self.session.as_ref()?.tenant.as_deref()
    }

    /// Where the tenant's pages are.
    pub(super) fn base(&self) -> String {
        base_of(&self.tenant)
    }

    /// The address of one of the tenant's lists.
    pub(super) fn list(&self, page: &str, filters: &[(&str, &str)]) -> String {
        address(&format!("{}/{page}", self.base()), filters)
    }

    /// The address of one of the tenant's objects.
    pub(super) fn object(&self, list: &str, id: &str) -> String {
        format!("{}/{list}/{id}", self.base())
    }

    pub(super) fn header(&self, name: &str) -> &str {
        self.parts
            .headers
            .get(name)
            .map(HeaderValue::to_str)
            .and_then(Result::ok)
            .unwrap_or_default()
    }

    /// Whether the browser speaks TLS, with this node or with a proxy.
    pub(super) fn is_secure(&self) -> bool {
        self.console.has_tls
            || self.header("x-forwarded-proto") == "https"
            || self.header("origin").starts_with("https:")
    }

    /// Where the visitor would publish an event of this type.
    pub(super) fn publish_url(&self, event_type: &str) -> String {
        let scheme = if self.is_secure() { "https" } else { "http" };
        let host = self
            .parts
            .uri
            .authority()
            .map_or(self.header("host"), |host| host.as_str());
        address(
            &format!("{scheme}://{host}/v1/tenants/{}/events", self.tenant),
            &[("type", event_type)],
        )
    }
}

/// Where a tenant's pages are.
pub(super) fn base_of(tenant: &str) -> String {
    format!("/console/t/{tenant}")
}
