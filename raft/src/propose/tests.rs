//! Tests the batcher against fake leaders.

mod fake_leader;
mod outcomes;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use pushrail_machine::command::{AdvanceJob, PutTenant};
use pushrail_machine::responses::BatchResponses;
use pushrail_model::ids::{JobNo, LogIndex, TenantNo};
use pushrail_model::job::JobCursor;
use pushrail_model::response::Response;
use tokio::task::JoinHandle;

use super::*;
use crate::config::PROPOSE_DEADLINE;
use crate::propose::batcher::BATCHES_IN_FLIGHT;
use crate::propose::proposer::{BatchOutcome, BatchReply, ReplySender};
use crate::propose::tests::fake_leader::{FakeLeader, FakeTransport};
use crate::propose::transport::{LeaderLink, LeaderLinkClosed, LinkClosedSender, OutgoingBatch};

struct TestBatcher {
    batcher: BatcherHandle,
    leaders: mpsc::UnboundedReceiver<FakeLeader>,
    leader: watch::Sender<Option<KnownLeader>>,
    superseded: Arc<AtomicBool>,
    stop: CancellationToken,
}

impl TestBatcher {
    fn new() -> Self {
        let (leader, seen) = watch::channel(None);
        let (opened, leaders) = mpsc::unbounded_channel();
        let stop = CancellationToken::new();
        let superseded = Arc::new(AtomicBool::new(false));
        let transport = Box::new(FakeTransport {
            opened,
            superseded: Arc::clone(&superseded),
        });
        let (batcher, task) = new_batcher_task(NodeId(1), BootId(7), seen, transport, stop.clone());
        tokio::spawn(task);
        Self {
            batcher,
            leaders,
            leader,
            superseded,
            stop,
        }
    }

    async fn elect_leader(&mut self, node: u64, term: u64) -> FakeLeader {
        self.set_leader(node, term);
        // Wait until the batcher opens a link to the new leader.
        let leader = self.leaders.recv().await.unwrap();
        assert_eq!(leader.seen.node, NodeId(node));
        leader
    }

    fn set_leader(&self, node: u64, term: u64) {
        self.leader.send_replace(Some(KnownLeader {
            node: NodeId(node),
            peer: format!("node-{node}"),
            term,
        }));
    }

    /// Waits until two commands are queued in the batcher, with no leader to send them to.
    async fn wait_for_two_queued(&self) {
        self.wait_for_queued(2).await;
    }

    /// Waits until this many small commands are in the batcher.
    async fn wait_for_queued(&self, commands: usize) {
        let all = OTHERS_KIB;
        while self.batcher.others.waiters.capacity() < QUEUE_CAPACITY
            || self.batcher.others.budget.available_permits() > all - commands
        {
            tokio::task::yield_now().await;
        }
    }

    fn propose(&self, within: Duration) -> JoinHandle<ProposeResult> {
        self.propose_in_term(within, None)
    }

    fn propose_in_term(&self, within: Duration, required_term: Option<u64>) -> JoinHandle<ProposeResult> {
        let batcher = self.batcher.clone();
        tokio::spawn(async move {
            batcher
                .propose(command(), required_term, Instant::now() + within)
                .await
        })
    }
}

const LONG: Duration = Duration::from_secs(20);
const SHORT: Duration = Duration::from_millis(200);
const MEDIUM: Duration = Duration::from_secs(2);
const TOO_SHORT: Duration = Duration::from_millis(25);

fn command() -> Command {
    Command::PutTenant(PutTenant {
        quota: Default::default(),
        id: "acme".parse().unwrap(),
        description: "a tenant".to_owned(),
        request_id: "r1".to_owned(),
        retention: Default::default(),
        actor: None,
        recipients: Vec::new(),
        profile: Default::default(),
    })
}

#[tokio::test]
async fn non_urgent_batches_use_separate_slots() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let mut waiting = Vec::new();
    let mut copies = Vec::new();
    for count in 0..BATCHES_IN_FLIGHT {
        let batcher = fixture.batcher.clone();
        let commands = vec![command(); count * 3];
        let deadline = Instant::now() + LONG;
        waiting.push(tokio::spawn(async move {
            batcher
                .propose_all(commands, ProposalUrgency::CanWait, None, deadline)
                .await
        }));
        copies.push(leader.recv_batch().await);
    }

    let _urgent = fixture.propose(LONG);

    assert!(!leader.recv_batch().await.can_wait);
    for (count, (proposal, copy)) in waiting.into_iter().zip(copies).enumerate() {
        assert!(copy.can_wait);
        leader.reply_applied(&copy, 9);
        assert_eq!(proposal.await.unwrap().unwrap().responses.len(), count * 3);
    }
}

