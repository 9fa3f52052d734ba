//! Connects the console to this node's authentication (`Guard`) and API services.

use async_trait::async_trait;
use axum::body::Body;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::{Extension, Router};
use bytes::Bytes;
use pushrail_console::backend::{Backend, Session, Visitor};
use tonic::Status;

use crate::admission::body::{self, Framing};
use crate::admission::{Admission, OPEN_REQUEST_BYTES_MAX};
use crate::auth::address_of;
use crate::auth::grant::{Grant, Purpose};
use crate::auth::sessions::SessionToken;
use crate::http::grpc;
use crate::http::problem::Problem;
use crate::operations::error::ApiError;
use crate::operations::settings::redirects::FromConsole;
use crate::operations::status;

/// The size limit of a form that the console submits. It fits a destination's settings, credential and transform, even
/// if every byte is escaped.
const FORM_BYTES_MAX: usize = 256 * 1024;

/// The console's interface to this node.
pub(crate) struct ConsoleBackend {
    /// The API services. Every call to them is authorized first.
    pub(crate) services: Router,
    pub(crate) admission: Admission,
}

#[async_trait]
impl Backend for ConsoleBackend {
    fn requires_key(&self) -> bool {
        self.admission.guard.is_on()
    }

    fn data_format(&self) -> u32 {
        self.admission.guard.data_format()
    }

    fn sign_in(&self, key: &str, from: &Parts) -> Result<String, Status> {
        let deny = |error| {
            self.admission
                .guard
                .deny(None, "console/sign-in", address_of(from), error)
        };
        self.admission.guard.sign_in(key).map_err(deny)
    }

    fn open_link(&self, link: &str, from: &Parts) -> Result<Option<Session>, Status> {
        let opened = valid(self.admission.guard.open_link(link))?;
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
        visitor: Visitor<'_>,
        from: &Parts,
    ) -> Result<Bytes, (StatusCode, String)> {
        let rejected = |problem: Problem| problem.into_text();
        let Visitor::Admitted(session) = visitor else {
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
        let token = session.map(|session| SessionToken(session.token.clone()));
        let services = Router::new().fallback_service(self.services.clone());
        let services = services.layer(Extension(FromConsole { credential }));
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
        writes: grant.writes,
        origins: grant.origins,
    }
}
