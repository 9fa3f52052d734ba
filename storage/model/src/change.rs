//! The audit trail of people: who changed what, when and from where, with what was there before and after.
//! Invariant: no credential is ever in it.

use bytes::Bytes;

use crate::api_key::ApiKey;
use crate::destination::{DestinationSpec, DestinationState};
use crate::ids::{DeliveryId, DestinationId, JobNo, NodeId, TenantId};
use crate::job::{JobKind, JobState, JobWindow};
use crate::member::NodeAddresses;
use crate::outcome::Cause;
use crate::quota::Quota;
use crate::retention::Retention;
use crate::route::Pattern;
use crate::time::Timestamp;

/// Who asked for a change, as far as is known: until callers prove who they are, the name is what they say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actor {
    /// The name that the caller gave; empty where it gave none.
    pub name: String,
    /// From where the call came: address and port.
    pub address: String,
    /// The node that was asked.
    pub received_by: NodeId,
}

/// What was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// A tenant was made.
    TenantCreated,
    /// A tenant was changed.
    TenantUpdated,
    /// A tenant was removed.
    TenantRemoved,
    /// A destination was made.
    DestinationCreated,
    /// A destination was changed.
    DestinationUpdated,
    /// A destination was paused.
    DestinationPaused,
    /// A destination was resumed.
    DestinationResumed,
    /// A destination was removed.
    DestinationRemoved,
    /// The last of a removed destination's open deliveries was cancelled.
    DeliveriesCancelled,
    /// A destination's credential was followed by another.
    CredentialRotated,
    /// A route was made.
    RouteCreated,
    /// A route was changed.
    RouteUpdated,
    /// A route was removed, by itself or with its destination.
    RouteRemoved,
    /// Dead letters were started again.
    DeadLettersReplayed,
    /// Dead letters were given up.
    DeadLettersDiscarded,
    /// Dead letters expired, since nobody had dealt with them in time.
    DeadLettersExpired,
    /// A replay or a discard of all dead letters of a destination was begun.
    JobStarted,
    /// A job has met all that it was started for.
    JobDone,
    /// A job was ended before.
    JobCancelled,
    /// A destination was disabled by what its receiver said.
    DestinationDisabled,
    /// A node was to join the cluster.
    MemberAdded,
    /// A member was to have other addresses.
    MemberMoved,
    /// A member was to leave for good.
    MemberRemoved,
    /// A key for the API was made.
    ApiKeyCreated,
    /// A key for the API was revoked.
    ApiKeyRevoked,
    /// Chosen deliveries were started again, whatever had become of them.
    DeliveriesReplayed,
    /// Chosen deliveries that waited for a retry became due.
    DeliveriesRetried,
    /// A job was stopped, and may go on.
    JobPaused,
    /// A job that was stopped goes on.
    JobResumed,
    /// Chosen deliveries were started again, with their destination's present transform.
    DeliveriesRetransformed,
    /// The payload of an event was erased.
    EventExpunged,
    /// All payloads of a tenant are being erased.
    ExpungeStarted,
    /// All payloads of a tenant were erased.
    ExpungeDone,
    /// A restored cluster was resumed.
    ClusterResumed,
}

/// How an object stood, without its credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectState {
    /// A tenant.
    Tenant {
        /// For people.
        description: String,
        /// How long its rows are kept.
        retention: Retention,
        /// How much it may publish.
        quota: Quota,
        /// For whom the payloads of new events are sealed; none: they are not.
        recipients: Vec<String>,
    },
    /// A destination.
    Destination {
        /// With an empty credential.
        spec: Box<DestinationSpec>,
        /// Whether it was served.
        state: DestinationState,
    },
    /// A route.
    Route {
        /// Which event types.
        pattern: Pattern,
        /// To which destination.
        destination: DestinationId,
        /// Its filter; empty: none.
        filter: String,
    },
    /// A job.
    Job {
        /// What it does.
        kind: JobKind,
        /// Only with dead letters whose last attempt failed of this.
        cause: Option<Cause>,
        /// How far it was.
        state: JobState,
        /// How many it was started for; unknown where causes were not counted yet.
        total: Option<u64>,
        /// Dead letters that it had replayed or discarded.
        taken: u64,
        /// Dead letters that it had met and left.
        passed: u64,
        /// Which deliveries it replays; `None`: dead letters.
        window: Option<JobWindow>,
        /// Whether deliveries run their destination's present transform, instead of sending the same again.
        retransform: bool,
    },
    /// A member of the cluster.
    Member {
        /// Where it was reached.
        addresses: NodeAddresses,
    },
    /// A key for the API, without what is known of its secret.
    ApiKey(Box<ApiKey>),
}

/// What was done to what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeDetails {
    /// Whose; [`TenantId::none`]: the cluster's.
    pub tenant: TenantId,
    /// The destination, route, event or member; empty where it was the tenant itself, or several destinations.
    pub object: String,
    /// What was done.
    pub action: Action,
    /// The object's version afterwards; 0 where it has none.
    pub version: u64,
    /// How it stood; `None` where it was not there, or nothing of it changed that is shown.
    pub before: Option<ObjectState>,
    /// How it stands; the same.
    pub after: Option<ObjectState>,
    /// How many deliveries it touched.
    pub count: u64,
    /// Which, where they were chosen one by one.
    pub deliveries: Vec<DeliveryId>,
    /// Until when the credential before counts too.
    pub overlap_until: Option<Timestamp>,
    /// Until when the one before that would have counted.
    pub overlap_before: Option<Timestamp>,
    /// The job that it was about.
    pub job: Option<JobNo>,
}

impl ChangeDetails {
    /// This fact of this object, and nothing more to say yet.
    pub fn new(tenant: &TenantId, object: &str, action: Action) -> Self {
        Self {
            tenant: tenant.clone(),
            object: object.to_owned(),
            action,
            version: 0,
            before: None,
            after: None,
            count: 0,
            deliveries: Vec::new(),
            overlap_until: None,
            overlap_before: None,
            job: None,
        }
    }
}

/// One change, as it is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// When, in the state's time.
    pub at: Timestamp,
    /// Who.
    pub actor: Actor,
    /// The request that asked for it.
    pub request_id: String,
    /// What.
    pub details: ChangeDetails,
    /// Its place in the chain of its tenant's changes; `None`: from before there was one.
    pub link: Option<ChangeLink>,
}

/// A change's place in a chain: whoever has all of it can tell that nothing was altered, left out or put in between.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeLink {
    /// Its number, from 1.
    pub number: u64,
    /// The hash of the change before it; empty where it is the first.
    pub previous: Bytes,
    /// The SHA-256 of its record, which has the two others in it.
    pub hash: Bytes,
}
