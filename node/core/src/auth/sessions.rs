//! Creates and verifies console sessions and portal links. Both are signed tokens, so nodes do not store them.
//!
//! Invariant: a console session never has more permissions than its API key or its person's groups, and a portal
//! session is valid only while its key may create links for its tenant. No session or link allows an
//! administrator-only operation.

use pushrail_api::v1::Access;
use pushrail_machine::query::config;
use pushrail_model::api_key::Role;
use pushrail_model::ids::TenantId;
use pushrail_model::time::{Span, Timestamp};

use crate::auth::grant::{self, AccessGrant, GrantPurpose, GrantSigner, LinkOptions};
use crate::auth::{AuthGuard, Caller};
use crate::keyring::api_secret;
use crate::operations::error::ApiError;
use crate::sign_on::roles::SsoUser;

/// How long a sign-in lasts: a working day.
const SESSION_TTL: Span = Span::from_secs(12 * 3600);
/// How long a portal link stays valid. The link may appear in a proxy's log, so it expires sooner than the session that
/// it starts.
const LINK_TTL: Span = Span::from_secs(10 * 60);

/// The session token of a call from the console. It is a request extension, so no external caller can set it.
#[derive(Clone)]
pub(crate) struct SessionToken(pub(crate) String);

/// The permissions and lifetime of a portal link.
pub(crate) struct PortalLinkSpec {
    pub(crate) tenant: TenantId,
    pub(crate) tenant_created: Timestamp,
    pub(crate) writes: bool,
    pub(crate) ttl: Span,
    pub(crate) origins: Vec<String>,
    pub(crate) options: LinkOptions,
}

impl AuthGuard {
    /// Exchanges an API key for a session token.
    pub(crate) fn sign_in(&self, key: &str) -> Result<String, ApiError> {
        let caller = self.authenticate_key(key)?;
        self.start_session(&caller, signer_for_caller(&caller))
    }

    /// Creates a session token for a person whom the sign-on provider has identified.
    pub(crate) fn sign_in_with_sso(&self, person: SsoUser) -> Result<String, ApiError> {
        self.start_session(&self.caller_for_sso_user(&person)?, GrantSigner::Person(person))
    }

    fn start_session(&self, caller: &Caller, signer: GrantSigner) -> Result<String, ApiError> {
        caller.check_role_allows(Access::Read)?;
        let now = self.state_time_under_lease()?;
        let grant = AccessGrant {
            purpose: GrantPurpose::Console,
            signer,
            tenant: caller.tenant.as_ref().map(ToString::to_string),
            tenant_created_micros: None,
            writes: caller.check_role_allows(Access::Write).is_ok(),
            issued_micros: now.0,
            expires_micros: now.plus(SESSION_TTL).0,
            origins: Vec::new(),
            options: LinkOptions::default(),
        };
        Ok(self.sign_grant(&grant, caller.key_hash))
    }

    /// Creates the token of a portal link. Returns the token, and the time at which sessions started with the link
    /// expire. `caller` is `None` if no API key is required.
    pub(crate) fn create_portal_link(
        &self,
        caller: Option<&Caller>,
        portal: PortalLinkSpec,
    ) -> Result<(String, Timestamp), ApiError> {
        // This node's estimate of the time may be earlier than the creation time of a new tenant, so use the later of
        // the two.
        let now = self.state_time_under_lease()?.max(portal.tenant_created);
        let expires = now.plus(portal.ttl);
        let grant = AccessGrant {
            purpose: GrantPurpose::Link,
            signer: caller.map_or(GrantSigner::Anonymous, signer_for_caller),
            tenant: Some(portal.tenant.to_string()),
            tenant_created_micros: Some(portal.tenant_created.0),
            writes: portal.writes,
            issued_micros: now.0,
            expires_micros: expires.0,
            origins: portal.origins,
            options: portal.options,
        };
        Ok((
            self.sign_grant(&grant, caller.map_or(0, |caller| caller.key_hash)),
            expires,
        ))
    }

    /// Exchanges a link's token for a session, and returns the session's grant and token. If `in_tab` is true, the
    /// session is for a separate browser tab, where there is no embedding page to provide the navigation.
    pub(crate) fn redeem_portal_link(
        &self,
        token: &str,
        in_tab: bool,
    ) -> Result<(AccessGrant, String), ApiError> {
        let (mut grant, issuer) = self.verify_grant(token)?;
        if grant.purpose != GrantPurpose::Link
            || Timestamp(grant.issued_micros).plus(LINK_TTL) <= self.state_time_under_lease()?
        {
            return Err(ApiError::KeyInvalid);
        }
        grant.purpose = GrantPurpose::Portal;
        if in_tab {
            grant.origins.clear();
            grant.options.hide_navigation = false;
        }
        let start_page = std::mem::take(&mut grant.options.start_page);
        let token = self.sign_grant(&grant, issuer.key_hash);
        grant.options.start_page = start_page;
        Ok((grant, token))
    }

    /// Returns the grant of a portal link or session if it is correctly signed, even if it has expired.
    pub(crate) fn grant_ignoring_expiry(&self, token: &str) -> Option<AccessGrant> {
        let (grant, _) = self.verify_signature(token).ok()?;
        (grant.purpose != GrantPurpose::Console).then_some(grant)
    }

