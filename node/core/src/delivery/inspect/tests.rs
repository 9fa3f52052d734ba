//! Tests the inspection of due rows against a state built by applying commands.

use bytes::Bytes;
use pushrail_machine::apply::apply;
use pushrail_machine::command::{
    AcceptEvents, AssignShards, Batch, Command, DesiredState, Entry, MoveKind, PutDestination, PutTenant,
    RecordAttempts, SetDestinationState, ShardMove,
};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::txn::Txn;
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::NewEvent;
use pushrail_model::ids::{
    AttemptNumber, BatchNumber, BootId, DestinationId, EventSeq, LogIndex, Run, TenantId,
};
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::payload::Payload;
use pushrail_model::retry::RetryPolicy;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::Span;
use pushrail_model::verdict::Verdict;

use super::*;

const THIS_NODE: NodeId = NodeId(1);
const OTHER_NODE: NodeId = NodeId(2);

struct TestMachine {
    store: MemoryStore,
    index: u64,
    queue: QueueKey,
    row: ScheduleRow,
}

fn tenant() -> TenantId {
    "acme".parse().unwrap()
}

fn destination() -> DestinationId {
    "hooks".parse().unwrap()
}

impl TestMachine {
    /// Creates one due delivery in a shard of this node.
    fn with_due_delivery() -> Self {
        let partition = Partition::for_tenant(&tenant());
        let shard = ShardId::for_destination(partition, &destination());
        let mut machine = Self {
            store: MemoryStore::default(),
            index: 0,
            queue: QueueKey {
                shard,
                tenant: Default::default(),
                destination: Default::default(),
            },
            row: (Timestamp::ZERO, EventSeq::ZERO),
        };
        machine.apply(Command::PutTenant(PutTenant {
            id: tenant(),
            description: String::new(),
            request_id: "t".to_owned(),
            retention: Default::default(),
            quota: Default::default(),
            actor: None,
            recipients: Vec::new(),
            profile: Default::default(),
        }));
        machine.apply(Command::PutDestination(PutDestination {
            tenant: tenant(),
            id: destination(),
            spec: DestinationSpec {
                kind: "webhook".to_owned(),
                settings: Bytes::from_static(b"{}"),
                credential: Bytes::from_static(b"{}"),
                retry: RetryPolicy::default(),
                concurrency: 16,
                ..DestinationSpec::default()
            },
            subscription: None,
            request_id: "d".to_owned(),
            actor: None,
        }));
        let found = query::config::tenant(&machine.store, &tenant()).unwrap().unwrap();
        let number = query::config::destination(&machine.store, &found, &destination())
            .unwrap()
            .unwrap()
            .number;
        machine.queue.tenant = found.number;
        machine.queue.destination = number;
        machine.assign_shard(0, THIS_NODE);
        machine.apply(Command::AcceptEvents(AcceptEvents {
            partition,
            events: vec![NewEvent {
                tenant: found.number,
                event_type: "order.paid".parse().unwrap(),
                content_type: "text/plain".to_owned(),
                payload: Payload::default(),
                idempotency: None,
                routing_revision: found.routing_revision,
                decisions: Vec::new(),
                destinations: vec![number],
                received_by: THIS_NODE,
                details: Default::default(),
                filter_errors: Vec::new(),
                working_key: None,
            }],
        }));
        let rows = query::due::list_after(
            &machine.store,
            machine.queue,
            (Timestamp::ZERO, EventSeq::ZERO),
            Timestamp::MAX,
            2,
        );
        machine.row = rows.unwrap()[0];
        machine
    }

    fn apply(&mut self, command: Command) {
        self.index += 1;
        let batch = Batch {
            node: THIS_NODE,
            boot: BootId(1),
            number: BatchNumber(self.index),
            lowest_open: BatchNumber(self.index),
            commands: vec![command],
        };
        let entry = Entry {
            index: LogIndex(self.index),
            term: 1,
            time: Timestamp::ZERO.plus(Span::from_secs(self.index)),
            batches: vec![batch],
        };
        let mut txn = Txn::new(&self.store);
        apply(&mut txn, &entry).unwrap();
        let changes = txn.into_changes();
        self.store.commit(&changes);
    }

    fn move_shard(&mut self, from_epoch: u64, to: NodeId, kind: MoveKind) {
        self.apply(Command::AssignShards(AssignShards {
            moves: vec![ShardMove {
                shard: self.queue.shard,
                from_epoch: Epoch(from_epoch),
                to,
                kind,
            }],
        }));
    }

