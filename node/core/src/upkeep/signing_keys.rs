//! Re-encrypts the issuer's signing keys if they do not use the keyring's first key, and deletes the keys that are no
//! longer published.

use pushrail_machine::command::{Command, RewrapIssuerKeys};
use pushrail_machine::query;
use pushrail_model::issuer::SigningKey;
use pushrail_raft::replica::Replica;
use tracing::debug;

use crate::keyring::Keyring;
use crate::state_reader::read_state;

/// Checks the issuer's keys. An error means that the node cannot read its state.
pub(super) async fn reseal_and_prune(replica: &Replica, term: u64, keyring: &Keyring) -> Result<(), String> {
    let issuer = read_state(replica, |view| query::issuer(view)).await?;
    // A key that this node cannot decrypt is left unchanged, because the next leader may have its encryption key.
    let rewrap = |key: &SigningKey| {
        let private = keyring.open_signing_key(key).ok()?;
        Some(SigningKey {
            sealed: keyring.seal_signing_key(&key.id, &private).ok()?,
            ..key.clone()
        })
    };
    let retiring = issuer
        .keys
        .iter()
        .filter(|key| keyring.needs_resealing(&key.sealed));
    let keys: Vec<_> = retiring.filter_map(rewrap).collect();
    if keys.is_empty() && issuer.published_keys(replica.lease().state_time_now()).count() == issuer.keys.len()
    {
        return Ok(());
    }
    let command = Command::RewrapIssuerKeys(RewrapIssuerKeys { keys });
    if let Err(error) = replica.propose_as_leader(term, command).await {
        debug!(%error, "failed to re-encrypt or delete the issuer's signing keys; retrying");
    }
    Ok(())
}
