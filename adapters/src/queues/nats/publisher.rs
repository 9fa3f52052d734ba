//! Publishes a batch to JetStream, and decides what happened to each message.
//!
//! Invariant: a message that the stream reports as a duplicate counts as delivered only if its id is derived from both
//! the destination and the content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use pushrail_model::outcome::Observed;
use pushrail_model::time::Span;
use tokio::time::timeout_at;

use crate::adapter::{DestinationClient, EventSendResult, OutgoingEvent, SendFault, SendResult};
use crate::http::preview::RequestPreview;
use crate::net::SendError;
use crate::net::idle::IdleConnectionPool;
use crate::net::stream::StreamConnector;
use crate::queues::nats::login::NatsCredential;
use crate::queues::nats::message::{MessageIdFormat, NatsMessage};
use crate::queues::nats::responses::PublishResponse;
use crate::queues::nats::rules::{
    NO_JETSTREAM, NO_RESPONDERS, NO_STREAM, STREAM_UNAVAILABLE, STREAM_UNREACHABLE, TOO_LARGE,
    TOO_LARGE_FOR_STREAM,
};
use crate::queues::nats::wire::NatsConnection;
use crate::queues::servers::FailoverServers;
use crate::spec::BatchLimits;
use crate::trace_forwarding::TraceForwarding;

/// How long an attempt waits, after its batch is stored, for the server to say whether it hosts the stream.
const LOCATE_TIMEOUT: Duration = Duration::from_secs(1);

/// A configured destination.
pub(super) struct JetStreamPublisher {
    pub(super) servers: FailoverServers,
    pub(super) login: NatsCredential,
    pub(super) streams: StreamConnector,
    pub(super) subject: String,
    pub(super) is_enveloped: bool,
    pub(super) forwarding: TraceForwarding,
    pub(super) batch: BatchLimits,
    /// The idle connections, each with the index of its server.
    pub(super) idle: Arc<IdleConnectionPool<(usize, NatsConnection)>>,
    pub(super) location: StreamLocation,
}

/// Records whether the stream that stored the destination's first message is local to the connected server.
#[derive(Default)]
pub(super) struct StreamLocation {
    is_requested: AtomicBool,
    /// True if the connected server did not list the stream among its own. The stream is then probably in another
    /// account, or the server is a leaf node and the stream is in its hub cluster.
    is_remote: AtomicBool,
}

#[async_trait]
impl DestinationClient for JetStreamPublisher {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let started_at = Instant::now();
        let messages = batch.iter().map(|dispatch| self.build_message(dispatch));
        let reply = match messages.collect::<Result<Vec<_>, _>>() {
            Ok(messages) => self.publish_batch(&messages).await,
            Err(fault) => SendResult::from_fault(
                fault,
                "the subject contains a wildcard (`*` or `>`), or the event's time is out of range",
            ),
        };
        SendResult {
            duration: Span::from_duration(started_at.elapsed()),
            ..reply
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let message = self.build_message(batch.first()?).ok()?;
        let mut headers = vec![
            ("subject".to_owned(), message.subject),
            ("Nats-Msg-Id".to_owned(), message.event_id),
        ];
        headers.extend(message.headers);
        Some(RequestPreview {
            method: "HPUB".to_owned(),
            url: self.servers.display_url(),
            headers,
            body: message.body.into(),
        })
    }

    async fn probe(&self) -> SendResult {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        match self.connect(until).await {
            Ok(_) => SendResult::default(),
            Err(SendError { fault, detail }) => SendResult::from_fault(fault, &detail),
        }
    }
}

impl JetStreamPublisher {
    fn build_message(&self, dispatch: &OutgoingEvent<'_>) -> Result<NatsMessage, SendFault> {
        let mut message = NatsMessage::new(dispatch, &self.subject, self.is_enveloped)?;
        for (name, value) in self.forwarding.message_trace_attributes(dispatch.details) {
            message.headers.push((name.to_owned(), value));
        }
        Ok(message)
    }

