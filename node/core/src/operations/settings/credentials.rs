//! Decrypts credentials for three purposes: to send with them, to validate new settings against them, and to return
//! them once to the caller that set them.

use bytes::Bytes;
use pushrail_adapters::net::client_certificate;
use pushrail_adapters::{registry, timeout};
use pushrail_machine::query;
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::format::{FORMAT_V3, FORMAT_V4};
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::response::Response;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::AppliedProposal;
use tokio::time::Instant;

use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::settings::lookup::ObjectChangeRequest;
use crate::operations::settings::validator::FieldValidator;

/// The credential in a request, with the request id.
pub(super) struct SuppliedCredential<'a> {
    pub(super) credential: &'a [u8],
    pub(super) request_id: &'a str,
    /// Whether the request contains the whole credential. This is false for a rotation, because fields that a rotation
    /// omits keep their values.
    pub(super) complete: bool,
}

impl ApiOperations {
    /// Decrypts a destination's current and previous credentials.
    pub(in crate::operations) fn decrypt_credentials(
        &self,
        tenant: &TenantId,
        destination: &Destination,
    ) -> Result<(DestinationSpec, Vec<Bytes>), ApiError> {
        let now = self.replica().lease().state_time_now();
        let unlocked = self
            .inner
            .keyring
            .decrypt_destination_spec(tenant, destination, now);
        unlocked.map_err(|locked| ApiError::Locked {
            reason: locked.to_string(),
        })
    }

    /// Returns the reason why this node cannot decrypt the destination's credentials, or `None` if it can decrypt them.
    pub(crate) fn decryption_error(&self, tenant: &TenantId, destination: &Destination) -> Option<String> {
        let now = self.replica().lease().state_time_now();
        let locked = self
            .inner
            .keyring
            .decrypt_destination_spec(tenant, destination, now)
            .err()?;
        Some(format!("on node {}, {locked}", self.replica().node_id()))
    }

    /// Checks new settings together with the current credential.
    pub(super) fn check_settings(
        &self,
        tenant: &TenantId,
        current: &Destination,
        patched: &DestinationSpec,
    ) -> Result<(), ApiError> {
        let spec = DestinationSpec {
            credential: self.open_credential(tenant, current)?,
            ..patched.clone()
        };
        let mut validator = FieldValidator::default();
        self.validate_with_adapter(&current.spec.settings, &spec, &mut validator);
        validator.into_result(Some(()))?;
        self.check_format_supports_fields(&spec)?;
        self.require_issuer_if_keyless(&spec)
    }

    /// Validates settings and a decrypted credential. `previous` has the settings that they replace, if any.
    pub(in crate::operations) fn validate_with_adapter(
        &self,
        previous: &[u8],
        spec: &DestinationSpec,
        validator: &mut FieldValidator,
    ) {
        let net = &self.inner.net;
        // Order: check the node's maximum timeout first, because the adapter's error would name a higher limit.
        let checked = timeout::check_change(previous, &spec.settings, net);
        validator.collect_adapter_errors(
            checked.and_then(|()| registry::open_destination_client(spec, net).map(drop)),
        );
    }

    /// Checks that the cluster's data format supports these settings and this decrypted credential, so that every node
    /// can use them.
    pub(crate) fn check_format_supports_fields(&self, spec: &DestinationSpec) -> Result<(), ApiError> {
        if let Some(field) = registry::field_requiring_format_4(spec) {
            return self.require_format(FORMAT_V4, field);
        }
        registry::field_requiring_format_3(spec).map_or(Ok(()), |field| self.require_format_v3(field))
    }

    /// Checks that the cluster has reached data format 3. `field` is the request field whose value requires that
    /// format.
    pub(super) fn require_format_v3(&self, field: &'static str) -> Result<(), ApiError> {
        self.require_format(FORMAT_V3, field)
    }

    pub(super) fn require_format(&self, needed: u32, field: &'static str) -> Result<(), ApiError> {
        match query::data_format(&self.replica().view())? {
            current if current < needed => Err(ApiError::FieldNeedsFormat {
                field,
                needed,
                current,
            }),
            _ => Ok(()),
        }
    }

