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
use crate::propose::proposer::{Outcome, Reply, ReplyTo};
use crate::propose::tests::fake_leader::{FakeLeader, FakeTransport};
use crate::propose::transport::{BatchCopy, Link, Lost, LostTo};

struct World {
    batcher: BatcherHandle,
    leaders: mpsc::UnboundedReceiver<FakeLeader>,
    leader: watch::Sender<Option<LeaderSeen>>,
    superseded: Arc<AtomicBool>,
    stop: CancellationToken,
}

impl World {
    fn new() -> Self {
        let (leader, seen) = watch::channel(None);
        let (opened, leaders) = mpsc::unbounded_channel();
        let stop = CancellationToken::new();
        let superseded = Arc::new(AtomicBool::new(false));
        let transport = Box::new(FakeTransport {
            opened,
            superseded: Arc::clone(&superseded),
        });
        let (batcher, task) = spawn(NodeId(1), BootId(7), seen, transport, stop.clone());
        tokio::spawn(task);
        Self {
            batcher,
            leaders,
            leader,
            superseded,
            stop,
        }
    }

    async fn elect(&mut self, node: u64, term: u64) -> FakeLeader {
        self.see(node, term);
        // Wait until the batcher opens a link to the new leader.
        let leader = self.leaders.recv().await.unwrap();
        assert_eq!(leader.seen.node, NodeId(node));
        leader
    }

    fn see(&self, node: u64, term: u64) {
        self.leader.send_replace(Some(LeaderSeen {
            node: NodeId(node),
            peer: format!("node-{node}"),
            term,
        }));
    }

    /// Waits until two commands are queued in the batcher, with no leader to send them to.
    async fn both_wait(&self) {
        self.all_wait(2).await;
    }

    /// Waits until this many small commands are in the batcher.
    async fn all_wait(&self, commands: usize) {
        let all = OTHERS_KIB;
        while self.batcher.others.waiters.capacity() < QUEUE
            || self.batcher.others.room.available_permits() > all - commands
        {
            tokio::task::yield_now().await;
        }
    }

    fn propose(&self, within: Duration) -> JoinHandle<Answer> {
        self.propose_pinned(within, None)
    }

    fn propose_pinned(&self, within: Duration, pinned: Option<u64>) -> JoinHandle<Answer> {
        let batcher = self.batcher.clone();
        tokio::spawn(async move { batcher.propose(command(), pinned, Instant::now() + within).await })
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
async fn batches_that_can_wait_take_no_slot_from_others() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let (mut waiting, mut copies) = (Vec::new(), Vec::new());
    for count in 0..BATCHES_IN_FLIGHT {
        let (batcher, commands) = (world.batcher.clone(), vec![command(); count * 3]);
        let deadline = Instant::now() + LONG;
        waiting.push(tokio::spawn(async move {
            batcher
                .propose_all(commands, Urgency::CanWait, None, deadline)
                .await
        }));
        copies.push(leader.copy().await);
    }

    let _urgent = world.propose(LONG);

    assert!(!leader.copy().await.can_wait);
    for (count, (proposal, copy)) in waiting.into_iter().zip(copies).enumerate() {
        assert!(copy.can_wait);
        leader.answer(&copy, 9);
        assert_eq!(proposal.await.unwrap().unwrap().responses.len(), count * 3);
    }
}

#[tokio::test]
async fn a_lone_command_leaves_at_once_and_gets_its_answer() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;

    let proposed = world.propose(LONG);
    let copy = leader.copy().await;
    leader.answer(&copy, 9);

    assert_eq!(copy.batch.commands, [command()]);
    assert_eq!((copy.batch.node, copy.batch.boot), (NodeId(1), BootId(7)));
    let proposed = proposed.await.unwrap().unwrap();
    assert_eq!(proposed.index, LogIndex(9));
    assert_eq!(proposed.response, Response::Done);
}

#[tokio::test]
async fn commands_that_are_proposed_together_share_a_batch() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;

    let together = world
        .batcher
        .propose_together(command(), vec![command()], None, Instant::now() + LONG);
    let answering = async {
        let copy = leader.copy().await;
        leader.answer(&copy, 9);
        copy
    };
    let (proposed, copy) = tokio::join!(together, answering);

    assert_eq!(copy.batch.commands, [command(), command()]);
    assert_eq!(proposed.unwrap().index, LogIndex(9));
}

#[tokio::test]
async fn a_crowd_of_events_keeps_nothing_else_waiting() {
    let world = World::new();
    let crowd = Arc::clone(&world.batcher.events.room).acquire_many_owned(u32::try_from(EVENTS_KIB).unwrap());
    let _crowd = crowd.await.unwrap();

    let attempt = world.propose(LONG);

    while world.batcher.others.room.available_permits() == OTHERS_KIB {
        tokio::task::yield_now().await;
    }
    assert!(!attempt.is_finished());
}

#[tokio::test]
async fn commands_gather_while_earlier_batches_are_on_their_way() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let mut waiting = Vec::new();
    let mut copies = Vec::new();
    for _ in 0..BATCHES_IN_FLIGHT {
        waiting.push(world.propose(LONG));
        copies.push(leader.copy().await);
    }
    for _ in 0..10 {
        waiting.push(world.propose(LONG));
    }
    // Wait until all ten commands are in the batcher before responding to a batch, because a response lets the batcher
    // send the next batch.
    while world.batcher.others.waiters.capacity() < QUEUE
        || world.batcher.others.room.available_permits() > OTHERS_KIB - BATCHES_IN_FLIGHT - 10
    {
        tokio::task::yield_now().await;
    }

    leader.answer(&copies[0], 1);
    let gathered = leader.copy().await;

    assert_eq!(gathered.batch.commands.len(), 10);
    assert_eq!(
        gathered.batch.lowest_open,
        BatchNumber(2),
        "the first is answered"
    );
    leader.answer(&gathered, 2);
    for copy in &copies[1..] {
        leader.answer(copy, 3);
    }
    for proposed in waiting {
        assert!(proposed.await.unwrap().is_ok());
    }
}

