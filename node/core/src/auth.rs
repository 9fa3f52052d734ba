//! Authenticates and authorizes API calls. Every call, over gRPC or HTTP, is checked here before it reaches a service.
//!
//! Invariant: a method that has no access rule in the API definition is restricted to administrators.

mod denied;
pub(crate) mod grant;
pub(crate) mod sessions;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use metrics::counter;
use pushrail_api::access::{self, Method};
use pushrail_api::v1::Access;
use pushrail_machine::query::{self, api_keys};
use pushrail_model::api_key::Role;
use pushrail_model::ids::{ApiKeyId, NodeId, TenantId};
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;
use rustix::io::Errno;
use tonic::Status;
use tonic::transport::server::TcpConnectInfo;

use crate::auth::denied::DeniedRequests;
use crate::auth::sessions::SessionToken;
use crate::keyring::Keyring;
use crate::keyring::api_secret::{self, ApiKeySecret};
use crate::metrics::DENIED_TOTAL;
use crate::operations::error::ApiError;
use crate::operations::status;
use crate::sign_on::roles::RoleMapping;

/// The minimum length of the bootstrap key. A shorter key could be guessed, and is ignored.
const BOOTSTRAP_LENGTH_MIN: usize = 20;
/// The name of a caller that uses the bootstrap key.
const BOOTSTRAP_CALLER_NAME: &str = "bootstrap";

/// A caller with a valid key.
#[derive(Clone)]
pub(crate) struct Caller {
    /// The caller's name in the change log.
    pub(crate) name: String,
    key: Option<ApiKeyId>,
    /// The hash of the caller's API key. It is used to sign console sessions and portal links, so it is never shown.
    key_hash: u128,
    role: Role,
    /// The only tenant that the caller may work with; `None` means all.
    pub(crate) tenant: Option<TenantId>,
}

/// Authenticates and authorizes calls. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AuthGuard(Arc<AuthGuardInner>);

struct AuthGuardInner {
    replica: Replica,
    is_enabled: bool,
    bootstrap_key_file: Option<PathBuf>,
    denied: DeniedRequests,
    /// Secrets that are mixed into session signatures, so that the key hashes on a disk or in a backup are not enough
    /// to forge a session.
    session_secrets: Vec<u128>,
    /// The roles of people who use single sign-on, or `None` if it is off.
    sign_on_roles: Option<RoleMapping>,
}

impl AuthGuard {
    /// Returns the cluster's data format, or the first format if the state cannot be read.
    pub(crate) fn data_format(&self) -> u32 {
        pushrail_machine::query::data_format(&self.0.replica.view())
            .unwrap_or(pushrail_model::format::FORMAT_V1)
    }

    /// Creates a guard, which requires API keys if `is_enabled` is true.
    pub(crate) fn new(
        replica: Replica,
        is_enabled: bool,
        bootstrap_key_file: Option<&Path>,
        keyring: &Keyring,
        sign_on_roles: Option<RoleMapping>,
    ) -> Self {
        let key = bootstrap_key_file.and_then(|file| std::fs::read_to_string(file).ok());
        if key.is_some_and(|key| key.trim().len() < BOOTSTRAP_LENGTH_MIN) {
            tracing::error!(
                "the key in auth.bootstrap_key_file is ignored because it is shorter than {BOOTSTRAP_LENGTH_MIN} \
                 characters"
            );
        }
        Self(Arc::new(AuthGuardInner {
            replica,
            is_enabled,
            bootstrap_key_file: bootstrap_key_file.map(Path::to_path_buf),
            denied: DeniedRequests::default(),
            sign_on_roles,
            session_secrets: if keyring.can_seal() {
                keyring.session_secrets()
            } else {
                vec![0]
            },
        }))
    }

    /// Whether callers need a key.
    pub(crate) fn is_enabled(&self) -> bool {
        self.0.is_enabled
    }

    /// Periodically writes the counts of denied requests to the replicated state, until the future is dropped.
    pub(crate) async fn run_denial_recorder(self) {
        self.0.denied.flush_periodically(&self.0.replica).await;
    }

    /// Writes the counts of denied requests that are so far only in memory to the replicated state.
    pub(crate) async fn flush_denials(&self) {
        self.0.denied.flush(&self.0.replica).await;
    }

    /// Checks the API key of a request to the metrics endpoint. Unlike other checks, this one works without a lease,
    /// because monitoring must be able to read a node that is cut off from the majority. This is safe because the
    /// metrics contain no tenant ids.
    pub(crate) fn authorize_metrics(&self, headers: &HeaderMap) -> Result<(), ApiError> {
        if !self.0.is_enabled {
            return Ok(());
        }
        let now = self.0.replica.lease().state_time_now();
        let caller = self.authenticate_key_with_lookup(bearer_token(headers)?, |id| {
            self.load_caller_without_lease(id, now)
        })?;
        if caller.role == Role::Metrics {
            Ok(())
        } else {
            caller.check_role_allows(Access::Operate)
        }
    }

