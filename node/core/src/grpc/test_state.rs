//! A fixture for the list tests: a state with the tenant `acme` and the destination `hook`. Tests change it by applying
//! commands, as the log would.

use bytes::Bytes;
use pushrail_machine::apply::apply;
use pushrail_machine::command::{
    AcceptEvents, Batch, Command, Entry, PutDestination, PutTenant, RecordAttempts,
};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query::config;
use pushrail_machine::txn::Txn;
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::{EventType, NewEvent};
use pushrail_model::ids::{
    AttemptNumber, BatchNumber, BootId, DestinationNo, Epoch, EventId, EventSeq, LogIndex, NodeId, Run,
};
use pushrail_model::outcome::{Observed, Outcome};
use pushrail_model::payload::{Encoding, Payload};
use pushrail_model::retry::RetryPolicy;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::Verdict;

const HOOK: DestinationNo = DestinationNo(1);

pub(super) struct TestState {
    pub(super) store: MemoryStore,
    /// The state's clock, which advances by one second with every command.
    pub(super) time: Timestamp,
    index: u64,
}

impl TestState {
    pub(super) fn new() -> Self {
        let mut state = Self {
            store: MemoryStore::default(),
            time: Timestamp(20_000 * Span::DAY.0),
            index: 0,
        };
        state.apply_command(Command::PutTenant(PutTenant {
            id: "acme".parse().unwrap(),
            description: String::new(),
            request_id: "t".to_owned(),
            retention: Default::default(),
            quota: Default::default(),
            actor: None,
            recipients: Vec::new(),
            profile: Default::default(),
        }));
        state.apply_command(Command::PutDestination(PutDestination {
            tenant: "acme".parse().unwrap(),
            id: "hook".parse().unwrap(),
            spec: DestinationSpec {
                kind: "webhook".to_owned(),
                settings: Bytes::new(),
                credential: Bytes::new(),
                retry: RetryPolicy::default(),
                concurrency: 16,
                ..DestinationSpec::default()
            },
            subscription: None,
            request_id: "d".to_owned(),
            actor: None,
        }));
        state
    }

    pub(super) fn apply_command(&mut self, command: Command) {
        self.index += 1;
        self.time = self.time.plus(Span::from_secs(1));
        let batch = Batch {
            node: NodeId(1),
            boot: BootId(1),
            number: BatchNumber(self.index),
            lowest_open: BatchNumber(self.index),
            commands: vec![command],
        };
        let entry = Entry {
            index: LogIndex(self.index),
            term: 1,
            time: self.time,
            batches: vec![batch],
        };
        let mut txn = Txn::new(&self.store);
        apply(&mut txn, &entry).unwrap();
        let changes = txn.into_changes();
        self.store.commit(&changes);
    }

    pub(super) fn tenant(&self) -> Tenant {
        let found = config::tenant(&self.store, &"acme".parse().unwrap());
        found.unwrap().unwrap()
    }

    /// Publishes an event to `hook`.
    pub(super) fn publish(&mut self, event_type: &str) -> EventId {
        self.publish_payload(event_type, Bytes::new())
    }

    /// Publishes an event with this payload to `hook`.
    pub(super) fn publish_payload(&mut self, event_type: &str, payload: Bytes) -> EventId {
        let tenant = self.tenant();
        let partition = Partition::for_tenant(&tenant.id);
        self.apply_command(Command::AcceptEvents(AcceptEvents {
            partition,
            events: vec![NewEvent {
                tenant: tenant.number,
                event_type: event_type.parse().unwrap(),
                content_type: "text/plain".to_owned(),
                payload: Payload {
                    plain_bytes: payload.len().try_into().unwrap(),
                    bytes: payload,
                    encoding: Encoding::Identity,
                },
                idempotency: None,
                routing_revision: tenant.routing_revision,
                decisions: Vec::new(),
                destinations: vec![HOOK],
                received_by: NodeId(1),
                details: Default::default(),
                filter_errors: Vec::new(),
                working_key: None,
            }],
        }));
        let seq = EventSeq {
            index: self.index,
            position: 0,
        };
        EventId { partition, seq }
    }

    /// Records a successful delivery to `hook`.
    pub(super) fn deliver(&mut self, event: EventId, event_type: &EventType) {
        let attempt = Attempt {
            exchange: None,
            rejections: Vec::new(),
            transformed_by: None,
            sent: None,
            transformed: None,
            delivery: DeliveryKey {
                partition: event.partition,
                tenant: self.tenant().number,
                destination: HOOK,
                seq: event.seq,
            },
            destination_index: Some(0),
            event_type: Some(event_type.clone()),
            run: Run(1),
            number: AttemptNumber(1),
            epoch: Epoch(0),
            node: NodeId(1),
            start: self.time,
            duration: Span::ZERO,
            outcome: Outcome::Delivered,
            observed: Observed::default(),
            verdict: Verdict::Settle,
        };
        self.apply_command(Command::RecordAttempts(RecordAttempts {
            partition: event.partition,
            attempts: vec![attempt],
        }));
    }
}
