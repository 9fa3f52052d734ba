//! The NATS client protocol: <https://docs.nats.io/reference/nats-protocols>.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rand::RngExt as _;
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::{Instant, timeout};
use url::Url;

use crate::adapter::SendFault;
use crate::net::SendError;
use crate::net::idle::ConnectionExpiry;
use crate::net::stream::{AsyncStream, PlainConnection, StreamConnector, TlsMode};
use crate::queues::nats::login::NatsCredential;
use crate::queues::nats::message::{MessageIdFormat, NatsMessage};
use crate::queues::nats::responses::{
    PublishResponse, classify_protocol_error, diagnose_from_stream_names, parse_ack,
};
use crate::queues::nats::rules::{NO_RESPONDERS, NOT_ALLOWED, PROTOCOL_ERROR, TOO_LARGE, UNAUTHORIZED};

/// The default port.
pub(super) const PORT: u16 = 4222;
/// How long to wait for the server's greeting before starting TLS. A server with `handshake_first` sends nothing until
/// the TLS handshake. This wait must be shorter than the server's TLS timeout, which is 2 s by default and often 0.5 s.
const GREETING_WAIT: Duration = Duration::from_millis(300);
/// The longest line from a server.
const LINE_BYTES_MAX: u64 = 64 * 1024;
/// The largest message from a server. Acknowledgements are far shorter.
const MESSAGE_BYTES_MAX: usize = 256 * 1024;
/// The maximum number of bytes that a server may send during a login or a batch. The limit grows by
/// [`BYTES_PER_MESSAGE`] for each message in the batch. Without this limit, a server could keep a thread busy until the
/// timeout.
const EXCHANGE_BYTES_MAX: usize = 1024 * 1024;
const BYTES_PER_MESSAGE: usize = 4 * 1024;
/// Every line counts as at least this many bytes towards `EXCHANGE_BYTES_MAX`, because a shorter line takes about as
/// long to handle.
const LINE_BYTES_COUNTED_MIN: usize = 256;

/// The fields of a NATS server's `INFO` message that this client uses.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ServerInfo {
    tls_required: bool,
    /// The server's size limit for a message. It is zero or negative if there is no limit.
    max_payload: i64,
    nonce: String,
    jetstream: bool,
    domain: String,
    server_name: String,
    cluster: String,
}

/// An operation that a server sends.
enum ServerOp {
    /// A response to one of this client's requests. `number` identifies the request. It is the last part of the inbox
    /// subject to which the response was sent.
    Message {
        number: Option<u64>,
        status: u16,
        body: Vec<u8>,
    },
    Error(String),
    Pong,
    Other,
}

/// An open connection.
pub(super) struct NatsConnection {
    pub(super) expiry: ConnectionExpiry,
    io: BufReader<Box<dyn AsyncStream>>,
    pub(super) remote: String,
    info: ServerInfo,
    inbox: String,
    /// The number of requests sent so far. Each request gets its own numbered inbox subject for the response.
    count: u64,
    is_reusable: bool,
    /// How many more bytes the server may send during the current login or batch.
    bytes_left: usize,
}

impl NatsConnection {
    /// Connects and logs in.
    pub(super) async fn open(
        streams: &StreamConnector,
        url: &Url,
        login: &NatsCredential,
        until: Instant,
    ) -> Result<Self, SendError> {
        let host = url.host_str().unwrap_or_default();
        let port = url.port().unwrap_or(PORT);
        let PlainConnection { mut tcp, mut remote } = streams.open(host, port, until).await?;
        if timeout(GREETING_WAIT, tcp.peek(&mut [0])).await.is_err() {
            match streams.start_tls(tcp, TlsMode::Verified, host, until).await {
                Ok(mut io) => {
                    let info = read_server_info(&mut io)
                        .await
                        .map_err(|error| connection_error(&remote, &error))?;
                    return Self::log_in(io, remote, info, login).await;
                }
                Err(failed) if failed.detail.contains("certificate") => return Err(failed),
                // The TLS handshake failed, probably because the server's plain-text greeting arrived late, during the
                // handshake. Reconnect and wait for the greeting.
                Err(_) => PlainConnection { tcp, remote } = streams.open(host, port, until).await?,
            }
        }
        let info = read_server_info(&mut tcp)
            .await
            .map_err(|error| connection_error(&remote, &error))?;
        let io: Box<dyn AsyncStream> = if url.scheme() == "tls" || info.tls_required {
            streams.start_tls(tcp, TlsMode::Verified, host, until).await?
        } else {
            Box::new(tcp)
        };
        Self::log_in(io, remote, info, login).await
    }

