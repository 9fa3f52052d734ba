//! Builds the content to send for each delivery: the event's payload, the stored output of an earlier transform, or the
//! output of running the transform now. This is the only place where payloads are decrypted for a destination.

use std::collections::HashMap;

use bytes::Bytes;
use pushrail_adapters::webhooks::overrides::RequestOverrides;
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::outcome::{Cause, Failure, FailureClass};
use pushrail_model::payload::TransformResult;
use pushrail_scripts::{ScriptError, ScriptRunner, TransformOutput};

use crate::delivery::encryption::EventEncryption;
use crate::delivery::sizing::BatchSizer;
use crate::keyring::Keyring;
use crate::transform::{self, TransformedRequest};

/// Other tasks get a turn each time that a batch has prepared this many bytes.
const TURN_BYTES: usize = 256 * 1024;

/// The content to send for one delivery.
pub(super) struct OutgoingContent<'a> {
    pub(super) body: Bytes,
    pub(super) content_type: String,
    pub(super) overrides: Option<RequestOverrides>,
    /// The transform's output if it ran for this attempt. It is stored with the attempt.
    pub(super) transformed: Option<TransformResult>,
    pub(super) sealing: EventEncryption<'a>,
}

/// Why nothing is sent for a delivery.
pub(super) enum WithholdReason {
    /// A filter could not be evaluated.
    FilterFailed(String),
    /// A replay ran the filters again, and no route selected the event.
    Excluded,
    /// The transform failed. This is the only variant whose message may contain the payload.
    TransformFailed(String),
    /// The transform cancelled the delivery.
    Cancelled,
    /// This node cannot prepare the content, but another node may be able to.
    Unavailable(String),
}

impl WithholdReason {
    /// Returns the failure to record for the attempt, and the error message.
    pub(super) fn to_failure(&self) -> (Failure, &str) {
        let script = (FailureClass::Permanent, Cause::Script);
        let ((class, cause), reason, detail) = match self {
            Self::FilterFailed(detail) => (
                script,
                "a route's filter failed; a replay sends the event without filtering it, unless you apply the \
                 current filters",
                detail.as_str(),
            ),
            Self::Excluded => (script, "the current filters exclude the event", ""),
            Self::TransformFailed(detail) => (script, "the transform failed", detail.as_str()),
            Self::Cancelled => (script, "the transform cancelled the delivery", ""),
            Self::Unavailable(detail) => (
                (FailureClass::Transient, Cause::Unknown),
                "this node could not prepare the payload",
                detail.as_str(),
            ),
        };
        (
            Failure {
                class,
                cause,
                disables: false,
                slow_down: false,
                why: reason.to_owned(),
            },
            detail,
        )
    }
}

/// Whether an attempt of this delivery runs a transform.
fn needs_transform(due: &DueDelivery) -> bool {
    due.transformed.is_none() && !due.destination.spec.transform.is_empty()
}

/// Builds the content for as many of a destination's deliveries as fit in one request, in order. `withheld` has, by
/// index, the deliveries that must not be sent because of a replay's filters.
pub(super) async fn prepare_batch<'a>(
    scripts: &ScriptRunner,
    keyring: &Keyring,
    tenant: &str,
    batch: &'a [DueDelivery],
    mut withheld: HashMap<usize, WithholdReason>,
    sizer: &mut BatchSizer<'_>,
) -> Vec<Result<OutgoingContent<'a>, WithholdReason>> {
    let mut prepared = Vec::with_capacity(batch.len());
    let mut turn_bytes = 0;
    while let rest @ [next, ..] = &batch[prepared.len()..] {
        let count = if needs_transform(next) {
            sizer.reserve_transforms(rest).await
        } else {
            1
        };
        if count == 0 {
            break;
        }
        let part = &rest[..count];
        let mut stored = Vec::with_capacity(count);
        for (due, index) in part.iter().zip(prepared.len()..) {
            stored.push(
                withheld
                    .remove(&index)
                    .map_or_else(|| from_stored_payload(keyring, due), Err),
            );
        }
        let contents = run_transforms(scripts, tenant, part, stored).await;
        for (due, content) in part.iter().zip(contents) {
            if turn_bytes >= TURN_BYTES {
                turn_bytes = 0;
                tokio::task::yield_now().await;
            }
            if let Ok(content) = &content {
                if !sizer
                    .try_add(due, &content.body, content.transformed.as_ref())
                    .await
                {
                    return prepared;
                }
                turn_bytes += content.body.len();
            }
            prepared.push(content);
        }
    }
    prepared
}

