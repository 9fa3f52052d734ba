//! The commands that change the state. Each has a file with its fields, its encoding and its handler. A command applies
//! to one partition or to the whole cluster. It contains the results of decisions, such as routing, that were made
//! before it was proposed.
//!
//! Invariant: a rejected command writes nothing, because handlers validate before they write.

mod accept_events;
mod advance_backfill;
mod advance_expunge;
mod advance_job;
mod advance_tenant_removal;
mod assign_shards;
mod assign_subject;
mod batch;
mod cancel_deliveries;
mod cancel_job;
mod change_members;
mod clear_fault;
mod count_causes;
mod disable_destination;
mod discard_dead_letters;
mod drop_buckets;
mod drop_emails;
mod drop_events;
mod drop_requests;
mod drop_retained;
mod expire_dead_letters;
mod expunge_event;
mod expunge_tenant;
mod format;
mod index_attempts;
mod init_cluster;
mod put_api_key;
mod put_destination;
mod put_event_type;
mod put_route;
mod put_tenant;
mod queue_email;
mod raise_format;
mod record_alerts;
mod record_attempts;
mod record_certificate_warning;
mod record_denied;
mod record_email;
mod record_verification;
mod release_shards;
mod remove_api_key;
mod remove_destination;
mod remove_event_type;
mod remove_route;
mod remove_tenant;
mod resume_cluster;
mod rewrap_credentials;
mod rewrap_issuer_keys;
mod rewrap_keys;
mod rotate_credential;
mod rotate_issuer_key;
mod set_contacts;
mod set_destination_state;
mod set_issuer;
mod set_job_state;
mod start_job;
mod start_replay;
mod start_tenant_removal;
mod update_destination;
mod update_portal;
mod update_route;
mod update_tenant;
mod verify_slice;
mod verify_state;
mod weight;

use pushrail_model::response::Response;

use crate::codec::wire::WireMessage;
use crate::codec::{DecodeError, proto};
use crate::context::ApplyContext;
use crate::store::StoreError;

pub use crate::command::advance_backfill::SelectedEvent;
pub use crate::command::advance_job::SkippedRange;
pub(crate) use crate::command::advance_job::waiting::was_awaiting_retry_before;
pub(crate) use crate::command::advance_job::window::{
    delivery_key_range, replay_includes_destination, replay_selects_delivery,
};
pub use crate::command::assign_shards::{MoveKind, ShardMove};
pub use crate::command::batch::{Batch, Entry};
pub use crate::command::change_members::MemberChange;
pub use crate::command::drop_buckets::BucketKind;
pub use crate::command::drop_requests::{RequestRow, RequestRowId};
pub use crate::command::expire_dead_letters::DeadLetterRef;
pub use crate::command::init_cluster::InitCluster;
pub use crate::command::put_destination::Subscription;
pub use crate::command::rewrap_credentials::RewrappedCredential;
pub use crate::command::rewrap_keys::SealedKey;
pub use crate::command::set_destination_state::DesiredState;
pub use crate::event_index::EventIndexRow;

