//! The encoding of attempts and attempt records.

use bytes::Bytes;
use prost::Message;

use pushrail_model::attempt::{Attempt, AttemptRecord, BatchExchange, BatchRejection, RequestProvenance};
use pushrail_model::delivery::AttemptMark;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::time::Timestamp;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, WireMessage, choice, message, message_fields, require_oneof};

choice!(FailureClass = FailureClass { Transient, Permanent });
choice!(
    Cause = Cause {
        Duplicate,
        Network,
        Timeout,
        Throttle,
        Server,
        Auth,
        Missing,
        Rejected,
        TooLarge,
        FailedWithBatch,
        Expired,
        Unknown,
        Script
    }
);
choice!(
    DeathReason = DeathReason {
        Permanent,
        AttemptsExhausted,
        WindowExhausted
    }
);

message!(
    DeliveryKey = DeliveryKey {
        partition,
        tenant,
        destination,
        seq: (index, position),
    }
);
message!(
    Failure = Failure {
        class,
        cause,
        disables,
        slow_down,
        why,
    }
);
message!(
    Observed = Observed {
        status,
        detail,
        excerpt,
        excerpt_cut,
        retry_after,
        remote,
        excerpt_sealed
    }
);
message!(
    BatchExchange = Exchange {
        first: (index, position),
        destination_index: place,
        run,
        number,
        events,
        bytes,
    }
);
message!(
    BatchRejection = Refusal {
        first: (index, position),
        destination_index: place,
        start,
        duration: took,
        events,
        failure,
        observed,
    }
);
message!(
    AttemptRecord = AttemptRecord {
        attempt,
        recorded,
        effective,
        next_due,
        displaced,
    }
);
message!(
    Attempt = Attempt {
        delivery,
        run,
        number,
        epoch,
        node,
        start,
        duration: took,
        outcome: failure,
        observed,
        verdict,
        destination_index: place,
        event_type,
        exchange,
        rejections: refusals,
        transformed_by,
        transformed,
        sent,
    }
);
message!(
    RequestProvenance = Sent {
        destination_version,
        url_changed,
        method_changed,
        headers_changed,
    }
);

/// Encodes an attempt record from its parts, which avoids cloning the attempt.
pub(crate) fn encode_attempt_record(
    attempt: &Attempt,
    recorded: Timestamp,
    effective: bool,
    next_due: Option<Timestamp>,
    displaced: Option<AttemptMark>,
) -> Bytes {
    let row = proto::AttemptRecord {
        attempt: Some(proto::Attempt {
            transformed: None,
            ..attempt.to_wire()
        }),
        recorded: recorded.0,
        effective,
        next_due: next_due.map(|due| due.0),
        displaced: displaced.map(|mark| mark.to_wire()),
    };
    row.encode_to_vec().into()
}

/// An outcome is encoded as an optional failure, which is absent if the attempt succeeded.
impl WireField<Option<proto::Failure>> for Outcome {
    fn to_field(&self) -> Option<proto::Failure> {
        match self {
            Self::Delivered => None,
            Self::Failed(failure) => failure.to_field(),
        }
    }

    fn from_field(found: Option<proto::Failure>, _: &'static str) -> Result<Self, DecodeError> {
        found.map_or(Ok(Self::Delivered), |failure| {
            Failure::from_wire(failure).map(Self::Failed)
        })
    }
}

impl WireMessage for Verdict {
    type Message = proto::Verdict;

    fn to_wire(&self) -> proto::Verdict {
        use proto::verdict::Verdict as Kind;
        proto::Verdict {
            verdict: Some(match *self {
                Self::Cancel => Kind::Cancel(proto::Cancel {}),
                Self::Exclude => Kind::Exclude(proto::Cancel {}),
                Self::Settle => Kind::Settle(proto::Settle {}),
                Self::Retry {
                    after,
                    window,
                    retries_max,
                } => Kind::Retry(proto::Retry {
                    after: after.0,
                    window: window.0,
                    retries_max,
                }),
                Self::DeadLetter(reason) => Kind::DeadLetter(reason.to_field()),
            }),
        }
    }

    fn from_wire(message: proto::Verdict) -> Result<Self, DecodeError> {
        use proto::verdict::Verdict as Kind;
        Ok(match require_oneof(message.verdict, "verdict")? {
            Kind::Settle(proto::Settle {}) => Self::Settle,
            Kind::Cancel(proto::Cancel {}) => Self::Cancel,
            Kind::Exclude(proto::Cancel {}) => Self::Exclude,
            Kind::Retry(retry) => Self::Retry {
                after: WireField::from_field(retry.after, "after")?,
                window: WireField::from_field(retry.window, "window")?,
                retries_max: retry.retries_max,
            },
            Kind::DeadLetter(reason) => Self::DeadLetter(WireField::from_field(reason, "death reason")?),
        })
    }
}

message_fields!(Verdict);