    async fn publish_batch(&self, messages: &[NatsMessage]) -> SendResult {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        let mut idle = std::iter::from_fn(|| self.idle.take(|_| true));
        if let Some(connection) = idle.find(|(server, _)| self.servers.is_current_server(*server)) {
            match self.publish_on_connection(connection, messages, until).await {
                Ok(reply) => return reply,
                // The server may have closed the idle connection, so the batch is sent again on a new one.
                Err(failed) if failed.fault != SendFault::Timeout => {}
                Err(SendError { fault, detail }) => return SendResult::from_fault(fault, &detail),
            }
        }
        let sent = async {
            let connection = self.connect(until).await?;
            let server = connection.0;
            let sent = self.publish_on_connection(connection, messages, until).await;
            sent.inspect_err(|_| self.servers.fail_over_from(server))
        };
        sent.await
            .unwrap_or_else(|SendError { fault, detail }| SendResult::from_fault(fault, &detail))
    }

    async fn connect(&self, until: tokio::time::Instant) -> Result<(usize, NatsConnection), SendError> {
        let open =
            |url, until| async move { NatsConnection::open(&self.streams, &url, &self.login, until).await };
        self.servers.connect(until, open).await
    }

    async fn publish_on_connection(
        &self,
        (server, mut connection): (usize, NatsConnection),
        messages: &[NatsMessage],
        until: tokio::time::Instant,
    ) -> Result<SendResult, SendError> {
        let Ok(responses) = timeout_at(until, self.publish_with_id_fallback(&mut connection, messages)).await
        else {
            self.servers.fail_over_from(server);
            // Besides a slow server, a timeout can mean that only ordinary clients subscribe to the subject. Unlike a
            // stream, they send no acknowledgement.
            let limit = self.streams.total_timeout;
            return Err(SendError {
                fault: SendFault::Timeout,
                detail: format!("no stream acknowledged the messages within {limit:?}"),
            });
        };
        let responses = responses?;
        // Switch to another server if this server cannot reach the stream, because the other servers may still reach
        // it.
        let unreachable = [NO_RESPONDERS, STREAM_UNAVAILABLE, STREAM_UNREACHABLE, "10008"];
        if responses.iter().any(|response| response.has_code(&unreachable)) {
            self.servers.fail_over_from(server);
        }
        if let Some(stored) = responses
            .iter()
            .position(|response| *response == PublishResponse::Stored)
        {
            self.detect_remote_stream(&mut connection, &messages[stored].subject, until)
                .await;
        }
        let reply = to_send_result(&connection.remote, responses);
        if connection.is_reusable() {
            self.idle.put(connection.expiry, (server, connection));
        }
        Ok(reply)
    }

    async fn publish_with_id_fallback(
        &self,
        connection: &mut NatsConnection,
        messages: &[NatsMessage],
    ) -> Result<Vec<PublishResponse>, SendError> {
        let mut responses = connection
            .publish(&Vec::from_iter(messages), MessageIdFormat::Event)
            .await?;
        let duplicates = matching_response_indexes(&responses, 0..messages.len(), |response| {
            *response == PublishResponse::Duplicate
        });
        republish_with_other_id(
            connection,
            messages,
            &duplicates,
            MessageIdFormat::Content,
            &mut responses,
        )
        .await?;
        // The `Content` id is longer than the event's id, so it can push a message over the size limit. Resend such
        // messages with the `Short` id. Otherwise a message that fitted when it was first sent could become a dead
        // letter on a retry.
        let too_large = matching_response_indexes(&responses, duplicates, |response| {
            response.has_code(&[TOO_LARGE, TOO_LARGE_FOR_STREAM])
        });
        republish_with_other_id(
            connection,
            messages,
            &too_large,
            MessageIdFormat::Short,
            &mut responses,
        )
        .await?;

        let mut explained = BTreeMap::new();
        for (message, response) in messages.iter().zip(&mut responses) {
            if response.has_code(&[NO_RESPONDERS]) {
                let subject = message.subject.as_str();
                if !explained.contains_key(subject) {
                    explained.insert(subject, self.diagnose_no_responders(connection, subject).await?);
                }
                response.clone_from(&explained[subject]);
            }
        }
        Ok(responses)
    }

