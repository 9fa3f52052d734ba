//! Retries a call on one node after another. This module chooses the next node and the timeout for it, and decides when
//! to give up. One deadline applies to all tries together.

use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::error::{ClientError, Lost, Try};
use super::outcome::{self, Outcome, Repeat};
use super::{Actor, Client, Node, Patience, TlsProblem};
use crate::failure::{self, Accepted};
use crate::{ACTOR, ACTOR_BIN};

const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The maximum number of rounds with [`Patience::Brief`]. A round tries each node once.
const ROUNDS_BRIEF: u32 = 3;
/// The size of the largest request that a node accepts, which is a full batch of events plus its encoding overhead.
const REQUEST_BYTES_MAX: usize = 5 * 1024 * 1024;

impl Client {
    /// Sends `request` until a node returns a final response, or the deadline passes.
    pub(super) async fn call<Req, Res, F>(
        &self,
        repeat: Repeat,
        request: Req,
        send: impl Fn(Channel, Request<Req>) -> F,
    ) -> Result<Res, ClientError>
    where
        Req: Clone + Message,
        F: Future<Output = Result<Response<Res>, Status>>,
    {
        let bytes = request.encoded_len();
        if bytes > REQUEST_BYTES_MAX {
            return Err(ClientError::TooLarge {
                bytes,
                bytes_max: REQUEST_BYTES_MAX,
            });
        }
        let begun = Instant::now();
        let until = begun + self.options.deadline;
        let first = self.current.load(Ordering::Relaxed);
        let mut failed_tries = FailedTries::new(repeat);
        let mut pause = PAUSE_FIRST;
        let mut round = 0;
        loop {
            let (mut reached, mut needs_change) = (false, true);
            for step in 0..self.nodes.len() {
                let at = (first + step) % self.nodes.len();
                let Some(node) = self.nodes.get(at) else { continue };
                let left = until.saturating_duration_since(Instant::now());
                if left.is_zero() {
                    return Err(failed_tries.over());
                }
                let nodes_after = match self.full_answer_time {
                    true => 0,
                    false => self.nodes.len() - 1 - step,
                };
                let share = share(left, nodes_after).min(self.options.answer);
                let mut asked = Request::new(request.clone());
                asked.set_timeout(share);
                if let Some(key) = &self.authorization {
                    asked.metadata_mut().insert("authorization", key.clone());
                }
                match &self.actor {
                    Some(Actor::Ascii(name)) => drop(asked.metadata_mut().insert(ACTOR, name.clone())),
                    Some(Actor::Text(name)) => drop(asked.metadata_mut().insert_bin(ACTOR_BIN, name.clone())),
                    None => {}
                }
                let status = match ask(node, share, asked, &send).await {
                    Ok(answer) => {
                        self.current.store(at, Ordering::Relaxed);
                        node.spoke.store(true, Ordering::Relaxed);
                        return Ok(answer);
                    }
                    Err(status) => status,
                };
                reached |= Outcome::of(&status) != Outcome::NotTaken;
                needs_change &= outcome::needs_change(&status);
                let again = outcome::again(repeat, &status);
                failed_tries.add(node, status);
                if !again {
                    self.current.store(at, Ordering::Relaxed);
                    return Err(failed_tries.over());
                }
            }
            round += 1;
            if needs_change || !self.tries_again(round, reached, begun.elapsed()) {
                return Err(failed_tries.over());
            }
            let wait = failed_tries.retry_after().unwrap_or(pause).min(PAUSE_MAX);
            sleep_until((Instant::now() + wait).min(until)).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Returns whether to try all nodes again after `rounds` failed rounds. `reached` is true if a node may have read
    /// the request in the last round.
    fn tries_again(&self, rounds: u32, reached: bool, spent: Duration) -> bool {
        match self.options.patience {
            Patience::Whole => true,
            // If no node listens, another round would only delay the error.
            Patience::Brief => reached && rounds < ROUNDS_BRIEF && spent < self.options.deadline / 3,
        }
    }
}

/// Returns the timeout of one try, given the time `left` until the deadline. If more nodes remain to be tried, the try
/// gets three fifths of that time. With the default deadline of 10 s, the first try gets 6 s, which is enough for a
/// node that waits 5 s for a majority.
fn share(left: Duration, nodes_after: usize) -> Duration {
    if nodes_after == 0 { left } else { left * 3 / 5 }
}

/// Sends the request to one node, once. Unlike a gRPC deadline, the `time` limit also covers connecting.
async fn ask<Req, Res, F>(
    node: &Node,
    time: Duration,
    request: Request<Req>,
    send: impl Fn(Channel, Request<Req>) -> F,
) -> Result<Res, Status>
where
    F: Future<Output = Result<Response<Res>, Status>>,
{
    match timeout(time, send(node.channel.clone(), request)).await {
        Ok(answer) => answer.map(Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("the node did not respond in time")),
    }
}

/// The failed tries of a call.
struct FailedTries {
    repeat: Repeat,
    tried: Vec<Try>,
    // The last error that a node returned, with its index in `tried`.
    answer: Option<(usize, Box<Status>)>,
    lost: Option<Lost>,
    perhaps: bool,
}

impl FailedTries {
    fn new(repeat: Repeat) -> Self {
        Self {
            repeat,
            tried: Vec::new(),
            answer: None,
            lost: None,
            perhaps: false,
        }
    }

    fn add(&mut self, node: &Node, status: Status) {
        self.perhaps |= outcome::accepted(&status) == Accepted::Unknown;
        let outcome = Outcome::of(&status);
        let mut why = outcome::describe(&status);
        // If this address has never responded, it may be an HTTP/1 server, which closes gRPC connections without a
        // response. Add a hint for that case.
        if outcome == Outcome::Lost(Lost::Connection) && !node.spoke.load(Ordering::Relaxed) {
            why.push_str("; if this keeps happening, the address is probably not the client port of a node");
        }
        self.tried.push(Try {
            address: node.address.clone(),
            why,
            tls: TlsProblem::of(&status),
        });
        match outcome {
            Outcome::NotTaken => {}
            Outcome::Lost(lost) => self.lost = Some(lost),
            Outcome::Answered => {
                node.spoke.store(true, Ordering::Relaxed);
                self.answer = Some((self.tried.len() - 1, Box::new(status)));
            }
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        failure::retry_after(&self.answer.as_ref()?.1)
    }

    /// Returns the error for the whole call. An error that a node returned is preferred over a later timeout, because
    /// it is more informative. Whichever error is chosen, it reports that a write may have been accepted if any of the
    /// tries may have delivered the write to a node.
    fn over(mut self) -> ClientError {
        let accepted = match (self.repeat, self.perhaps) {
            (Repeat::Read, _) => None,
            (Repeat::Harmless | Repeat::Harmful, true) => Some(Accepted::Unknown),
            (Repeat::Harmless | Repeat::Harmful, false) => Some(Accepted::No),
        };
        match (self.answer, self.lost) {
            (Some((at, status)), _) => {
                let answered = self.tried.remove(at);
                ClientError::Refused {
                    address: answered.address,
                    status,
                    accepted,
                    tried: self.tried,
                }
            }
            (None, Some(lost)) => ClientError::Unanswered {
                lost,
                accepted,
                tried: self.tried,
            },
            (None, None) => ClientError::Unreachable { tried: self.tried },
        }
    }
}

#[cfg(test)]
mod tests;