/// Declares the `Command` enum, its protobuf conversions and the dispatch to each command's handler.
macro_rules! commands {
    ($($(#[$doc:meta])* $module:ident::$name:ident,)+) => {
        $(pub use crate::command::$module::$name;)+

        /// A requested change to the state.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Command {
            /// Initialises the cluster. This is always the first command.
            InitCluster(InitCluster),
            $($(#[$doc])* $name($name),)+
        }

        impl Command {
            pub(crate) fn to_wire(&self) -> proto::Command {
                use proto::command::Command as Kind;
                let kind = match self {
                    Self::InitCluster(command) => command.to_proto_command(),
                    $(Self::$name(command) => Kind::$name(command.to_wire()),)+
                };
                proto::Command { command: Some(kind) }
            }

            fn from_kind(kind: proto::command::Command) -> Result<Self, DecodeError> {
                use proto::command::Command as Kind;
                Ok(match kind {
                    Kind::InitCluster(message) => Self::InitCluster(InitCluster::from_format_v1(&message)),
                    Kind::FoundCluster(message) => {
                        Self::InitCluster(InitCluster::from_later_format(&message)?)
                    },
                    $(Kind::$name(message) => Self::$name(WireMessage::from_wire(message)?),)+
                })
            }
        }

        /// Executes a command.
        pub(crate) fn handle(context: &mut ApplyContext<'_, '_>, command: &Command) -> Result<Response, StoreError> {
            match command {
                Command::InitCluster(command) => init_cluster::handle(context, command),
                $(Command::$name(command) => $module::handle(context, command),)+
            }
        }
    };
}

commands! {
    /// Raises the data format.
    raise_format::RaiseFormat,
    /// Adds, removes or moves cluster members.
    change_members::ChangeMembers,
    /// Stores routed events of one partition.
    accept_events::AcceptEvents,
    /// Records attempts of one partition.
    record_attempts::RecordAttempts,
    /// Creates a tenant.
    put_tenant::PutTenant,
    /// Creates a destination.
    put_destination::PutDestination,
    /// Pauses or resumes a destination.
    set_destination_state::SetDestinationState,
    /// Creates a route.
    put_route::PutRoute,
    /// Replays selected deliveries.
    start_replay::StartReplay,
    /// Assigns shards to nodes, or asks the current owners to release shards.
    assign_shards::AssignShards,
    /// Releases shards on behalf of their owner.
    release_shards::ReleaseShards,
    /// Deletes one day or hour of expired attempts, idempotency keys, request results or counters.
    drop_buckets::DropBuckets,
    /// Expires dead letters whose retention has ended.
    expire_dead_letters::ExpireDeadLetters,
    /// Deletes a tenant's oldest expired events.
    drop_events::DropEvents,
    /// Deletes events that were kept beyond their retention period, once they are no longer needed.
    drop_retained::DropRetained,
    /// Deletes expired replay results and finished jobs.
    drop_requests::DropRequests,
    /// Discards selected dead letters.
    discard_dead_letters::DiscardDeadLetters,
    /// Starts a job.
    start_job::StartJob,
    /// Advances a job by one step.
    advance_job::AdvanceJob,
    /// Advances a backfill by one step.
    advance_backfill::AdvanceBackfill,
    /// Cancels a job.
    cancel_job::CancelJob,
    /// Runs one step of counting existing dead letters by cause.
    count_causes::CountCauses,
    /// Runs one step of indexing existing failed attempts.
    index_attempts::IndexAttempts,
    /// Updates a tenant.
    update_tenant::UpdateTenant,
    /// Updates a destination.
    update_destination::UpdateDestination,
    /// Updates a route.
    update_route::UpdateRoute,
    /// Updates the portal's settings.
    update_portal::UpdatePortal,
    /// Sets the issuer's URL, or turns the issuer off.
    set_issuer::SetIssuer,
    /// Gives the issuer a new signing key.
    rotate_issuer_key::RotateIssuerKey,
    /// Stores the issuer's re-encrypted keys, and deletes those that are no longer published.
    rewrap_issuer_keys::RewrapIssuerKeys,
    /// Gives a tenant the subject of its tokens.
    assign_subject::AssignSubject,
    /// Removes a tenant.
    remove_tenant::RemoveTenant,
    /// Starts removing a tenant and all its contents.
    start_tenant_removal::StartTenantRemoval,
    /// Runs one step of removing a tenant and all its contents.
    advance_tenant_removal::AdvanceTenantRemoval,
    /// Removes a destination.
    remove_destination::RemoveDestination,
    /// Removes a route.
    remove_route::RemoveRoute,
    /// Rotates a destination's credential.
    rotate_credential::RotateCredential,
    /// Records that a tenant has been warned that a client certificate expires.
    record_certificate_warning::RecordCertificateWarning,
    /// Stores what a tenant has been told about a destination.
    record_alerts::RecordAlerts,
    /// Records that a destination accepted a test event.
    clear_fault::ClearFault,
    /// Replaces a tenant's contacts.
    set_contacts::SetContacts,
    /// Queues an email to each of a tenant's contacts.
    queue_email::QueueEmail,
    /// Records the result of sending an email.
    record_email::RecordEmail,
    /// Deletes old emails.
    drop_emails::DropEmails,
    /// Re-encrypts credentials with another key.
    rewrap_credentials::RewrapCredentials,
    /// Cancels some of a removed destination's deliveries.
    cancel_deliveries::CancelDeliveries,
    /// Registers or changes an event type.
    put_event_type::PutEventType,
    /// Removes an event type from the catalogue.
    remove_event_type::RemoveEventType,
    /// Creates an API key.
    put_api_key::PutApiKey,
    /// Revokes an API key.
    remove_api_key::RemoveApiKey,
    /// Records requests that a node denied.
    record_denied::RecordDenied,
    /// Pauses or resumes a job.
    set_job_state::SetJobState,
    /// Disables a destination that has been failing for too long.
    disable_destination::DisableDestination,
    /// Erases the payload of an event.
    expunge_event::ExpungeEvent,
    /// Starts erasing all payloads of a tenant.
    expunge_tenant::ExpungeTenant,
    /// Runs one step of erasing a tenant's payloads.
    advance_expunge::AdvanceExpunge,
    /// Stores the keys of private events after they have been re-encrypted with another key of the cluster's key ring.
    rewrap_keys::RewrapKeys,
    /// Resumes a restored cluster.
    resume_cluster::ResumeCluster,
    /// Makes the nodes compare their states.
    verify_state::VerifyState,
    /// Makes the nodes compare the next slice of their states.
    verify_slice::VerifySlice,
    /// Records that all members agreed in a comparison.
    record_verification::RecordVerification,
}