    /// Counts a denied call, and returns the error response for it.
    pub(crate) fn deny(
        &self,
        key: Option<ApiKeyId>,
        method: &str,
        address: Option<SocketAddr>,
        error: ApiError,
    ) -> Status {
        let status = status::from_write_error(error.clone());
        if !matches!(error, ApiError::KeysUnconfirmed | ApiError::Busy { .. }) {
            counter!(DENIED_TOTAL, "reason" => status::error_reason(&error).name).increment(1);
            let address = address.map(|address| address.to_string()).unwrap_or_default();
            self.0
                .denied
                .count_denial(key, method, &address, status.message());
        }
        status
    }

    /// Counts a denied call from a known caller, and returns the error response for it.
    pub(crate) fn deny_caller(
        &self,
        caller: &Caller,
        path: &str,
        address: Option<SocketAddr>,
        error: ApiError,
    ) -> Status {
        self.deny(caller.key.clone(), method_name_or_unknown(path), address, error)
    }

    /// Checks that a request has a valid API key or session whose role may call the gRPC method at `path`. Returns
    /// `None` if the request needs no authentication.
    pub(crate) fn authorize(&self, path: &str, request: &Parts) -> Result<Option<Caller>, Status> {
        // A portal session is limited to its tenant even if the node requires no keys.
        if !self.0.is_enabled && request.extensions.get::<SessionToken>().is_none() {
            return Ok(None);
        }
        let address = remote_address(request);
        let caller = self.authenticate_request(request);
        let caller = caller.map_err(|error| self.deny(None, method_name_or_unknown(path), address, error))?;
        let needed = access::method(path).map_or(Access::Unspecified, |method| method.access);
        match caller.check_role_allows(needed) {
            Ok(()) => Ok(Some(caller)),
            Err(error) => Err(self.deny_caller(&caller, path, address, error)),
        }
    }

    /// Returns the caller that a request's session or API key identifies.
    pub(crate) fn authenticate_request(&self, request: &Parts) -> Result<Caller, ApiError> {
        if let Some(SessionToken(token)) = request.extensions.get() {
            return self.verify_session(token).map(|(_, caller)| caller);
        }
        self.authenticate_key(bearer_token(&request.headers)?)
    }

    /// This node's id.
    pub(crate) fn node_id(&self) -> NodeId {
        self.0.replica.node_id()
    }

    fn authenticate_key(&self, key: &str) -> Result<Caller, ApiError> {
        self.authenticate_key_with_lookup(key, |id| self.load_caller(id))
    }

    fn authenticate_key_with_lookup(
        &self,
        key: &str,
        find: impl FnOnce(&ApiKeyId) -> Result<Caller, ApiError>,
    ) -> Result<Caller, ApiError> {
        let stored = ApiKeySecret::parse(key)
            .ok_or(ApiError::KeyInvalid)
            .and_then(|secret| {
                let caller = find(secret.id())?;
                secret
                    .matches_hash(caller.key_hash)
                    .then_some(caller)
                    .ok_or(ApiError::KeyInvalid)
            });
        // Order: try the bootstrap key last, so that ordinary calls do not read its file.
        stored.or_else(|error| match self.read_bootstrap_key()? {
            Some(expected) if api_secret::secrets_match(&expected, key) => {
                Ok(Caller::bootstrap(api_secret::hash(key)))
            }
            Some(_) | None => Err(error),
        })
    }

    /// Returns the caller that the API key with this id identifies, if the key is still valid.
    fn load_caller(&self, id: &ApiKeyId) -> Result<Caller, ApiError> {
        // Order: check the lease before reading the API key. While this node holds a lease, its state includes every
        // acknowledged revocation.
        self.load_caller_without_lease(id, self.state_time_under_lease()?)
    }

    /// Like `load_caller`, but does not require a lease, so it may miss a recent revocation.
    fn load_caller_without_lease(&self, id: &ApiKeyId, now: Timestamp) -> Result<Caller, ApiError> {
        let view = self.0.replica.view();
        let key = api_keys::find(&view, id)?;
        // Until a restored cluster is resumed, API keys from before the restore are rejected. Unknown keys get the same
        // error, so that a caller cannot find out which keys exist.
        if self.0.replica.is_paused_after_restore()
            && let Some(restored) = query::restore_origin(&view)?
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

    /// Returns the current time on the replicated state's clock, or an error if this node holds no lease.
    fn state_time_under_lease(&self) -> Result<Timestamp, ApiError> {
        let lease = self.0.replica.lease();
        lease
            .is_held()
            .then(|| lease.state_time_now())
            .ok_or(ApiError::KeysUnconfirmed)
    }

    /// Reads the bootstrap key from its file on every call, so that deleting the file revokes the key.
    fn read_bootstrap_key(&self) -> Result<Option<String>, ApiError> {
        match self.0.bootstrap_key_file.as_deref().map(std::fs::read_to_string) {
            Some(Ok(text)) => {
                Ok(Some(text.trim().to_owned()).filter(|key| key.len() >= BOOTSTRAP_LENGTH_MIN))
            }
            // Clients give up on an invalid key, but retry if the node is busy.
            Some(Err(error)) if matches!(Errno::from_io_error(&error), Some(Errno::MFILE | Errno::NFILE)) => {
                Err(ApiError::Busy {
                    resource: "open files",
                })
            }
            Some(Err(_)) | None => Ok(None),
        }
    }
}

impl Caller {
    fn bootstrap(key_hash: u128) -> Self {
        Self {
            name: BOOTSTRAP_CALLER_NAME.to_owned(),
            key: None,
            key_hash,
            role: Role::Admin,
            tenant: None,
        }
    }

