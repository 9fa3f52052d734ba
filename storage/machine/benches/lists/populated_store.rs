//! Builds an on-disk state with many attempts by applying entries, as a node does.

use std::collections::BTreeMap;

use bytes::Bytes;
use tempfile::TempDir;

use pushrail_machine::command::{
    AcceptEvents, AssignShards, Batch, Command, CountCauses, Entry, IndexAttempts, MoveKind, PutDestination,
    PutRoute, PutTenant, RaiseFormat, RecordAttempts, ShardMove,
};
use pushrail_machine::txn::Txn;
use pushrail_machine::{BatchResult, apply, query};
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::{EventDetails, EventType, IdempotencyKey, NewEvent};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::{
    AttemptNumber, BatchNumber, BootId, DestinationNo, Epoch, EventId, LogIndex, NodeId, Run, TenantNo,
};
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::payload::{Encoding, Payload};
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::retry::RetryPolicy;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};
use pushrail_rocks::{RocksOptions, RocksStore};

/// The number of the tenant's regular destinations. Each event goes to one of them.
pub(crate) const DESTINATIONS: u64 = 10;
/// An additional destination, which gets about one event in 16,000.
pub(crate) const RARE_DESTINATION: DestinationNo = DestinationNo(11);
const PAYLOAD_BYTES: usize = 1024;
const START_TIME: Timestamp = Timestamp(20_000 * Span::DAY.0);
/// The number of days that the initial data is spread over.
const DAYS: u64 = 10;
/// The number of events per entry while the state is being filled.
const EVENTS_PER_ENTRY: usize = 256;

/// A RocksDB store that is filled with one tenant's events and attempts.
pub(crate) struct PopulatedStore {
    pub(crate) store: RocksStore,
    /// The ids of all initial events.
    pub(crate) ids: Vec<EventId>,
    tenant: Tenant,
    index: u64,
    now: Timestamp,
    step: Span,
    // This field is declared last, so that the database is closed before its directory is deleted.
    _folder: TempDir,
}

