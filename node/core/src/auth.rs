//! Authenticates and authorizes API calls. Every call, over gRPC or HTTP, is checked here before it reaches a service.
//!
//! Invariant: a method that has no access rule in the API definition is restricted to administrators.

mod denied;
pub(crate) mod grant;
pub(crate) mod sessions;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, Response};
use axum::middleware::Next;
use metrics::counter;
use pushrail_api::NODE_HEADER;
use pushrail_api::access::{self, Method};
use pushrail_api::v1::Access;
use pushrail_machine::query::{self, api_keys};
use pushrail_model::api_key::Role;
use pushrail_model::ids::{ApiKeyId, TenantId};
use pushrail_model::limits::REQUEST_BYTES_MAX;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;
use tonic::Status;
use tonic::transport::server::TcpConnectInfo;

use crate::auth::denied::DeniedRequests;
use crate::auth::sessions::SessionToken;
use crate::keyring::Keyring;
use crate::keyring::api_secret::{self, Secret};
use crate::metrics::DENIED_TOTAL;
use crate::operations::error::ApiError;
use crate::operations::status;

/// Before a message: whether it is compressed, and its length.
const HEAD_BYTES: usize = 5;
/// How long a call may take before its key is looked at again: no longer than it takes to revoke one.
const RECHECK: Duration = Duration::from_millis(10);
/// Letters of the key of the configuration: a shorter one could be guessed, and does not count.
const BOOTSTRAP_LENGTH_MIN: usize = 20;
/// Who comes with the key of the configuration.
const BOOTSTRAP: &str = "bootstrap";

/// Who calls, by a key that counts.
#[derive(Clone)]
pub(crate) struct Caller {
    /// As the change log names it.
    pub(crate) name: String,
    key: Option<ApiKeyId>,
    /// Signs what the key grants to browsers, so it is never shown.
    key_hash: u128,
    role: Role,
    /// The only tenant that the caller may work with; `None` means all.
    pub(crate) tenant: Option<TenantId>,
}

/// Lets calls in, or does not. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Guard(Arc<Inner>);

struct Inner {
    replica: Replica,
    is_on: bool,
    bootstrap_key_file: Option<PathBuf>,
    denied: DeniedRequests,
    /// They go into the signatures of sessions, so that the hashes on a disk or in a backup do not suffice to make one.
    session_secrets: Vec<u128>,
}

impl Guard {
    /// Keys are asked for where `is_on`.
    pub(crate) fn new(
        replica: Replica,
        is_on: bool,
        bootstrap_key_file: Option<&Path>,
        keyring: &Keyring,
    ) -> Self {
        let key = bootstrap_key_file.and_then(|file| std::fs::read_to_string(file).ok());
        if key.is_some_and(|key| key.trim().len() < BOOTSTRAP_LENGTH_MIN) {
            tracing::error!(
                "the key in auth.bootstrap_key_file has fewer than {BOOTSTRAP_LENGTH_MIN} letters, and does not count"
            );
        }
        Self(Arc::new(Inner {
            replica,
            is_on,
            bootstrap_key_file: bootstrap_key_file.map(Path::to_path_buf),
            denied: DeniedRequests::default(),
            session_secrets: if keyring.seals() {
                keyring.session_secrets()
            } else {
                vec![0]
            },
        }))
    }

    /// Whether callers need a key.
    pub(crate) fn is_on(&self) -> bool {
        self.0.is_on
    }

    /// Puts refused requests on record, now and then, until it is dropped.
    pub(crate) async fn record(self) {
        self.0.denied.record(&self.0.replica).await;
    }

    /// Puts on record what was refused and is not there yet.
    pub(crate) async fn flush(&self) {
        self.0.denied.flush(&self.0.replica).await;
    }

    /// Checks the key of a request for the metrics. It needs no lease: alerts must see a node that has lost its majority,
    /// and metrics name no tenant.
    pub(crate) fn allows_metrics(&self, headers: &HeaderMap) -> Result<(), ApiError> {
        if !self.0.is_on {
            return Ok(());
        }
        let now = self.0.replica.lease().state_now();
        self.identify(bearer(headers)?, |id| self.stored_at(id, now))?
            .may(Access::Operate)
    }

