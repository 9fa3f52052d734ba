//! Updates a destination together with its credential, for the console, the portal and changes of a secret URL. If an
//! update from the console or the portal would send a stored secret to a different place, the user must enter it again.
//!
//! Invariant: the new settings and the new credential are applied in one log entry, and previous credentials expire
//! with that entry. No attempt or test therefore combines the old secret with the new address.

use pushrail_adapters::registry;
use pushrail_adapters::secret_exposure::SecretExposingChange;
use pushrail_adapters::settings::Credential;
use pushrail_api::v1::UpdateDestinationRequest;
use pushrail_machine::command::{Command, RotateCredential, UpdateDestination};
use pushrail_machine::query;
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::AppliedProposal;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::settings::lookup::ObjectChangeRequest;
use crate::operations::settings::validator::FieldValidator;

/// Marks a call as coming from the console or the portal. It is a request extension, so no external caller can set it.
#[derive(Clone)]
pub(crate) struct ConsoleCallMarker {
    /// The credential fields that were entered along with an update of a destination, as a JSON object.
    pub(crate) credential: String,
}

impl ConsoleCallMarker {
    /// Moves a user name and password, if the new URL contains them, into the credential that was entered with the
    /// update.
    pub(super) fn extract_url_credentials(
        &mut self,
        kind: &str,
        request: &mut UpdateDestinationRequest,
    ) -> Result<(), ApiError> {
        if let Some((settings, credential)) =
            registry::move_url_credentials(kind, request.settings(), &self.credential)
        {
            (request.settings, self.credential) = (Some(settings), credential);
        }
        let mut validator = FieldValidator::default();
        validator.check_length("credential", &self.credential, limits::CREDENTIAL_BYTES_MAX);
        validator.collect_adapter_errors(registry::check_url_has_no_password(kind, request.settings()));
        validator.into_result(Some(()))
    }
}

/// The credential that replaces the stored credential when a destination is updated.
pub(super) struct ReplacementCredential {
    sealed: bytes::Bytes,
    certificate_expires: Option<Timestamp>,
    overlap: Span,
    keeps_secret: bool,
}

impl ApiOperations {
    /// Applies the requested changes and the `entered` credential fields. If a console's changes affect where or how a
    /// stored secret is sent, checks that the secret was entered again.
    pub(super) fn apply_update_with_credential(
        &self,
        tenant: &TenantId,
        current: &Destination,
        request: &UpdateDestinationRequest,
        entered: &str,
        console: Option<&ConsoleCallMarker>,
    ) -> Result<(DestinationSpec, Option<ReplacementCredential>), ApiError> {
        let entered = parse_credential(entered.as_bytes())?;
        let stored = || parse_credential(&self.open_credential(tenant, current)?);
        let mut candidate = current.clone();
        if !entered.is_empty() {
            let plain = entered.clone().inherit_missing_from(stored()?).to_json();
            candidate.spec.credential = self.seal_credential(tenant, &current.id, plain.as_bytes())?;
            candidate.spec.certificate_expires =
                self.certificate_expiry(plain.as_bytes(), current.spec.certificate_expires)?;
        }
        let spec = self.apply_update(tenant, &candidate, request)?;
        if !entered.is_empty() {
            self.check_settings(tenant, &candidate, &spec)?;
        }
        let redirect = console.and_then(|_| SecretExposingChange::from_change(&current.spec, &spec));
        if let Some(redirect) = &redirect {
            check_secrets_reentered(redirect, &stored()?, &entered)?;
        }
        // Webhooks use previous credentials only to sign requests. Other destination types send them to the receiver.
        let only_signs = registry::is_webhook_type(&spec.kind);
        let ends_previous = redirect.is_some() && !only_signs && !current.previous.is_empty();
        let keeps_secret = only_signs
            && !entered.mentions_field("secret")
            && query::data_format(&self.replica().view())? >= FORMAT_V4;
        // If a webhook has previous signing secrets, keep them by rotating with the smallest nonzero overlap. An
        // overlap of zero would expire them. The exception is a destination that already has the maximum number of
        // previous credentials: without `keeps_secret`, the state machine then accepts only an overlap of zero.
        let keeps_previous = keeps_secret
            || (only_signs && (1..limits::PREVIOUS_CREDENTIALS_MAX).contains(&current.previous.len()));
        let replacement = (!entered.is_empty() || ends_previous).then_some(ReplacementCredential {
            sealed: candidate.spec.credential,
            certificate_expires: candidate.spec.certificate_expires,
            overlap: Span(keeps_previous.into()),
            keeps_secret,
        });
        Ok((spec, replacement))
    }

