//! Connects the console to this node's guard and services.

use async_trait::async_trait;
use axum::http::request::Parts;
use axum::{Extension, Router};
use bytes::Bytes;
use pushrail_console::backend::{Backend, Session};
use tonic::Status;

use crate::auth::Guard;
use crate::auth::grant::{Grant, Purpose};
use crate::auth::sessions::SessionToken;
use crate::http::{caller, grpc};
use crate::operations::error::ApiError;
use crate::operations::settings::redirects::FromConsole;
use crate::operations::status;

/// This node, as the console sees it.
pub(crate) struct ConsoleBackend {
    /// The API's services, behind the guard.
    pub(crate) services: Router,
    pub(crate) guard: Guard,
}

#[async_trait]
impl Backend for ConsoleBackend {
    fn requires_key(&self) -> bool {
        self.guard.is_on()
    }

    fn sign_in(&self, key: &str, from: &Parts) -> Result<String, Status> {
        let deny = |error| self.guard.deny(None, "console/sign-in", caller(from), error);
        self.guard.sign_in(key).map_err(deny)
    }

    fn open_link(&self, link: &str, from: &Parts) -> Result<Option<Session>, Status> {
        let opened = valid(self.guard.open_link(link))?;
        if opened.is_none() {
            self.guard
                .deny(None, "console/enter", caller(from), ApiError::KeyInvalid);
        }
        Ok(opened.map(|(grant, token)| session(grant, token)))
    }

    fn session(&self, token: &str) -> Result<Option<Session>, Status> {
        let checked = valid(self.guard.session(token))?;
        Ok(checked.map(|(grant, _)| session(grant, token.to_owned())))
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

/// Separates an invalid token, which becomes `None`, from a failure of this node.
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