    /// Counts a refused call, and returns its answer.
    pub(crate) fn deny(
        &self,
        key: Option<ApiKeyId>,
        method: &str,
        address: Option<SocketAddr>,
        error: ApiError,
    ) -> Status {
        let status = status::write(error.clone());
        if error != ApiError::KeysUnconfirmed {
            counter!(DENIED_TOTAL, "reason" => status::reason(&error).name).increment(1);
            let address = address.map(|address| address.to_string()).unwrap_or_default();
            self.0.denied.count(key, method, &address, status.message());
        }
        status
    }

    fn caller(&self, headers: &HeaderMap, session: Option<&SessionToken>) -> Result<Caller, ApiError> {
        if let Some(SessionToken(token)) = session {
            return self.session(token).map(|(_, caller)| caller);
        }
        self.owner_of(bearer(headers)?)
    }

    fn owner_of(&self, key: &str) -> Result<Caller, ApiError> {
        self.identify(key, |id| self.stored(id))
    }

    fn identify(
        &self,
        key: &str,
        find: impl FnOnce(&ApiKeyId) -> Result<Caller, ApiError>,
    ) -> Result<Caller, ApiError> {
        if self
            .bootstrap_key()
            .is_some_and(|expected| api_secret::is_same(&expected, key))
        {
            return Ok(Caller::bootstrap(api_secret::hash(key)));
        }
        let secret = Secret::parse(key).ok_or(ApiError::KeyInvalid)?;
        let caller = find(secret.id())?;
        secret
            .fits(caller.key_hash)
            .then_some(caller)
            .ok_or(ApiError::KeyInvalid)
    }

    /// Who has the key of this id, if it still counts.
    fn stored(&self, id: &ApiKeyId) -> Result<Caller, ApiError> {
        // Order: the lease comes first. While it is held, this node's state has every revocation that is acknowledged.
        self.stored_at(id, self.confirmed_now()?)
    }

    /// The same as far as this node knows.
    fn stored_at(&self, id: &ApiKeyId, now: Timestamp) -> Result<Caller, ApiError> {
        let view = self.0.replica.view();
        let key = api_keys::find(&view, id)?;
        // The answer is the same whether there is such an old key or not.
        if self.0.replica.awaits_resume()
            && let Some(restored) = query::restored(&view)?
            && key.as_ref().is_none_or(|key| key.created <= restored.data_time)
        {
            return Err(ApiError::KeyBeforeRestore);
        }
        let key = key
            .filter(|key| !key.is_expired(now))
            .ok_or(ApiError::KeyInvalid)?;
        Ok(Caller {
            name: key.id.to_string(),
            key: Some(key.id),
            key_hash: key.secret_hash,
            role: key.role,
            tenant: key.tenant,
        })
    }

    /// The state's time, while this node holds a lease.
    fn confirmed_now(&self) -> Result<Timestamp, ApiError> {
        let lease = self.0.replica.lease();
        lease
            .is_held()
            .then(|| lease.state_now())
            .ok_or(ApiError::KeysUnconfirmed)
    }

    /// It is looked for in its file at every call: it ends with the file.
    fn bootstrap_key(&self) -> Option<String> {
        let text = std::fs::read_to_string(self.0.bootstrap_key_file.as_deref()?).ok()?;
        Some(text.trim().to_owned()).filter(|key| key.len() >= BOOTSTRAP_LENGTH_MIN)
    }

    async fn check(&self, path: &str, request: Request) -> Result<Request, (Option<ApiKeyId>, Refusal)> {
        let caller = self.caller(request.headers(), request.extensions().get());
        let caller = caller.map_err(|error| (None, Refusal::Error(error)))?;
        let refused = |refusal| (caller.key.clone(), refusal);
        let method = access::method(path);
        let wanted = method.map_or(Access::Unspecified, |method| method.access);
        caller
            .may(wanted)
            .map_err(|error| refused(Refusal::Error(error)))?;
        let mut request = match (method, &caller.tenant) {
            (Some(method), Some(tenant)) if wanted != Access::Anybody => {
                of_tenant(method, tenant, request).await.map_err(refused)?
            }
            _ => request,
        };
        request.extensions_mut().insert(caller);
        Ok(request)
    }
}

impl Caller {
    fn bootstrap(key_hash: u128) -> Self {
        Self {
            name: BOOTSTRAP.to_owned(),
            key: None,
            key_hash,
            role: Role::Admin,
            tenant: None,
        }
    }

