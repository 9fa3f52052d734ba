//! Builders for the commands that tests use.

use bytes::Bytes;

use pushrail_machine::command::{
    AcceptEvents, AssignShards, Command, DesiredState, MoveKind, PutDestination, PutRoute, PutTenant,
    RaiseFormat, RecordAttempts, ShardMove,
};
use pushrail_machine::query;
use pushrail_machine::store::StoreReader;
use pushrail_model::attempt::Attempt;
use pushrail_model::change::Actor;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::{EventType, IdempotencyKey, NewEvent};
use pushrail_model::format;
use pushrail_model::ids::{AttemptNumber, Epoch, NodeId, Run};
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::payload::{Encoding, Payload};
use pushrail_model::retention::Retention;
use pushrail_model::retry::RetryPolicy;
use pushrail_model::route::{DecisionReason, RoutingDecision};
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::Verdict;
use xxhash_rust::xxh3::xxh3_128;

/// Returns the command with an actor named `name`.
pub(crate) fn with_actor(mut command: Command, name: &str) -> Command {
    let actor = match &mut command {
        Command::PutTenant(command) => &mut command.actor,
        Command::PutDestination(command) => &mut command.actor,
        Command::SetDestinationState(command) => &mut command.actor,
        Command::PutRoute(command) => &mut command.actor,
        Command::PutEventType(command) => &mut command.actor,
        Command::RemoveEventType(command) => &mut command.actor,
        Command::StartReplay(command) => &mut command.actor,
        Command::DiscardDeadLetters(command) => &mut command.actor,
        Command::StartJob(command) => &mut command.actor,
        Command::CancelJob(command) => &mut command.actor,
        Command::SetJobState(command) => &mut command.actor,
        Command::DisableDestination(command) => &mut command.actor,
        Command::ExpireDeadLetters(command) => &mut command.actor,
        Command::UpdateTenant(command) => &mut command.actor,
        Command::UpdateDestination(command) => &mut command.actor,
        Command::UpdateRoute(command) => &mut command.actor,
        Command::UpdatePortal(command) => &mut command.actor,
        Command::SetIssuer(command) => &mut command.actor,
        Command::RotateIssuerKey(command) => &mut command.actor,
        Command::RemoveTenant(command) => &mut command.actor,
        Command::RemoveDestination(command) => &mut command.actor,
        Command::RemoveRoute(command) => &mut command.actor,
        Command::RotateCredential(command) => &mut command.actor,
        Command::ChangeMembers(command) => &mut command.actor,
        Command::PutApiKey(command) => &mut command.actor,
        Command::RemoveApiKey(command) => &mut command.actor,
        Command::InitCluster(_)
        | Command::RaiseFormat(_)
        | Command::AcceptEvents(_)
        | Command::RecordAttempts(_)
        | Command::AssignShards(_)
        | Command::ReleaseShards(_)
        | Command::RewrapCredentials(_)
        | Command::SetContacts(_)
        | Command::QueueEmail(_)
        | Command::RecordEmail(_)
        | Command::DropEmails(_)
        | Command::RecordCertificateWarning(_)
        | Command::RecordAlerts(_)
        | Command::ClearFault(_)
        | Command::CancelDeliveries(_)
        | Command::DropBuckets(_)
        | Command::DropEvents(_)
        | Command::DropRetained(_)
        | Command::DropRequests(_)
        | Command::AdvanceJob(_)
        | Command::AdvanceBackfill(_)
        | Command::CountCauses(_)
        | Command::IndexAttempts(_)
        | Command::ExpungeEvent(_)
        | Command::ExpungeTenant(_)
        | Command::StartTenantRemoval(_)
        | Command::AdvanceExpunge(_)
        | Command::AdvanceTenantRemoval(_)
        | Command::ResumeCluster(_)
        | Command::VerifyState(_)
        | Command::VerifySlice(_)
        | Command::RecordVerification(_)
        | Command::RewrapKeys(_)
        | Command::RewrapIssuerKeys(_)
        | Command::AssignSubject(_)
        | Command::RecordDenied(_) => return command,
    };
    *actor = Some(Actor {
        name: name.to_owned(),
        address: "192.0.2.7:40000".to_owned(),
        received_by: NodeId(1),
    });
    command
}

