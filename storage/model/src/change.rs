//! The change log, an audit trail of who changed what, when and from where, with the object's state before and after.
//! Invariant: the change log never contains a credential.

use bytes::Bytes;

use crate::api_key::ApiKey;
use crate::destination::{DestinationSpec, DestinationState};
use crate::event_types::RegisteredType;
use crate::ids::{DeliveryId, DestinationId, JobNo, NodeId, TenantId};
use crate::job::{JobKind, JobState, JobWindow};
use crate::member::NodeAddresses;
use crate::outcome::Cause;
use crate::portal::PortalSettings;
use crate::quota::Quota;
use crate::retention::Retention;
use crate::route::Patterns;
use crate::tenant::Profile;
use crate::time::Timestamp;

/// The caller who requested a change. Unless callers are authenticated, the name is whatever the caller claims.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actor {
    /// The name that the caller gave, or empty.
    pub name: String,
    /// The caller's address and port.
    pub address: String,
    /// The node that received the request.
    pub received_by: NodeId,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// A tenant was created.
    TenantCreated,
    /// A tenant was changed.
    TenantUpdated,
    /// A tenant was removed.
    TenantRemoved,
    /// The removal of a tenant and all its contents was started.
    TenantRemovalStarted,
    /// A destination was created.
    DestinationCreated,
    /// A destination was changed.
    DestinationUpdated,
    /// A destination was paused.
    DestinationPaused,
    /// A destination was resumed.
    DestinationResumed,
    /// A destination was removed.
    DestinationRemoved,
    /// The cancellation of a removed destination's scheduled deliveries and dead letters finished.
    DeliveriesCancelled,
    /// A destination's credential was rotated.
    CredentialRotated,
    /// A route was created.
    RouteCreated,
    /// A route was changed.
    RouteUpdated,
    /// A route was removed, either on its own or together with its destination.
    RouteRemoved,
    /// Dead letters were replayed.
    DeadLettersReplayed,
    /// Dead letters were discarded.
    DeadLettersDiscarded,
    /// Dead letters expired because they were not replayed or discarded in time.
    DeadLettersExpired,
    /// A job was started.
    JobStarted,
    /// A job processed all of its deliveries.
    JobDone,
    /// A job was cancelled before it finished.
    JobCancelled,
    /// A destination was disabled, because of a receiver's response or after failing for too long.
    DestinationDisabled,
    /// The addition of a node to the cluster was requested.
    MemberAdded,
    /// A change of a member's addresses was requested.
    MemberMoved,
    /// The permanent removal of a member was requested.
    MemberRemoved,
    /// An API key was created.
    ApiKeyCreated,
    /// An API key was revoked.
    ApiKeyRevoked,
    /// An event type was registered.
    EventTypeCreated,
    /// A registered event type was changed.
    EventTypeUpdated,
    /// An event type was removed from the catalogue.
    EventTypeRemoved,
    /// A tenant's contacts were replaced. The addresses are not recorded.
    ContactsUpdated,
    /// The portal's settings were changed.
    PortalUpdated,
    /// The issuer's URL was set or changed, or the issuer was turned off.
    IssuerUpdated,
    /// The issuer's signing key was rotated.
    IssuerKeyRotated,
    /// Selected deliveries were replayed, regardless of how they had ended.
    DeliveriesReplayed,
    /// Selected deliveries that were waiting for a retry were made due immediately.
    DeliveriesRetried,
    /// A job was paused.
    JobPaused,
    /// A paused job was resumed.
    JobResumed,
    /// Selected deliveries were replayed with their destination's current transform.
    DeliveriesRetransformed,
    /// The payload of an event was erased.
    EventExpunged,
    /// The erasure of all of a tenant's payloads started.
    ExpungeStarted,
    /// The erasure of all of a tenant's payloads finished.
    ExpungeDone,
    /// A restored cluster was resumed.
    ClusterResumed,
}