    async fn log_in(
        io: Box<dyn AsyncStream>,
        remote: String,
        info: ServerInfo,
        login: &NatsCredential,
    ) -> Result<Self, SendError> {
        let mut options = json!({
            "verbose": false,
            "pedantic": false,
            "name": "pushrail",
            "lang": "rust",
            "version": env!("CARGO_PKG_VERSION"),
            "protocol": 1,
            "headers": true,
            "no_responders": true,
        });
        login
            .add_to_connect_options(&mut options, &info.nonce)
            .ok_or_else(|| SendError {
                fault: SendFault::Code(UNAUTHORIZED.to_owned()),
                detail: "failed to sign the server's login challenge with the credential's NKey".to_owned(),
            })?;
        let inbox = URL_SAFE_NO_PAD.encode(rand::rng().random::<[u8; 12]>());
        let mut connection = Self {
            expiry: ConnectionExpiry::from_now(),
            io: BufReader::new(io),
            remote,
            info,
            inbox: format!("_INBOX.{inbox}"),
            count: 0,
            is_reusable: true,
            bytes_left: EXCHANGE_BYTES_MAX,
        };
        // Order: the server sends an updated `INFO` with the account's own `max_payload` after its first `PONG`. Send
        // two `PING`s and wait for the second `PONG`, so that this `INFO` has been read.
        let begin = format!(
            "CONNECT {options}\r\nSUB {}.* 1\r\nPING\r\nPING\r\n",
            connection.inbox
        );
        connection.send(begin.as_bytes()).await?;
        let mut pongs = 0;
        while pongs < 2 {
            match connection.receive().await? {
                ServerOp::Pong => pongs += 1,
                ServerOp::Error(error) => return Err(connection.server_error(&error, SendFault::Broken)),
                ServerOp::Message { .. } | ServerOp::Other => {}
            }
        }
        Ok(connection)
    }

    pub(super) fn is_reusable(&self) -> bool {
        self.is_reusable
    }

    pub(super) fn has_jetstream(&self) -> bool {
        self.info.jetstream
    }

    /// Returns whether the server's `INFO` suggests that it is a leaf node of another NATS cluster, the hub. There are
    /// two signs:
    ///
    /// - The server has a JetStream domain. Domains exist to separate leaf nodes from their hub.
    /// - The cluster name equals the server's name. A leaf node reports this if it is not part of a cluster of its own.
    pub(super) fn may_be_leaf_node(&self) -> bool {
        let info = &self.info;
        !info.domain.is_empty() || (!info.cluster.is_empty() && info.cluster == info.server_name)
    }

