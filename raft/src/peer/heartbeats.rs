//! Sends heartbeats to one node over a long-lived stream.

use openraft::errors::RPCError;
use openraft::raft::AppendEntriesRequest;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::log::divergence;
use crate::peer::PeerConnection;
use crate::peer::append_responses;
use crate::peer::calls;
use crate::types::{AppendResult, TypeConfig};
use crate::wire::proto;

/// The maximum number of heartbeats waiting to be sent.
const QUEUE_CAPACITY: usize = 4;

/// The long-lived heartbeat stream.
pub(super) struct HeartbeatStream {
    requests: mpsc::Sender<proto::AppendRequest>,
    responses: Streaming<proto::AppendResponse>,
    last_sequence: u64,
}

impl PeerConnection {
    /// Sends a heartbeat and waits for its response.
    pub(super) async fn send_heartbeat(
        &mut self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> AppendResult {
        if !self.peers.filter_allows(self.target) {
            self.heartbeats = None;
            return Err(self.record_unreachable(Status::unavailable("cut off")));
        }
        let sequence = self.heartbeats.as_ref().map_or(1, |open| open.last_sequence + 1);
        let mut message = calls::append_request_to_proto(request, sequence);
        message.previous_sum = divergence::payload_checksum_at(&self.log, request.prev_log_id);
        let heartbeats = match self.heartbeats.take() {
            None => self.open_heartbeat_stream(message).await?,
            Some(mut open) => {
                open.requests.try_send(message).map_err(|_| {
                    self.record_unreachable(Status::unavailable(
                        "the heartbeat stream to the peer is full or closed",
                    ))
                })?;
                open.last_sequence = sequence;
                open
            }
        };
        // Store the stream before waiting, so that the next heartbeat can reuse it if this one times out.
        let heartbeats = self.heartbeats.insert(heartbeats);
        let received = loop {
            match heartbeats.responses.message().await {
                // A late response to a cancelled heartbeat still counts as a response from the peer.
                Ok(Some(response)) if response.sequence < sequence => {
                    drop(append_responses::handle_heartbeat_response(
                        &self.peers,
                        self.target,
                        response,
                    ));
                }
                Ok(Some(response)) => break Ok(response),
                Ok(None) => break Err(Status::unavailable("the peer closed the heartbeat stream")),
                Err(status) => break Err(status),
            }
        };
        if received.is_err() || !self.peers.filter_allows(self.target) {
            self.heartbeats = None;
        }
        let response = received.map_err(|status| self.record_unreachable(status))?;
        append_responses::handle_heartbeat_response(&self.peers, self.target, response)
    }

    /// Opens the stream and sends `first` with it, which saves a new leader one round trip.
    async fn open_heartbeat_stream(
        &self,
        first: proto::AppendRequest,
    ) -> Result<HeartbeatStream, RPCError<TypeConfig>> {
        let mut client = self.client(self.purpose)?;
        let (requests, outbound) = mpsc::channel(QUEUE_CAPACITY);
        let last_sequence = first.sequence;
        let outbound = tokio_stream::once(first).chain(ReceiverStream::new(outbound));
        let request = self.peers.build_request(self.target, outbound);
        let responses = client.heartbeat(request).await;
        let responses = responses
            .map_err(|status| self.record_unreachable(status))?
            .into_inner();
        Ok(HeartbeatStream {
            requests,
            responses,
            last_sequence,
        })
    }
}
