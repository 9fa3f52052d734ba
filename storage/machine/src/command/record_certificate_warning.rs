//! `RecordCertificateWarning` records that the notice about an expiring client certificate has been published, so that
//! no leader publishes it again.

use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::store::StoreError;
use crate::tables::{self, certificate_warnings};

/// Records that a tenant has been warned that a destination's client certificate expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordCertificateWarning {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// When the certificate expires. The command has no effect if the certificate has been replaced since.
    pub expires: Timestamp,
}

message!(
    RecordCertificateWarning = RecordCertificateWarning {
        partition,
        tenant,
        destination,
        expires
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RecordCertificateWarning,
) -> Result<Response, StoreError> {
    let destination_key = (command.partition, command.tenant, command.destination);
    tables::delete(
        context.txn,
        &certificate_warnings::warning_key(destination_key, command.expires),
    );
    Ok(Response::Done)
}
