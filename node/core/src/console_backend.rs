//! Connects the console to this node's authentication (`AuthGuard`) and API services.

use async_trait::async_trait;
use axum::body::Body;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::{Extension, Router};
use bytes::Bytes;
use pushrail_api::v1::{PortalLogo, PortalSettings, Theme};
use pushrail_console::backend::{
    Backend, CompletedSignOn, FormSubmitter, PortalLinkOptions, Session, SignOnCallback, StartedSignOn,
};
use pushrail_machine::query::portal;
use pushrail_raft::replica::Replica;
use tonic::Status;

use crate::admission::body::{self, BodyFraming};
use crate::admission::{AdmissionControl, OPEN_REQUEST_BYTES_MAX};
use crate::auth::grant::{AccessGrant, GrantPurpose};
use crate::auth::remote_address;
use crate::auth::sessions::SessionToken;
use crate::http::grpc;
use crate::http::problem::HttpProblem;
use crate::operations::destination_test::TestInitiator;
use crate::operations::error::ApiError;
use crate::operations::settings::console_update::ConsoleCallMarker;
use crate::operations::settings::portal::{offer, to_proto};
use crate::operations::status;
use crate::sign_on::SingleSignOn;

/// The size limit of a form that the console submits. It fits a destination's settings, credential and transform, even
/// if every byte is escaped.
const FORM_BYTES_MAX: usize = 256 * 1024;

/// The console's interface to this node.
pub(crate) struct ConsoleBackend {
    /// The API services. Every call to them is authorized first.
    pub(crate) services: Router,
    pub(crate) admission: AdmissionControl,
    pub(crate) replica: Replica,
    /// Single sign-on, or `None` if it is off.
    pub(crate) sign_on: Option<SingleSignOn>,
}

impl ConsoleBackend {
    fn require_sign_on(&self) -> Result<&SingleSignOn, Status> {
        let disabled_error = || Status::not_found("single sign-on is not set up on this node");
        self.sign_on.as_ref().ok_or_else(disabled_error)
    }
}

#[async_trait]
impl Backend for ConsoleBackend {
    fn requires_key(&self) -> bool {
        self.admission.guard.is_enabled()
    }

    fn data_format(&self) -> u32 {
        self.admission.guard.data_format()
    }

    fn portal_settings(&self) -> Result<PortalSettings, Status> {
        let settings = portal::settings(&self.replica.view());
        settings
            .map(to_proto)
            .map_err(|error| status::from_read_error(error.into()))
    }

    fn portal_logo(&self) -> Result<Option<(PortalLogo, Bytes)>, Status> {
        let view = self.replica.view();
        let found = portal::settings(&view).and_then(|settings| Ok((settings, portal::logo_image(&view)?)));
        let (settings, image) = found.map_err(|error| status::from_read_error(error.into()))?;
        Ok(to_proto(settings).logo.zip(image))
    }

    fn describe_session(&self, token: &str) -> Option<Session> {
        let grant = self.admission.guard.grant_ignoring_expiry(token)?;
        Some(session_from_grant(grant, String::new()))
    }

    fn sign_in(&self, key: &str, from: &Parts) -> Result<String, Status> {
        let deny = |error| {
            self.admission
                .guard
                .deny(None, "console/sign-in", remote_address(from), error)
        };
        self.admission.guard.sign_in(key).map_err(deny)
    }

    fn sign_on_url(&self) -> Option<String> {
        self.sign_on.as_ref().map(SingleSignOn::start_url)
    }

    async fn start_sign_on(&self, next: &str) -> Result<StartedSignOn, Status> {
        Ok(self.require_sign_on()?.start_sign_in(next).await?)
    }

    async fn finish_sign_on(
        &self,
        callback: &SignOnCallback<'_>,
        from: &Parts,
    ) -> Result<CompletedSignOn, Status> {
        let guard = &self.admission.guard;
        let (person, next) = self
            .require_sign_on()?
            .finish_sign_in(callback)
            .await
            .inspect_err(|_| {
                guard.deny(
                    None,
                    "console/sign-on",
                    remote_address(from),
                    ApiError::KeyInvalid,
                );
            })?;
        let token = guard.sign_in_with_sso(person).map_err(status::from_read_error)?;
        Ok(CompletedSignOn { token, next })
    }

