//! Estimates the work that applying a command causes, which is called its weight. Size alone is a poor measure: a
//! command of 80 bytes can change 256 deliveries. The proposer limits both size and weight when it combines commands.
//! `apply` never uses the weight.

use pushrail_model::job::JobKind;
use pushrail_model::limits;

use crate::command::{AcceptEvents, AdvanceJob, Batch, Command, CountCauses, IndexAttempts};

impl Command {
    /// Returns the maximum number of deliveries, or comparable items, that the command creates, changes or deletes.
    pub fn weight(&self) -> usize {
        match self {
            Self::AcceptEvents(command) => accept_events_weight(command),
            Self::RecordAttempts(command) => command.attempts.len(),
            Self::StartReplay(command) => command.deliveries.len(),
            Self::DiscardDeadLetters(command) => command.deliveries.len(),
            Self::AdvanceJob(command) if command.from.sorting => to_usize(command.read_max),
            Self::AdvanceJob(AdvanceJob { taken_max, .. }) => to_usize(*taken_max),
            Self::AdvanceBackfill(command) => command.events.len().max(1),
            Self::StartJob(command)
                if command.follow && (command.replays_dead_letters() || command.kind == JobKind::Retry) =>
            {
                limits::UPKEEP_ROWS_MAX
            }
            Self::CountCauses(CountCauses { read_max, .. }) => to_usize(*read_max),
            Self::IndexAttempts(IndexAttempts { read_max, .. }) => to_usize(*read_max),
            Self::CancelDeliveries(_) => limits::COMMAND_CANCELS_MAX,
            // These commands affect more rows than they list, so the length of the list would understate their work.
            // Their weight is instead the most work that a proposing node puts into one such command.
            Self::DropBuckets(_)
            | Self::DropEvents(_)
            | Self::DropRetained(_)
            | Self::AdvanceExpunge(_)
            | Self::StartTenantRemoval(_)
            | Self::AdvanceTenantRemoval(_)
            | Self::ResumeCluster(_)
            | Self::ExpungeEvent(_) => limits::UPKEEP_ROWS_MAX,
            Self::ExpireDeadLetters(command) => command.letters.len(),
            Self::DropEmails(command) => command.keys.len(),
            Self::QueueEmail(_) => pushrail_model::email::CONTACTS_MAX,
            Self::DropRequests(command) => command.rows.len(),
            Self::AssignShards(command) => command.moves.len(),
            Self::ReleaseShards(command) => command.shards.len(),
            Self::RewrapCredentials(command) => command.credentials.len(),
            Self::RewrapKeys(command) => command.keys.len(),
            Self::RecordDenied(command) => command.denied.len(),
            Self::InitCluster(_)
            | Self::VerifyState(_)
            | Self::VerifySlice(_)
            | Self::RecordVerification(_)
            | Self::RaiseFormat(_)
            | Self::PutApiKey(_)
            | Self::RemoveApiKey(_)
            | Self::ChangeMembers(_)
            | Self::PutTenant(_)
            | Self::PutDestination(_)
            | Self::PutEventType(_)
            | Self::RemoveEventType(_)
            | Self::SetDestinationState(_)
            | Self::PutRoute(_)
            | Self::StartJob(_)
            | Self::CancelJob(_)
            | Self::SetJobState(_)
            | Self::DisableDestination(_)
            | Self::RecordCertificateWarning(_)
            | Self::RecordAlerts(_)
            | Self::ClearFault(_)
            | Self::SetContacts(_)
            | Self::RecordEmail(_)
            | Self::ExpungeTenant(_)
            | Self::UpdateTenant(_)
            | Self::UpdateDestination(_)
            | Self::UpdatePortal(_)
            | Self::SetIssuer(_)
            | Self::RotateIssuerKey(_)
            | Self::RewrapIssuerKeys(_)
            | Self::AssignSubject(_)
            | Self::UpdateRoute(_)
            | Self::RemoveTenant(_)
            | Self::RemoveDestination(_)
            | Self::RemoveRoute(_)
            | Self::RotateCredential(_) => 1,
        }
    }
}

impl Batch {
    /// Returns the total weight of the batch's commands.
    pub fn weight(&self) -> usize {
        let weights = self.commands.iter().map(Command::weight);
        weights.fold(0, usize::saturating_add)
    }
}

fn accept_events_weight(command: &AcceptEvents) -> usize {
    // Compute each event's weight, where one unit is the cost of one delivery. An event without destinations must still
    // be stored, so it counts as one delivery. Each attribute adds only a small row to the search index, so eight
    // attributes count as one delivery.
    let each = command
        .events
        .iter()
        .map(|event| event.destinations.len().max(1) + event.details.attributes.len() / 8);
    each.sum()
}

fn to_usize(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}
