//! The encoding of responses and rejections.

use pushrail_model::ids::{DestinationNo, JobNo, LogIndex, RouteNo, TenantNo};
use pushrail_model::replay::{DiscardOutcome, ReplayOutcome};
use pushrail_model::response::{AcceptResult, RecordResult, Rejection, Response};

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, WireMessage, choice, message, message_fields, require_oneof};
use crate::responses::BatchResponses;

choice!(
    RecordResult = AttemptAnswer {
        Effective,
        Late,
        Repeated,
        Unknown
    }
);
choice!(
    ReplayOutcome = ReplayAnswer {
        Started,
        NotDead,
        Unknown,
        Underway,
        NotWaiting,
        Discarded,
        DestinationRemoved,
        PayloadGone,
        KeyNeeded,
        Cancelled,
        Excluded
    }
);
choice!(
    DiscardOutcome = DiscardAnswer {
        Discarded,
        NotDead,
        Unknown
    }
);

message!(BatchResponses = Answers { index, responses });

impl WireMessage for Response {
    type Message = proto::Response;

    fn to_wire(&self) -> proto::Response {
        use proto::response::Response as Kind;
        proto::Response {
            response: Some(match self {
                Self::Done => Kind::Done(proto::Done {}),
                Self::Events(responses) => Kind::Events(proto::EventAnswers {
                    answers: responses.to_field(),
                }),
                Self::Attempts(responses) => Kind::Attempts(proto::AttemptAnswers {
                    answers: responses.to_field(),
                }),
                Self::Tenant { number, version } => Kind::Tenant(proto::TenantStands {
                    number: number.0,
                    version: *version,
                }),
                Self::Destination {
                    number,
                    version,
                    shard,
                } => Kind::Destination(proto::DestinationStands {
                    number: number.0,
                    version: *version,
                    shard: shard.to_field(),
                }),
                Self::Route { number, version } => Kind::Route(proto::RouteStands {
                    version: *version,
                    number: number.0,
                }),
                Self::Replay(responses) => Kind::Replay(proto::ReplayAnswers {
                    answers: responses.to_field(),
                }),
                Self::Discards(responses) => Kind::Discards(proto::DiscardAnswers {
                    answers: responses.to_field(),
                }),
                Self::Job { number, state } => Kind::Job(proto::JobStands {
                    number: number.0,
                    state: state.to_field(),
                }),
                Self::Shards(count) => Kind::Shards(*count),
                Self::Swept {
                    dropped,
                    retained,
                    more,
                } => Kind::Swept(proto::Swept {
                    dropped: *dropped,
                    retained: *retained,
                    more: *more,
                }),
                Self::Advanced { rows, done } => Kind::Advanced(proto::Advanced {
                    rows: *rows,
                    done: *done,
                }),
                Self::Rejected(rejection) => Kind::Rejected(rejection.to_wire()),
            }),
        }
    }

    fn from_wire(message: proto::Response) -> Result<Self, DecodeError> {
        use proto::response::Response as Kind;
        Ok(match require_oneof(message.response, "response")? {
            Kind::Done(proto::Done {}) => Self::Done,
            Kind::Events(events) => Self::Events(WireField::from_field(events.answers, "answers")?),
            Kind::Attempts(attempts) => Self::Attempts(WireField::from_field(attempts.answers, "answers")?),
            Kind::Tenant(tenant) => Self::Tenant {
                number: TenantNo(tenant.number),
                version: tenant.version,
            },
            Kind::Destination(destination) => Self::Destination {
                number: DestinationNo(destination.number),
                version: destination.version,
                shard: WireField::from_field(destination.shard, "shard")?,
            },
            Kind::Route(route) => Self::Route {
                number: RouteNo(route.number),
                version: route.version,
            },
            Kind::Replay(replay) => Self::Replay(WireField::from_field(replay.answers, "answers")?),
            Kind::Discards(discards) => Self::Discards(WireField::from_field(discards.answers, "answers")?),
            Kind::Job(job) => Self::Job {
                number: JobNo(job.number),
                state: WireField::from_field(job.state, "job state")?,
            },
            Kind::Shards(count) => Self::Shards(count),
            Kind::Swept(swept) => Self::Swept {
                dropped: swept.dropped,
                retained: swept.retained,
                more: swept.more,
            },
            Kind::Advanced(proto::Advanced { rows, done }) => Self::Advanced { rows, done },
            Kind::Rejected(rejection) => Self::Rejected(Rejection::from_wire(rejection)?),
        })
    }
}

