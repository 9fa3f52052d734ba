//! Rotates credentials. The new credential combines fields that the caller provides, fields that Pushrail generates,
//! and fields that are kept from the current credential. The response contains only the fields that the request set.

use bytes::Bytes;
use pushrail_adapters::registry;
use pushrail_api::v1::RotateCredentialRequest;
use pushrail_machine::command::{Command, RotateCredential};
use pushrail_machine::query::requests::{RequestOperation, rotate_credential_request_hash};
use pushrail_model::change::Actor;
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::limits;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::settings::console_update::parse_credential;
use crate::operations::settings::credentials::SuppliedCredential;
use crate::operations::settings::destinations::DestinationWithCredential;
use crate::operations::settings::lookup::{ObjectChangeRequest, ObjectRef};
use crate::operations::settings::validator::FieldValidator;

/// The maximum number of times that a rotation is tried if the destination keeps changing concurrently.
const TRIES_MAX: u32 = 4;

impl ApiOperations {
    /// Gives a destination a new credential. Returns once every new attempt uses it.
    pub(crate) async fn rotate_credential(
        &self,
        request: RotateCredentialRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<DestinationWithCredential, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let id: Option<DestinationId> = validator.parse_id("destination", &request.destination);
        validator.check_length("credential", &request.credential, limits::CREDENTIAL_BYTES_MAX);
        let overlap = validator.parse_duration("overlap", request.overlap.as_ref());
        let overlap = overlap.unwrap_or(limits::CREDENTIAL_OVERLAP_DEFAULT);
        if overlap > limits::CREDENTIAL_OVERLAP_MAX {
            validator.add_error("overlap", format!("must be at most 7 days, got {overlap}"));
        }
        let (tenant, id) = validator.into_result(tenant.zip(id))?;

        let change = ObjectChangeRequest {
            tenant: tenant.clone(),
            object: ObjectRef::Destination(id.clone()),
            act: RequestOperation::Rotate,
            request_id,
        };
        let mut tries = 0;
        let proposed = loop {
            let current = self.current_destination(&change, &id, deadline).await?;
            // Skip the version check for a repeated request, which gets its original result regardless of the current
            // version.
            if request.version != 0
                && request.version != current.version
                && self.find_earlier_request(&change, deadline).await?.is_none()
            {
                return Err(ApiError::VersionConflict {
                    current: current.version,
                });
            }
            let keeps_secret = request.keep_secret && registry::is_webhook_type(&current.spec.kind);
            let supplied = request.credential.as_bytes();
            let next = if keeps_secret {
                self.build_credential_with_same_secret(&tenant, &current, supplied)
            } else {
                self.build_next_credential(&tenant, &current, supplied)
            };
            let sealed = next
                .and_then(|plain| self.check_next_credential(&current, plain))
                .and_then(|plain| {
                    let expires = self.certificate_expiry(&plain, current.spec.certificate_expires)?;
                    Ok((self.seal_credential(&tenant, &id, &plain)?, expires))
                });
            let (credential, certificate_expires) = match sealed {
                Ok(sealed) => sealed,
                Err(error) => {
                    let content = rotate_credential_request_hash(overlap, keeps_secret);
                    return Err(self
                        .error_or_already_applied(error, &change, content, supplied, deadline)
                        .await);
                }
            };
            let command = Command::RotateCredential(RotateCredential {
                tenant: tenant.clone(),
                id: id.clone(),
                credential,
                certificate_expires,
                overlap,
                keeps_secret,
                // Require the version that was read, so that the fields copied from the current credential cannot have
                // changed in the meantime.
                version: current.version,
                request_id: change.request_id.clone(),
                actor: Some(actor.clone()),
            });
            tries += 1;
            match self.propose_for_destination(command, deadline).await {
                Err(ApiError::VersionConflict { .. }) if request.version == 0 && tries < TRIES_MAX => {}
                done => break done?,
            }
        };
        self.await_fence(&proposed, deadline).await?;
        let current = self
            .read_back_destination(&proposed, deadline, &tenant, id)
            .await?;
        let supplied = SuppliedCredential {
            credential: request.credential.as_bytes(),
            request_id: &change.request_id,
            complete: false,
        };
        let mut credential = self.credential_fields_to_return(&proposed, &tenant, &current, &supplied)?;
        if request.keep_secret && !credential.is_empty() {
            // Do not show the kept secret, which another caller may have set.
            let entered = parse_credential(supplied.credential)?;
            credential = parse_credential(&credential)?
                .retain_fields_in(&entered)
                .to_json()
                .into();
        }
        Ok(DestinationWithCredential {
            credential,
            destination: current,
            token: proposed.token,
        })
    }

