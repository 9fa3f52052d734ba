//! Re-encrypts credentials that are unencrypted or do not use the keyring's first key, and deletes previous credentials
//! that have expired. A new leader scans all destinations in batches. After that, it reads only the destinations that
//! change or have an expiring credential.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use metrics::counter;
use pushrail_machine::command::{Command, RewrapCredentials, RewrappedCredential};
use pushrail_machine::query::config::{self, TenantDestination};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::destination::PreviousCredential;
use pushrail_model::hint::{DestinationRef, Hint};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::time::Timestamp;
use pushrail_raft::hints::ChangeSubscription;
use pushrail_raft::replica::Replica;
use tracing::{debug, info};

use crate::keyring::{Keyring, SealError};
use crate::metrics::CREDENTIALS_SEALED_ANEW_TOTAL;
use crate::state_reader::read_state;

/// The number of rows per round. At this rate, scanning 100,000 destinations takes about half a minute.
const ROWS_PER_ROUND: usize = 1000;
/// How long to wait for this node to apply a command.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Tracks the destinations whose credentials remain to be checked for re-encryption or expiry.
pub(crate) struct CredentialRewrapper {
    keyring: Arc<Keyring>,
    changes: ChangeSubscription,
    /// The term in which the last round succeeded.
    term: Option<u64>,
    /// The progress of the scan over all destinations. It is `None` if no scan is running, and `Some(None)` at the
    /// start of a scan. Otherwise it holds the storage key after which the scan continues.
    scan: Option<Option<Vec<u8>>>,
    /// The destinations to check individually, sorted by when they are due.
    due: BTreeSet<(Timestamp, DestinationRef)>,
}

impl CredentialRewrapper {
    pub(crate) fn new(keyring: Arc<Keyring>, changes: ChangeSubscription) -> Self {
        Self {
            keyring,
            changes,
            term: None,
            scan: None,
            due: BTreeSet::new(),
        }
    }

    /// Returns the destinations that are due for an individual check.
    fn take_due(&mut self, term: u64, now: Timestamp) -> Vec<DestinationRef> {
        let hints = self.changes.take_hints();
        if self.term.take() != Some(term) || hints.is_none() {
            self.scan = Some(None);
            self.due.clear();
        }
        for hint in hints.unwrap_or_default() {
            if let Hint::Destination { queue } = hint {
                self.due.insert((Timestamp::ZERO, queue.destination_ref()));
            }
        }
        let due = std::iter::from_fn(|| {
            self.due.first().filter(|(at, _)| *at <= now)?;
            self.due.pop_first()
        });
        due.take(ROWS_PER_ROUND)
            .map(|(_, destination_ref)| destination_ref)
            .collect()
    }

    /// Checks the next destinations. An error means that the node cannot read its state.
    pub(crate) async fn rewrap_next_destinations(
        &mut self,
        replica: &Replica,
        term: u64,
    ) -> Result<(), String> {
        let now = replica.lease().state_time_now();
        let due = self.take_due(term, now);
        let keyring = Arc::clone(&self.keyring);
        let scan = self.scan.take();
        let found = read_state(replica, move |view| {
            let (mut rows, next) = match scan {
                Some(after) => config::all_destinations(view, after.as_deref(), ROWS_PER_ROUND)?,
                None => (Vec::new(), None),
            };
            for (partition, tenant, number) in due {
                let destination = config::destination_by_number(view, partition, tenant, number)?;
                let destination = destination.filter(|destination| !destination.is_removed());
                rows.extend(destination.map(|destination| (partition, tenant, destination)));
            }
            let mut rewraps = Vec::new();
            let mut expiries = Vec::new();
            for row @ (partition, tenant, destination) in &rows {
                rewraps.extend(plan_rewrap(view, &keyring, row, now)?);
                let until = destination.previous.iter().map(|previous| previous.until);
                let destination_ref = (*partition, *tenant, destination.number);
                expiries.extend(
                    until
                        .filter(|until| *until > now)
                        .map(|until| (until, destination_ref)),
                );
            }
            Ok((rewraps, expiries, next))
        });
        let (rewraps, expiries, next) = found.await?;
        self.scan = next.map(Some);
        self.due.extend(expiries);
        let (sealed, expired): (Vec<_>, Vec<_>) = rewraps
            .into_iter()
            .partition(|(reason, _)| *reason == RewrapReason::OutdatedKey);
        for credentials in sealed
            .chunks(limits::COMMAND_REWRAPS_MAX)
            .chain(expired.chunks(limits::COMMAND_REWRAPS_MAX))
        {
            let reason = credentials.first().map(|(reason, _)| *reason);
            let credentials = credentials.iter().map(|(_, rewrap)| rewrap.clone());
            let command = Command::RewrapCredentials(RewrapCredentials {
                credentials: credentials.collect(),
            });
            match replica.propose_as_leader(term, command).await {
                Ok(proposed) => {
                    if let Response::Advanced { rows, .. } = proposed.response
                        && reason == Some(RewrapReason::OutdatedKey)
                    {
                        info!(count = rows, index = %proposed.index, "credentials re-encrypted");
                        counter!(CREDENTIALS_SEALED_ANEW_TOTAL).increment(rows.into());
                    }
                    replica.await_applied(proposed.index, APPLY_TIMEOUT).await.ok();
                }
                Err(error) => {
                    debug!(%error, "failed to re-encrypt credentials; retrying");
                    return Ok(());
                }
            }
        }
        self.term = Some(term);
        Ok(())
    }
}

/// Why a credential is rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RewrapReason {
    /// The credential is not encrypted with the keyring's first key.
    OutdatedKey,
    /// A previous credential has expired.
    PreviousExpired,
}

/// Returns a destination's rewritten credentials, if they need rewriting. Credentials that this node cannot decrypt are
/// left unchanged, because the next leader may have the key.
fn plan_rewrap(
    view: &dyn StoreReader,
    keyring: &Keyring,
    (partition, tenant, destination): &TenantDestination,
    now: Timestamp,
) -> Result<Option<(RewrapReason, RewrappedCredential)>, StoreError> {
    let unexpired = || {
        destination
            .previous
            .iter()
            .filter(|previous| previous.until > now)
    };
    let needs_reseal = keyring.needs_resealing(&destination.spec.credential)
        || unexpired().any(|previous| keyring.needs_resealing(&previous.credential));
    if !needs_reseal && unexpired().count() == destination.previous.len() {
        return Ok(None);
    }
    let Some(owner) = config::tenant_by_number(view, *partition, *tenant)? else {
        return Ok(None);
    };
    let reseal = |stored: &bytes::Bytes| -> Result<bytes::Bytes, SealError> {
        if !keyring.needs_resealing(stored) {
            return Ok(stored.clone());
        }
        let plain = keyring.unseal(&owner.id, &destination.id, stored)?;
        keyring.seal(&owner.id, &destination.id, &plain)
    };
    let all = || {
        Ok::<_, SealError>(RewrappedCredential {
            partition: *partition,
            tenant: *tenant,
            destination: destination.number,
            revision: destination.credential_revision,
            credential: reseal(&destination.spec.credential)?,
            previous: unexpired()
                .map(|previous| {
                    Ok(PreviousCredential {
                        credential: reseal(&previous.credential)?,
                        ..previous.clone()
                    })
                })
                .collect::<Result<_, SealError>>()?,
        })
    };
    let reason = if needs_reseal {
        RewrapReason::OutdatedKey
    } else {
        RewrapReason::PreviousExpired
    };
    Ok(all().ok().map(|rewrap| (reason, rewrap)))
}