#[tokio::test]
async fn single_command_is_sent_immediately() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;

    let proposed = fixture.propose(LONG);
    let copy = leader.recv_batch().await;
    leader.reply_applied(&copy, 9);

    assert_eq!(copy.batch.commands, [command()]);
    assert_eq!((copy.batch.node, copy.batch.boot), (NodeId(1), BootId(7)));
    let proposed = proposed.await.unwrap().unwrap();
    assert_eq!(proposed.index, LogIndex(9));
    assert_eq!(proposed.response, Response::Done);
}

#[tokio::test]
async fn commands_proposed_together_share_batch() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;

    let together =
        fixture
            .batcher
            .propose_with_extra_commands(command(), vec![command()], None, Instant::now() + LONG);
    let responding = async {
        let copy = leader.recv_batch().await;
        leader.reply_applied(&copy, 9);
        copy
    };
    let (proposed, copy) = tokio::join!(together, responding);

    assert_eq!(copy.batch.commands, [command(), command()]);
    assert_eq!(proposed.unwrap().index, LogIndex(9));
}

#[tokio::test]
async fn full_event_queue_does_not_block_others() {
    let fixture = TestBatcher::new();
    let all_permits =
        Arc::clone(&fixture.batcher.events.budget).acquire_many_owned(u32::try_from(EVENTS_KIB).unwrap());
    let _crowd = all_permits.await.unwrap();

    let attempt = fixture.propose(LONG);

    while fixture.batcher.others.budget.available_permits() == OTHERS_KIB {
        tokio::task::yield_now().await;
    }
    assert!(!attempt.is_finished());
}

#[tokio::test]
async fn commands_accumulate_while_batches_in_flight() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let mut waiting = Vec::new();
    let mut copies = Vec::new();
    for _ in 0..BATCHES_IN_FLIGHT {
        waiting.push(fixture.propose(LONG));
        copies.push(leader.recv_batch().await);
    }
    for _ in 0..10 {
        waiting.push(fixture.propose(LONG));
    }
    // Wait until all ten commands are in the batcher before responding to a batch, because a response lets the batcher
    // send the next batch.
    while fixture.batcher.others.waiters.capacity() < QUEUE_CAPACITY
        || fixture.batcher.others.budget.available_permits() > OTHERS_KIB - BATCHES_IN_FLIGHT - 10
    {
        tokio::task::yield_now().await;
    }

    leader.reply_applied(&copies[0], 1);
    let gathered = leader.recv_batch().await;

    assert_eq!(gathered.batch.commands.len(), 10);
    assert_eq!(
        gathered.batch.lowest_open,
        BatchNumber(2),
        "the first is answered"
    );
    leader.reply_applied(&gathered, 2);
    for copy in &copies[1..] {
        leader.reply_applied(copy, 3);
    }
    for proposed in waiting {
        assert!(proposed.await.unwrap().is_ok());
    }
}

#[tokio::test]
async fn last_slot_is_reserved_for_announced_command() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let announcement = fixture.batcher.announce_upcoming_proposal();
    fixture.propose(LONG);
    let first = leader.recv_batch().await;
    fixture.propose(LONG);
    fixture.wait_for_queued(2).await;

    drop(announcement);
    let announced = fixture.batcher.propose(command(), None, Instant::now() + LONG);
    let second = tokio::select! {
        biased;
        response = announced => panic!("nothing was answered: {response:?}"),
        copy = leader.recv_batch() => copy,
    };

    assert_eq!((first.batch.commands.len(), second.batch.commands.len()), (1, 2));
    assert_eq!(second.batch.lowest_open, first.batch.number);
}

#[tokio::test]
async fn unused_announcement_does_not_block_commands() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let _announcement = fixture.batcher.announce_upcoming_proposal();
    let first = fixture.propose(LONG);
    let copy = leader.recv_batch().await;
    let second = fixture.propose(LONG);
    fixture.wait_for_queued(2).await;

    leader.reply_applied(&copy, 1);
    let copy = leader.recv_batch().await;
    leader.reply_applied(&copy, 2);

    assert_eq!(first.await.unwrap().unwrap().index, LogIndex(1));
    assert_eq!(second.await.unwrap().unwrap().index, LogIndex(2));
}

#[tokio::test]
async fn heavy_commands_split_at_entry_weight_limit() {
    let mut fixture = TestBatcher::new();
    let step = || {
        Command::AdvanceJob(AdvanceJob {
            partition: Default::default(),
            tenant: TenantNo(1),
            job: JobNo(1),
            from: JobCursor::default(),
            taken_max: 256,
            read_max: 1024,
            skipped_range: None,
        })
    };
    for _ in 0..40 {
        let batcher = fixture.batcher.clone();
        tokio::spawn(async move { batcher.propose(step(), None, Instant::now() + LONG).await });
    }
    fixture.wait_for_queued(40).await;

    let mut leader = fixture.elect_leader(2, 1).await;

    for expected in [16, 16, 8] {
        let copy = leader.recv_batch().await;
        assert_eq!(copy.batch.commands.len(), expected);
        leader.reply_applied(&copy, 1);
    }
}

