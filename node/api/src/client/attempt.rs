//! Retries a call on one node after another. This module chooses the next node and the timeout for it, and decides when
//! to give up. One deadline applies to all tries together.

use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::error::{ClientError, Lost, Try};
use super::outcome::{self, Idempotency, TryOutcome};
use super::{ActorMetadata, Client, NodeChannel, Patience, TlsProblem};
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
    pub(super) async fn call_with_retries<Req, Res, F>(
        &self,
        repeat: Idempotency,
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
        let started_at = Instant::now();
        let until = started_at + self.options.deadline;
        let first = self.current.load(Ordering::Relaxed);
        let mut failed_tries = FailedTries::new(repeat);
        let mut pause = PAUSE_FIRST;
        let mut round = 0;
        loop {
            let mut reached = false;
            let mut needs_change = true;
            for step in 0..self.nodes.len() {
                let at = (first + step) % self.nodes.len();
                let Some(node) = self.nodes.get(at) else { continue };
                let left = until.saturating_duration_since(Instant::now());
                if left.is_zero() {
                    return Err(failed_tries.into_error());
                }
                let nodes_after = if self.uses_full_response_timeout {
                    0
                } else {
                    self.nodes.len() - 1 - step
                };
                let time_limit = per_node_timeout(left, nodes_after).min(self.options.answer);
                let mut outgoing = Request::new(request.clone());
                outgoing.set_timeout(time_limit);
                if let Some(key) = &self.authorization {
                    outgoing.metadata_mut().insert("authorization", key.clone());
                }
                match &self.actor {
                    Some(ActorMetadata::Ascii(name)) => {
                        drop(outgoing.metadata_mut().insert(ACTOR, name.clone()))
                    }
                    Some(ActorMetadata::Text(name)) => {
                        drop(outgoing.metadata_mut().insert_bin(ACTOR_BIN, name.clone()))
                    }
                    None => {}
                }
                let status = match send_once(node, time_limit, outgoing, &send).await {
                    Ok(response) => {
                        self.current.store(at, Ordering::Relaxed);
                        node.has_responded.store(true, Ordering::Relaxed);
                        return Ok(response);
                    }
                    Err(status) => status,
                };
                reached |= TryOutcome::from_status(&status) != TryOutcome::NotReceived;
                needs_change &= outcome::needs_reconfiguration(&status);
                let should_retry = outcome::should_retry(repeat, &status);
                failed_tries.add(node, status);
                if !should_retry {
                    self.current.store(at, Ordering::Relaxed);
                    return Err(failed_tries.into_error());
                }
            }
            round += 1;
            if needs_change || !self.should_start_next_round(round, reached, started_at.elapsed()) {
                return Err(failed_tries.into_error());
            }
            let wait = failed_tries.retry_after().unwrap_or(pause).min(PAUSE_MAX);
            sleep_until((Instant::now() + wait).min(until)).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Returns whether to try all nodes again after `rounds` failed rounds. `reached` is true if a node may have read
    /// the request in the last round.
    fn should_start_next_round(&self, rounds: u32, reached: bool, spent: Duration) -> bool {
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
fn per_node_timeout(left: Duration, nodes_after: usize) -> Duration {
    if nodes_after == 0 { left } else { left * 3 / 5 }
}

/// Sends the request to one node, once. Unlike a gRPC deadline, the `time` limit also covers connecting.
async fn send_once<Req, Res, F>(
    node: &NodeChannel,
    time: Duration,
    request: Request<Req>,
    send: impl Fn(Channel, Request<Req>) -> F,
) -> Result<Res, Status>
where
    F: Future<Output = Result<Response<Res>, Status>>,
{
    match timeout(time, send(node.channel.clone(), request)).await {
        Ok(response) => response.map(Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("the node did not respond in time")),
    }
}

/// The failed tries of a call.
struct FailedTries {
    repeat: Idempotency,
    tried: Vec<Try>,
    // The last error that a node returned, with its index in `tried`.
    response: Option<(usize, Box<Status>)>,
    lost: Option<Lost>,
    may_have_applied: bool,
}

impl FailedTries {
    fn new(repeat: Idempotency) -> Self {
        Self {
            repeat,
            tried: Vec::new(),
            response: None,
            lost: None,
            may_have_applied: false,
        }
    }

    fn add(&mut self, node: &NodeChannel, status: Status) {
        self.may_have_applied |= outcome::acceptance_after_write_error(&status) == Accepted::Unknown;
        let outcome = TryOutcome::from_status(&status);
        let mut reason = outcome::describe_error(&status);
        // If this address has never responded, it may be an HTTP/1 server, which closes gRPC connections without a
        // response. Add a hint for that case.
        if outcome == TryOutcome::Lost(Lost::Connection) && !node.has_responded.load(Ordering::Relaxed) {
            reason
                .push_str("; if this keeps happening, the address is probably not the client port of a node");
        }
        self.tried.push(Try {
            address: node.address.clone(),
            why: reason,
            tls: TlsProblem::from_status(&status),
        });
        match outcome {
            TryOutcome::NotReceived => {}
            TryOutcome::Lost(lost) => self.lost = Some(lost),
            TryOutcome::Responded => {
                node.has_responded.store(true, Ordering::Relaxed);
                self.response = Some((self.tried.len() - 1, Box::new(status)));
            }
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        failure::retry_after(&self.response.as_ref()?.1)
    }

    /// Returns the error for the whole call. An error that a node returned is preferred over a later timeout, because
    /// it is more informative. Whichever error is chosen, it reports that a write may have been accepted if any of the
    /// tries may have delivered the write to a node.
    fn into_error(mut self) -> ClientError {
        let accepted = match (self.repeat, self.may_have_applied) {
            (Idempotency::Read, _) => None,
            (Idempotency::Idempotent | Idempotency::NonIdempotent, true) => Some(Accepted::Unknown),
            (Idempotency::Idempotent | Idempotency::NonIdempotent, false) => Some(Accepted::No),
        };
        match (self.response, self.lost) {
            (Some((at, status)), _) => {
                let responded = self.tried.remove(at);
                ClientError::Refused {
                    address: responded.address,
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