    /// Checks a session's token, and returns its grant and its caller.
    pub(crate) fn verify_session(&self, token: &str) -> Result<(AccessGrant, Caller), ApiError> {
        let (mut grant, issuer) = self.verify_grant(token)?;
        let is_person = matches!(grant.signer, GrantSigner::Person(_));
        if is_person {
            // The mapping of groups to roles may have changed since the person signed in.
            grant.writes = issuer.check_role_allows(Access::Write).is_ok();
        }
        let tenant = grant.tenant.as_deref().map(str::parse::<TenantId>).transpose();
        let tenant = tenant.map_err(|_| ApiError::KeyInvalid)?;
        let (role, required_access) = match (&tenant, grant.writes) {
            (None, true) => (Role::Operator, Access::Operate),
            (None, false) => (Role::Reader, Access::ReadAll),
            (Some(_), true) => (Role::Tenant, Access::Write),
            (Some(_), false) => (Role::Reader, Access::Read),
        };
        // A `backend` key may create links although it cannot itself read or change a tenant's data.
        let required_access = match grant.purpose {
            GrantPurpose::Console => required_access,
            GrantPurpose::Portal | GrantPurpose::Link => Access::CreateLink,
        };
        if issuer.check_role_allows(required_access).is_err()
            || (issuer.tenant.is_some() && issuer.tenant != tenant)
        {
            return Err(ApiError::KeyInvalid);
        }
        let name = match (grant.purpose, &tenant) {
            (GrantPurpose::Console, _) if is_person => issuer.name.clone(),
            (GrantPurpose::Console, _) => format!("{}/console", issuer.name),
            (GrantPurpose::Portal, Some(tenant)) if !self.is_tenant_gone(tenant, &grant)? => {
                format!("{}/portal", issuer.name)
            }
            (GrantPurpose::Portal | GrantPurpose::Link, _) => return Err(ApiError::KeyInvalid),
        };
        Ok((
            grant,
            Caller {
                name,
                role,
                tenant,
                ..issuer
            },
        ))
    }

    /// Returns the caller for a person, with the role that this node's configuration gives the person's groups.
    fn caller_for_sso_user(&self, person: &SsoUser) -> Result<Caller, ApiError> {
        let roles = self.0.sign_on_roles.as_ref().ok_or(ApiError::KeyInvalid)?;
        Ok(Caller {
            name: person.change_log_name(),
            key: None,
            key_hash: roles.provider_hash,
            role: roles.highest_role(person).ok_or(ApiError::KeyInvalid)?,
            tenant: None,
        })
    }

    fn sign_grant(&self, grant: &AccessGrant, key_hash: u128) -> String {
        grant.sign(key_hash ^ self.0.session_secrets[0])
    }

    /// Whether the grant's tenant is being deleted, has been deleted, or has been replaced by a new tenant with the
    /// same name.
    fn is_tenant_gone(&self, tenant: &TenantId, grant: &AccessGrant) -> Result<bool, ApiError> {
        let view = self.0.replica.view();
        Ok(
            match (config::tenant(&view, tenant)?, grant.tenant_created_micros) {
                (Some(found), _) if found.deleting => true,
                (Some(found), Some(created)) => found.created.0 != created,
                (Some(found), None) => found.created.0 > grant.issued_micros,
                // The tenant is also missing on a node that has not applied its creation yet.
                (None, created) => {
                    pushrail_machine::query::cluster_time(&view)?.0 > created.unwrap_or(grant.issued_micros)
                }
            },
        )
    }

    /// Checks that the grant in `token` is correctly signed and has not expired. Returns the grant and the caller who
    /// created it.
    fn verify_grant(&self, token: &str) -> Result<(AccessGrant, Caller), ApiError> {
        let (grant, issuer) = self.verify_signature(token)?;
        if self.state_time_under_lease()?.0 < grant.expires_micros {
            Ok((grant, issuer))
        } else {
            Err(ApiError::KeyInvalid)
        }
    }

    /// Like `verify_grant`, but also accepts a grant that has expired.
    fn verify_signature(&self, token: &str) -> Result<(AccessGrant, Caller), ApiError> {
        let grant = AccessGrant::decode_unverified(token).ok_or(ApiError::KeyInvalid)?;
        let issuer = match &grant.signer {
            GrantSigner::Anonymous if self.is_enabled() => return Err(ApiError::KeyInvalid),
            GrantSigner::Anonymous => Caller {
                name: "anonymous".to_owned(),
                ..Caller::bootstrap(0)
            },
            GrantSigner::Bootstrap => Caller::bootstrap(api_secret::hash(
                &self.read_bootstrap_key()?.ok_or(ApiError::KeyInvalid)?,
            )),
            GrantSigner::Key(id) => self.load_caller(&id.parse().map_err(|_| ApiError::KeyInvalid)?)?,
            GrantSigner::Person(person) if grant.purpose == GrantPurpose::Console => {
                self.caller_for_sso_user(person)?
            }
            // A portal link could outlive the person's session.
            GrantSigner::Person(_) => return Err(ApiError::KeyInvalid),
        };
        let counts = self
            .0
            .session_secrets
            .iter()
            .any(|secret| grant::is_signed_by(token, issuer.key_hash ^ secret));
        counts.then_some((grant, issuer)).ok_or(ApiError::KeyInvalid)
    }
}

fn signer_for_caller(caller: &Caller) -> GrantSigner {
    caller
        .key
        .as_ref()
        .map_or(GrantSigner::Bootstrap, |id| GrantSigner::Key(id.to_string()))
}