    /// Returns the name under which this node tracks the resources that the caller uses. The name identifies the
    /// caller's tenant, or the caller's API key if that key is valid for all tenants.
    pub(crate) fn resource_accounting_key(&self) -> String {
        match &self.tenant {
            Some(tenant) => tenant.to_string(),
            // A tenant id never contains a space, so this name cannot collide with a tenant's.
            None => format!("key {}", self.name),
        }
    }

    /// Checks that an encoded request refers only to the caller's own tenant.
    pub(crate) fn check_request_tenant(&self, method: &Method, request: &[u8]) -> Result<(), ApiError> {
        let Some(own_tenant) = self.tenant.as_ref() else {
            return Ok(());
        };
        if method.access == Access::Anybody {
            return Ok(());
        }
        let tenants = method.tenants(request);
        let tenants = tenants
            .ok_or_else(|| ApiError::invalid("request", "is not a valid request message for this method"))?;
        let is_own =
            |named: &String| named == own_tenant.as_str() || (named.is_empty() && method.is_tenant_optional);
        if tenants.iter().all(is_own) {
            Ok(())
        } else {
            // The error is the same whether the other tenant exists or not.
            Err(ApiError::ForeignTenant {
                own_tenant: own_tenant.to_string(),
            })
        }
    }

    /// Whether the caller may read this tenant's data.
    pub(crate) fn can_read(&self, tenant: &TenantId) -> bool {
        self.check_role_allows(Access::Read).is_ok()
            && self.tenant.as_ref().is_none_or(|own_tenant| own_tenant == tenant)
    }

    /// Whether the caller may see information about the cluster itself, in addition to tenant data.
    pub(crate) fn can_view_cluster(&self) -> bool {
        self.check_role_allows(Access::Operate).is_ok()
    }

    /// Checks that the caller's role allows this access. The check that limits a caller to its own tenant is in
    /// `check_request_tenant`.
    fn check_role_allows(&self, access: Access) -> Result<(), ApiError> {
        let role = self.role;
        let is_operator = matches!(role, Role::Admin | Role::Operator);
        let allowed = match access {
            Access::Unspecified => role == Role::Admin,
            Access::Anybody => !matches!(role, Role::Metrics | Role::Backup),
            Access::Publish => is_operator || matches!(role, Role::Tenant | Role::Publisher | Role::Backend),
            Access::Read => is_operator || matches!(role, Role::Tenant | Role::Reader),
            Access::ReadAll => is_operator || (role == Role::Reader && self.tenant.is_none()),
            Access::Write => is_operator || role == Role::Tenant,
            Access::CreateLink => is_operator || matches!(role, Role::Tenant | Role::Backend),
            Access::CreateTenant => is_operator || role == Role::Backend,
            Access::Operate => is_operator,
            Access::Backup => matches!(role, Role::Admin | Role::Backup),
        };
        if allowed {
            Ok(())
        } else {
            Err(ApiError::NotAllowed {
                key: self.name.clone(),
                reason: match role {
                    Role::Admin | Role::Operator => {
                        "can manage all tenants, but not the cluster or its API keys"
                    }
                    Role::Tenant => {
                        "can access only one tenant's destinations, routes, events and deliveries"
                    }
                    Role::Publisher => "can only publish events",
                    Role::Reader if self.tenant.is_none() => "can only read the data of tenants",
                    Role::Reader => "is read-only, and limited to one tenant",
                    Role::Backend => "can only publish events, create tenants and create portal links",
                    Role::Metrics => "can only read metrics",
                    Role::Backup => "can only take backups",
                },
            })
        }
    }
}

/// Returns the bearer token in these headers.
fn bearer_token(headers: &HeaderMap) -> Result<&str, ApiError> {
    let header = headers.get(AUTHORIZATION).ok_or(ApiError::KeyRequired)?;
    let text = header.to_str().unwrap_or_default();
    let (scheme, text) = text.split_once(' ').unwrap_or_default();
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(ApiError::KeyRequired);
    }
    Ok(text.trim())
}

/// Returns the method name under which a denied call is recorded. An unknown path is untrusted input, so it is recorded
/// as `unknown`.
fn method_name_or_unknown(path: &str) -> &str {
    match access::method(path) {
        Some(_) => path.trim_start_matches('/'),
        None => "unknown",
    }
}

/// The address that a request came from.
pub(crate) fn remote_address(request: &Parts) -> Option<SocketAddr> {
    request.extensions.get::<TcpConnectInfo>()?.remote_addr
}

#[cfg(test)]
mod fuzz;
