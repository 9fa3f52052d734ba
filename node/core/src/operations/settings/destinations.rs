//! Creates, updates, pauses, resumes and deletes destinations. A credential is encrypted before it is put in a command,
//! and is decrypted once for the response to the request that set it.

use bytes::Bytes;
use pushrail_adapters::registry;
use pushrail_adapters::settings::Settings;
use pushrail_api::v1::{CreateDestinationRequest, UpdateDestinationRequest};
use pushrail_machine::command::{
    Command, DesiredState, PutDestination, RemoveDestination, SetDestinationState, UpdateDestination,
};
use pushrail_machine::query::config;
use pushrail_machine::query::requests::{RequestOperation, creation_hash};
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
use crate::operations::Operations;
use crate::operations::error::ApiError;
use crate::operations::settings::credentials::GivenCredential;
use crate::operations::settings::destination_fields::DestinationFields;
use crate::operations::settings::lookup::{Change, ObjectRef};
use crate::operations::settings::redirects::FromConsole;
use crate::operations::settings::validator::Validator;
use crate::operations::settings::{Removal, read_back, routes};

/// A destination, with its credential if the caller may see it.
pub(crate) struct DestinationWithCredential {
    pub(crate) destination: Destination,
    /// The credential as a JSON object. It is empty if a later request has replaced the credential.
    pub(crate) credential: Bytes,
    pub(crate) token: ConsistencyToken,
}