    /// Publishes the messages, and returns the response to each, in their order.
    pub(super) async fn publish(
        &mut self,
        messages: &[&NatsMessage],
        id: MessageIdFormat,
    ) -> Result<Vec<PublishResponse>, SendError> {
        if id == MessageIdFormat::Event {
            self.bytes_left = EXCHANGE_BYTES_MAX;
        }
        self.bytes_left += BYTES_PER_MESSAGE * messages.len();
        let first = self.count;
        self.count += messages.len() as u64;
        let limit = usize::try_from(self.info.max_payload).unwrap_or_default();
        let mut responses = BTreeMap::new();
        let mut out = Vec::new();
        for (index, message) in messages.iter().enumerate() {
            let head = message.encode_headers(id);
            let bytes = head.len() + message.body.len();
            // Do not send an oversized message, because the server would close the connection and so fail the whole
            // batch.
            if limit > 0 && bytes > limit {
                let detail = format!(
                    "the message is {bytes} bytes including its headers, and the server's limit is {limit} \
                     bytes"
                );
                responses.insert(index, PublishResponse::rejection(TOO_LARGE, detail));
                continue;
            }
            let subject = &message.subject;
            let inbox = &self.inbox;
            let number = first + index as u64;
            let line = format!("HPUB {subject} {inbox}.{number} {} {bytes}\r\n", head.len());
            for part in [line.as_bytes(), head.as_bytes(), &message.body, b"\r\n"] {
                out.extend_from_slice(part);
            }
        }
        self.send(&out).await?;
        while responses.len() < messages.len() {
            match self.receive().await? {
                ServerOp::Message { number, status, body } => {
                    let index = number.and_then(|number| usize::try_from(number.checked_sub(first)?).ok());
                    // Ignore a response whose number is outside this batch, because it belongs to an earlier request.
                    if let Some(index) = index.filter(|index| *index < messages.len()) {
                        responses.insert(index, parse_ack(status, &body));
                    }
                }
                ServerOp::Error(error) => {
                    // Do not reuse the connection. The server may repeat this error for each message of the subject,
                    // and the next batch must not read those errors.
                    self.is_reusable = false;
                    let Some(subject) = denied_subject(&error) else {
                        return Err(self.server_error(&error, SendFault::Code(PROTOCOL_ERROR.to_owned())));
                    };
                    let denied = messages.iter().enumerate();
                    for (index, _) in denied.filter(|(_, message)| message.subject == subject) {
                        let response = responses.entry(index);
                        response.or_insert_with(|| PublishResponse::rejection(NOT_ALLOWED, &error));
                    }
                }
                ServerOp::Pong | ServerOp::Other => {}
            }
        }
        Ok(responses.into_values().collect())
    }

    /// Asks the server which streams capture a subject, to explain why nothing responded to a message on that subject.
    /// Returns the result to report for the message.
    pub(super) async fn query_streams_for_subject(
        &mut self,
        subject: &str,
    ) -> Result<PublishResponse, SendError> {
        let own = self.count;
        self.count += 1;
        // Mark the connection as not reusable until the whole response is read, because the caller may cancel this
        // future midway.
        let was_reusable = std::mem::replace(&mut self.is_reusable, false);
        let inbox = &self.inbox;
        let filter = json!({ "subject": subject }).to_string();
        let request = format!(
            "PUB $JS.API.STREAM.NAMES {inbox}.{own} {}\r\n{filter}\r\n",
            filter.len()
        );
        self.send(request.as_bytes()).await?;
        loop {
            match self.receive().await? {
                ServerOp::Message { number, status, body } if number == Some(own) => {
                    self.is_reusable = was_reusable;
                    return Ok(diagnose_from_stream_names(status, &body));
                }
                ServerOp::Error(error) => {
                    let detail =
                        format!("no stream received the message, and listing the streams failed: {error}");
                    return Ok(PublishResponse::rejection(NO_RESPONDERS, detail));
                }
                ServerOp::Message { .. } | ServerOp::Pong | ServerOp::Other => {}
            }
        }
    }

    /// Describes an `-ERR` that ends the exchange.
    fn server_error(&self, error: &str, unknown: SendFault) -> SendError {
        SendError {
            fault: classify_protocol_error(error).unwrap_or(unknown),
            detail: format!("{}: {error}", self.remote),
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), SendError> {
        self.write(bytes)
            .await
            .map_err(|error| connection_error(&self.remote, &error))
    }

    async fn receive(&mut self) -> Result<ServerOp, SendError> {
        self.read_server_op()
            .await
            .map_err(|error| connection_error(&self.remote, &error))
    }

    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let io = self.io.get_mut();
        io.write_all(bytes).await?;
        io.flush().await
    }