#[tokio::test]
async fn command_times_out_when_batcher_is_stuck() {
    let (_leader, seen) = watch::channel(None);
    let (opened, _leaders) = mpsc::unbounded_channel();
    let transport = Box::new(FakeTransport {
        opened,
        superseded: Arc::default(),
    });
    let (batcher, _stuck) = new_batcher_task(NodeId(1), BootId(7), seen, transport, CancellationToken::new());

    let error = batcher.propose(command(), None, Instant::now() + SHORT).await;

    assert!(!error.unwrap_err().is_definitely_rejected(), "it may be sent yet");
}

#[tokio::test]
async fn expired_command_does_not_fail_its_batch() {
    let mut fixture = TestBatcher::new();
    // Both commands wait together, because there is no leader yet.
    let short_deadline = fixture.propose(MEDIUM);
    let long_deadline = fixture.propose(LONG);
    fixture.wait_for_two_queued().await;
    let mut leader = fixture.elect_leader(2, 1).await;
    let copy = leader.recv_batch().await;
    assert_eq!(copy.batch.commands.len(), 2);

    let error = short_deadline.await.unwrap().unwrap_err();
    leader.reply_applied(&copy, 9);

    assert!(!error.is_definitely_rejected(), "a copy is out: {error}");
    assert_eq!(long_deadline.await.unwrap().unwrap().index, LogIndex(9));
}

#[tokio::test]
async fn nearly_expired_command_is_rejected_unsent() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let short_deadline = fixture.propose(TOO_SHORT);
    let long_deadline = fixture.propose(LONG);

    let error = short_deadline.await.unwrap().unwrap_err();
    let copy = leader.recv_batch().await;
    leader.reply_applied(&copy, 9);

    assert!(error.is_definitely_rejected(), "{error}");
    assert_eq!(copy.batch.commands.len(), 1);
    assert!(long_deadline.await.unwrap().is_ok());
}

#[tokio::test]
async fn rejected_batch_resends_unexpired_commands() {
    let mut fixture = TestBatcher::new();
    let short_deadline = fixture.propose(MEDIUM);
    let long_deadline = fixture.propose(LONG);
    fixture.wait_for_two_queued().await;
    let mut leader = fixture.elect_leader(2, 1).await;
    let first = leader.recv_batch().await;
    fixture.leader.send_replace(None);
    leader.reject(&first);

    let error = short_deadline.await.unwrap().unwrap_err();
    fixture.set_leader(2, 1);
    let mut again = leader.recv_batch().await;
    while again.number == first.number {
        again = leader.recv_batch().await;
    }
    leader.reply_applied(&again, 9);

    assert!(error.is_definitely_rejected(), "{error}");
    assert_eq!(again.batch.commands.len(), 1);
    assert!(long_deadline.await.unwrap().is_ok());
}

#[tokio::test]
async fn rejects_oversized_command_immediately() {
    let fixture = TestBatcher::new();
    let large = Command::PutTenant(PutTenant {
        quota: Default::default(),
        id: "acme".parse().unwrap(),
        description: "x".repeat(limits::ENTRY_BYTES_MAX),
        request_id: "r1".to_owned(),
        retention: Default::default(),
        actor: None,
        recipients: Vec::new(),
        profile: Default::default(),
    });

    let error = fixture
        .batcher
        .propose(large, None, Instant::now() + PROPOSE_DEADLINE)
        .await
        .unwrap_err();

    assert!(error.is_definitely_rejected());
}

#[tokio::test]
async fn shutdown_fails_all_pending_commands() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let sent = fixture.propose(LONG);
    leader.recv_batch().await;

    fixture.stop.cancel();

    assert!(!sent.await.unwrap().unwrap_err().is_definitely_rejected());
    assert!(
        fixture
            .propose(LONG)
            .await
            .unwrap()
            .unwrap_err()
            .is_definitely_rejected()
    );
}

#[test]
fn incremental_batch_encoding_matches_direct() {
    let batch = Batch {
        node: NodeId(3),
        boot: BootId(77),
        number: BatchNumber(12),
        lowest_open: BatchNumber(11),
        commands: vec![command(), command()],
    };
    let head = codec::encode_batch(&Batch {
        commands: Vec::new(),
        ..batch.clone()
    });

    let mut parts = BytesMut::from(head.as_ref());
    for command in &batch.commands {
        parts.extend_from_slice(&encode_commands(vec![command.clone()]));
    }

    assert!(head.len() <= BATCH_HEAD_BYTES);
    assert_eq!(parts.freeze(), codec::encode_batch(&batch));
}
