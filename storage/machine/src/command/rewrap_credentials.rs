//! `RewrapCredentials` stores credentials that the leader has re-encrypted, and drops previous credentials that have
//! expired. The plaintext is the same, so the destinations' versions do not change. A destination is skipped if its
//! credential has changed since the leader read it.

use bytes::Bytes;

use pushrail_model::destination::PreviousCredential;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::DestinationKey;
use crate::reject;
use crate::store::StoreError;
use crate::tables;

/// Stores re-encrypted credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrapCredentials {
    /// One item per destination, at most [`pushrail_model::limits::COMMAND_REWRAPS_MAX`].
    pub credentials: Vec<RewrappedCredential>,
}

/// One destination's re-encrypted credentials. Previous credentials that have expired are omitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrappedCredential {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// The destination's expected credential revision. If the stored revision differs, this destination is skipped.
    pub revision: u64,
    /// The current credential.
    pub credential: Bytes,
    /// The previous credentials that are still valid.
    pub previous: Vec<PreviousCredential>,
}

message!(RewrapCredentials = RewrapCredentials { credentials });
message!(
    RewrappedCredential = Rewrap {
        partition,
        tenant,
        destination,
        revision,
        credential,
        previous
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RewrapCredentials,
) -> Result<Response, StoreError> {
    if command.credentials.len() > limits::COMMAND_REWRAPS_MAX {
        let limit = u64::try_from(limits::COMMAND_REWRAPS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("credentials in a command", limit));
    }
    let mut rows = 0;
    for rewrap in &command.credentials {
        rows += u32::from(replace_credentials(context, rewrap)?);
    }
    Ok(Response::Advanced { rows, done: true })
}

fn replace_credentials(
    context: &mut ApplyContext<'_, '_>,
    rewrap: &RewrappedCredential,
) -> Result<bool, StoreError> {
    let key = DestinationKey {
        partition: rewrap.partition,
        tenant: rewrap.tenant,
        destination: rewrap.destination,
    };
    let Some(mut destination) = tables::get(context.txn, &key)? else {
        return Ok(false);
    };
    if destination.is_removed() || destination.credential_revision != rewrap.revision {
        return Ok(false);
    }
    destination.spec.credential = rewrap.credential.clone();
    destination.previous.clone_from(&rewrap.previous);
    destination.previous.truncate(limits::PREVIOUS_CREDENTIALS_MAX);
    destination.credential_revision += 1;
    context.put_destination(rewrap.partition, rewrap.tenant, &destination);
    Ok(true)
}
