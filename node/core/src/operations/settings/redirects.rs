//! Updates a destination for the console and the portal, where a change that redirects a stored secret requires that
//! secret again.
//!
//! Invariant: the new settings and the new credential are applied in one log entry, and previous credentials end with
//! it. No attempt or test therefore combines the old secret with the new address.

use pushrail_adapters::redirect::Redirect;
use pushrail_adapters::registry;
use pushrail_adapters::settings::Credential;
use pushrail_adapters::spec::Family;
use pushrail_api::v1::UpdateDestinationRequest;
use pushrail_machine::command::{Command, RotateCredential, UpdateDestination};
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::time::Span;
use pushrail_raft::replica::Proposed;
use tokio::time::Instant;

use crate::operations::Operations;
use crate::operations::error::ApiError;
use crate::operations::settings::validator::Validator;

/// Marks a call of the console or the portal. It is an extension of the request, so no other caller can set it.
#[derive(Clone)]
pub(crate) struct FromConsole {
    /// The credential fields that were entered along with an update of a destination, as a JSON object.
    pub(crate) credential: String,
}

impl FromConsole {
    /// Moves a user and password from the new URL into the entered credential.
    pub(super) fn separate(
        &mut self,
        kind: &str,
        request: &mut UpdateDestinationRequest,
    ) -> Result<(), ApiError> {
        if let Some((settings, credential)) = registry::separate(kind, request.settings(), &self.credential) {
            (request.settings, self.credential) = (Some(settings), credential);
        }
        let mut validator = Validator::default();
        validator.size("credential", &self.credential, limits::CREDENTIAL_BYTES_MAX);
        validator.adapter_result(registry::check_separated(kind, request.settings()));
        validator.finish(Some(()))
    }
}

/// The credential that replaces the stored one along with an update.
pub(super) struct Replacement {
    sealed: bytes::Bytes,
    overlap: Span,
}

impl Operations {
    /// Applies the requested changes, and checks that each secret which they redirect was entered again.
    pub(super) fn changed_in_console(
        &self,
        tenant: &TenantId,
        present: &Destination,
        request: &UpdateDestinationRequest,
        console: &FromConsole,
    ) -> Result<(DestinationSpec, Option<Replacement>), ApiError> {
        let entered = parse(console.credential.as_bytes())?;
        let stored = || parse(&self.open_credential(tenant, present)?);
        let mut candidate = present.clone();
        if !entered.is_empty() {
            let plain = entered.clone().over(stored()?).to_json();
            candidate.spec.credential = self.seal(tenant, &present.id, plain.as_bytes())?;
        }
        let spec = self.changed(tenant, &candidate, request)?;
        if !entered.is_empty() {
            self.check_settings(tenant, &candidate, &spec)?;
        }
        let redirect = Redirect::between(&present.spec, &spec);
        if let Some(redirect) = &redirect {
            check_entered(redirect, &stored()?, &entered)?;
        }
        // Webhooks use previous credentials only to sign. Other types send them.
        let only_signs =
            registry::adapter(&spec.kind).is_some_and(|one| one.spec().family == Family::Webhooks);
        let ends_previous = redirect.is_some() && !only_signs && !present.previous.is_empty();
        // An overlap of zero also ends previous signing secrets, but the state rejects any other at the limit.
        let keeps_previous =
            only_signs && (1..limits::PREVIOUS_CREDENTIALS_MAX).contains(&present.previous.len());
        let replacement = (!entered.is_empty() || ends_previous).then_some(Replacement {
            sealed: candidate.spec.credential,
            overlap: Span(keeps_previous.into()),
        });
        Ok((spec, replacement))
    }

    /// Proposes an update together with a rotation that the state cannot reject once it has accepted the update.
    pub(super) async fn propose_with_credential(
        &self,
        update: UpdateDestination,
        replacement: Replacement,
        deadline: Instant,
    ) -> Result<Proposed, ApiError> {
        let version = update.version + 1;
        let rotation = Command::RotateCredential(RotateCredential {
            tenant: update.tenant.clone(),
            id: update.id.clone(),
            credential: replacement.sealed,
            overlap: replacement.overlap,
            version,
            // Without an id it is never treated as a repeat.
            request_id: String::new(),
            actor: update.actor.clone(),
        });
        // Order: the update comes first. After a rejected rotation it could match another caller's version, and apply
        // to the old secret.
        let update = Command::UpdateDestination(update);
        let proposed = self.propose_together(update, vec![rotation], deadline).await?;
        if let Response::Destination { .. } = proposed.response {
            return Ok(proposed);
        }
        let error = ApiError::unexpected(&proposed.response);
        // If exactly one other change came first, the rotation matched its version.
        if error == (ApiError::VersionMoved { present: version }) {
            let why = "the credential was saved, but your other changes were not, because the destination \
                was changed at the same time; reload the form";
            return Err(ApiError::invalid("credential", why));
        }
        Err(error)
    }
}

fn check_entered(redirect: &Redirect, stored: &Credential, entered: &Credential) -> Result<(), ApiError> {
    let mut validator = Validator::default();
    for name in redirect.secrets(stored) {
        if !entered.has(name) {
            let causes = redirect.causes.join(" and ");
            let why = format!("changing {causes} affects where or how this secret is sent. Enter it again");
            validator.reject(&format!("credential.{name}"), why);
        }
    }
    validator.finish(Some(()))
}

fn parse(credential: &[u8]) -> Result<Credential, ApiError> {
    Credential::parse(credential).map_err(|invalid| ApiError::invalid(&invalid.field, invalid.why))
}