impl PopulatedStore {
    /// Fills a store with `attempts` events and one attempt for each. One delivery in ten becomes a dead letter, mostly
    /// with one of two causes. Each event has a unique attribute and idempotency key, and about one event in 130,000
    /// has no destination.
    pub(crate) fn with_attempts(attempts: usize) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = RocksStore::open(folder.path(), &RocksOptions::default()).unwrap();
        let entries = u64::try_from(attempts / EVENTS_PER_ENTRY).unwrap().max(1) * 2;
        let mut filled = Self {
            store,
            ids: Vec::with_capacity(attempts),
            tenant: placeholder_tenant(),
            index: 0,
            now: START_TIME,
            step: Span(DAYS * Span::DAY.0 / entries),
            _folder: folder,
        };
        filled.set_up();
        let mut ids = Vec::with_capacity(attempts);
        while ids.len() < attempts {
            ids.extend(filled.accept_and_record(EVENTS_PER_ENTRY.min(attempts - ids.len())));
        }
        filled.ids = ids;
        filled.store.flush().unwrap();
        // The initial data is complete. From here on, space the log entries 50 ms apart in cluster time, which is a
        // realistic rate.
        filled.step = Span::from_millis(50);
        filled
    }

    pub(crate) fn tenant_key(&self) -> (Partition, TenantNo) {
        (Partition::for_tenant(&self.tenant.id), self.tenant.number)
    }

    /// Applies one entry that accepts `count` events, and one that records an attempt for each.
    pub(crate) fn accept_and_record(&mut self, count: usize) -> Vec<EventId> {
        let partition = self.tenant_key().0;
        let first = self.index;
        let mut events: Vec<NewEvent> = (0..count).map(|position| self.event(first, position)).collect();
        if first % 1024 == 7 {
            events.push(NewEvent {
                destinations: Vec::new(),
                ..self.event(first, count)
            });
        }
        let response = self.apply(Command::AcceptEvents(AcceptEvents { partition, events }));
        let Response::Events(responses) = response else {
            panic!("{response:?}");
        };
        let ids: Vec<EventId> = responses
            .iter()
            .take(count)
            .map(|response| match response {
                AcceptResult::Accepted { event, .. } => *event,
                AcceptResult::KeyConflict { .. }
                | AcceptResult::RoutingChanged(_)
                | AcceptResult::UnknownTenant => panic!("{response:?}"),
            })
            .collect();
        let attempts = ids
            .iter()
            .enumerate()
            .map(|(position, id)| self.attempt(*id, pick_destination(first, position)))
            .collect();
        self.apply(Command::RecordAttempts(RecordAttempts { partition, attempts }));
        ids
    }

    fn apply(&mut self, command: Command) -> Response {
        self.index += 1;
        self.now = self.now.plus(self.step);
        let number = BatchNumber(self.index);
        let entry = Entry {
            index: LogIndex(self.index),
            term: 1,
            time: self.now,
            batches: vec![Batch {
                node: NodeId(1),
                boot: BootId(1),
                number,
                lowest_open: number,
                commands: vec![command],
            }],
        };
        let view = self.store.view();
        let mut txn = Txn::new(&view);
        let applied = apply(&mut txn, &entry).unwrap();
        self.store.commit(&txn.into_changes(), &[]).unwrap();
        match applied.results.into_iter().next() {
            Some(BatchResult::Applied(responses)) => responses.responses.into_iter().next().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn set_up(&mut self) {
        let id = |text: &str| text.to_owned();
        self.apply(Command::RaiseFormat(RaiseFormat { format: FORMAT_V2 }));
        self.apply(Command::IndexAttempts(IndexAttempts {
            from: Bytes::new(),
            read_max: 1,
        }));
        self.apply(Command::CountCauses(CountCauses {
            from: Bytes::new(),
            read_max: 1,
        }));
        self.apply(Command::PutTenant(PutTenant {
            id: "acme".parse().unwrap(),
            description: String::new(),
            request_id: id("t"),
            retention: Default::default(),
            quota: Default::default(),
            actor: None,
            recipients: Vec::new(),
            profile: Default::default(),
        }));
        let partition = Partition::for_tenant(&"acme".parse().unwrap());
        for number in 1..=u64::from(RARE_DESTINATION.0) {
            let name = format!("hook-{number}");
            self.apply(Command::PutDestination(PutDestination {
                tenant: "acme".parse().unwrap(),
                id: name.parse().unwrap(),
                spec: spec(),
                subscription: None,
                request_id: name.clone(),
                actor: None,
            }));
            self.apply(Command::PutRoute(PutRoute {
                tenant: "acme".parse().unwrap(),
                id: name.parse().unwrap(),
                patterns: format!("hook-{number}.*").parse().unwrap(),
                disabled: false,
                destination: name.parse().unwrap(),
                request_id: name.clone(),
                actor: None,
                filter: String::new(),
            }));
            let shard = ShardId::for_destination(partition, &name.parse().unwrap());
            self.apply(Command::AssignShards(AssignShards {
                moves: vec![ShardMove {
                    shard,
                    from_epoch: Epoch(0),
                    to: NodeId(1),
                    kind: MoveKind::Give,
                }],
            }));
        }
        let tenant = query::config::tenant(&self.store.view(), &"acme".parse().unwrap()).unwrap();
        self.tenant = tenant.unwrap();
    }

    fn event(&self, entry: u64, position: usize) -> NewEvent {
        let destination = pick_destination(entry, position);
        // Generate payloads that do not compress well.
        let seed = entry.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ u64::try_from(position).unwrap();
        let number = order_id(entry, position);
        let body = (0..PAYLOAD_BYTES / 8).map(|word| seed.wrapping_mul(2 * u64::try_from(word).unwrap() + 1));
        let body: Vec<u8> = body.flat_map(u64::to_be_bytes).collect();
        NewEvent {
            tenant: self.tenant.number,
            event_type: event_type_for(destination),
            content_type: "application/json".to_owned(),
            payload: Payload {
                encoding: Encoding::Identity,
                bytes: Bytes::from(body),
                plain_bytes: u32::try_from(PAYLOAD_BYTES).unwrap(),
            },
            idempotency: Some(IdempotencyKey {
                key: number.clone(),
                key_hash: u128::from(seed),
                content_hash: 7,
            }),
            routing_revision: self.tenant.routing_revision,
            decisions: Vec::new(),
            destinations: vec![destination],
            received_by: NodeId(1),
            details: EventDetails {
                attributes: BTreeMap::from([("order".to_owned(), number)]),
                ..EventDetails::default()
            },
            filter_errors: Vec::new(),
            working_key: None,
        }
    }

    fn attempt(&self, id: EventId, destination: DestinationNo) -> Attempt {
        let dead = match id.seq.position % 20 {
            7 if id.seq.position == 107 && self.index % 256 == 10 => Some((Cause::Server, 500)),
            7 => Some((Cause::Auth, 401)),
            17 => Some((Cause::Missing, 404)),
            _ => None,
        };
        let (outcome, verdict) = match dead {
            None => (Outcome::Delivered, Verdict::Settle),
            Some((cause, _)) => (failed_outcome(cause), Verdict::DeadLetter(DeathReason::Permanent)),
        };
        Attempt {
            exchange: None,
            rejections: Vec::new(),
            transformed_by: None,
            sent: None,
            transformed: None,
            delivery: DeliveryKey {
                partition: id.partition,
                tenant: self.tenant.number,
                destination,
                seq: id.seq,
            },
            destination_index: Some(0),
            event_type: Some(event_type_for(destination)),
            run: Run(1),
            number: AttemptNumber(1),
            epoch: Epoch(1),
            node: NodeId(1),
            start: self.now.plus(Span(u64::from(id.seq.position))),
            duration: Span::from_millis(20),
            outcome,
            observed: Observed {
                status: Some(dead.map_or(200, |(_, status)| status)),
                remote: "127.0.0.1:9".to_owned(),
                excerpt: Bytes::from_static(b"{\"ok\":true,\"message\":\"as it was answered\"}"),
                ..Observed::default()
            },
            verdict,
        }
    }
}

/// Returns a unique string for an event, which serves as both its `order` attribute and its idempotency key.
pub(crate) fn order_id(entry: u64, position: usize) -> String {
    format!("{entry}-{position}")
}

fn pick_destination(entry: u64, position: usize) -> DestinationNo {
    if position == 99 && entry % 128 == 3 {
        return RARE_DESTINATION;
    }
    let number = (entry + u64::try_from(position).unwrap()) % DESTINATIONS + 1;
    DestinationNo(u32::try_from(number).unwrap())
}

fn event_type_for(destination: DestinationNo) -> EventType {
    format!("hook-{destination}.made").parse().unwrap()
}

fn failed_outcome(cause: Cause) -> Outcome {
    Outcome::Failed(Failure {
        class: FailureClass::Permanent,
        cause,
        disables: false,
        slow_down: false,
        why: "the receiver said no".to_owned(),
    })
}

fn spec() -> DestinationSpec {
    DestinationSpec {
        kind: "webhook".to_owned(),
        settings: Bytes::from_static(br#"{"url":"http://127.0.0.1:9/"}"#),
        credential: Bytes::from_static(br#"{"secret":"whsec_c2VjcmV0"}"#),
        retry: RetryPolicy::default(),
        concurrency: 16,
        ..DestinationSpec::default()
    }
}

/// Returns a placeholder tenant, which is used until the real tenant has been created.
fn placeholder_tenant() -> Tenant {
    Tenant {
        id: "acme".parse().unwrap(),
        number: TenantNo(0),
        description: String::new(),
        routing_revision: LogIndex(0),
        version: 0,
        created: START_TIME,
        destinations: 0,
        routes: 0,
        next_destination: 1,
        next_route: 1,
        retention: Default::default(),
        quota: Default::default(),
        spent_version: 0,
        removed: None,
        recipients: Vec::new(),
        profile: Default::default(),
        deleting: false,
        subject: String::new(),
    }
}
