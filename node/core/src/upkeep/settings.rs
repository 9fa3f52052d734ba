//! Completes changes to settings in the background: deleting tenants and destinations, erasing payloads, and
//! re-encrypting with a new key. If the leader changes, the new leader continues the work.

use std::sync::Arc;
use std::time::Duration;

use pushrail_raft::replica::Replica;

use crate::keyring::Keyring;
use crate::upkeep::credentials::CredentialRewrapper;
use crate::upkeep::{event_keys, expunges, removals, signing_keys};

/// How often the leader checks for unfinished changes to settings.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Completes changes to settings until the future is dropped. Returns only if the node cannot read its state, with the
/// reason.
pub(super) async fn run_settings_upkeep(replica: Replica, keyring: Arc<Keyring>) -> String {
    let mut credentials = CredentialRewrapper::new(Arc::clone(&keyring), replica.subscribe_change_hints());
    let mut last_key = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(leadership) = replica.leader_view() else {
            continue;
        };
        let done = async {
            removals::advance_destination_removals(&replica, leadership.term).await?;
            expunges::advance_erasure(&replica, leadership.term).await?;
            removals::advance_tenant_removals(&replica, leadership.term).await?;
            event_keys::reseal_next_page(&replica, leadership.term, &keyring, &mut last_key).await?;
            signing_keys::reseal_and_prune(&replica, leadership.term, &keyring).await?;
            credentials
                .rewrap_next_destinations(&replica, leadership.term)
                .await
        };
        if let Err(reason) = done.await {
            return reason;
        }
    }
}