    /// Finds out why a message on this subject got no response. A NATS leaf node knows only its own streams. While its
    /// hub cluster is down, it therefore cannot tell whether the stream is missing or is in the hub.
    async fn diagnose_no_responders(
        &self,
        connection: &mut NatsConnection,
        subject: &str,
    ) -> Result<PublishResponse, SendError> {
        let response = connection.query_streams_for_subject(subject).await?;
        let may_be_remote = connection.may_be_leaf_node() || self.location.is_remote.load(Ordering::Relaxed);
        Ok(
            if may_be_remote && response.has_code(&[NO_STREAM, NO_JETSTREAM]) {
                PublishResponse::rejection(
                    STREAM_UNREACHABLE,
                    "the server has no route to a stream for the subject; it may be a leaf node that has lost \
                     the connection to its hub",
                )
            } else {
                response
            },
        )
    }

    /// Checks, once per destination, whether the server lists the stream that has just stored a message. If not, the
    /// stream is remote. The check is needed because a server's `INFO` does not always reveal that it is a leaf node.
    async fn detect_remote_stream(
        &self,
        connection: &mut NatsConnection,
        subject: &str,
        until: tokio::time::Instant,
    ) {
        let is_needed = connection.has_jetstream() && !connection.may_be_leaf_node();
        if !is_needed || self.location.is_requested.swap(true, Ordering::Relaxed) {
            return;
        }
        let until = until.min(tokio::time::Instant::now() + LOCATE_TIMEOUT);
        let found = timeout_at(until, connection.query_streams_for_subject(subject)).await;
        let is_listed = matches!(found, Ok(Ok(response)) if response.has_code(&[STREAM_UNAVAILABLE]));
        self.location.is_remote.store(!is_listed, Ordering::Relaxed);
    }
}

/// Returns the indexes whose response matches.
fn matching_response_indexes(
    responses: &[PublishResponse],
    candidates: impl IntoIterator<Item = usize>,
    matches: impl Fn(&PublishResponse) -> bool,
) -> Vec<usize> {
    candidates
        .into_iter()
        .filter(|index| matches(&responses[*index]))
        .collect()
}

/// Publishes the messages at these indexes under another id, and replaces their responses.
async fn republish_with_other_id(
    connection: &mut NatsConnection,
    messages: &[NatsMessage],
    indexes: &[usize],
    id: MessageIdFormat,
    responses: &mut [PublishResponse],
) -> Result<(), SendError> {
    let again: Vec<&NatsMessage> = indexes.iter().map(|index| &messages[*index]).collect();
    for (index, response) in indexes.iter().zip(connection.publish(&again, id).await?) {
        responses[*index] = response;
    }
    Ok(())
}

fn to_send_result(remote: &str, responses: Vec<PublishResponse>) -> SendResult {
    let events = responses.into_iter().map(|response| match response {
        PublishResponse::Stored | PublishResponse::Duplicate => EventSendResult::default(),
        PublishResponse::Rejected { code, detail } => EventSendResult {
            detail: format!("{code}: {detail}"),
            fault: Some(SendFault::EventCode(code)),
        },
    });
    let events: Vec<EventSendResult> = events.collect();
    let is_delivered = events.iter().all(|event| event.fault.is_none());
    SendResult {
        observed: Observed {
            remote: remote.to_owned(),
            ..Observed::default()
        },
        events: if is_delivered { Vec::new() } else { events },
        ..SendResult::default()
    }
}
