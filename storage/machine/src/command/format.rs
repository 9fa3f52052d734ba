//! Determines the data format that a command requires.

use pushrail_model::attempt::Attempt;
use pushrail_model::event::{EventDetails, NewEvent};
use pushrail_model::format::{FORMAT_V1, FORMAT_V2, FORMAT_V3, FORMAT_V4, required_for_name};
use pushrail_model::ids::DestinationId;
use pushrail_model::quota::Quota;
use pushrail_model::replay::ReplayScope;
use pushrail_model::tenant::Profile;
use pushrail_model::verdict::Verdict;

use crate::command::{
    Command, PutDestination, PutRoute, PutTenant, UpdateDestination, UpdateRoute, UpdateTenant,
};

impl Command {
    /// Returns the oldest data format that supports this command. The result also depends on the ids in the command,
    /// because data format 1 allows only shorter ids with a smaller set of characters.
    pub fn required_format(&self) -> u32 {
        let names: &[&str] = match self {
            Self::InitCluster(command) => return command.format,
            Self::RaiseFormat(command) => return command.format,
            Self::VerifySlice(_) | Self::RecordVerification(_) => return FORMAT_V4,
            Self::RecordAlerts(_) | Self::ClearFault(_) => return FORMAT_V4,
            Self::SetContacts(_) | Self::QueueEmail(_) | Self::RecordEmail(_) | Self::DropEmails(_) => {
                return FORMAT_V4;
            }
            Self::PutEventType(_) | Self::RemoveEventType(_) => return FORMAT_V3,
            Self::UpdatePortal(_) => return FORMAT_V3,
            Self::SetIssuer(_)
            | Self::RotateIssuerKey(_)
            | Self::RewrapIssuerKeys(_)
            | Self::AssignSubject(_) => return FORMAT_V3,
            Self::PutApiKey(command) => return command.key.required_format(),
            Self::StartTenantRemoval(_) | Self::AdvanceTenantRemoval(_) => return FORMAT_V3,
            Self::PutTenant(PutTenant { profile, .. }) | Self::UpdateTenant(UpdateTenant { profile, .. })
                if *profile != Profile::default() =>
            {
                return FORMAT_V3;
            }
            Self::ChangeMembers(_)
            | Self::RemoveApiKey(_)
            | Self::RecordDenied(_)
            | Self::IndexAttempts(_)
            | Self::SetJobState(_)
            | Self::DisableDestination(_)
            | Self::ExpungeEvent(_)
            | Self::ExpungeTenant(_)
            | Self::AdvanceExpunge(_)
            | Self::ResumeCluster(_)
            | Self::VerifyState(_)
            | Self::RewrapKeys(_) => {
                return FORMAT_V2;
            }
            Self::StartJob(command) if command.private_skipped > 0 || command.event_type.is_some() => {
                return FORMAT_V4;
            }
            Self::AdvanceJob(command) if command.from.sorting || command.from.order_group.is_some() => {
                return FORMAT_V4;
            }
            Self::StartReplay(command) if command.refilter => return FORMAT_V3,
            Self::StartJob(command) if command.needs_format_v3() => return FORMAT_V3,
            Self::AdvanceBackfill(_) => return FORMAT_V3,
            Self::RecordCertificateWarning(_) => return FORMAT_V3,
            Self::RotateCredential(command) if command.keeps_secret => return FORMAT_V4,
            Self::RotateCredential(command) if command.certificate_expires.is_some() => return FORMAT_V3,
            Self::RecordAttempts(command) if command.attempts.iter().any(needs_format_v3) => {
                return FORMAT_V3;
            }
            Self::AdvanceJob(command) if command.skipped_range.is_some() => return FORMAT_V2,
            Self::StartReplay(command)
                if command.scope != ReplayScope::DeadLetters || command.retransform =>
            {
                return FORMAT_V2;
            }
            Self::StartJob(command) if !command.fits_format_v1() => return FORMAT_V2,
            Self::PutDestination(command) if command.subscription.is_some() => return FORMAT_V3,
            Self::PutRoute(PutRoute {
                patterns, disabled, ..
            })
            | Self::UpdateRoute(UpdateRoute {
                patterns, disabled, ..
            }) if *disabled || patterns.as_slice().len() > 1 => {
                return FORMAT_V3;
            }
            Self::PutDestination(PutDestination { spec, .. })
            | Self::UpdateDestination(UpdateDestination { spec, .. })
                if spec.required_format() > FORMAT_V1 =>
            {
                return spec.required_format();
            }
            Self::PutTenant(PutTenant {
                quota, recipients, ..
            })
            | Self::UpdateTenant(UpdateTenant {
                quota, recipients, ..
            }) if *quota != Quota::default() || !recipients.is_empty() => {
                return FORMAT_V2;
            }
            Self::PutRoute(PutRoute { filter, .. }) | Self::UpdateRoute(UpdateRoute { filter, .. })
                if !filter.is_empty() =>
            {
                return FORMAT_V2;
            }
            Self::AcceptEvents(command) => return required_events_format(&command.events),
            Self::PutTenant(command) => &[command.id.as_str()],
            Self::PutDestination(command) => &[command.tenant.as_str(), command.id.as_str()],
            Self::SetDestinationState(command) => &[command.tenant.as_str(), command.destination.as_str()],
            Self::PutRoute(command) => &[
                command.tenant.as_str(),
                command.id.as_str(),
                command.destination.as_str(),
            ],
            Self::StartReplay(command) => &[command.tenant.as_str()],
            Self::DiscardDeadLetters(command) => &[command.tenant.as_str()],
            Self::StartJob(command) => &[
                command.tenant.as_str(),
                command.destination.as_ref().map_or("", DestinationId::as_str),
            ],
            Self::CancelJob(command) => &[command.tenant.as_str()],
            Self::UpdateTenant(command) => &[command.id.as_str()],
            Self::UpdateDestination(command) => &[command.tenant.as_str(), command.id.as_str()],
            Self::UpdateRoute(command) => &[
                command.tenant.as_str(),
                command.id.as_str(),
                command.destination.as_str(),
            ],
            Self::RemoveTenant(command) => &[command.id.as_str()],
            Self::RemoveDestination(command) => &[command.tenant.as_str(), command.id.as_str()],
            Self::RemoveRoute(command) => &[command.tenant.as_str(), command.id.as_str()],
            Self::RotateCredential(command) => &[command.tenant.as_str(), command.id.as_str()],
            // These commands contain no user-chosen ids, so there are no ids to check.
            Self::RecordAttempts(_)
            | Self::AssignShards(_)
            | Self::ReleaseShards(_)
            | Self::DropBuckets(_)
            | Self::ExpireDeadLetters(_)
            | Self::DropEvents(_)
            | Self::DropRetained(_)
            | Self::DropRequests(_)
            | Self::AdvanceJob(_)
            | Self::CountCauses(_)
            | Self::RewrapCredentials(_)
            | Self::CancelDeliveries(_) => &[],
        };
        names
            .iter()
            .map(|name| required_for_name(name))
            .max()
            .unwrap_or(FORMAT_V1)
    }
}

fn needs_format_v3(attempt: &Attempt) -> bool {
    attempt.sent.is_some() || attempt.verdict == Verdict::Exclude
}

fn required_events_format(events: &[NewEvent]) -> u32 {
    if events.iter().any(|event| event.details.trace.is_some()) {
        return FORMAT_V3;
    }
    let plain = events
        .iter()
        .all(|event| event.details == EventDetails::default());
    if plain { FORMAT_V1 } else { FORMAT_V2 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::RemoveDestination;

    #[test]
    fn longest_name_determines_required_format() {
        let removal = |tenant: &str, destination: &str| {
            Command::RemoveDestination(RemoveDestination {
                tenant: tenant.parse().unwrap(),
                id: destination.parse().unwrap(),
                version: 0,
                request_id: String::new(),
                actor: None,
            })
        };

        assert_eq!(removal("acme-1", "shop").required_format(), FORMAT_V1);
        assert_eq!(removal("cus_9s6XKzk", "shop").required_format(), FORMAT_V2);
        assert_eq!(removal("acme", "Shop").required_format(), FORMAT_V2);
        assert_eq!(removal("acme", &"x".repeat(65)).required_format(), FORMAT_V2);
    }
}