#[tokio::test]
async fn the_last_place_is_kept_for_a_command_that_is_announced() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let announcement = world.batcher.announce();
    world.propose(LONG);
    let first = leader.copy().await;
    world.propose(LONG);
    world.all_wait(2).await;

    drop(announcement);
    let announced = world.batcher.propose(command(), None, Instant::now() + LONG);
    let second = tokio::select! {
        biased;
        answer = announced => panic!("nothing was answered: {answer:?}"),
        copy = leader.copy() => copy,
    };

    assert_eq!((first.batch.commands.len(), second.batch.commands.len()), (1, 2));
    assert_eq!(second.batch.lowest_open, first.batch.number);
}

#[tokio::test]
async fn a_command_that_is_announced_and_never_comes_stops_no_other() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let _announcement = world.batcher.announce();
    let first = world.propose(LONG);
    let copy = leader.copy().await;
    let second = world.propose(LONG);
    world.all_wait(2).await;

    leader.answer(&copy, 1);
    let copy = leader.copy().await;
    leader.answer(&copy, 2);

    assert_eq!(first.await.unwrap().unwrap().index, LogIndex(1));
    assert_eq!(second.await.unwrap().unwrap().index, LogIndex(2));
}

#[tokio::test]
async fn commands_that_are_much_work_share_a_batch_only_as_far_as_an_entry_should_go() {
    let mut world = World::new();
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
        let batcher = world.batcher.clone();
        tokio::spawn(async move { batcher.propose(step(), None, Instant::now() + LONG).await });
    }
    world.all_wait(40).await;

    let mut leader = world.elect(2, 1).await;

    for expected in [16, 16, 8] {
        let copy = leader.copy().await;
        assert_eq!(copy.batch.commands.len(), expected);
        leader.answer(&copy, 1);
    }
}

#[tokio::test]
async fn a_command_has_an_answer_in_time_even_where_the_batcher_is_stuck() {
    let (_leader, seen) = watch::channel(None);
    let (opened, _leaders) = mpsc::unbounded_channel();
    let transport = Box::new(FakeTransport {
        opened,
        superseded: Arc::default(),
    });
    let (batcher, _stuck) = spawn(NodeId(1), BootId(7), seen, transport, CancellationToken::new());

    let error = batcher.propose(command(), None, Instant::now() + SHORT).await;

    assert!(!error.unwrap_err().is_certain(), "it may be sent yet");
}

#[tokio::test]
async fn one_command_without_time_does_not_drag_its_batch_along() {
    let mut world = World::new();
    // Both commands wait together, because there is no leader yet.
    let hasty = world.propose(MEDIUM);
    let patient = world.propose(LONG);
    world.both_wait().await;
    let mut leader = world.elect(2, 1).await;
    let copy = leader.copy().await;
    assert_eq!(copy.batch.commands.len(), 2);

    let error = hasty.await.unwrap().unwrap_err();
    leader.answer(&copy, 9);

    assert!(!error.is_certain(), "a copy is out: {error}");
    assert_eq!(patient.await.unwrap().unwrap().index, LogIndex(9));
}

#[tokio::test]
async fn a_command_that_has_no_time_for_the_way_is_not_sent_and_certainly_not_accepted() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let hasty = world.propose(TOO_SHORT);
    let patient = world.propose(LONG);

    let error = hasty.await.unwrap().unwrap_err();
    let copy = leader.copy().await;
    leader.answer(&copy, 9);

    assert!(error.is_certain(), "{error}");
    assert_eq!(copy.batch.commands.len(), 1);
    assert!(patient.await.unwrap().is_ok());
}

#[tokio::test]
async fn where_a_batch_was_refused_those_who_have_time_left_go_in_another_one() {
    let mut world = World::new();
    let hasty = world.propose(MEDIUM);
    let patient = world.propose(LONG);
    world.both_wait().await;
    let mut leader = world.elect(2, 1).await;
    let first = leader.copy().await;
    world.leader.send_replace(None);
    leader.refuse(&first);

    let error = hasty.await.unwrap().unwrap_err();
    world.see(2, 1);
    let mut again = leader.copy().await;
    while again.number == first.number {
        again = leader.copy().await;
    }
    leader.answer(&again, 9);

    assert!(error.is_certain(), "{error}");
    assert_eq!(again.batch.commands.len(), 1);
    assert!(patient.await.unwrap().is_ok());
}

#[tokio::test]
async fn a_command_larger_than_an_entry_is_refused_at_once() {
    let world = World::new();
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

    let error = world
        .batcher
        .propose(large, None, Instant::now() + PROPOSE_DEADLINE)
        .await
        .unwrap_err();

    assert!(error.is_certain());
}

#[tokio::test]
async fn a_stopping_batcher_leaves_no_command_without_an_answer() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let sent = world.propose(LONG);
    leader.copy().await;

    world.stop.cancel();

    assert!(!sent.await.unwrap().unwrap_err().is_certain());
    assert!(world.propose(LONG).await.unwrap().unwrap_err().is_certain());
}

#[test]
fn a_batch_put_together_from_parts_is_the_batch_encoded_at_once() {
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
