//! Connects the console to this node's authentication (`Guard`) and API services.

use async_trait::async_trait;
use axum::body::Body;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::{Extension, Router};
use bytes::Bytes;
use pushrail_api::v1::{PortalLogo, PortalSettings, Theme};
use pushrail_console::backend::{
    Backend, FormSubmitter, PortalLinkOptions, Session, SignOnCallback, SignOnFinish, SignOnStart,
};
use pushrail_machine::query::portal;
use pushrail_raft::replica::Replica;
use tonic::Status;

use crate::admission::body::{self, Framing};
use crate::admission::{Admission, OPEN_REQUEST_BYTES_MAX};
use crate::auth::address_of;
use crate::auth::grant::{Grant, Purpose};
use crate::auth::sessions::SessionToken;
use crate::http::grpc;
use crate::http::problem::Problem;
use crate::operations::destination_test::TestSender;
use crate::operations::error::ApiError;
use crate::operations::settings::portal::{message, offer};
use crate::operations::settings::redirects::FromConsole;
use crate::operations::status;
use crate::sign_on::SignOn;

/// The size limit of a form that the console submits. It fits a destination's settings, credential and transform, even
/// if every byte is escaped.
const FORM_BYTES_MAX: usize = 256 * 1024;

/// The console's interface to this node.
pub(crate) struct ConsoleBackend {
    /// The API services. Every call to them is authorized first.
    pub(crate) services: Router,
    pub(crate) admission: Admission,
    pub(crate) replica: Replica,
    /// Single sign-on, or `None` if it is off.
    pub(crate) sign_on: Option<SignOn>,
}

impl ConsoleBackend {
    fn sign_on(&self) -> Result<&SignOn, Status> {
        let off = || Status::not_found("single sign-on is not set up on this node");
        self.sign_on.as_ref().ok_or_else(off)
    }
}

#[async_trait]
impl Backend for ConsoleBackend {
    fn requires_key(&self) -> bool {
        self.admission.guard.is_on()
    }

    fn data_format(&self) -> u32 {
        self.admission.guard.data_format()
    }

    fn portal_settings(&self) -> Result<PortalSettings, Status> {
        let settings = portal::settings(&self.replica.view());
        settings.map(message).map_err(|error| status::read(error.into()))
    }

    fn portal_logo(&self) -> Result<Option<(PortalLogo, Bytes)>, Status> {
        let view = self.replica.view();
        let found = portal::settings(&view).and_then(|settings| Ok((settings, portal::logo_image(&view)?)));
        let (settings, image) = found.map_err(|error| status::read(error.into()))?;
        Ok(message(settings).logo.zip(image))
    }

    fn describe_session(&self, token: &str) -> Option<Session> {
        let grant = self.admission.guard.former_grant(token)?;
        Some(session(grant, String::new()))
    }

    fn sign_in(&self, key: &str, from: &Parts) -> Result<String, Status> {
        let deny = |error| {
            self.admission
                .guard
                .deny(None, "console/sign-in", address_of(from), error)
        };
        self.admission.guard.sign_in(key).map_err(deny)
    }

    fn sign_on_url(&self) -> Option<String> {
        self.sign_on.as_ref().map(SignOn::start_url)
    }

    async fn start_sign_on(&self, next: &str) -> Result<SignOnStart, Status> {
        Ok(self.sign_on()?.start(next).await?)
    }

    async fn finish_sign_on(
        &self,
        callback: &SignOnCallback<'_>,
        from: &Parts,
    ) -> Result<SignOnFinish, Status> {
        let guard = &self.admission.guard;
        let (person, next) = self.sign_on()?.finish(callback).await.inspect_err(|_| {
            guard.deny(None, "console/sign-on", address_of(from), ApiError::KeyInvalid);
        })?;
        let token = guard.sign_on(person).map_err(status::read)?;
        Ok(SignOnFinish { token, next })
    }

    fn open_link(&self, link: &str, in_tab: bool, from: &Parts) -> Result<Option<Session>, Status> {
        let opened = valid(self.admission.guard.open_link(link, in_tab))?;
        if opened.is_none() {
            self.admission
                .guard
                .deny(None, "console/enter", address_of(from), ApiError::KeyInvalid);
        }
        Ok(opened.map(|(grant, token)| session(grant, token)))
    }

    fn session(&self, token: &str) -> Result<Option<Session>, Status> {
        let checked = valid(self.admission.guard.session(token))?;
        Ok(checked.map(|(grant, _)| session(grant, token.to_owned())))
    }

    async fn read_form(
        &self,
        form: Body,
        visitor: FormSubmitter<'_>,
        from: &Parts,
    ) -> Result<Bytes, (StatusCode, String)> {
        let rejected = |problem: Problem| problem.into_text();
        let FormSubmitter::Authorized(session) = visitor else {
            let form = body::read(form, Framing::Http, OPEN_REQUEST_BYTES_MAX, None).await;
            return form.map_err(|error| rejected(Problem::of_body(error)));
        };
        let caller = session.map(|session| self.admission.guard.session(&session.token));
        let caller = caller.transpose().map_err(status::write);
        let share = caller.and_then(|caller| {
            self.admission
                .reserve(caller.as_ref().map(|(_, caller)| caller), from)
        });
        let mut share = share.map_err(|status| rejected(Problem::of(&status)))?;
        let form = body::read(form, Framing::Http, FORM_BYTES_MAX, Some(&mut share)).await;
        form.map_err(|error| rejected(Problem::of_body(error)))
    }

    async fn call(
        &self,
        path: &str,
        request: Bytes,
        credential: String,
        session: Option<&Session>,
        from: &Parts,
    ) -> Result<Bytes, Status> {
        let mut sender = TestSender::Pushrail;
        // A portal session can reach the API only through this method, so the portal's restrictions are enforced here.
        if let Some(session) = session.filter(|session| session.is_portal) {
            let tenant = session.tenant.as_deref().unwrap_or_default();
            offer::check(&self.replica.view(), tenant, path, &request).map_err(status::write)?;
            if !self.portal_settings()?.name.is_empty() {
                sender = TestSender::Product;
            }
        }
        let token = session.map(|session| SessionToken(session.token.clone()));
        let services = Router::new().fallback_service(self.services.clone());
        let services = services.layer(Extension(FromConsole { credential }));
        let services = services.layer(Extension(sender));
        grpc::call(services, path, request, token, from).await
    }
}

/// Maps the error for an invalid token to `None`. Any other error is a failure of this node, and is returned as a
/// status.
fn valid<T>(checked: Result<T, ApiError>) -> Result<Option<T>, Status> {
    match checked {
        Ok(value) => Ok(Some(value)),
        Err(ApiError::KeyInvalid | ApiError::KeyBeforeRestore) => Ok(None),
        Err(error) => Err(status::read(error)),
    }
}

fn session(grant: Grant, token: String) -> Session {
    Session {
        token,
        is_portal: grant.purpose != Purpose::Console,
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