/// Replaces the stored content of each delivery that needs a transform with the transform's output.
async fn run_transforms<'a>(
    scripts: &ScriptRunner,
    tenant: &str,
    batch: &'a [DueDelivery],
    mut prepared: Vec<Result<OutgoingContent<'a>, WithholdReason>>,
) -> Vec<Result<OutgoingContent<'a>, WithholdReason>> {
    let mut indexes = Vec::new();
    let mut events = Vec::new();
    for (index, (due, outgoing)) in batch.iter().zip(&prepared).enumerate() {
        if let (true, Ok(outgoing)) = (needs_transform(due), outgoing) {
            indexes.push((index, outgoing.sealing));
            events.push(transform::to_script_event(&due.event, outgoing.body.clone()));
        }
    }
    let Some(first) = batch.first() else {
        return prepared;
    };
    if events.is_empty() {
        return prepared;
    }
    let spec = &first.destination.spec;
    let outputs = transform::run(scripts, tenant, spec, events).await;
    for ((index, sealing), output) in indexes.into_iter().zip(outputs) {
        prepared[index] = match output {
            Ok(output) if output.cancel => Err(WithholdReason::Cancelled),
            Ok(output) => {
                from_transform_output(output, &spec.kind, sealing).ok_or_else(unreadable_payload_error)
            }
            Err(ScriptError::Unavailable(reason)) => Err(WithholdReason::Unavailable(reason)),
            Err(error) => Err(WithholdReason::TransformFailed(error.to_string())),
        };
    }
    prepared
}

/// Builds a delivery's content from the stored payload or the stored output of its transform.
fn from_stored_payload<'a>(
    keyring: &Keyring,
    due: &'a DueDelivery,
) -> Result<OutgoingContent<'a>, WithholdReason> {
    let event = &due.event.new;
    // A filter error applies only to the first run. A later run is a replay, in which a user has chosen to send the
    // event, or to run the current filters.
    if due.delivery.run.0 == 1
        && let Some(reason) = event.filter_error(due.destination.number)
    {
        return Err(WithholdReason::FilterFailed(reason.to_owned()));
    }
    let sealing = EventEncryption::for_delivery(keyring, due)
        .map_err(|locked| WithholdReason::Unavailable(locked.to_string()))?;
    let open = |stored| {
        sealing
            .decode_payload(stored)
            .ok_or_else(unreadable_payload_error)
    };
    let (body, content_type, overrides) = match &due.transformed {
        None => (&event.payload, event.content_type.clone(), None),
        Some(stored) => {
            let request: TransformedRequest =
                serde_json::from_slice(&open(&stored.request)?).map_err(|_| unreadable_payload_error())?;
            let overrides = request
                .overrides(&due.destination.spec.kind)
                .map_err(WithholdReason::TransformFailed)?;
            (&stored.body, request.content_type, overrides)
        }
    };
    Ok(OutgoingContent {
        body: open(body)?,
        content_type,
        overrides,
        transformed: None,
        sealing,
    })
}

/// Builds a delivery's content from the output of a transform that has just run.
fn from_transform_output<'a>(
    output: TransformOutput,
    kind: &str,
    sealing: EventEncryption<'a>,
) -> Option<OutgoingContent<'a>> {
    let request = TransformedRequest::from_output(&output);
    let transformed = TransformResult {
        body: sealing.encode_payload(output.body.clone())?,
        request: sealing.encode_payload(serde_json::to_vec(&request).ok()?.into())?,
    };
    Some(OutgoingContent {
        body: output.body,
        overrides: request.overrides(kind).ok()?,
        content_type: request.content_type,
        transformed: Some(transformed),
        sealing,
    })
}

pub(super) fn unreadable_payload_error() -> WithholdReason {
    WithholdReason::Unavailable("the payload cannot be decompressed".to_owned())
}
