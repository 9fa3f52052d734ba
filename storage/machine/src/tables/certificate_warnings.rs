//! The pending warnings about client certificates, sorted by expiry. Finding the warnings that are due therefore reads
//! no other rows, however many destinations exist.
//!
//! Invariant: a row exists from when a destination gets a certificate until the warning is published, the certificate
//! is replaced, or the destination is removed.

use pushrail_model::destination::Destination;
use pushrail_model::hint::DestinationRef;
use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{CertificateWarningKey, prefix};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, MarkerKey};
use crate::txn::Txn;

/// The tag of `CertificateWarningKey`.
const TAG: u8 = 160;

impl MarkerKey for CertificateWarningKey {}

pub(crate) fn warning_key(
    (partition, tenant, destination): DestinationRef,
    expires: Timestamp,
) -> CertificateWarningKey {
    CertificateWarningKey {
        expires,
        partition,
        tenant,
        destination,
    }
}

/// Sets when a destination's certificate expires, and schedules the warning. The caller must write the destination's
/// row. If the expiry is unchanged, as when a rotation keeps the certificate, no second warning is scheduled.
pub(crate) fn set_expiry_and_schedule_warning(
    txn: &mut Txn<'_>,
    (partition, tenant): (Partition, TenantNo),
    destination: &mut Destination,
    expires: Option<Timestamp>,
) {
    let before = std::mem::replace(&mut destination.spec.certificate_expires, expires);
    if before == expires {
        return;
    }
    let destination_ref = (partition, tenant, destination.number);
    if let Some(before) = before {
        tables::delete(txn, &warning_key(destination_ref, before));
    }
    if let Some(expires) = expires {
        tables::put_empty_row(txn, &warning_key(destination_ref, expires));
    }
}

/// Returns the first `limit` pending warnings for certificates that expire before `until`.
pub(crate) fn list_pending(
    read: &dyn StoreReader,
    until: Timestamp,
    limit: usize,
) -> Result<Vec<CertificateWarningKey>, StoreError> {
    let range = KeyRange {
        end: Some(prefix(&[&TAG, &until])),
        ..KeyRange::prefix(&[TAG])
    };
    let mut keys = Vec::new();
    tables::scan_keys(read, range, |key: CertificateWarningKey| {
        keys.push(key);
        Ok(tables::continue_if(keys.len() < limit))
    })?;
    Ok(keys)
}