    /// Reads the server's next protocol message. This method handles `PING` and `INFO` itself, so the caller can ignore
    /// them.
    async fn read_server_op(&mut self) -> io::Result<ServerOp> {
        let mut line = Vec::new();
        let read = (&mut self.io)
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)
            .await?;
        if read == 0 || line.last() != Some(&b'\n') {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.count_received_bytes(read.max(LINE_BYTES_COUNTED_MIN))?;
        let line = String::from_utf8_lossy(&line);
        let words: Vec<&str> = line.split_whitespace().collect();
        let op = match words.as_slice() {
            ["MSG", subject, _, .., bytes] => self.read_message(subject, 0, bytes).await?,
            ["HMSG", subject, _, .., head, bytes] => {
                let head = head.parse().map_err(io::Error::other)?;
                self.read_message(subject, head, bytes).await?
            }
            ["PING"] => {
                self.write(b"PONG\r\n").await?;
                ServerOp::Other
            }
            ["INFO", ..] => {
                let update = serde_json::from_str::<ServerInfo>(line.trim_start().trim_start_matches("INFO"));
                if let Some(update) = update.ok().filter(|update| update.max_payload != 0) {
                    self.info.max_payload = update.max_payload;
                }
                ServerOp::Other
            }
            ["PONG"] => ServerOp::Pong,
            ["-ERR", ..] => ServerOp::Error(line.trim().trim_start_matches("-ERR").trim().replace('\'', "")),
            _ => ServerOp::Other,
        };
        Ok(op)
    }

    fn count_received_bytes(&mut self, bytes: usize) -> io::Result<()> {
        let left = self.bytes_left.checked_sub(bytes);
        self.bytes_left = left.ok_or_else(|| {
            io::Error::other(format!(
                "the server sent more than the limit of {EXCHANGE_BYTES_MAX} bytes, plus {BYTES_PER_MESSAGE} \
                 bytes for each published message"
            ))
        })?;
        Ok(())
    }

    async fn read_message(&mut self, subject: &str, head: usize, bytes: &str) -> io::Result<ServerOp> {
        let bytes: usize = bytes.parse().map_err(io::Error::other)?;
        if bytes > MESSAGE_BYTES_MAX || head > bytes {
            return Err(io::Error::other(
                "the server sent a message that is too large to be an acknowledgement",
            ));
        }
        self.count_received_bytes(bytes)?;
        let mut body = vec![0; bytes + 2];
        self.io.read_exact(&mut body).await?;
        body.truncate(bytes);
        let headers: Vec<u8> = body.drain(..head).collect();
        // `NATS/1.0 503` means that the subject has no subscribers.
        let headers = String::from_utf8_lossy(&headers);
        let status = headers
            .split_whitespace()
            .nth(1)
            .and_then(|status| status.parse().ok());
        Ok(ServerOp::Message {
            number: subject.rsplit('.').next().and_then(|number| number.parse().ok()),
            status: status.unwrap_or_default(),
            body,
        })
    }
}

/// Reads the server's first line and nothing beyond it, since TLS may follow.
async fn read_server_info(io: &mut (impl AsyncRead + Unpin)) -> io::Result<ServerInfo> {
    let mut line = Vec::new();
    while line.last() != Some(&b'\n') && (line.len() as u64) < LINE_BYTES_MAX {
        line.push(io.read_u8().await?);
    }
    let info = line
        .strip_prefix(b"INFO ")
        .and_then(|json| serde_json::from_slice(json).ok());
    info.ok_or_else(|| io::Error::other("the server did not send a NATS greeting"))
}

/// Returns the subject of an error such as `Permissions Violation for Publish to "orders"`.
fn denied_subject(error: &str) -> Option<&str> {
    let rest = error.strip_prefix("Permissions Violation for Publish to \"")?;
    rest.split('"').next()
}

fn connection_error(remote: &str, error: &io::Error) -> SendError {
    SendError {
        fault: SendFault::Broken,
        detail: format!("{remote}: {error}"),
    }
}

#[cfg(test)]
mod fuzz;
