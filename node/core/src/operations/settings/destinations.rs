//! Creates, updates, pauses, resumes and deletes destinations. A credential is encrypted before it is put in a command,
//! and is decrypted once for the response to the request that set it.

use bytes::Bytes;
use pushrail_adapters::registry;
use pushrail_adapters::settings::Settings;
use pushrail_adapters::webhooks::secret_url;
use pushrail_api::v1::{CreateDestinationRequest, UpdateDestinationRequest};
use pushrail_machine::command::{
    Command, DesiredState, PutDestination, RemoveDestination, SetDestinationState, UpdateDestination,
};
use pushrail_machine::query::config;
use pushrail_machine::query::requests::{RequestOperation, create_destination_request_hash};
use pushrail_machine::store::StoreReader;
use pushrail_model::change::Actor;
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::ids::{DestinationId, RouteId, TenantId};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::tenant::Tenant;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::replica::AppliedProposal;
use pushrail_raft::state::view::Freshness;
use pushrail_scripts::ScriptKind;
use tokio::time::Instant;

use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::settings::console_update::ConsoleCallMarker;
use crate::operations::settings::credentials::SuppliedCredential;
use crate::operations::settings::destination_fields::DestinationFields;
use crate::operations::settings::lookup::{ObjectChangeRequest, ObjectRef};
use crate::operations::settings::validator::FieldValidator;
use crate::operations::settings::{DeleteRequest, map_read_back_error, routes};

/// A destination, with its credential if the caller may see it.
pub(crate) struct DestinationWithCredential {
    pub(crate) destination: Destination,
    /// The credential as a JSON object. It is empty if a later request has replaced the credential.
    pub(crate) credential: Bytes,
    pub(crate) token: ConsistencyToken,
}

impl ApiOperations {
    /// Creates a destination. If the request has a subscription, also returns the id of the route that was created.
    pub(crate) async fn create_destination(
        &self,
        mut request: CreateDestinationRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(DestinationWithCredential, Option<RouteId>), ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(std::mem::take(&mut request.request_id));
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let parts = ["destination", &request.tenant, &request_id];
        let id: Option<DestinationId> =
            validator.parse_or_derive_id("destination", &request.destination, &parts);
        // A generated route id depends on the destination's id, because one request id may create several destinations.
        let parts = ["subscription", &request.tenant, &request.destination, &request_id];
        let subscription = request.subscription.take();
        let subscription =
            subscription.and_then(|supplied| routes::validate_subscription(&mut validator, supplied, &parts));
        self.add_webhook_defaults(&mut request)?;
        let plain = spec_from_request(
            &request.kind,
            &request.settings,
            &mut request.credential,
            &mut validator,
        );
        let plain = DestinationFields::from(&request).apply_to(plain, &mut validator);
        // Skip this check for an unknown destination type, which was already reported above.
        if registry::find_adapter(&plain.kind).is_some() {
            self.validate_with_adapter(b"", &plain, &mut validator);
        }
        let (tenant, id) = validator.into_result(tenant.zip(id))?;
        self.check_format_supports_fields(&plain)?;
        self.ensure_subject_if_keyless(&tenant, &plain, deadline).await?;
        let certificate_expires = self.certificate_expiry(&plain.credential, None)?;
        self.check_script(&tenant, ScriptKind::Transform, &request.transform)
            .await?;
        if let Some(subscription) = &subscription {
            self.check_subscription_filter(&tenant, &subscription.filter)
                .await?;
        }
        let route = subscription
            .as_ref()
            .map(|subscription| subscription.route.clone());
        let credential = match self.seal_credential(&tenant, &id, &plain.credential) {
            Ok(credential) => credential,
            Err(error) => {
                let content = create_destination_request_hash(&PutDestination {
                    tenant: tenant.clone(),
                    id: id.clone(),
                    spec: plain,
                    subscription,
                    request_id: String::new(),
                    actor: None,
                });
                let change = ObjectChangeRequest {
                    tenant,
                    object: ObjectRef::Destination(id),
                    act: RequestOperation::Create,
                    request_id,
                };
                return Err(self
                    .error_or_already_applied(
                        error,
                        &change,
                        content,
                        request.credential.as_bytes(),
                        deadline,
                    )
                    .await);
            }
        };
        let command = Command::PutDestination(PutDestination {
            tenant: tenant.clone(),
            id: id.clone(),
            spec: DestinationSpec {
                credential,
                certificate_expires,
                ..plain
            },
            subscription,
            request_id: request_id.clone(),
            actor: Some(actor),
        });
        let proposed = self.propose_for_destination(command, deadline).await?;
        let created = self
            .read_back_destination(&proposed, deadline, &tenant, id)
            .await?;
        let supplied = SuppliedCredential {
            credential: request.credential.as_bytes(),
            request_id: &request_id,
            complete: true,
        };
        let created = DestinationWithCredential {
            credential: self.credential_fields_to_return(&proposed, &tenant, &created, &supplied)?,
            destination: created,
            token: proposed.token,
        };
        Ok((created, route))
    }

