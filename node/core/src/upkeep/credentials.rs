//! Re-encrypts credentials that use a retiring key or are unencrypted, and deletes previous credentials that have
//! expired. It scans all destinations in batches.

use std::sync::Arc;
use std::time::Duration;

use metrics::counter;
use pushrail_machine::command::{Command, Rewrap, RewrapCredentials};
use pushrail_machine::query::config::{self, Placed};
use pushrail_machine::store::{Read, StoreError};
use pushrail_model::destination::PreviousCredential;
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;
use tracing::{debug, info};

use crate::keyring::{Keyring, Locked};
use crate::metrics::CREDENTIALS_SEALED_ANEW_TOTAL;
use crate::upkeep::settings::read;

/// Rows per round: a hundred thousand destinations take half a minute.
const ROWS: usize = 1000;
/// Time for this node's state to show a command.
const APPLIED_WITHIN: Duration = Duration::from_secs(2);

/// The position in the list of destinations.
pub(crate) struct Credentials {
    keyring: Arc<Keyring>,
    after: Option<Vec<u8>>,
}

impl Credentials {
    pub(crate) fn new(keyring: Arc<Keyring>) -> Self {
        Self { keyring, after: None }
    }

    /// Checks the next rows. An error means that the node cannot read its state.
    pub(crate) async fn advance(&mut self, replica: &Replica, term: u64) -> Result<(), String> {
        let (keyring, after) = (Arc::clone(&self.keyring), self.after.take());
        let now = replica.lease().state_now();
        let found = read(replica, move |view| {
            let (rows, next) = config::all_destinations(view, after.as_deref(), ROWS)?;
            let mut wanted = Vec::new();
            for placed in &rows {
                wanted.extend(rewrap(view, &keyring, placed, now)?);
            }
            Ok((wanted, next))
        });
        let (wanted, next) = found.await?;
        self.after = next;
        let (sealed, over): (Vec<_>, Vec<_>) = wanted.into_iter().partition(|(why, _)| *why == Why::Key);
        for credentials in sealed
            .chunks(limits::COMMAND_REWRAPS_MAX)
            .chain(over.chunks(limits::COMMAND_REWRAPS_MAX))
        {
            let why = credentials.first().map(|(why, _)| *why);
            let credentials = credentials.iter().map(|(_, rewrap)| rewrap.clone());
            let command = Command::RewrapCredentials(RewrapCredentials {
                credentials: credentials.collect(),
            });
            match replica.propose_leading(term, command).await {
                Ok(proposed) => {
                    if let Response::Advanced { rows, .. } = proposed.response
                        && why == Some(Why::Key)
                    {
                        info!(count = rows, index = %proposed.index, "credentials sealed anew");
                        counter!(CREDENTIALS_SEALED_ANEW_TOTAL).increment(rows.into());
                    }
                    replica.await_applied(proposed.index, APPLIED_WITHIN).await.ok();
                }
                Err(error) => {
                    debug!(%error, "credentials not sealed anew, looking again");
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

/// Why a credential is rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Why {
    /// It is not sealed with the first key.
    Key,
    /// The overlap of a previous one has ended.
    Time,
}

/// Returns a destination's rewritten credentials if they need it. Credentials that this node cannot open stay as
/// they are; the next leader may have the key.
fn rewrap(
    view: &dyn Read,
    keyring: &Keyring,
    (partition, tenant, destination): &Placed,
    now: Timestamp,
) -> Result<Option<(Why, Rewrap)>, StoreError> {
    let living = || {
        destination
            .previous
            .iter()
            .filter(|previous| previous.until > now)
    };
    let sealed_anew = keyring.needs_resealing(&destination.spec.credential)
        || living().any(|previous| keyring.needs_resealing(&previous.credential));
    if !sealed_anew && living().count() == destination.previous.len() {
        return Ok(None);
    }
    let Some(owner) = config::tenant_by_number(view, *partition, *tenant)? else {
        return Ok(None);
    };
    let anew = |stored: &bytes::Bytes| -> Result<bytes::Bytes, Locked> {
        if !keyring.needs_resealing(stored) {
            return Ok(stored.clone());
        }
        let plain = keyring.open(&owner.id, &destination.id, stored)?;
        keyring.seal(&owner.id, &destination.id, &plain)
    };
    let all = || {
        Ok::<_, Locked>(Rewrap {
            partition: *partition,
            tenant: *tenant,
            destination: destination.number,
            revision: destination.credential_revision,
            credential: anew(&destination.spec.credential)?,
            previous: living()
                .map(|previous| {
                    Ok(PreviousCredential {
                        credential: anew(&previous.credential)?,
                        ..previous.clone()
                    })
                })
                .collect::<Result<_, Locked>>()?,
        })
    };
    let why = if sealed_anew { Why::Key } else { Why::Time };
    Ok(all().ok().map(|rewrap| (why, rewrap)))
}