    fn assign_shard(&mut self, from_epoch: u64, to: NodeId) {
        self.move_shard(from_epoch, to, MoveKind::Give);
    }

    fn set_destination_state(&mut self, desired: DesiredState) {
        self.apply(Command::SetDestinationState(SetDestinationState {
            tenant: tenant(),
            destination: destination(),
            desired,
            request_id: format!("s{}", self.index),
            actor: None,
        }));
    }

    fn record_attempt(&mut self, outcome: Outcome, verdict: Verdict) {
        self.apply(Command::RecordAttempts(RecordAttempts {
            partition: self.queue.shard.partition(),
            attempts: vec![Attempt {
                exchange: None,
                rejections: Vec::new(),
                transformed_by: None,
                sent: None,
                transformed: None,
                delivery: DeliveryKey {
                    partition: self.queue.shard.partition(),
                    tenant: self.queue.tenant,
                    destination: self.queue.destination,
                    seq: self.row.1,
                },
                destination_index: None,
                event_type: None,
                run: Run(1),
                number: AttemptNumber(1),
                epoch: Epoch(1),
                node: THIS_NODE,
                start: self.row.0,
                duration: Span::ZERO,
                outcome,
                observed: Observed::default(),
                verdict,
            }],
        }));
    }

    fn inspect(&self) -> DueRowStatus {
        self.inspect_at(self.row.0)
    }

    fn inspect_at(&self, now: Timestamp) -> DueRowStatus {
        inspect_due_row(&self.store, THIS_NODE, self.queue, self.row, now).unwrap()
    }
}

fn due_epoch(inspection: &DueRowStatus) -> Option<Epoch> {
    match inspection {
        DueRowStatus::Due(due, epoch) => {
            assert_eq!(due.delivery.attempts_made, 0);
            Some(*epoch)
        }
        DueRowStatus::Gone | DueRowStatus::Held | DueRowStatus::NotOwned => None,
    }
}

#[test]
fn owned_due_row_has_current_epoch() {
    let mut machine = TestMachine::with_due_delivery();
    assert_eq!(due_epoch(&machine.inspect()), Some(Epoch(1)));

    machine.assign_shard(1, OTHER_NODE);
    machine.assign_shard(2, THIS_NODE);

    assert_eq!(due_epoch(&machine.inspect()), Some(Epoch(3)));
}

#[test]
fn shard_stays_owned_until_released() {
    let mut requested = TestMachine::with_due_delivery();
    requested.move_shard(1, OTHER_NODE, MoveKind::Ask);
    let mut reassigned = TestMachine::with_due_delivery();
    reassigned.assign_shard(1, OTHER_NODE);

    assert_eq!(due_epoch(&requested.inspect()), Some(Epoch(1)));
    assert_eq!(reassigned.inspect(), DueRowStatus::NotOwned);
}

#[test]
fn paused_destination_is_held_until_resumed() {
    let mut machine = TestMachine::with_due_delivery();

    machine.set_destination_state(DesiredState::Paused);
    assert_eq!(machine.inspect(), DueRowStatus::Held);

    machine.set_destination_state(DesiredState::Active);
    assert!(due_epoch(&machine.inspect()).is_some());
}

#[test]
fn settled_or_rescheduled_row_is_gone() {
    let mut settled = TestMachine::with_due_delivery();
    settled.record_attempt(Outcome::Delivered, Verdict::Settle);
    let mut retried = TestMachine::with_due_delivery();
    let failure = Failure {
        class: FailureClass::Transient,
        cause: Cause::Server,
        disables: false,
        slow_down: false,
        why: String::new(),
    };
    let policy = RetryPolicy::default();
    retried.record_attempt(
        Outcome::Failed(failure),
        Verdict::Retry {
            after: Span::from_secs(5),
            window: policy.window,
            retries_max: 10,
        },
    );

    assert_eq!(settled.inspect(), DueRowStatus::Gone);
    assert_eq!(retried.inspect(), DueRowStatus::Gone);
    assert!(matches!(
        retried.inspect_at(Timestamp::MAX),
        DueRowStatus::Due(..)
    ));
}

#[test]
fn row_does_not_start_before_due() {
    let machine = TestMachine::with_due_delivery();

    assert_eq!(
        machine.inspect_at(machine.row.0.minus(Span(1))),
        DueRowStatus::Gone
    );
}