    fn may(&self, access: Access) -> Result<(), ApiError> {
        let allowed = match (self.role, access) {
            (Role::Admin, _) | (_, Access::Anybody) => true,
            (_, Access::Unspecified) => false,
            (Role::Operator, _) => true,
            (_, Access::Operate) => false,
            (Role::Tenant, Access::Publish | Access::Read | Access::Write)
            | (Role::Publisher, Access::Publish)
            | (Role::Reader, Access::Read) => true,
            (Role::Publisher | Role::Reader, Access::Publish | Access::Read | Access::Write) => false,
        };
        match allowed {
            true => Ok(()),
            false => Err(ApiError::NotAllowed {
                key: self.name.clone(),
                why: match self.role {
                    Role::Admin | Role::Operator => {
                        "may work with all tenants, not with the cluster and its keys"
                    }
                    Role::Tenant => "is for one tenant's destinations, routes, events and deliveries",
                    Role::Publisher => "may publish, and nothing else",
                    Role::Reader => "may read, and change nothing",
                },
            }),
        }
    }
}

/// The key in these headers.
fn bearer(headers: &HeaderMap) -> Result<&str, ApiError> {
    let given = headers.get(AUTHORIZATION).ok_or(ApiError::KeyRequired)?;
    let text = given.to_str().unwrap_or_default();
    let (scheme, text) = text.split_once(' ').unwrap_or_default();
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(ApiError::KeyRequired);
    }
    Ok(text.trim())
}

/// Why a request goes no further.
enum Refusal {
    Error(ApiError),
    /// The transport would refuse it, too.
    Unreadable(Status),
}

/// The request, if it is about this tenant alone.
async fn of_tenant(method: &Method, tenant: &TenantId, request: Request) -> Result<Request, Refusal> {
    let (head, body) = request.into_parts();
    let body = axum::body::to_bytes(body, REQUEST_BYTES_MAX + HEAD_BYTES).await;
    let body = body.map_err(|_| {
        let why = format!("more than {REQUEST_BYTES_MAX} bytes, or it broke off");
        Refusal::Unreadable(Status::out_of_range(why))
    })?;
    let tenants = message(&body).and_then(|message| method.tenants(message));
    let tenants = tenants.ok_or_else(|| {
        let why = "the request is no plain message of this method; compressed ones are not taken";
        Refusal::Unreadable(Status::invalid_argument(why))
    })?;
    if tenants.iter().all(|named| named == tenant.as_str()) {
        return Ok(Request::from_parts(head, Body::from(body)));
    }
    // The same whether there is such a tenant or not.
    Err(Refusal::Error(ApiError::ForeignTenant {
        own: tenant.to_string(),
    }))
}

/// The message in a body that holds exactly one.
fn message(body: &Bytes) -> Option<&[u8]> {
    let (head, message) = body.split_first_chunk::<HEAD_BYTES>()?;
    let [0, length @ ..] = head else { return None };
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    (message.len() == length).then_some(message)
}

/// Lets a call through to its service, if its caller may make it.
pub(crate) async fn authorize(State(guard): State<Guard>, request: Request, next: Next) -> Response<Body> {
    let path = request.uri().path().to_owned();
    // A portal's session is limited to its tenant also where no key is asked for.
    let session = request.extensions().get::<SessionToken>().cloned();
    // Health checks and reflection say nothing of anybody.
    if (!guard.0.is_on && session.is_none()) || !path.starts_with("/pushrail.") {
        return next.run(request).await;
    }
    let connection = request.extensions().get::<TcpConnectInfo>();
    let address = connection.and_then(|connection| connection.remote_addr);
    let (headers, begun) = (request.headers().clone(), Instant::now());
    match guard.check(&path, request).await {
        Ok(request) => {
            let answer = next.run(request).await;
            // A call may wait for events: what came after its key was revoked is not for its caller. A write was made.
            let reads = access::method(&path).is_some_and(|method| method.access == Access::Read);
            match reads && begun.elapsed() >= RECHECK {
                true => guard
                    .caller(&headers, session.as_ref())
                    .map_or_else(|error| status::read(error).into_http(), |_| answer),
                false => answer,
            }
        }
        Err((_, Refusal::Unreadable(status))) => status.into_http(),
        Err((key, Refusal::Error(error))) => {
            let status = guard.deny(key, path.trim_start_matches('/'), address, error);
            // Another node checks the addresses of new members so, and has no key.
            let mut response = status.into_http();
            let node = guard.0.replica.node().0;
            response.headers_mut().insert(NODE_HEADER, node.into());
            response
        }
    }
}

#[cfg(test)]
mod fuzz;
