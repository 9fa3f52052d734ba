//! Changes asked for. One file for each command: what it says, how it is stored, and what it does to the state. A command
//! speaks of one partition, or of the cluster; whole decisions travel in it.
//! Invariant: a rejected command has written nothing; handlers check before they write.

mod accept_events;
mod advance_expunge;
mod advance_job;
mod assign_shards;
mod batch;
mod cancel_deliveries;
mod cancel_job;
mod change_members;
mod count_causes;
mod disable_destination;
mod discard_dead_letters;
mod drop_buckets;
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
mod put_route;
mod put_tenant;
mod raise_format;
mod record_attempts;
mod record_denied;
mod release_shards;
mod remove_api_key;
mod remove_destination;
mod remove_route;
mod remove_tenant;
mod resume_cluster;
mod rewrap_credentials;
mod rewrap_keys;
mod rotate_credential;
mod set_destination_state;
mod set_job_state;
mod start_job;
mod start_replay;
mod update_destination;
mod update_route;
mod update_tenant;
mod verify_state;
mod weight;

use pushrail_model::response::Response;

use crate::codec::wire::Wire;
use crate::codec::{DecodeError, proto};
use crate::context::Context;
use crate::store::StoreError;

pub use crate::command::advance_job::PassedBy;
pub(crate) use crate::command::advance_job::waiting::waits_since_before;
pub(crate) use crate::command::advance_job::window::{is_served, range, takes};
pub use crate::command::assign_shards::{MoveKind, ShardMove};
pub use crate::command::batch::{Batch, Entry};
pub use crate::command::change_members::MemberChange;
pub use crate::command::drop_buckets::Bucketed;
pub use crate::command::drop_requests::{Left, RequestRow};
pub use crate::command::expire_dead_letters::LetterRef;
pub use crate::command::init_cluster::InitCluster;
pub use crate::command::rewrap_credentials::Rewrap;
pub use crate::command::rewrap_keys::SealedKey;
pub use crate::command::set_destination_state::WantedState;
pub use crate::event_index::EventIndexRow;

/// Declares the commands: the choice between them, in memory and in messages, and who handles each.
macro_rules! commands {
    ($($(#[$doc:meta])* $module:ident::$name:ident,)+) => {
        $(pub use crate::command::$module::$name;)+

        /// One change asked for.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Command {
            /// The cluster's first.
            InitCluster(InitCluster),
            $($(#[$doc])* $name($name),)+
        }

        impl Command {
            pub(crate) fn to_wire(&self) -> proto::Command {
                use proto::command::Command as Kind;
                let kind = match self {
                    Self::InitCluster(command) => command.to_kind(),
                    $(Self::$name(command) => Kind::$name(command.to_wire()),)+
                };
                proto::Command { command: Some(kind) }
            }

            fn from_kind(kind: proto::command::Command) -> Result<Self, DecodeError> {
                use proto::command::Command as Kind;
                Ok(match kind {
                    Kind::InitCluster(message) => Self::InitCluster(InitCluster::of_first_format(&message)),
                    Kind::FoundCluster(message) => {
                        Self::InitCluster(InitCluster::of_later_format(&message)?)
                    },
                    $(Kind::$name(message) => Self::$name(Wire::from_wire(message)?),)+
                })
            }
        }

        /// Carries a command out.
        pub(crate) fn handle(context: &mut Context<'_, '_>, command: &Command) -> Result<Response, StoreError> {
            match command {
                Command::InitCluster(command) => init_cluster::handle(context, command),
                $(Command::$name(command) => $module::handle(context, command),)+
            }
        }
    };
}

commands! {
    /// The next format of the data taken up.
    raise_format::RaiseFormat,
    /// Members that join, leave or move.
    change_members::ChangeMembers,
    /// Events, routed, of one partition.
    accept_events::AcceptEvents,
    /// Attempts made, of one partition.
    record_attempts::RecordAttempts,
    /// A tenant made.
    put_tenant::PutTenant,
    /// A destination made.
    put_destination::PutDestination,
    /// A destination paused or resumed.
    set_destination_state::SetDestinationState,
    /// A route made.
    put_route::PutRoute,
    /// Dead letters to run again.
    start_replay::StartReplay,
    /// Shards given, or asked to move.
    assign_shards::AssignShards,
    /// Shards let go by their owner.
    release_shards::ReleaseShards,
    /// Buckets of time that are over.
    drop_buckets::DropBuckets,
    /// Dead letters whose retention has ended.
    expire_dead_letters::ExpireDeadLetters,
    /// Events that are over, next in line.
    drop_events::DropEvents,
    /// Events that were retained, once more.
    drop_retained::DropRetained,
    /// What is left of requests that nobody repeats any more.
    drop_requests::DropRequests,
    /// Dead letters given up.
    discard_dead_letters::DiscardDeadLetters,
    /// A job over a destination's dead letters begun.
    start_job::StartJob,
    /// A job moved on by a step.
    advance_job::AdvanceJob,
    /// A job ended.
    cancel_job::CancelJob,
    /// Dead letters counted by their causes, a step.
    count_causes::CountCauses,
    /// Failed attempts of before put into their index, a step.
    index_attempts::IndexAttempts,
    /// A tenant changed.
    update_tenant::UpdateTenant,
    /// A destination changed.
    update_destination::UpdateDestination,
    /// A route changed.
    update_route::UpdateRoute,
    /// A tenant removed.
    remove_tenant::RemoveTenant,
    /// A destination removed.
    remove_destination::RemoveDestination,
    /// A route removed.
    remove_route::RemoveRoute,
    /// A credential followed by another.
    rotate_credential::RotateCredential,
    /// Credentials sealed by another key.
    rewrap_credentials::RewrapCredentials,
    /// Some of a removed destination's deliveries ended.
    cancel_deliveries::CancelDeliveries,
    /// A key for the API made.
    put_api_key::PutApiKey,
    /// A key for the API revoked.
    remove_api_key::RemoveApiKey,
    /// Requests that a node refused.
    record_denied::RecordDenied,
    /// A job stopped, or let go on.
    set_job_state::SetJobState,
    /// A destination disabled at which nothing has arrived for days.
    disable_destination::DisableDestination,
    /// The payload of an event erased.
    expunge_event::ExpungeEvent,
    /// The erasure of all payloads of a tenant begun.
    expunge_tenant::ExpungeTenant,
    /// A step of that.
    advance_expunge::AdvanceExpunge,
    /// Keys of private events sealed by another key of the ring.
    rewrap_keys::RewrapKeys,
    /// A restored cluster resumed.
    resume_cluster::ResumeCluster,
    /// The nodes' states compared.
    verify_state::VerifyState,
}