impl Operations {
    /// Creates a destination. If the request has a subscription, also returns the id of the route that was created.
    pub(crate) async fn create_destination(
        &self,
        mut request: CreateDestinationRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(DestinationWithCredential, Option<RouteId>), ApiError> {
        let mut validator = Validator::default();
        let request_id = validator.request_id(std::mem::take(&mut request.request_id));
        let tenant: Option<TenantId> = validator.id("tenant", &request.tenant);
        let parts = ["destination", &request.tenant, &request_id];
        let id: Option<DestinationId> = validator.id_or_derived("destination", &request.destination, &parts);
        // A generated route id depends on the destination's id, because one request id may create several destinations.
        let parts = ["subscription", &request.tenant, &request.destination, &request_id];
        let subscription = request.subscription.take();
        let subscription = subscription.and_then(|given| routes::subscription(&mut validator, given, &parts));
        let plain = given_spec(
            &request.kind,
            &request.settings,
            &mut request.credential,
            &mut validator,
        );
        let plain = DestinationFields::from(&request).over(plain, &mut validator);
        // Skip this check for an unknown destination type, which was already reported above.
        if registry::find_adapter(&plain.kind).is_some() {
            validator.adapter_result(registry::open(&plain, &self.inner.net).map(|_| ()));
        }
        let (tenant, id) = validator.finish(tenant.zip(id))?;
        self.check_fields_format(&plain)?;
        self.prepare_subject(&tenant, &plain, deadline).await?;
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
        let credential = match self.seal(&tenant, &id, &plain.credential) {
            Ok(credential) => credential,
            Err(error) => {
                let content = creation_hash(&PutDestination {
                    tenant: tenant.clone(),
                    id: id.clone(),
                    spec: plain,
                    subscription,
                    request_id: String::new(),
                    actor: None,
                });
                let change = Change {
                    tenant,
                    object: ObjectRef::Destination(id),
                    act: RequestOperation::Create,
                    request_id,
                };
                return Err(self
                    .error_unless_applied(error, &change, content, request.credential.as_bytes(), deadline)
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
        let made = self.destination_at(&proposed, deadline, &tenant, id).await?;
        let given = GivenCredential {
            credential: request.credential.as_bytes(),
            request_id: &request_id,
            complete: true,
        };
        let created = DestinationWithCredential {
            credential: self.visible_credential(&proposed, &tenant, &made, &given)?,
            destination: made,
            token: proposed.token,
        };
        Ok((created, route))
    }

    /// Updates a destination. Returns once no node starts attempts with the previous settings.
    pub(crate) async fn update_destination(
        &self,
        mut request: UpdateDestinationRequest,
        mut console: Option<FromConsole>,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Destination, ConsistencyToken), ApiError> {
        let mut validator = Validator::default();
        let request_id = validator.request_id(request.request_id.clone());
        let tenant: Option<TenantId> = validator.id("tenant", &request.tenant);
        let id: Option<DestinationId> = validator.id("destination", &request.destination);
        validator.version(request.version);
        if request.settings.is_none() && DestinationFields::from(&request) == DestinationFields::default() {
            validator.reject("settings", "nothing to update: specify at least one field");
        }
        let (tenant, id) = validator.finish(tenant.zip(id))?;
        self.check_script(&tenant, ScriptKind::Transform, request.transform())
            .await?;

        let change = Change {
            tenant: tenant.clone(),
            object: ObjectRef::Destination(id.clone()),
            act: RequestOperation::Update,
            request_id,
        };
        let present = self.present_destination(&change, &id, deadline).await?;
        let changed = match &mut console {
            Some(console) => {
                console.separate(&present.spec.kind, &mut request)?;
                self.changed_in_console(&tenant, &present, &request, console)
            }
            None => self.changed(&tenant, &present, &request).map(|spec| (spec, None)),
        };
        let (spec, replacement) = match changed {
            Ok(changed) => changed,
            // Ignore the validation error, because an earlier copy of this request was already applied. The state
            // machine returns the original response to a repeated request, regardless of later changes to the
            // destination.
            Err(_) if self.remembered(&change, deadline).await?.is_some() => (present.spec, None),
            Err(error) => return Err(error),
        };
        let content_hash = convert::content_hash(&UpdateDestinationRequest {
            version: 0,
            request_id: String::new(),
            settings: request.settings.as_deref().map(as_kept),
            ..request.clone()
        });
        let update = UpdateDestination {
            tenant: tenant.clone(),
            id: id.clone(),
            spec: DestinationSpec {
                credential: Bytes::new(),
                ..spec
            },
            version: request.version,
            request_id: change.request_id,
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
        self.fence(&proposed, deadline).await?;
        let current = self.destination_at(&proposed, deadline, &tenant, id).await?;
        Ok((current, proposed.token))
    }

    /// Applies the requested changes to the current destination and checks the result.
    pub(super) fn changed(
        &self,
        tenant: &TenantId,
        present: &Destination,
        request: &UpdateDestinationRequest,
    ) -> Result<DestinationSpec, ApiError> {
        // Check the version first. If the caller saw another version, validating its changes against the current one
        // would produce misleading errors.
        if request.version != present.version {
            return Err(ApiError::VersionMoved {
                present: present.version,
            });
        }
        let mut validator = Validator::default();
        let mut spec = DestinationFields::from(request).over(present.spec.clone(), &mut validator);
        if let Some(settings) = &request.settings {
            let patched = Settings::parse(&spec.settings)
                .and_then(|present| Ok(present.apply_patch(Settings::parse(settings.as_bytes())?)))
                .map(|patched| normalized(&spec.kind, patched));
            if let Some(patched) = validator.adapter_result(patched.map_err(|invalid| vec![invalid])) {
                // Validate the settings with their null values still in them, so that an unknown field is rejected even
                // if the request sets it to null.
                spec.settings = patched.to_json().into();
                self.check_settings(tenant, present, &spec)?;
                let kept = patched.without_nulls().to_json();
                validator.size("settings", &kept, limits::SETTINGS_BYTES_MAX);
                spec.settings = kept.into();
            }
        }
        validator.finish(Some(spec))
    }

    /// Pauses or resumes a destination. When pausing, it returns once every node that may deliver has applied the
    /// pause. A repeated pause request also waits for those nodes.
    pub(crate) async fn set_state(
        &self,
        tenant: &str,
        destination: &str,
        wanted: DesiredState,
        request_id: String,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Destination, ConsistencyToken), ApiError> {
        let mut validator = Validator::default();
        let request_id = validator.request_id(request_id);
        let tenant: Option<TenantId> = validator.id("tenant", tenant);
        let id: Option<DestinationId> = validator.id("destination", destination);
        let (tenant, id) = validator.finish(tenant.zip(id))?;
        let command = Command::SetDestinationState(SetDestinationState {
            tenant: tenant.clone(),
            destination: id.clone(),
            desired: wanted,
            request_id,
            actor: Some(actor),
        });
        let proposed = self.propose_for_destination(command, deadline).await?;
        if wanted == DesiredState::Paused {
            self.fence(&proposed, deadline).await?;
        }
        let current = self.destination_at(&proposed, deadline, &tenant, id).await?;
        Ok((current, proposed.token))
    }

    /// Deletes a destination and its routes. Returns once no node starts attempts for it.
    pub(crate) async fn delete_destination(
        &self,
        removal: Removal,
        deadline: Instant,
    ) -> Result<ConsistencyToken, ApiError> {
        let mut validator = Validator::default();
        let request_id = validator.request_id(removal.request_id);
        let tenant: Option<TenantId> = validator.id("tenant", &removal.tenant);
        let id: Option<DestinationId> = validator.id("destination", &removal.object);
        let (tenant, id) = validator.finish(tenant.zip(id))?;
        let command = Command::RemoveDestination(RemoveDestination {
            tenant,
            id,
            version: removal.version,
            request_id,
            actor: Some(removal.actor),
        });
        let proposed = self.propose_for_destination(command, deadline).await?;
        self.fence(&proposed, deadline).await?;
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
        Err(ApiError::unexpected(&proposed.response))
    }

    pub(super) async fn present_destination(
        &self,
        change: &Change,
        id: &DestinationId,
        deadline: Instant,
    ) -> Result<Destination, ApiError> {
        let id = id.clone();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| config::destination(view, tenant, &id);
        self.present(change, deadline, query).await
    }

    /// Reads a destination after a change.
    pub(super) async fn destination_at(
        &self,
        proposed: &AppliedProposal,
        deadline: Instant,
        tenant: &TenantId,
        id: DestinationId,
    ) -> Result<Destination, ApiError> {
        let Response::Destination { number, .. } = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        let query = move |view: &dyn StoreReader, tenant: &Tenant| config::destination(view, tenant, &id);
        let read = self.query_tenant_by(Freshness::AtLeast(proposed.token), deadline, tenant, query);
        let read = read.await.map_err(|error| read_back(error, "destination"))?.value;
        // If the destination's internal number differs, the destination was deleted in the meantime and its id was
        // reused.
        let current = read.filter(|destination| destination.number == number);
        current.ok_or(ApiError::Removed { what: "destination" })
    }
}

/// Builds the spec of a new destination from the type, settings and credential that the caller provided. If the URL
/// contains a user name and password, they are moved to `credential`. The spec also includes the credential fields that
/// Pushrail generates.
pub(crate) fn given_spec(
    kind: &str,
    settings: &str,
    credential: &mut String,
    validator: &mut Validator,
) -> DestinationSpec {
    let settings = match registry::move_url_credentials(kind, settings, credential) {
        Some((settings, separated)) => {
            *credential = separated;
            as_kept(&settings)
        }
        None => as_kept(settings),
    };
    let settings =
        Settings::parse(settings.as_bytes()).map_or(settings, |parsed| normalized(kind, parsed).to_json());
    validator.size("settings", &settings, limits::SETTINGS_BYTES_MAX);
    validator.size("credential", credential, limits::CREDENTIAL_BYTES_MAX);
    validator.adapter_result(registry::check_url_has_no_password(kind, &settings));
    DestinationSpec {
        credential: validator
            .adapter_result(registry::fill_credential(kind, credential.as_bytes()))
            .unwrap_or_default(),
        kind: kind.to_owned(),
        settings: Bytes::from(settings),
        ..DestinationSpec::default()
    }
}

/// Normalizes the JSON of settings, so that a repeated request is recognized even if it is formatted differently.
/// Invalid JSON is returned unchanged and rejected later.
fn as_kept(settings: &str) -> String {
    Settings::parse(settings.as_bytes()).map_or_else(|_| settings.to_owned(), |settings| settings.to_json())
}

/// Returns the settings as they are stored: each choice in its declared letter case, and no private keys.
fn normalized(kind: &str, settings: Settings) -> Settings {
    match registry::find_adapter(kind) {
        Some(adapter) => settings.normalize_case(adapter.spec()).without_private_keys(),
        None => settings,
    }
}