/// A snapshot of an object, without its credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectState {
    /// A tenant.
    Tenant {
        /// A human-readable description.
        description: String,
        /// How long the tenant's data is kept.
        retention: Retention,
        /// The tenant's publishing limits.
        quota: Quota,
        /// The public keys that new payloads are encrypted for. If empty, payloads are not encrypted.
        recipients: Vec<String>,
        /// The display name and the labels.
        profile: Profile,
    },
    /// A destination.
    Destination {
        /// The destination's configuration, with an empty credential.
        spec: Box<DestinationSpec>,
        /// Whether the destination was active, paused, disabled or removed.
        state: DestinationState,
    },
    /// A route.
    Route {
        /// The event types that the route matches.
        patterns: Patterns,
        /// Whether the route was switched off.
        disabled: bool,
        /// The route's destination.
        destination: DestinationId,
        /// The route's filter, or empty.
        filter: String,
    },
    /// A job.
    Job {
        /// What the job does with its deliveries.
        kind: JobKind,
        /// If set, the job covers only dead letters whose last attempt failed with this cause.
        cause: Option<Cause>,
        /// The job's state.
        state: JobState,
        /// The number of deliveries that the job covered when it started, or `None` if they could not be counted.
        total: Option<u64>,
        /// The number of deliveries that the job had replayed, discarded or retried.
        taken: u64,
        /// The number of deliveries that the job had examined and skipped.
        passed: u64,
        /// The time range whose events the job replays, or `None` for any other kind of job.
        window: Option<JobWindow>,
        /// If set, the job covers only events whose type matches.
        event_type: Option<Patterns>,
        /// Whether replayed deliveries run their destination's current transform instead of reusing the stored output
        /// of an earlier transform.
        retransform: bool,
    },
    /// A registered event type, with the hashes of its schema and example.
    EventType(RegisteredType),
    /// The portal's settings, without the logo's image.
    Portal(Box<PortalSettings>),
    /// The issuer, without its private keys.
    Issuer {
        /// The public URL, or empty if the issuer was off.
        url: String,
        /// The ids of the published keys, oldest first.
        keys: Vec<String>,
    },
    /// A member of the cluster.
    Member {
        /// The member's addresses.
        addresses: NodeAddresses,
    },
    /// An API key, without the hash of its secret.
    ApiKey(Box<ApiKey>),
}

/// Describes a change: what was done, and to which object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeDetails {
    /// The object's tenant, or [`TenantId::cluster_scope`] for a change to the cluster.
    pub tenant: TenantId,
    /// The id of the changed destination, route, event or member. Empty if the change affects the tenant itself or
    /// several destinations.
    pub object: String,
    /// The kind of change.
    pub action: Action,
    /// The object's version after the change, or 0 if it has no version.
    pub version: u64,
    /// The object before the change. `None` if it did not exist, or if none of the recorded fields changed.
    pub before: Option<ObjectState>,
    /// The object after the change. `None` if it no longer exists, or if none of the recorded fields changed.
    pub after: Option<ObjectState>,
    /// The number of affected deliveries.
    pub count: u64,
    /// The affected deliveries, if the caller selected them individually.
    pub deliveries: Vec<DeliveryId>,
    /// For a credential rotation, the time at which the replaced credential expires.
    pub overlap_until: Option<Timestamp>,
    /// For a credential rotation, the time at which the credential that the previous rotation replaced was due to
    /// expire, before this change was made.
    pub overlap_before: Option<Timestamp>,
    /// The affected job, if any.
    pub job: Option<JobNo>,
    /// For a replay or a replay job, whether it runs the current filters on deliveries whose filter failed.
    pub refilter: bool,
}

impl ChangeDetails {
    /// Creates the details for `action` on `object`, with all other fields empty.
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
            refilter: false,
        }
    }
}

/// An entry of the change log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// When the change was applied, in cluster time.
    pub at: Timestamp,
    /// Who requested the change.
    pub actor: Actor,
    /// The id of the request.
    pub request_id: String,
    /// What was changed.
    pub details: ChangeDetails,
    /// The entry's link in the hash chain that protects the tenant's change log. `None` for entries that were written
    /// before the chain existed.
    pub link: Option<ChangeLink>,
}

/// A link in the change log's hash chain. Verifying the whole chain proves that no entry was altered, removed or
/// inserted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeLink {
    /// The entry's position in the chain, starting at 1.
    pub number: u64,
    /// The hash of the previous entry, or empty for the first entry.
    pub previous: Bytes,
    /// The SHA-256 of the entry's record, which includes `number` and `previous`.
    pub hash: Bytes,
}