    /// Builds a webhook's new credential from the supplied fields and the current ones.
    fn build_credential_with_same_secret(
        &self,
        tenant: &TenantId,
        current: &Destination,
        supplied: &[u8],
    ) -> Result<Bytes, ApiError> {
        self.require_format(FORMAT_V4, "keep_secret")?;
        let supplied = parse_credential(supplied)?;
        if supplied.mentions_field("secret") {
            return Err(ApiError::invalid(
                "credential.secret",
                "must be omitted if `keep_secret` is set",
            ));
        }
        let before = parse_credential(&self.open_credential(tenant, current)?)?;
        Ok(supplied.inherit_missing_from(before).to_json().into())
    }

    /// Builds the new credential, and generates a signing secret unless one is supplied.
    fn build_next_credential(
        &self,
        tenant: &TenantId,
        current: &Destination,
        supplied: &[u8],
    ) -> Result<Bytes, ApiError> {
        let kind = &current.spec.kind;
        let mut validator = FieldValidator::default();
        let next_credential = match self.open_credential(tenant, current) {
            Ok(before) => registry::build_rotated_credential(kind, supplied, &before),
            // This node cannot decrypt the current credential. The rotation can still proceed if it needs no field of
            // that credential. This lets a user replace a credential whose encryption key was lost.
            Err(locked) => {
                match validator.collect_adapter_errors(registry::fields_kept_by_rotation(kind, supplied)) {
                    Some(kept) if !kept.is_empty() => return Err(undecryptable_fields_error(locked, &kept)),
                    Some(_) | None => registry::add_generated_credential_fields(kind, supplied),
                }
            }
        };
        let credential = validator.collect_adapter_errors(next_credential);
        validator.into_result(credential)
    }

    /// Returns the new credential if the destination can use it.
    fn check_next_credential(&self, current: &Destination, credential: Bytes) -> Result<Bytes, ApiError> {
        let mut validator = FieldValidator::default();
        let plain = DestinationSpec {
            credential,
            ..current.spec.clone()
        };
        validator.collect_adapter_errors(
            registry::open_destination_client(&plain, self.outbound_network()).map(|_| ()),
        );
        validator.into_result(Some(()))?;
        self.check_format_supports_fields(&plain)?;
        self.require_issuer_if_keyless(&plain)?;
        Ok(plain.credential)
    }
}

/// Creates the error for a rotation that needs fields from the current credential, when this node cannot decrypt that
/// credential. Another node may have the encryption key.
fn undecryptable_fields_error(locked: ApiError, kept: &[(&str, &str)]) -> ApiError {
    let ApiError::Locked { reason } = locked else {
        return locked;
    };
    let fields: Vec<String> = kept
        .iter()
        .map(|(name, empty_value)| {
            let empty_value = if empty_value.is_empty() {
                "\"\""
            } else {
                empty_value
            };
            format!("credential.{name} ({empty_value} if unused)")
        })
        .collect();
    ApiError::Locked {
        reason: format!(
            "{reason}; a rotation reads the stored credential to fill in the fields that you omit, so if the \
             encryption key is lost, also specify {}",
            fields.join(", ")
        ),
    }
}
