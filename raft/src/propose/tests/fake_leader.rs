//! A fake leader that responds, rejects or disconnects as a test directs.

use super::*;

/// A copy of a batch, as a leader receives it.
pub(super) struct Copy {
    pub(super) number: BatchNumber,
    pub(super) batch: Batch,
    pub(super) pinned: Option<u64>,
    pub(super) can_wait: bool,
}

/// A leader to which the batcher has opened a link.
pub(super) struct FakeLeader {
    pub(super) seen: LeaderSeen,
    pub(super) copies: mpsc::UnboundedReceiver<Copy>,
    pub(super) reply: ReplyTo,
    pub(super) lost: LostTo,
}

pub(super) struct FakeTransport {
    pub(super) opened: mpsc::UnboundedSender<FakeLeader>,
    pub(super) superseded: Arc<AtomicBool>,
}

pub(super) struct FakeLink {
    pub(super) copies: mpsc::UnboundedSender<Copy>,
}

impl Transport for FakeTransport {
    fn open(&self, leader: &LeaderSeen, reply: ReplyTo, lost: LostTo) -> Box<dyn Link> {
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

    fn superseded(&self) {
        self.superseded.store(true, Ordering::Release);
    }
}

impl Link for FakeLink {
    fn send(&mut self, copy: BatchCopy) -> bool {
        let batch = codec::decode_batch(copy.batch).unwrap();
        assert_eq!(batch.weight(), copy.weight);
        self.copies
            .send(Copy {
                number: copy.number,
                batch,
                pinned: copy.pinned,
                can_wait: copy.can_wait,
            })
            .is_ok()
    }
}

impl FakeLeader {
    pub(super) async fn copy(&mut self) -> Copy {
        self.copies.recv().await.unwrap()
    }

    pub(super) fn reply(&self, number: BatchNumber, outcome: Outcome) {
        let reply = Reply {
            session: self.reply.session,
            number,
            outcome,
        };
        self.reply.sender.send(reply).unwrap();
    }

    pub(super) fn answer(&self, copy: &Copy, index: u64) {
        let answers = BatchResponses {
            index: LogIndex(index),
            responses: copy.batch.commands.iter().map(|_| Response::Done).collect(),
        };
        self.reply(copy.number, Outcome::Answered { answers, term: 1 });
    }

    pub(super) fn refuse(&self, copy: &Copy) {
        let why = "not the leader".to_owned();
        self.reply(copy.number, Outcome::Refused { leader: None, why });
    }

    pub(super) fn break_off(&self, left: Vec<BatchNumber>) {
        self.lost
            .sender
            .send(Lost {
                session: self.lost.session,
                left,
                why: "the line is dead".to_owned(),
            })
            .unwrap();
    }
}
