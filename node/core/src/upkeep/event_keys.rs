//! Re-encrypts the keys of private events, in batches. An event's key needs this if it is not encrypted with the
//! keyring's first key.

use pushrail_machine::command::{Command, RewrapKeys, SealedKey};
use pushrail_machine::query::working_keys;
use pushrail_model::limits;
use pushrail_raft::replica::Replica;
use tracing::debug;

use crate::keyring::Keyring;
use crate::state_reader::read_state;

/// Checks the next page of keys after `after`, and advances `after`. An error means that the node cannot read its
/// state.
pub(super) async fn reseal_next_page(
    replica: &Replica,
    term: u64,
    keyring: &Keyring,
    after: &mut Option<SealedKey>,
) -> Result<(), String> {
    if !keyring.is_rotating() {
        return Ok(());
    }
    let from = after.take();
    let found = read_state(replica, move |view| {
        working_keys::list_decryption_keys(view, from.as_ref(), limits::COMMAND_KEYS_MAX)
    })
    .await?;
    *after = found.get(limits::COMMAND_KEYS_MAX - 1).cloned();
    let reseal = |key: SealedKey| {
        let tenant = (key.event.partition, key.tenant);
        let plain = keyring.open_event_key(tenant, &key.sealed).ok()?;
        Some(SealedKey {
            sealed: keyring.seal_event_key(tenant, plain).ok()?,
            ..key
        })
    };
    let retiring = found
        .into_iter()
        .filter(|key| keyring.needs_resealing(&key.sealed));
    let keys: Vec<_> = retiring.filter_map(reseal).collect();
    if !keys.is_empty()
        && let Err(error) = replica
            .propose_as_leader(term, Command::RewrapKeys(RewrapKeys { keys }))
            .await
    {
        debug!(%error, "failed to re-encrypt the keys of private events; retrying");
    }
    Ok(())
}
