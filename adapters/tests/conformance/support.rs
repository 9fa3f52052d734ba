//! A scripted HTTP receiver that sends exact bytes and records its requests. It does not use a server library, because
//! no library would send the malformed responses that the client must handle.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pushrail_adapters::adapter::{DestinationClient, OutgoingEvent, SendResult};
use pushrail_adapters::net::{NetConfig, OutboundNetwork};
use pushrail_adapters::registry;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::ids::{AttemptNumber, DeliveryId, EventId, EventSeq};
use pushrail_model::retry::RetryPolicy;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

pub(crate) const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// A request that the receiver recorded.
#[derive(Clone, Debug)]
pub(crate) struct RecordedRequest {
    pub(crate) connection: usize,
    pub(crate) line: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

impl RecordedRequest {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter();
        headers
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }
}

/// How the receiver responds to a request.
#[derive(Clone, Debug)]
pub(crate) enum ScriptedResponse {
    /// Sends these bytes and keeps the connection open.
    Complete(Vec<u8>),
    /// Closes the connection without responding.
    Close,
    /// Sends these bytes and closes the connection.
    Truncated(&'static str),
    /// Resets the connection without responding.
    Reset,
    /// Keeps the connection open without responding.
    Silent,
    /// Sends the first string immediately, and then repeats the second with pauses.
    Trickle(&'static str, &'static str),
    /// Sends this string, and then endless data as fast as the client reads it.
    Flood(&'static str),
}

pub(crate) struct MockReceiver {
    pub(crate) address: SocketAddr,
    pub(crate) flooded: Arc<AtomicU64>,
    open: Arc<AtomicUsize>,
    seen: Arc<Mutex<Vec<RecordedRequest>>>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for MockReceiver {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MockReceiver {
    pub(crate) async fn start(
        script: impl Fn(&RecordedRequest) -> ScriptedResponse + Send + Sync + 'static,
    ) -> Self {
        Self::start_on(listen().await, script)
    }

    /// Starts a receiver on an existing listener.
    pub(crate) fn start_on(
        listener: TcpListener,
        script: impl Fn(&RecordedRequest) -> ScriptedResponse + Send + Sync + 'static,
    ) -> Self {
        let address = listener.local_addr().unwrap();
        let seen = Arc::new(Mutex::new(Vec::new()));
        let flooded = Arc::new(AtomicU64::new(0));
        let open = Arc::new(AtomicUsize::new(0));
        let script = Arc::new(script);
        let task = tokio::spawn({
            let seen = Arc::clone(&seen);
            let flooded = Arc::clone(&flooded);
            let open = Arc::clone(&open);
            async move {
                for connection in 0.. {
                    let (stream, _) = listener.accept().await.unwrap();
                    let seen = Arc::clone(&seen);
                    let script = Arc::clone(&script);
                    let flooded = Arc::clone(&flooded);
                    let open = Arc::clone(&open);
                    open.fetch_add(1, Ordering::Relaxed);
                    tokio::spawn(async move {
                        // Errors are ignored, because some tests expect the client to close the connection.
                        drop(serve(stream, connection, &seen, &*script, &flooded).await);
                        open.fetch_sub(1, Ordering::Relaxed);
                    });
                }
            }
        });
        Self {
            address,
            flooded,
            open,
            seen,
            task,
        }
    }

    /// Starts a receiver that responds to every request with this status and these headers.
    pub(crate) async fn start_with_status(status: u16, headers: &'static str) -> Self {
        Self::start(move |_| ScriptedResponse::Complete(response_bytes(status, headers, b"as you like")))
            .await
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/hooks", self.address)
    }

    /// Returns the number of connections that the client has not closed.
    pub(crate) fn open_connections(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    pub(crate) fn requests(&self) -> Vec<RecordedRequest> {
        self.seen.lock().unwrap().clone()
    }
}

pub(crate) fn response_bytes(status: u16, headers: &str, body: &[u8]) -> Vec<u8> {
    let mut bytes = format!(
        "HTTP/1.1 {status} Whatever\r\ncontent-length: {}\r\n{headers}\r\n",
        body.len()
    )
    .into_bytes();
    bytes.extend_from_slice(body);
    bytes
}

async fn serve(
    mut stream: TcpStream,
    connection: usize,
    seen: &Mutex<Vec<RecordedRequest>>,
    script: &(dyn Fn(&RecordedRequest) -> ScriptedResponse + Send + Sync),
    flooded: &AtomicU64,
) -> std::io::Result<()> {
    let mut buffer = Vec::new();
    while let Some(request) = read_request(&mut stream, &mut buffer, connection).await? {
        seen.lock().unwrap().push(request.clone());
        match script(&request) {
            ScriptedResponse::Complete(bytes) => stream.write_all(&bytes).await?,
            ScriptedResponse::Close => return Ok(()),
            ScriptedResponse::Truncated(bytes) => return stream.write_all(bytes.as_bytes()).await,
            ScriptedResponse::Reset => return stream.set_zero_linger(),
            ScriptedResponse::Silent => {
                stream.read_u8().await?;
            }
            ScriptedResponse::Trickle(head, more) => {
                stream.write_all(head.as_bytes()).await?;
                let mut pauses = tokio::time::interval(Duration::from_millis(10));
                loop {
                    pauses.tick().await;
                    stream.write_all(more.as_bytes()).await?;
                }
            }
            ScriptedResponse::Flood(head) => {
                stream.write_all(head.as_bytes()).await?;
                loop {
                    let sent = stream.write(&[b'x'; 64 * 1024]).await?;
                    flooded.fetch_add(u64::try_from(sent).unwrap(), Ordering::Relaxed);
                }
            }
        }
    }
    Ok(())
}

pub(crate) async fn read_request(
    stream: &mut (impl AsyncRead + Unpin),
    buffer: &mut Vec<u8>,
    connection: usize,
) -> std::io::Result<Option<RecordedRequest>> {
    let end = loop {
        if let Some(at) = buffer.windows(4).position(|four| four == b"\r\n\r\n") {
            break at;
        }
        if stream.read_buf(buffer).await? == 0 {
            return Ok(None);
        }
    };
    let head = String::from_utf8(buffer.drain(..end + 4).collect()).unwrap();
    let mut lines = head.trim_end().split("\r\n");
    let line = lines.next().unwrap().to_owned();
    let headers: Vec<(String, String)> = lines
        .map(|line| line.split_once(": ").unwrap())
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let length = headers.iter().find(|(name, _)| name == "content-length");
    let length: usize = length.map_or(0, |(_, value)| value.parse().unwrap());
    while buffer.len() < length {
        if stream.read_buf(buffer).await? == 0 {
            return Ok(None);
        }
    }
    Ok(Some(RecordedRequest {
        connection,
        line,
        headers,
        body: buffer.drain(..length).collect(),
    }))
}

/// Listens on a loopback port. The port is below the ephemeral range, so that the kernel cannot assign it to another
/// test's client.
pub(crate) async fn listen() -> TcpListener {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let first = u16::try_from(std::process::id() % 12_000).unwrap();
    loop {
        let port = 20_000 + (first + NEXT.fetch_add(1, Ordering::Relaxed)) % 12_000;
        if let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await {
            return listener;
        }
    }
}

/// Reserves a port that refuses connections. While the socket is bound, no other test can listen on it.
pub(crate) fn closed_port() -> tokio::net::TcpSocket {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    socket
}

/// Returns an `OutboundNetwork` that allows loopback addresses and has short timeouts.
pub(crate) fn test_network() -> OutboundNetwork {
    test_network_with(|_| ())
}

pub(crate) fn test_network_with(change: impl FnOnce(&mut NetConfig)) -> OutboundNetwork {
    OutboundNetwork::new(config_with(change)).unwrap()
}

pub(crate) fn config_with(change: impl FnOnce(&mut NetConfig)) -> NetConfig {
    let mut config = NetConfig {
        allowed_networks: vec!["127.0.0.0/8".parse().unwrap()],
        connect_timeout: Duration::from_secs(5),
        total_timeout: Duration::from_secs(10),
        ..NetConfig::default()
    };
    change(&mut config);
    config
}

/// Waits until the condition is true, and panics on timeout.
pub(crate) async fn eventually(is_true: impl Fn() -> bool) {
    let polling = async {
        let mut interval = tokio::time::interval(Duration::from_millis(10));
        while !is_true() {
            interval.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), polling)
        .await
        .unwrap();
}

pub(crate) fn destination(kind: &str, settings: &str, credential: &str) -> DestinationSpec {
    DestinationSpec {
        kind: kind.to_owned(),
        settings: settings.to_owned().into(),
        credential: credential.to_owned().into(),
        retry: RetryPolicy::default(),
        concurrency: 1,
        ..DestinationSpec::default()
    }
}

pub(crate) fn open_webhook(url: &str, net: &OutboundNetwork) -> Arc<dyn DestinationClient> {
    let settings = format!(r#"{{"url":"{url}"}}"#);
    let credential = format!(r#"{{"secret":"{SECRET}"}}"#);
    registry::open_destination_client(&destination("webhook", &settings, &credential), net).unwrap()
}

pub(crate) fn sample_event(body: &'static [u8]) -> OutgoingEvent<'static> {
    let event = EventId {
        partition: Partition::for_tenant(&"acme".parse().unwrap()),
        seq: EventSeq {
            index: 4711,
            position: 2,
        },
    };
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
    OutgoingEvent {
        event_id: event.to_string(),
        delivery: DeliveryId {
            event,
            destination_index: 0,
        },
        number: AttemptNumber(1),
        tenant: "acme",
        event_type: "order.paid",
        content_type: "application/json",
        body: bytes::Bytes::from_static(body),
        details: Box::leak(Box::default()),
        created: Timestamp::ZERO,
        now: Timestamp(u64::try_from(now.as_micros()).unwrap()),
        is_transformed: false,
        overrides: None,
    }
}

pub(crate) async fn send_sample_event(link: &dyn DestinationClient) -> SendResult {
    link.send(&[sample_event(br#"{"payload":"never shown"}"#)]).await
}