    /// Fails if an update's request id was already used with other credential fields than `entered`. The state machine
    /// cannot detect that, because it stores no hash of credentials.
    pub(super) fn check_credential_was_stored(
        &self,
        proposed: &AppliedProposal,
        change: &ObjectChangeRequest,
        current: &Destination,
        entered: &str,
    ) -> Result<(), ApiError> {
        if let Response::Destination { version, .. } = proposed.response
            && version + 1 == current.credential_version
            && let Ok(stored) = self.open_credential(&change.tenant, current)
            && !parse_credential(&stored)?.contains_all(&parse_credential(entered.as_bytes())?)
        {
            return Err(ApiError::AlreadyExists {
                object_type: "request".to_owned(),
                id: change.request_id.clone(),
            });
        }
        Ok(())
    }

    /// Proposes an update and a credential rotation in one log entry. The rotation is built so that the state machine
    /// cannot reject it once it has accepted the update.
    pub(super) async fn propose_with_credential(
        &self,
        update: UpdateDestination,
        replacement: ReplacementCredential,
        deadline: Instant,
    ) -> Result<AppliedProposal, ApiError> {
        let version = update.version + 1;
        let rotation = Command::RotateCredential(RotateCredential {
            tenant: update.tenant.clone(),
            id: update.id.clone(),
            credential: replacement.sealed,
            certificate_expires: replacement.certificate_expires,
            overlap: replacement.overlap,
            keeps_secret: replacement.keeps_secret,
            version,
            // The rotation has no request id, so it is never treated as a repeated request.
            request_id: String::new(),
            actor: update.actor.clone(),
        });
        // Order: the update comes before the rotation. In the opposite order, a concurrent change could cause the
        // rotation to be rejected and the update to be accepted, and the old secret would be used with the new
        // settings.
        let update = Command::UpdateDestination(update);
        let proposed = self
            .propose_in_one_entry(update, vec![rotation], deadline)
            .await?;
        if let Response::Destination { .. } = proposed.response {
            return Ok(proposed);
        }
        let error = ApiError::from_unexpected_response(&proposed.response);
        // This is the case in which exactly one concurrent change was applied first. That change made the update fail,
        // but the rotation was still applied. The rotation expects the version that the update would have created, and
        // the concurrent change created the same version number.
        if error == (ApiError::VersionConflict { current: version }) {
            let reason = "the credential was saved, but your other changes were not, because the destination \
                was changed at the same time; reload the form";
            return Err(ApiError::invalid("credential", reason));
        }
        Err(error)
    }
}

fn check_secrets_reentered(
    redirect: &SecretExposingChange,
    stored: &Credential,
    entered: &Credential,
) -> Result<(), ApiError> {
    let mut validator = FieldValidator::default();
    for name in redirect.exposed_secrets(stored) {
        if !entered.has_field(name) {
            let causes = redirect.causes.join(" and ");
            let reason =
                format!("changing {causes} affects where or how this secret is sent. Enter it again");
            validator.add_error(&format!("credential.{name}"), reason);
        }
    }
    validator.into_result(Some(()))
}

pub(super) fn parse_credential(credential: &[u8]) -> Result<Credential, ApiError> {
    Credential::parse(credential).map_err(|invalid| ApiError::invalid(&invalid.field, invalid.reason))
}