/// Returns a string that identifies a request to change settings. It combines the request's action, object and id.
pub(crate) fn request_identity(command: &Command) -> Option<String> {
    let none = String::new;
    let (operation, tenant, object, id) = match command {
        Command::PutTenant(put) => ("create", &put.id, none(), &put.request_id),
        Command::PutDestination(put) => ("create", &put.tenant, format!("/{}", put.id), &put.request_id),
        Command::PutRoute(put) => ("create", &put.tenant, format!(" {}", put.id), &put.request_id),
        Command::SetDestinationState(set) => {
            let operation = match set.desired {
                DesiredState::Active => "resume",
                DesiredState::Paused => "pause",
            };
            let object = format!("/{}", set.destination);
            (operation, &set.tenant, object, &set.request_id)
        }
        Command::UpdateTenant(update) => ("update", &update.id, none(), &update.request_id),
        Command::UpdateDestination(update) => {
            let object = format!("/{}", update.id);
            ("update", &update.tenant, object, &update.request_id)
        }
        Command::UpdateRoute(update) => {
            let object = format!(" {}", update.id);
            ("update", &update.tenant, object, &update.request_id)
        }
        Command::UpdatePortal(update) => {
            let id = &update.request_id;
            return (!id.is_empty()).then(|| format!("update the portal {id}"));
        }
        Command::RemoveTenant(remove) => ("remove", &remove.id, none(), &remove.request_id),
        Command::StartTenantRemoval(remove) => ("remove", &remove.id, none(), &remove.request_id),
        Command::RemoveDestination(remove) => {
            let object = format!("/{}", remove.id);
            ("remove", &remove.tenant, object, &remove.request_id)
        }
        Command::RemoveRoute(remove) => {
            let object = format!(" {}", remove.id);
            ("remove", &remove.tenant, object, &remove.request_id)
        }
        Command::RotateCredential(rotate) => {
            let object = format!("/{}", rotate.id);
            ("rotate", &rotate.tenant, object, &rotate.request_id)
        }
        Command::InitCluster(_)
        | Command::RaiseFormat(_)
        | Command::ChangeMembers(_)
        | Command::PutEventType(_)
        | Command::RemoveEventType(_)
        | Command::PutApiKey(_)
        | Command::RemoveApiKey(_)
        | Command::RecordDenied(_)
        | Command::AcceptEvents(_)
        | Command::RecordAttempts(_)
        | Command::StartReplay(_)
        | Command::AssignShards(_)
        | Command::ReleaseShards(_)
        | Command::RewrapCredentials(_)
        | Command::SetContacts(_)
        | Command::QueueEmail(_)
        | Command::RecordEmail(_)
        | Command::DropEmails(_)
        | Command::RecordCertificateWarning(_)
        | Command::RecordAlerts(_)
        | Command::ClearFault(_)
        | Command::CancelDeliveries(_)
        | Command::DropBuckets(_)
        | Command::ExpireDeadLetters(_)
        | Command::DropEvents(_)
        | Command::DropRetained(_)
        | Command::DropRequests(_)
        | Command::DiscardDeadLetters(_)
        | Command::StartJob(_)
        | Command::AdvanceJob(_)
        | Command::AdvanceBackfill(_)
        | Command::CancelJob(_)
        | Command::SetJobState(_)
        | Command::DisableDestination(_)
        | Command::CountCauses(_)
        | Command::IndexAttempts(_)
        | Command::ExpungeEvent(_)
        | Command::ExpungeTenant(_)
        | Command::AdvanceExpunge(_)
        | Command::AdvanceTenantRemoval(_)
        | Command::ResumeCluster(_)
        | Command::VerifyState(_)
        | Command::VerifySlice(_)
        | Command::RecordVerification(_)
        | Command::SetIssuer(_)
        | Command::RotateIssuerKey(_)
        | Command::RewrapIssuerKeys(_)
        | Command::AssignSubject(_)
        | Command::RewrapKeys(_) => return None,
    };
    (!id.is_empty()).then(|| format!("{operation} {tenant}{object} {id}"))
}

/// Hashes a request's content, as a node does to recognise a repeat.
pub(crate) fn content_hash(parts: &[&str]) -> u128 {
    xxh3_128(parts.join("\0").as_bytes())
}

pub(crate) fn raise_format() -> Command {
    Command::RaiseFormat(RaiseFormat {
        format: format::FORMAT_V2,
    })
}

pub(crate) fn tenant(id: &str, request_id: &str) -> Command {
    tenant_with_retention(id, request_id, Retention::default())
}

pub(crate) fn tenant_with_retention(id: &str, request_id: &str, retention: Retention) -> Command {
    Command::PutTenant(PutTenant {
        id: id.parse().unwrap(),
        description: format!("all of {id}"),
        request_id: request_id.to_owned(),
        retention,
        quota: Default::default(),
        actor: None,
        recipients: Vec::new(),
        profile: Default::default(),
    })
}