    fn open_link(&self, link: &str, in_tab: bool, from: &Parts) -> Result<Option<Session>, Status> {
        let opened = none_if_invalid_token(self.admission.guard.redeem_portal_link(link, in_tab))?;
        if opened.is_none() {
            self.admission
                .guard
                .deny(None, "console/enter", remote_address(from), ApiError::KeyInvalid);
        }
        Ok(opened.map(|(grant, token)| session_from_grant(grant, token)))
    }

    fn session(&self, token: &str) -> Result<Option<Session>, Status> {
        let checked = none_if_invalid_token(self.admission.guard.verify_session(token))?;
        Ok(checked.map(|(grant, _)| session_from_grant(grant, token.to_owned())))
    }

    async fn read_form(
        &self,
        form: Body,
        visitor: FormSubmitter<'_>,
        from: &Parts,
    ) -> Result<Bytes, (StatusCode, String)> {
        let rejected = |problem: HttpProblem| problem.into_status_and_description();
        let FormSubmitter::Authorized(session) = visitor else {
            let form =
                body::read_and_reserve_memory(form, BodyFraming::Http, OPEN_REQUEST_BYTES_MAX, None).await;
            return form.map_err(|error| rejected(HttpProblem::from_body_error(error)));
        };
        let caller = session.map(|session| self.admission.guard.verify_session(&session.token));
        let caller = caller.transpose().map_err(status::from_write_error);
        let share = caller.and_then(|caller| {
            self.admission
                .reserve_request_memory(caller.as_ref().map(|(_, caller)| caller), from)
        });
        let mut share = share.map_err(|status| rejected(HttpProblem::from_status(&status)))?;
        let form =
            body::read_and_reserve_memory(form, BodyFraming::Http, FORM_BYTES_MAX, Some(&mut share)).await;
        form.map_err(|error| rejected(HttpProblem::from_body_error(error)))
    }

    async fn call(
        &self,
        path: &str,
        request: Bytes,
        credential: String,
        session: Option<&Session>,
        from: &Parts,
    ) -> Result<Bytes, Status> {
        let mut sender = TestInitiator::Pushrail;
        // A portal session can reach the API only through this method, so the portal's restrictions are enforced here.
        if let Some(session) = session.filter(|session| session.is_portal) {
            let tenant = session.tenant.as_deref().unwrap_or_default();
            offer::check_portal_restrictions(&self.replica.view(), tenant, path, &request)
                .map_err(status::from_write_error)?;
            if !self.portal_settings()?.name.is_empty() {
                sender = TestInitiator::Product;
            }
        }
        let token = session.map(|session| SessionToken(session.token.clone()));
        let services = Router::new().fallback_service(self.services.clone());
        let services = services.layer(Extension(ConsoleCallMarker { credential }));
        let services = services.layer(Extension(sender));
        grpc::call(services, path, request, token, from).await
    }
}

/// Maps the error for an invalid token to `None`. Any other error is a failure of this node, and is returned as a
/// status.
fn none_if_invalid_token<T>(checked: Result<T, ApiError>) -> Result<Option<T>, Status> {
    match checked {
        Ok(value) => Ok(Some(value)),
        Err(ApiError::KeyInvalid | ApiError::KeyBeforeRestore) => Ok(None),
        Err(error) => Err(status::from_read_error(error)),
    }
}

fn session_from_grant(grant: AccessGrant, token: String) -> Session {
    Session {
        token,
        is_portal: grant.purpose != GrantPurpose::Console,
        tenant: grant.tenant,
        can_write: grant.writes,
        origins: grant.origins,
        link: PortalLinkOptions {
            theme: Theme::try_from(grant.options.theme).unwrap_or_default(),
            start_page: grant.options.start_page,
            hide_navigation: grant.options.hide_navigation,
            return_url: grant.options.return_url,
            is_from_product: grant.options.is_from_product,
        },
    }
}