    /// Updates a destination. Returns once no node starts attempts with the previous settings.
    pub(crate) async fn update_destination(
        &self,
        mut request: UpdateDestinationRequest,
        mut console: Option<ConsoleCallMarker>,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Destination, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id.clone());
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let id: Option<DestinationId> = validator.parse_id("destination", &request.destination);
        validator.require_version(request.version);
        if request.settings.is_none() && DestinationFields::from(&request) == DestinationFields::default() {
            validator.add_error("settings", "nothing to update: specify at least one field");
        }
        let (tenant, id) = validator.into_result(tenant.zip(id))?;
        self.check_script(&tenant, ScriptKind::Transform, request.transform())
            .await?;

        let change = ObjectChangeRequest {
            tenant: tenant.clone(),
            object: ObjectRef::Destination(id.clone()),
            act: RequestOperation::Update,
            request_id,
        };
        let current = self.current_destination(&change, &id, deadline).await?;
        let mut entered = String::new();
        if let Some(console) = &mut console {
            console.extract_url_credentials(&current.spec.kind, &mut request)?;
            entered.clone_from(&console.credential);
        }
        let content_hash = extract_secret_url_and_hash(&current.spec, &mut request, &mut entered);
        let changed =
            self.apply_update_with_credential(&tenant, &current, &request, &entered, console.as_ref());
        let (spec, replacement) = match changed {
            Ok(changed) => changed,
            // Ignore the validation error, because an earlier copy of this request was already applied. The state
            // machine returns the original response to a repeated request, regardless of later changes to the
            // destination.
            Err(_) if self.find_earlier_request(&change, deadline).await?.is_some() => (current.spec, None),
            Err(error) => return Err(error),
        };
        let update = UpdateDestination {
            tenant: tenant.clone(),
            id: id.clone(),
            spec: DestinationSpec {
                credential: Bytes::new(),
                ..spec
            },
            version: request.version,
            request_id: change.request_id.clone(),
            content_hash,
            actor: Some(actor),
        };
        let proposed = match replacement {
            Some(replacement) => {
                self.propose_with_credential(update, replacement, deadline)
                    .await?
            }
            None => {
                self.propose_for_destination(Command::UpdateDestination(update), deadline)
                    .await?
            }
        };
        self.await_fence(&proposed, deadline).await?;
        let current = self
            .read_back_destination(&proposed, deadline, &tenant, id)
            .await?;
        self.check_credential_was_stored(&proposed, &change, &current, &entered)?;
        Ok((current, proposed.token))
    }

    /// Applies the requested changes to the current destination and checks the result.
    pub(super) fn apply_update(
        &self,
        tenant: &TenantId,
        current: &Destination,
        request: &UpdateDestinationRequest,
    ) -> Result<DestinationSpec, ApiError> {
        // Check the version first. If the caller saw another version, validating its changes against the current one
        // would produce misleading errors.
        if request.version != current.version {
            return Err(ApiError::VersionConflict {
                current: current.version,
            });
        }
        let mut validator = FieldValidator::default();
        let mut spec = DestinationFields::from(request).apply_to(current.spec.clone(), &mut validator);
        if let Some(settings) = &request.settings {
            let patched = Settings::parse(&spec.settings)
                .and_then(|current| Ok(current.apply_patch(Settings::parse(settings.as_bytes())?)))
                .map(|patched| normalize_settings(&spec.kind, patched));
            if let Some(patched) = validator.collect_adapter_errors(patched.map_err(|invalid| vec![invalid]))
            {
                // Validate the settings with their null values still in them, so that an unknown field is rejected even
                // if the request sets it to null.
                spec.settings = patched.to_json().into();
                self.check_settings(tenant, current, &spec)?;
                let stored = patched.without_nulls().to_json();
                validator.check_length("settings", &stored, limits::SETTINGS_BYTES_MAX);
                spec.settings = stored.into();
            }
        }
        validator.into_result(Some(spec))
    }

    /// Pauses or resumes a destination. When pausing, it returns once every node that may deliver has applied the
    /// pause. A repeated pause request also waits for those nodes.
    pub(crate) async fn set_destination_state(
        &self,
        tenant: &str,
        destination: &str,
        desired: DesiredState,
        request_id: String,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Destination, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request_id);
        let tenant: Option<TenantId> = validator.parse_id("tenant", tenant);
        let id: Option<DestinationId> = validator.parse_id("destination", destination);
        let (tenant, id) = validator.into_result(tenant.zip(id))?;
        let command = Command::SetDestinationState(SetDestinationState {
            tenant: tenant.clone(),
            destination: id.clone(),
            desired,
            request_id,
            actor: Some(actor),
        });
        let proposed = self.propose_for_destination(command, deadline).await?;
        if desired == DesiredState::Paused {
            self.await_fence(&proposed, deadline).await?;
        }
        let current = self
            .read_back_destination(&proposed, deadline, &tenant, id)
            .await?;
        Ok((current, proposed.token))
    }

    /// Deletes a destination and its routes. Returns once no node starts attempts for it.
    pub(crate) async fn delete_destination(
        &self,
        removal: DeleteRequest,
        deadline: Instant,
    ) -> Result<ConsistencyToken, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(removal.request_id);
        let tenant: Option<TenantId> = validator.parse_id("tenant", &removal.tenant);
        let id: Option<DestinationId> = validator.parse_id("destination", &removal.object);
        let (tenant, id) = validator.into_result(tenant.zip(id))?;
        let command = Command::RemoveDestination(RemoveDestination {
            tenant,
            id,
            version: removal.version,
            request_id,
            actor: Some(removal.actor),
        });
        let proposed = self.propose_for_destination(command, deadline).await?;
        self.await_fence(&proposed, deadline).await?;
        Ok(proposed.token)
    }

    pub(super) async fn propose_for_destination(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<AppliedProposal, ApiError> {
        let proposed = self.propose(command, deadline).await?;
        if let Response::Destination { .. } = proposed.response {
            return Ok(proposed);
        }
        Err(ApiError::from_unexpected_response(&proposed.response))
    }

    pub(super) async fn current_destination(
        &self,
        change: &ObjectChangeRequest,
        id: &DestinationId,
        deadline: Instant,
    ) -> Result<Destination, ApiError> {
        let id = id.clone();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| config::destination(view, tenant, &id);
        self.read_current_object(change, deadline, query).await
    }

    /// Reads a destination after a change.
    pub(super) async fn read_back_destination(
        &self,
        proposed: &AppliedProposal,
        deadline: Instant,
        tenant: &TenantId,
        id: DestinationId,
    ) -> Result<Destination, ApiError> {
        let Response::Destination { number, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        let query = move |view: &dyn StoreReader, tenant: &Tenant| config::destination(view, tenant, &id);
        let read = self.query_tenant_until(Freshness::AtLeast(proposed.token), deadline, tenant, query);
        let read = read
            .await
            .map_err(|error| map_read_back_error(error, "destination"))?
            .value;
        // If the destination's internal number differs, the destination was deleted in the meantime and its id was
        // reused.
        let current = read.filter(|destination| destination.number == number);
        current.ok_or(ApiError::Removed {
            resource: "destination",
        })
    }
}

/// Builds the spec of a new destination from the type, settings and credential that the caller provided. If the URL
/// contains a user name and password, they are moved to `credential`, and so is a secret URL. The spec also includes
/// the credential fields that Pushrail generates.
pub(crate) fn spec_from_request(
    kind: &str,
    settings: &str,
    credential: &mut String,
    validator: &mut FieldValidator,
) -> DestinationSpec {
    let moved = registry::move_url_credentials(kind, settings, credential)
        .or_else(|| secret_url::move_to_credential(kind, b"", settings, credential));
    let settings = match moved {
        Some((settings, separated)) => {
            *credential = separated;
            canonical_settings_json(&settings)
        }
        None => canonical_settings_json(settings),
    };
    let settings = Settings::parse(settings.as_bytes())
        .map_or(settings, |parsed| normalize_settings(kind, parsed).to_json());
    validator.check_length("settings", &settings, limits::SETTINGS_BYTES_MAX);
    validator.check_length("credential", credential, limits::CREDENTIAL_BYTES_MAX);
    validator.collect_adapter_errors(registry::check_url_has_no_password(kind, &settings));
    DestinationSpec {
        credential: validator
            .collect_adapter_errors(registry::add_generated_credential_fields(
                kind,
                credential.as_bytes(),
            ))
            .unwrap_or_default(),
        kind: kind.to_owned(),
        settings: Bytes::from(settings),
        ..DestinationSpec::default()
    }
}

/// Moves a secret URL from an update into the credential fields `entered`. Returns the hash that a repeat of the update
/// must match, which covers neither that secret nor anything that was filled in from the `current` settings.
fn extract_secret_url_and_hash(
    current: &DestinationSpec,
    request: &mut UpdateDestinationRequest,
    entered: &mut String,
) -> u128 {
    let mut hashed = request.settings.as_deref().map(canonical_settings_json);
    if let Some(settings) = &mut request.settings
        && let Some(moved) =
            secret_url::move_to_credential(&current.kind, &current.settings, settings, entered)
    {
        // The settings stay the same if the update makes the URL public.
        if hashed.as_ref() != Some(&moved.0) {
            hashed = Some(secret_url::mask_in_settings(settings));
        }
        (*settings, *entered) = moved;
    }
    convert::request_content_hash(&UpdateDestinationRequest {
        version: 0,
        request_id: String::new(),
        settings: hashed,
        ..request.clone()
    })
}

/// Normalizes the JSON of settings, so that a repeated request is recognized even if it is formatted differently.
/// Invalid JSON is returned unchanged and rejected later.
fn canonical_settings_json(settings: &str) -> String {
    Settings::parse(settings.as_bytes()).map_or_else(|_| settings.to_owned(), |settings| settings.to_json())
}

/// Returns the settings as they are stored: each choice in its declared letter case, and no private keys.
fn normalize_settings(kind: &str, settings: Settings) -> Settings {
    match registry::find_adapter(kind) {
        Some(adapter) => settings.normalize_case(adapter.spec()).without_private_keys(),
        None => settings,
    }
}
