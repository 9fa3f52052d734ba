//! Builds the content to send for each delivery: the event's payload, the stored output of an earlier transform, or the
//! output of running the transform now. This is the only place where payloads are decrypted for a destination.

use bytes::Bytes;
use pushrail_adapters::webhooks::overrides::RequestOverrides;
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::outcome::{Cause, Failure, FailureClass};
use pushrail_model::payload::TransformResult;
use pushrail_scripts::{ScriptError, ScriptRunner, TransformOutput};

use crate::delivery::sealing::Sealing;
use crate::keyring::Keyring;
use crate::transform::{self, Request};

/// The content to send for one delivery.
pub(super) struct Outgoing<'a> {
    pub(super) body: Bytes,
    pub(super) content_type: String,
    pub(super) overrides: Option<RequestOverrides>,
    /// The transform's output if it ran for this attempt. It is stored with the attempt.
    pub(super) transformed: Option<TransformResult>,
    pub(super) sealing: Sealing<'a>,
}

/// Why nothing is sent for a delivery.
pub(super) enum Withheld {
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

impl Withheld {
    /// Returns the failure to record for the attempt, and the error message.
    pub(super) fn failure(&self) -> (Failure, &str) {
        let script = (FailureClass::Permanent, Cause::Script);
        let ((class, cause), why, detail) = match self {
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
                why: why.to_owned(),
            },
            detail,
        )
    }
}

/// Whether an attempt of this delivery runs a transform.
pub(super) fn runs_transform(due: &DueDelivery) -> bool {
    due.transformed.is_none() && !due.destination.spec.transform.is_empty()
}

/// Builds the content for each of a destination's deliveries, in order. `withheld` lists, by index, the deliveries that
/// must not be sent because of a replay's filters.
pub(super) async fn make<'a>(
    scripts: &ScriptRunner,
    keyring: &Keyring,
    tenant: &str,
    batch: &'a [DueDelivery],
    withheld: Vec<(usize, Withheld)>,
) -> Vec<Result<Outgoing<'a>, Withheld>> {
    let mut made: Vec<_> = batch.iter().map(|due| stored(keyring, due)).collect();
    for (place, why) in withheld {
        made[place] = Err(why);
    }
    let (mut places, mut events) = (Vec::new(), Vec::new());
    for (place, (due, outgoing)) in batch.iter().zip(&made).enumerate() {
        if let (true, Ok(outgoing)) = (runs_transform(due), outgoing) {
            places.push((place, outgoing.sealing));
            events.push(transform::script_event(&due.event, outgoing.body.clone()));
        }
    }
    let Some(first) = batch.first().filter(|_| !events.is_empty()) else {
        return made;
    };
    let spec = &first.destination.spec;
    let outputs = transform::run(scripts, tenant, spec, events).await;
    for ((place, sealing), output) in places.into_iter().zip(outputs) {
        made[place] = match output {
            Ok(output) if output.cancel => Err(Withheld::Cancelled),
            Ok(output) => fresh(output, &spec.kind, sealing).ok_or_else(unreadable),
            Err(ScriptError::Unavailable(why)) => Err(Withheld::Unavailable(why)),
            Err(error) => Err(Withheld::TransformFailed(error.to_string())),
        };
    }
    made
}

/// Builds a delivery's content from the stored payload or the stored output of its transform.
fn stored<'a>(keyring: &Keyring, due: &'a DueDelivery) -> Result<Outgoing<'a>, Withheld> {
    let event = &due.event.new;
    // A filter error applies only to the first run. A later run is a replay, in which a user has chosen to send the
    // event, or to run the current filters.
    if due.delivery.run.0 == 1
        && let Some(why) = event.filter_error(due.destination.number)
    {
        return Err(Withheld::FilterFailed(why.to_owned()));
    }
    let sealing = Sealing::of(keyring, due).map_err(|locked| Withheld::Unavailable(locked.to_string()))?;
    let open = |kept| sealing.open(kept).ok_or_else(unreadable);
    let (body, content_type, overrides) = match &due.transformed {
        None => (&event.payload, event.content_type.clone(), None),
        Some(kept) => {
            let request: Request = serde_json::from_slice(&open(&kept.request)?).map_err(|_| unreadable())?;
            let overrides = request
                .overrides(&due.destination.spec.kind)
                .map_err(Withheld::TransformFailed)?;
            (&kept.body, request.content_type, overrides)
        }
    };
    Ok(Outgoing {
        body: open(body)?,
        content_type,
        overrides,
        transformed: None,
        sealing,
    })
}

/// Builds a delivery's content from the output of a transform that has just run.
fn fresh<'a>(output: TransformOutput, kind: &str, sealing: Sealing<'a>) -> Option<Outgoing<'a>> {
    let request = Request::of(&output);
    let transformed = TransformResult {
        body: sealing.keep(output.body.clone())?,
        request: sealing.keep(serde_json::to_vec(&request).ok()?.into())?,
    };
    Some(Outgoing {
        body: output.body,
        overrides: request.overrides(kind).ok()?,
        content_type: request.content_type,
        transformed: Some(transformed),
        sealing,
    })
}

pub(super) fn unreadable() -> Withheld {
    Withheld::Unavailable("the payload cannot be decompressed".to_owned())
}
