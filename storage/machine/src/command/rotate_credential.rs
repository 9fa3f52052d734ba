//! `RotateCredential` replaces a destination's credential. The previous credential stays valid for a period that the
//! caller chooses, the overlap. If the overlap is zero, all earlier credentials become invalid immediately.

use bytes::Bytes;

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::PreviousCredential;
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::query::requests::rotate_credential_request_hash;
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::requests::RequestResult;
use crate::tables::{certificate_warnings, names};

/// Replaces a destination's credential. The previous credential stays valid for the duration `overlap`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotateCredential {
    /// The tenant.
    pub tenant: TenantId,
    /// The destination's id.
    pub id: DestinationId,
    /// The new credential, encrypted by the node that received the API call.
    pub credential: Bytes,
    /// When the client certificate in the new credential expires, or `None` if there is no certificate.
    pub certificate_expires: Option<Timestamp>,
    /// How long the previous credential stays valid. With zero, all earlier credentials become invalid immediately.
    pub overlap: Span,
    /// Whether the new credential has the same signing secret. The replaced credential is then dropped, because webhooks
    /// use previous credentials only to sign.
    pub keeps_secret: bool,
    /// The expected version, or 0 to accept any version.
    pub version: u64,
    /// The request id. If the request is repeated, the destination keeps the credential from the first request.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    RotateCredential = RotateCredential {
        tenant,
        id,
        credential,
        overlap,
        version,
        request_id,
        actor,
        certificate_expires,
        keeps_secret
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RotateCredential,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Destination(&command.id),
        operation: RequestOperation::Rotate,
        id: &command.request_id,
    };
    // The hash that identifies a repeated request does not cover the credential. A repeated request therefore gets the
    // stored response, and its credential is ignored. This keeps the repeat from restoring a secret that has since been
    // replaced.
    let content_hash = rotate_credential_request_hash(command.overlap, command.keeps_secret);
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let named = names::find_destination(context.txn, partition, tenant.number, &command.id)?;
    let Some(mut destination) = named else {
        return Ok(reject::not_found("destination", &command.id));
    };
    if command.version != 0 && command.version != destination.version {
        return Ok(reject::version_conflict(destination.version));
    }
    let newest = destination.previous.first().map(|previous| previous.until);
    let overlap_before = newest.filter(|until| *until > context.now);
    destination
        .previous
        .retain(|previous| command.overlap > Span::ZERO && previous.until > context.now);
    if !command.keeps_secret && destination.previous.len() >= limits::PREVIOUS_CREDENTIALS_MAX {
        let limit = u64::try_from(limits::PREVIOUS_CREDENTIALS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached(
            "earlier credentials of a destination that still count",
            limit,
        ));
    }

    let before = std::mem::replace(&mut destination.spec.credential, command.credential.clone());
    let mut overlap_until = None;
    if command.keeps_secret {
        overlap_until = destination.previous.first().map(|previous| previous.until);
    } else if command.overlap > Span::ZERO {
        let until = context.now.plus(command.overlap);
        overlap_until = Some(until);
        destination.previous.insert(
            0,
            PreviousCredential {
                credential: before,
                until,
            },
        );
    }
    destination.version += 1;
    destination.credential_version = destination.version;
    destination.credential_revision += 1;
    let expires = command.certificate_expires;
    certificate_warnings::set_expiry_and_schedule_warning(
        context.txn,
        (partition, tenant.number),
        &mut destination,
        expires,
    );
    context.put_destination(partition, tenant.number, &destination);
    let details = ChangeDetails {
        version: destination.version,
        overlap_until,
        overlap_before,
        ..ChangeDetails::new(&tenant.id, destination.id.as_str(), Action::CredentialRotated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: tenant.number,
        object: destination.number.0,
        version: destination.version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}