impl WireMessage for AcceptResult {
    type Message = proto::EventAnswer;

    fn to_wire(&self) -> proto::EventAnswer {
        use proto::event_answer::Answer;
        proto::EventAnswer {
            answer: Some(match self {
                Self::Accepted {
                    event,
                    deliveries,
                    duplicate,
                } => Answer::Accepted(proto::Accepted {
                    event: event.to_field(),
                    deliveries: *deliveries,
                    duplicate: *duplicate,
                }),
                Self::KeyConflict { event } => Answer::KeyConflict(event.to_wire()),
                Self::RoutingChanged(index) => Answer::RoutingMoved(index.0),
                Self::UnknownTenant => Answer::UnknownTenant(proto::UnknownTenant {}),
            }),
        }
    }

    fn from_wire(message: proto::EventAnswer) -> Result<Self, DecodeError> {
        use proto::event_answer::Answer;
        Ok(match require_oneof(message.answer, "event answer")? {
            Answer::Accepted(accepted) => Self::Accepted {
                event: WireField::from_field(accepted.event, "event")?,
                deliveries: accepted.deliveries,
                duplicate: accepted.duplicate,
            },
            Answer::KeyConflict(event) => Self::KeyConflict {
                event: WireMessage::from_wire(event)?,
            },
            Answer::RoutingMoved(index) => Self::RoutingChanged(LogIndex(index)),
            Answer::UnknownTenant(proto::UnknownTenant {}) => Self::UnknownTenant,
        })
    }
}

impl WireMessage for Rejection {
    type Message = proto::Rejection;

    fn to_wire(&self) -> proto::Rejection {
        use proto::rejection::Rejection as Kind;
        let named = |kind: &String, id: &String| proto::NamedObject {
            kind: kind.clone(),
            id: id.clone(),
        };
        proto::Rejection {
            rejection: Some(match self {
                Self::AlreadyInitialised => Kind::AlreadyInitialised(proto::AlreadyInitialised {}),
                Self::AlreadyExists { kind, id } => Kind::AlreadyExists(named(kind, id)),
                Self::NotFound { kind, id } => Kind::NotFound(named(kind, id)),
                Self::RemovedSince { kind, id } => Kind::RemovedSince(named(kind, id)),
                Self::TenantDeleting { id } => Kind::TenantDeleting(id.clone()),
                Self::LimitReached { resource, limit } => Kind::LimitReached(proto::LimitReached {
                    what: resource.clone(),
                    limit: *limit,
                }),
                Self::VersionMoved { current } => Kind::VersionMoved(*current),
                Self::NotEmpty { kind, id, contents } => Kind::NotEmpty(proto::NotEmpty {
                    kind: kind.clone(),
                    id: id.clone(),
                    holds: contents.clone(),
                }),
            }),
        }
    }

    fn from_wire(message: proto::Rejection) -> Result<Self, DecodeError> {
        use proto::rejection::Rejection as Kind;
        Ok(match require_oneof(message.rejection, "rejection")? {
            Kind::AlreadyInitialised(proto::AlreadyInitialised {}) => Self::AlreadyInitialised,
            Kind::AlreadyExists(proto::NamedObject { kind, id }) => Self::AlreadyExists { kind, id },
            Kind::NotFound(proto::NamedObject { kind, id }) => Self::NotFound { kind, id },
            Kind::RemovedSince(proto::NamedObject { kind, id }) => Self::RemovedSince { kind, id },
            Kind::TenantDeleting(id) => Self::TenantDeleting { id },
            Kind::LimitReached(proto::LimitReached {
                what: resource,
                limit,
            }) => Self::LimitReached { resource, limit },
            Kind::VersionMoved(current) => Self::VersionMoved { current },
            Kind::NotEmpty(proto::NotEmpty {
                kind,
                id,
                holds: contents,
            }) => Self::NotEmpty { kind, id, contents },
        })
    }
}

message_fields!(Response, AcceptResult);
