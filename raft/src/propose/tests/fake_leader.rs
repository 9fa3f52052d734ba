//! A fake leader that responds, rejects or disconnects as a test directs.

use super::*;

/// A copy of a batch, as a leader receives it.
pub(super) struct ReceivedBatch {
    pub(super) number: BatchNumber,
    pub(super) batch: Batch,
    pub(super) required_term: Option<u64>,
    pub(super) can_wait: bool,
}

/// A leader to which the batcher has opened a link.
pub(super) struct FakeLeader {
    pub(super) seen: KnownLeader,
    pub(super) copies: mpsc::UnboundedReceiver<ReceivedBatch>,
    pub(super) reply: ReplySender,
    pub(super) lost: LinkClosedSender,
}

pub(super) struct FakeTransport {
    pub(super) opened: mpsc::UnboundedSender<FakeLeader>,
    pub(super) superseded: Arc<AtomicBool>,
}

pub(super) struct FakeLink {
    pub(super) copies: mpsc::UnboundedSender<ReceivedBatch>,
}

impl BatchTransport for FakeTransport {
    fn open(&self, leader: &KnownLeader, reply: ReplySender, lost: LinkClosedSender) -> Box<dyn LeaderLink> {
        let (sender, copies) = mpsc::unbounded_channel();
        let seen = leader.clone();
        self.opened
            .send(FakeLeader {
                seen,
                copies,
                reply,
                lost,
            })
            .unwrap();
        Box::new(FakeLink { copies: sender })
    }

    fn mark_superseded(&self) {
        self.superseded.store(true, Ordering::Release);
    }
}

impl LeaderLink for FakeLink {
    fn send(&mut self, copy: OutgoingBatch) -> bool {
        let batch = codec::decode_batch(copy.batch).unwrap();
        assert_eq!(batch.weight(), copy.weight);
        self.copies
            .send(ReceivedBatch {
                number: copy.number,
                batch,
                required_term: copy.required_term,
                can_wait: copy.can_wait,
            })
            .is_ok()
    }
}

impl FakeLeader {
    pub(super) async fn recv_batch(&mut self) -> ReceivedBatch {
        self.copies.recv().await.unwrap()
    }

    pub(super) fn reply(&self, number: BatchNumber, outcome: BatchOutcome) {
        let reply = BatchReply {
            session: self.reply.session,
            number,
            outcome,
        };
        self.reply.sender.send(reply).unwrap();
    }

    pub(super) fn reply_applied(&self, copy: &ReceivedBatch, index: u64) {
        let responses = BatchResponses {
            index: LogIndex(index),
            responses: copy.batch.commands.iter().map(|_| Response::Done).collect(),
        };
        self.reply(copy.number, BatchOutcome::Applied { responses, term: 1 });
    }

    pub(super) fn reject(&self, copy: &ReceivedBatch) {
        let reason = "not the leader".to_owned();
        self.reply(copy.number, BatchOutcome::Rejected { leader: None, reason });
    }

    pub(super) fn disconnect(&self, in_flight: Vec<BatchNumber>) {
        self.lost
            .sender
            .send(LeaderLinkClosed {
                session: self.lost.session,
                in_flight,
                reason: "the line is dead".to_owned(),
            })
            .unwrap();
    }
}
