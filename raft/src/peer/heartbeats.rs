//! Sends heartbeats to one node over a long-lived stream.

use openraft::errors::RPCError;
use openraft::raft::AppendEntriesRequest;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::log::history;
use crate::peer::Peer;
use crate::peer::append_responses;
use crate::peer::calls;
use crate::types::{Appended, TypeConfig};
use crate::wire::proto;

/// The maximum number of heartbeats waiting to be sent.
const HEARTBEATS: usize = 4;

/// The long-lived heartbeat stream.
pub(super) struct Heartbeats {
    requests: mpsc::Sender<proto::AppendRequest>,
    responses: Streaming<proto::AppendResponse>,
    next_sequence: u64,
}

impl Peer {
    /// Sends a heartbeat and waits for its response.
    pub(super) async fn beat(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Appended {
        if !self.peers.reaches(self.target) {
            self.heartbeats = None;
            return Err(self.unreachable(Status::unavailable("cut off")));
        }
        let mut heartbeats = match self.heartbeats.take() {
            Some(open) => open,
            None => self.open_heartbeats().await?,
        };
        let sequence = heartbeats.next_sequence;
        heartbeats.next_sequence += 1;
        let mut message = calls::append_to(request, sequence);
        message.previous_sum = history::sum_at(&self.log, request.prev_log_id);
        if heartbeats.requests.try_send(message).is_err() {
            return Err(self.unreachable(Status::unavailable(
                "the heartbeat stream to the peer is full or closed",
            )));
        }
        // Store the stream before waiting, so that the next heartbeat can reuse it if the Raft core cancels this one.
        let heartbeats = self.heartbeats.insert(heartbeats);
        let received = loop {
            match heartbeats.responses.message().await {
                // A late response to a cancelled heartbeat still counts as a response from the peer.
                Ok(Some(response)) if response.sequence < sequence => {
                    drop(append_responses::to_heartbeat(&self.peers, self.target, response));
                }
                Ok(Some(response)) => break Ok(response),
                Ok(None) => break Err(Status::unavailable("the peer closed the heartbeat stream")),
                Err(status) => break Err(status),
            }
        };
        if received.is_err() || !self.peers.reaches(self.target) {
            self.heartbeats = None;
        }
        let response = received.map_err(|status| self.unreachable(status))?;
        append_responses::to_heartbeat(&self.peers, self.target, response)
    }

    async fn open_heartbeats(&self) -> Result<Heartbeats, RPCError<TypeConfig>> {
        let mut client = self.client(self.purpose)?;
        let (requests, outbound) = mpsc::channel(HEARTBEATS);
        let request = self.peers.request(self.target, ReceiverStream::new(outbound));
        let responses = client.heartbeat(request).await;
        let responses = responses.map_err(|status| self.unreachable(status))?.into_inner();
        Ok(Heartbeats {
            requests,
            responses,
            next_sequence: 1,
        })
    }
}