pub(crate) fn destination(tenant: &str, id: &str, request_id: &str) -> Command {
    Command::PutDestination(PutDestination {
        tenant: tenant.parse().unwrap(),
        id: id.parse().unwrap(),
        spec: DestinationSpec {
            kind: "webhook".to_owned(),
            settings: Bytes::from_static(br#"{"url":"http://127.0.0.1:9/"}"#),
            credential: Bytes::from_static(br#"{"secret":"whsec_c2VjcmV0"}"#),
            retry: RetryPolicy::default(),
            concurrency: 16,
            ..DestinationSpec::default()
        },
        subscription: None,
        request_id: request_id.to_owned(),
        actor: None,
    })
}

/// Creates a destination together with its route.
pub(crate) fn destination_with_route(
    tenant: &str,
    id: &str,
    route: &str,
    patterns: &str,
    request_id: &str,
) -> Command {
    let mut command = destination(tenant, id, request_id);
    if let Command::PutDestination(put) = &mut command {
        put.subscription = Some(pushrail_machine::command::Subscription {
            route: route.parse().unwrap(),
            patterns: patterns.parse().unwrap(),
            filter: String::new(),
        });
    }
    command
}

pub(crate) fn route(tenant: &str, id: &str, pattern: &str, destination: &str, request_id: &str) -> Command {
    Command::PutRoute(PutRoute {
        tenant: tenant.parse().unwrap(),
        id: id.parse().unwrap(),
        patterns: pattern.parse().unwrap(),
        disabled: false,
        destination: destination.parse().unwrap(),
        request_id: request_id.to_owned(),
        actor: None,
        filter: String::new(),
    })
}

/// Builds an event as a node would, and routes it with the tenant's routes in `read`.
pub(crate) fn event(
    read: &dyn StoreReader,
    tenant: &Tenant,
    event_type: &EventType,
    body: &str,
    key: Option<&str>,
) -> NewEvent {
    let mut decisions = Vec::new();
    let mut destinations = Vec::new();
    for route in query::config::routes(read, tenant).unwrap() {
        let reason = if !route.patterns.matches(event_type) {
            DecisionReason::TypeDiffers
        } else if route.disabled {
            DecisionReason::RouteDisabled
        } else if destinations.contains(&route.destination) {
            DecisionReason::AlreadyChosen
        } else {
            destinations.push(route.destination);
            DecisionReason::Matched
        };
        decisions.push(RoutingDecision {
            route: route.number,
            destination: route.destination,
            reason,
            backfill: None,
        });
    }
    NewEvent {
        tenant: tenant.number,
        event_type: event_type.clone(),
        content_type: "text/plain".to_owned(),
        payload: Payload {
            encoding: Encoding::Identity,
            bytes: Bytes::copy_from_slice(body.as_bytes()),
            plain_bytes: u32::try_from(body.len()).unwrap(),
        },
        idempotency: key.map(|key| IdempotencyKey {
            key: key.to_owned(),
            key_hash: xxh3_128(key.as_bytes()),
            content_hash: xxh3_128(format!("{event_type}\0{body}").as_bytes()),
        }),
        routing_revision: tenant.routing_revision,
        decisions,
        destinations,
        received_by: NodeId(1),
        details: Default::default(),
        filter_errors: Vec::new(),
        working_key: None,
    }
}

pub(crate) fn accept_events(tenant: &Tenant, events: Vec<NewEvent>) -> Command {
    Command::AcceptEvents(AcceptEvents {
        partition: Partition::for_tenant(&tenant.id),
        events,
    })
}

/// Builds the next attempt that the current owner would make for a delivery, with the given outcome and verdict.
pub(crate) fn attempt(
    read: &dyn StoreReader,
    key: DeliveryKey,
    now: Timestamp,
    outcome: Outcome,
    verdict: Verdict,
) -> Attempt {
    let destination =
        query::config::destination_by_number(read, key.partition, key.tenant, key.destination).unwrap();
    let ownership =
        destination.and_then(|destination| query::assignment::for_shard(read, destination.shard).unwrap());
    let delivery = query::delivery::delivery(read, &key).unwrap();
    Attempt {
        exchange: None,
        rejections: Vec::new(),
        transformed_by: None,
        sent: None,
        transformed: None,
        delivery: key,
        destination_index: None,
        event_type: None,
        run: delivery.as_ref().map_or(Run(1), |delivery| delivery.run),
        number: AttemptNumber(delivery.map_or(1, |delivery| delivery.attempts_made + 1)),
        epoch: ownership.map_or(Epoch(0), |ownership| ownership.epoch),
        node: ownership.map_or(NodeId(1), |ownership| ownership.owner),
        start: now,
        duration: Span::from_millis(20),
        observed: Observed::default(),
        outcome,
        verdict,
    }
}

pub(crate) fn record_attempts(attempts: Vec<Attempt>) -> Command {
    Command::RecordAttempts(RecordAttempts {
        partition: attempts[0].delivery.partition,
        attempts,
    })
}

pub(crate) fn failed_outcome(class: FailureClass, cause: Cause) -> Outcome {
    Outcome::Failed(Failure {
        class,
        cause,
        disables: false,
        slow_down: false,
        why: "the receiver said no".to_owned(),
    })
}

pub(crate) fn shard_move(shard: ShardId, from_epoch: u64, to: u64, kind: MoveKind) -> Command {
    Command::AssignShards(AssignShards {
        moves: vec![ShardMove {
            shard,
            from_epoch: Epoch(from_epoch),
            to: NodeId(to),
            kind,
        }],
    })
}