    /// Returns when the client certificate in a decrypted credential expires. An expired certificate is rejected,
    /// unless its expiry is `stored`, so that the rest of the credential can still be changed.
    pub(super) fn certificate_expiry(
        &self,
        credential: &[u8],
        stored: Option<Timestamp>,
    ) -> Result<Option<Timestamp>, ApiError> {
        match client_certificate::expiry_time(credential) {
            Some(expires) if Some(expires) != stored && expires < self.replica().lease().wall_time_now() => {
                let time = convert::rfc3339(expires);
                let reason = format!("the certificate or one in its chain expired at {time}");
                Err(ApiError::invalid("credential.client_certificate", reason))
            }
            expires => Ok(expires),
        }
    }

    /// Returns the fields that this request set in the destination's current credential, except for a client
    /// certificate and its key.
    ///
    /// If the request is a retry, a later request may have replaced the credential in the meantime. No fields are
    /// returned then, because the newer values belong to another caller.
    ///
    /// Fails if the request id was already used with a different credential. The state machine cannot detect such
    /// reuse, because it stores no hash of credentials.
    pub(super) fn credential_fields_to_return(
        &self,
        proposed: &AppliedProposal,
        tenant: &TenantId,
        destination: &Destination,
        supplied: &SuppliedCredential<'_>,
    ) -> Result<Bytes, ApiError> {
        let Response::Destination { version, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        if version != destination.credential_version {
            return Ok(Bytes::new());
        }
        // The credential has already been stored. If this node cannot decrypt it, the error must therefore say that the
        // change was applied.
        let stored = self
            .open_credential(tenant, destination)
            .map_err(read_back_error)?;
        let mut validator = FieldValidator::default();
        let visible =
            registry::credential_visible_to_caller(&destination.spec.kind, supplied.credential, &stored);
        let visible = validator.collect_adapter_errors(visible);
        let visible = validator.into_result(visible)?;
        let same = visible.filter(|visible| !supplied.complete || *visible == stored);
        same.map(client_certificate::remove_from_credential)
            .ok_or_else(|| ApiError::AlreadyExists {
                object_type: "request".to_owned(),
                id: supplied.request_id.to_owned(),
            })
    }

    /// Returns the error for a change that this node cannot perform. If an earlier copy of the request was already
    /// applied, the error says so. `supplied` is the request's credential, and `content` is the hash of the rest of the
    /// request.
    pub(super) async fn error_or_already_applied(
        &self,
        error: ApiError,
        change: &ObjectChangeRequest,
        content: u128,
        supplied: &[u8],
        deadline: Instant,
    ) -> ApiError {
        if !matches!(error, ApiError::Locked { .. }) {
            return error;
        }
        match self.find_earlier_request(change, deadline).await {
            Ok(Some(request)) if content != request.content_hash => ApiError::AlreadyExists {
                object_type: "request".to_owned(),
                id: change.request_id.clone(),
            },
            Ok(Some(request)) if !request.object_exists => ApiError::Removed {
                resource: change.object_type().name(),
            },
            Ok(Some(_)) if supplied.is_empty() => read_back_error(error),
            Ok(None) => error,
            // The outcome is unknown. This node cannot check whether an earlier request applied the change with this
            // credential, and cannot apply the change itself.
            Ok(Some(_)) | Err(_) => ApiError::Unknown {
                reason: error.into_cause(),
            },
        }
    }

    pub(super) fn seal_credential(
        &self,
        tenant: &TenantId,
        destination: &DestinationId,
        plain: &[u8],
    ) -> Result<Bytes, ApiError> {
        let sealed = self.inner.keyring.seal(tenant, destination, plain);
        sealed.map_err(|locked| ApiError::Locked {
            reason: locked.to_string(),
        })
    }

    pub(super) fn open_credential(
        &self,
        tenant: &TenantId,
        destination: &Destination,
    ) -> Result<Bytes, ApiError> {
        let opened = self
            .inner
            .keyring
            .unseal(tenant, &destination.id, &destination.spec.credential);
        opened.map_err(|locked| ApiError::Locked {
            reason: locked.to_string(),
        })
    }
}
