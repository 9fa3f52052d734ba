//! The encoding of change log entries and actors.

use pushrail_model::change::{Action, Actor, Change, ChangeDetails, ObjectState};
use pushrail_model::ids::{DeliveryId, TenantId};

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, WireMessage, choice, message, message_fields, require_oneof};

choice!(
    Action = ChangeAction {
        TenantCreated,
        TenantUpdated,
        TenantRemoved,
        TenantRemovalStarted,
        DestinationCreated,
        DestinationUpdated,
        DestinationPaused,
        DestinationResumed,
        DestinationRemoved,
        DeliveriesCancelled,
        CredentialRotated,
        RouteCreated,
        RouteUpdated,
        RouteRemoved,
        DeadLettersReplayed,
        DeadLettersDiscarded,
        DeadLettersExpired,
        JobStarted,
        JobDone,
        JobCancelled,
        DestinationDisabled,
        MemberAdded,
        ClusterResumed,
        MemberMoved,
        MemberRemoved,
        ApiKeyCreated,
        ApiKeyRevoked,
        EventTypeCreated,
        EventTypeUpdated,
        EventTypeRemoved,
        ContactsUpdated,
        PortalUpdated,
        IssuerUpdated,
        IssuerKeyRotated,
        DeliveriesReplayed,
        DeliveriesRetried,
        JobPaused,
        JobResumed,
        DeliveriesRetransformed,
        EventExpunged,
        ExpungeStarted,
        ExpungeDone,
    }
);

message!(
    Actor = Actor {
        name,
        address,
        received_by
    }
);
message!(
    DeliveryId = DeliveryId {
        event,
        destination_index: place
    }
);
message!(
    Change = Change {
        at,
        actor,
        request_id,
        details,
        link,
    }
);

impl WireMessage for ObjectState {
    type Message = proto::ObjectState;

    fn to_wire(&self) -> proto::ObjectState {
        use proto::object_state::Object as Kind;
        proto::ObjectState {
            object: Some(match self {
                Self::Tenant {
                    description,
                    retention,
                    quota,
                    recipients,
                    profile,
                } => Kind::Tenant(proto::TenantObject {
                    description: description.clone(),
                    retention: retention.to_field(),
                    quota: quota.to_field(),
                    recipients: recipients.clone(),
                    profile: profile.to_field(),
                }),
                Self::Destination { spec, state } => Kind::Destination(proto::DestinationObject {
                    spec: spec.as_ref().to_field(),
                    state: state.to_field(),
                }),
                Self::Route {
                    patterns,
                    disabled,
                    destination,
                    filter,
                } => Kind::Route(proto::RouteObject {
                    pattern: patterns.to_field(),
                    disabled: *disabled,
                    filter: filter.clone(),
                    destination: destination.to_field(),
                }),
                Self::Job {
                    kind,
                    cause,
                    state,
                    total,
                    taken,
                    passed,
                    window,
                    event_type,
                    retransform,
                } => Kind::Job(proto::JobObject {
                    kind: kind.to_field(),
                    cause: cause.to_field(),
                    state: state.to_field(),
                    total: *total,
                    taken: *taken,
                    passed: *passed,
                    window: window.to_field(),
                    event_type: event_type.to_field(),
                    retransform: *retransform,
                }),
                Self::EventType(registered) => Kind::EventType(registered.to_wire()),
                Self::Portal(settings) => Kind::Portal(settings.to_wire()),
                Self::Issuer { url, keys } => Kind::Issuer(proto::IssuerObject {
                    url: url.clone(),
                    keys: keys.clone(),
                }),
                Self::Member { addresses } => Kind::Member(addresses.to_wire()),
                Self::ApiKey(key) => Kind::ApiKey(key.to_wire()),
            }),
        }
    }

    fn from_wire(message: proto::ObjectState) -> Result<Self, DecodeError> {
        use proto::object_state::Object as Kind;
        Ok(match require_oneof(message.object, "image")? {
            Kind::Tenant(tenant) => Self::Tenant {
                description: tenant.description,
                recipients: tenant.recipients,
                profile: WireField::from_field(tenant.profile, "profile")?,
                retention: WireField::from_field(tenant.retention, "retention")?,
                quota: WireField::from_field(tenant.quota, "quota")?,
            },
            Kind::Destination(destination) => Self::Destination {
                spec: Box::new(WireField::from_field(destination.spec, "destination spec")?),
                state: WireField::from_field(destination.state, "destination state")?,
            },
            Kind::Route(route) => Self::Route {
                filter: route.filter,
                patterns: WireField::from_field(route.pattern, "pattern")?,
                disabled: route.disabled,
                destination: WireField::from_field(route.destination, "destination id")?,
            },
            Kind::Job(job) => Self::Job {
                kind: WireField::from_field(job.kind, "kind of job")?,
                cause: WireField::from_field(job.cause, "cause")?,
                state: WireField::from_field(job.state, "job state")?,
                total: job.total,
                retransform: job.retransform,
                taken: job.taken,
                passed: job.passed,
                window: WireField::from_field(job.window, "window")?,
                event_type: WireField::from_field(job.event_type, "event type")?,
            },
            Kind::EventType(registered) => Self::EventType(WireMessage::from_wire(registered)?),
            Kind::Portal(settings) => Self::Portal(Box::new(WireMessage::from_wire(settings)?)),
            Kind::Issuer(proto::IssuerObject { url, keys }) => Self::Issuer { url, keys },
            Kind::Member(addresses) => Self::Member {
                addresses: WireMessage::from_wire(addresses)?,
            },
            Kind::ApiKey(key) => Self::ApiKey(Box::new(WireMessage::from_wire(key)?)),
        })
    }
}

impl WireMessage for ChangeDetails {
    type Message = proto::ChangeDetails;

    fn to_wire(&self) -> proto::ChangeDetails {
        proto::ChangeDetails {
            tenant: self.tenant.to_field(),
            object: self.object.clone(),
            action: self.action.to_field(),
            version: self.version,
            before: self.before.to_field(),
            after: self.after.to_field(),
            count: self.count,
            deliveries: self.deliveries.to_field(),
            overlap_until: self.overlap_until.to_field(),
            job: self.job.to_field(),
            refilter: self.refilter,
            overlap_before: self.overlap_before.to_field(),
        }
    }

    fn from_wire(message: proto::ChangeDetails) -> Result<Self, DecodeError> {
        Ok(Self {
            // A change that concerns the whole cluster, such as a new member, is stored with an empty tenant id.
            tenant: if message.tenant.is_empty() {
                TenantId::cluster_scope()
            } else {
                WireField::from_field(message.tenant, "tenant id")?
            },
            object: message.object,
            action: WireField::from_field(message.action, "action")?,
            version: message.version,
            before: WireField::from_field(message.before, "before")?,
            after: WireField::from_field(message.after, "after")?,
            count: message.count,
            deliveries: WireField::from_field(message.deliveries, "deliveries")?,
            overlap_until: WireField::from_field(message.overlap_until, "overlap_until")?,
            overlap_before: WireField::from_field(message.overlap_before, "overlap_before")?,
            job: WireField::from_field(message.job, "job")?,
            refilter: message.refilter,
        })
    }
}

message_fields!(ObjectState, ChangeDetails);
