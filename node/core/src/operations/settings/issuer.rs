//! Sets the issuer's URL, rotates its signing key and turns it off. A key is encrypted before it is put in a command.

mod public_url;

use pushrail_adapters::identity::signing::{self, GeneratedKey};
use pushrail_api::v1::{self, IssuerKeyState, RotateIssuerKeyRequest, SetIssuerRequest};
use pushrail_machine::command::{Command, RotateIssuerKey, SetIssuer};
use pushrail_machine::query;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::issuer::{Issuer, OVERLAP_DEFAULT, OVERLAP_MAX, SigningKey};
use pushrail_model::response::Response;
use pushrail_model::time::Timestamp;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::Freshness;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::issuer::key_selection_time;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::query::check_format_supports_command;
use crate::operations::settings::validator::FieldValidator;
use crate::{convert, keyring};

/// Generates one key at a time. A generation continues if its call times out, and the next call gets its key, so
/// retries succeed even on a slow machine.
#[derive(Default)]
pub(crate) struct KeyGenerator {
    running: Mutex<Option<JoinHandle<Result<GeneratedKey, String>>>>,
}

impl KeyGenerator {
    async fn generate(&self) -> Result<GeneratedKey, String> {
        let mut running = self.running.lock().await;
        let generated = running
            .get_or_insert_with(|| tokio::task::spawn_blocking(signing::generate_key))
            .await;
        *running = None;
        generated.map_err(|error| error.to_string())?
    }
}

impl ApiOperations {
    /// Sets the issuer's URL. Generates a key if the issuer is off.
    pub(crate) async fn set_issuer(
        &self,
        request: SetIssuerRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(v1::IssuerSettings, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let url = public_url::parse(&request.url).map_err(|reason| validator.add_error("url", reason));
        let url = validator.into_result(url.ok())?;
        let mut command = SetIssuer {
            url,
            key: None,
            request_id,
            actor: Some(actor),
        };
        if !self.current_issuer(deadline).await?.is_enabled() {
            check_format_supports_command(&Command::SetIssuer(command.clone()), &self.replica().view())?;
            if !self.keyring().can_seal() {
                let reason = "the issuer requires the cluster to have an encryption key: set credentials.keys_file on \
                           every node";
                return Err(ApiError::invalid("url", reason));
            }
            command.key = Some(self.new_signing_key(deadline).await?);
        }
        self.change_issuer(Command::SetIssuer(command), deadline).await
    }

    /// Gives the issuer a new signing key.
    pub(crate) async fn rotate_issuer_key(
        &self,
        request: RotateIssuerKeyRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(v1::IssuerSettings, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let overlap = validator.parse_duration("overlap", request.overlap.as_ref());
        if request.revoke && overlap.is_some() {
            validator.add_error("overlap", "cannot be combined with `revoke`");
        }
        let overlap = overlap.unwrap_or(OVERLAP_DEFAULT);
        if overlap > OVERLAP_MAX {
            validator.add_error("overlap", format!("must be at most 7 days, got {overlap}"));
        }
        validator.into_result(Some(()))?;
        if !self.current_issuer(deadline).await?.is_enabled() {
            return Err(ApiError::IssuerOff);
        }
        let command = RotateIssuerKey {
            key: self.new_signing_key(deadline).await?,
            overlap,
            revoke: request.revoke,
            request_id,
            actor: Some(actor),
        };
        self.change_issuer(Command::RotateIssuerKey(command), deadline)
            .await
    }

    /// Turns the issuer off.
    pub(crate) async fn disable_issuer(
        &self,
        request_id: String,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(v1::IssuerSettings, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        let command = SetIssuer {
            request_id: validator.request_id_or_new(request_id),
            actor: Some(actor),
            ..SetIssuer::default()
        };
        validator.into_result(Some(()))?;
        self.change_issuer(Command::SetIssuer(command), deadline).await
    }

    async fn current_issuer(&self, deadline: Instant) -> Result<Issuer, ApiError> {
        let read = self.query_until(Freshness::Linearizable, deadline, query::issuer);
        Ok(read.await?.value)
    }

    async fn new_signing_key(&self, deadline: Instant) -> Result<SigningKey, ApiError> {
        // Keep half of the remaining time for the proposal.
        let until = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        let generated = timeout_at(until, self.inner.key_generator.generate()).await;
        let generated = generated.map_err(|_| ApiError::Busy {
            resource: "signing keys being generated",
        })?;
        let key = generated.map_err(|reason| ApiError::Unreadable {
            reason: format!("failed to generate a signing key: {reason}"),
        })?;
        let sealed = self.keyring().seal_signing_key(&key.id, &key.private);
        Ok(SigningKey {
            sealed: sealed.map_err(|locked| ApiError::Locked {
                reason: locked.to_string(),
            })?,
            id: key.id,
            modulus: key.modulus.into(),
            signs_from: Timestamp::ZERO,
        })
    }

    /// Proposes a change. Returns once no node signs or publishes with the previous settings.
    async fn change_issuer(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<(v1::IssuerSettings, ConsistencyToken), ApiError> {
        let proposed = self.propose(command, deadline).await?;
        if proposed.response != Response::Done {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        }
        let replica = self.replica().clone();
        let read = self.query_until(Freshness::AtLeast(proposed.token), deadline, move |view| {
            read_as_proto(&replica, view)
        });
        let issuer = read.await.map_err(read_back_error)?.value;
        self.await_applied_on_all_nodes(proposed.index, deadline).await?;
        Ok((issuer, proposed.token))
    }
}

/// Reads the issuer as an API message.
pub(crate) fn read_as_proto(
    replica: &Replica,
    view: &dyn StoreReader,
) -> Result<v1::IssuerSettings, StoreError> {
    let issuer = query::issuer(view)?;
    let now = key_selection_time(replica, view)?;
    let keys = issuer.published_keys(now).map(|(key, until)| {
        let state = if issuer.signing_key(now) == Some(key) {
            IssuerKeyState::Active
        } else if key.signs_from > now {
            IssuerKeyState::Pending
        } else {
            IssuerKeyState::Retired
        };
        v1::IssuerKey {
            key_id: key.id.clone(),
            state: state.into(),
            signs_from: convert::moment(key.signs_from),
            published_until: until.and_then(convert::moment),
            encrypted_with: keyring::sealing_key_id(&key.sealed)
                .unwrap_or_default()
                .to_owned(),
        }
    });
    Ok(v1::IssuerSettings {
        url: issuer.url.clone(),
        keys: keys.collect(),
    })
}
