//! The encoding of responses and rejections.

use pushrail_model::ids::{DestinationNo, JobNo, LogIndex, RouteNo, TenantNo};
use pushrail_model::replay::{DiscardOutcome, ReplayOutcome};
use pushrail_model::response::{AcceptResult, RecordResult, Rejection, Response};

use crate::answers::Answers;
use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{Field, Wire, choice, chosen, message, message_fields};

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

message!(Answers = Answers { index, responses });

impl Wire for Response {
    type Message = proto::Response;

    fn to_wire(&self) -> proto::Response {
        use proto::response::Response as Kind;
        proto::Response {
            response: Some(match self {
                Self::Done => Kind::Done(proto::Done {}),
                Self::Events(answers) => Kind::Events(proto::EventAnswers {
                    answers: answers.to_field(),
                }),
                Self::Attempts(answers) => Kind::Attempts(proto::AttemptAnswers {
                    answers: answers.to_field(),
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
                Self::Replay(answers) => Kind::Replay(proto::ReplayAnswers {
                    answers: answers.to_field(),
                }),
                Self::Discards(answers) => Kind::Discards(proto::DiscardAnswers {
                    answers: answers.to_field(),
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
        Ok(match chosen(message.response, "response")? {
            Kind::Done(proto::Done {}) => Self::Done,
            Kind::Events(events) => Self::Events(Field::from_field(events.answers, "answers")?),
            Kind::Attempts(attempts) => Self::Attempts(Field::from_field(attempts.answers, "answers")?),
            Kind::Tenant(tenant) => Self::Tenant {
                number: TenantNo(tenant.number),
                version: tenant.version,
            },
            Kind::Destination(destination) => Self::Destination {
                number: DestinationNo(destination.number),
                version: destination.version,
                shard: Field::from_field(destination.shard, "shard")?,
            },
            Kind::Route(route) => Self::Route {
                number: RouteNo(route.number),
                version: route.version,
            },
            Kind::Replay(replay) => Self::Replay(Field::from_field(replay.answers, "answers")?),
            Kind::Discards(discards) => Self::Discards(Field::from_field(discards.answers, "answers")?),
            Kind::Job(job) => Self::Job {
                number: JobNo(job.number),
                state: Field::from_field(job.state, "job state")?,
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

impl Wire for AcceptResult {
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
        Ok(match chosen(message.answer, "event answer")? {
            Answer::Accepted(accepted) => Self::Accepted {
                event: Field::from_field(accepted.event, "event")?,
                deliveries: accepted.deliveries,
                duplicate: accepted.duplicate,
            },
            Answer::KeyConflict(event) => Self::KeyConflict {
                event: Wire::from_wire(event)?,
            },
            Answer::RoutingMoved(index) => Self::RoutingChanged(LogIndex(index)),
            Answer::UnknownTenant(proto::UnknownTenant {}) => Self::UnknownTenant,
        })
    }
}

impl Wire for Rejection {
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
                Self::LimitReached {
                    resource: what,
                    limit,
                } => Kind::LimitReached(proto::LimitReached {
                    what: what.clone(),
                    limit: *limit,
                }),
                Self::VersionMoved { current: present } => Kind::VersionMoved(*present),
                Self::NotEmpty {
                    kind,
                    id,
                    contents: holds,
                } => Kind::NotEmpty(proto::NotEmpty {
                    kind: kind.clone(),
                    id: id.clone(),
                    holds: holds.clone(),
                }),
            }),
        }
    }

    fn from_wire(message: proto::Rejection) -> Result<Self, DecodeError> {
        use proto::rejection::Rejection as Kind;
        Ok(match chosen(message.rejection, "rejection")? {
            Kind::AlreadyInitialised(proto::AlreadyInitialised {}) => Self::AlreadyInitialised,
            Kind::AlreadyExists(proto::NamedObject { kind, id }) => Self::AlreadyExists { kind, id },
            Kind::NotFound(proto::NamedObject { kind, id }) => Self::NotFound { kind, id },
            Kind::RemovedSince(proto::NamedObject { kind, id }) => Self::RemovedSince { kind, id },
            Kind::TenantDeleting(id) => Self::TenantDeleting { id },
            Kind::LimitReached(proto::LimitReached { what, limit }) => Self::LimitReached {
                resource: what,
                limit,
            },
            Kind::VersionMoved(present) => Self::VersionMoved { current: present },
            Kind::NotEmpty(proto::NotEmpty { kind, id, holds }) => Self::NotEmpty {
                kind,
                id,
                contents: holds,
            },
        })
    }
}

message_fields!(Response, AcceptResult);
