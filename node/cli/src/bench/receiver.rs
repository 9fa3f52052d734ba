//! A webhook receiver that records when each event first arrives. The URL's path selects how it responds.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::ring::{Ticketer, default_provider};
use tokio_rustls::rustls::{HandshakeKind, ServerConfig};
use tokio_util::task::AbortOnDropHandle;

use crate::bench::cli_error_mapper;
use crate::error::CliError;

/// The prefix of every payload.
const PAYLOAD_PREFIX: &str = r#"{"number":"#;
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// If no event arrives for this long, the receiver stops waiting and reports the remaining events as missing.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The size of the listening socket's accept queue. It is large because thousands of tenants connect at once, and a
/// connection that does not fit is retried only after a second.
const LISTEN_BACKLOG: u32 = 4096;
/// How long the receiver waits after it fails to accept a connection, which happens if it has no free file descriptor.
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// The file descriptors that the receiver leaves for the rest of the benchmark, and for connections that carry only one
/// request. If the limit on open files is low, it leaves half of them.
const FILES_RESERVED: usize = 512;

/// The number of webhooks that share one port. Real receivers have different addresses. If all webhooks had the same
/// one, the kernel would run short of source ports, and the benchmark would measure its search for a free one.
const WEBHOOKS_PER_PORT: usize = 2000;

/// How a webhook responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WebhookBehavior {
    /// Responds with 200 immediately.
    Instant,
    /// Responds with 200 after the receiver's delay.
    Slow,
    /// Responds with 503.
    Failing,
    /// Never responds.
    Hanging,
}

impl WebhookBehavior {
    const ALL: [Self; 4] = [Self::Instant, Self::Slow, Self::Failing, Self::Hanging];

    /// Returns the behavior of a tenant's webhook with `--many-tenants`. Of 100 webhooks, 94 are slow, 5 fail and 1
    /// hangs.
    pub(super) fn for_tenant(number: u32) -> Self {
        match (number % 100, number % 20) {
            (3, _) => Self::Hanging,
            (_, 7) => Self::Failing,
            _ => Self::Slow,
        }
    }

    fn path(self) -> &'static str {
        match self {
            Self::Instant => "/",
            Self::Slow => "/slow",
            Self::Failing => "/failing",
            Self::Hanging => "/hanging",
        }
    }
}

/// A running receiver; it stops when it is dropped.
pub(super) struct BenchReceiver {
    pub(super) address: SocketAddr,
    /// The receiver's self-signed certificate in PEM format, if the receiver uses TLS.
    pub(super) certificate: Option<String>,
    arrivals: Arc<Mutex<ArrivalStats>>,
    /// Each address on which the receiver listens, with the task that serves it. The first one is `address`.
    listeners: Vec<(SocketAddr, AbortOnDropHandle<()>)>,
}

#[derive(Default)]
struct ArrivalStats {
    /// For each event's number, the time at which it was published, and a bit for each of its webhooks that must still
    /// receive it. Failing and hanging webhooks have no bit.
    published: Vec<(Instant, u128)>,
    /// The number of deliveries that must arrive.
    expected: usize,
    /// The time from each delivery's publish call to its arrival, in order of arrival.
    latencies: Vec<Duration>,
    /// The response time of a slow webhook.
    delay: Duration,
    handshakes: HandshakeCounts,
}

/// The number of TLS handshakes of each kind.
#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct HandshakeCounts {
    full: usize,
    resumed: usize,
}

impl BenchReceiver {
    /// Starts a receiver for this number of webhooks. If `address` has port 0, the receiver may use several ports.
    pub(super) async fn start(
        address: SocketAddr,
        uses_tls: bool,
        webhooks: usize,
        delay: Duration,
    ) -> Result<Self, CliError> {
        let action = format!("listen on {address}");
        // Every tenant has its own connections, so the receiver needs many file descriptors.
        let files = getrlimit(Resource::Nofile);
        let current = files.maximum;
        setrlimit(Resource::Nofile, Rlimit { current, ..files })
            .map_err(cli_error_mapper("raise the limit on the number of open files"))?;
        let tls = uses_tls.then(|| self_signed_acceptor(address)).transpose();
        let (acceptor, certificate) = tls
            .map_err(cli_error_mapper("create the receiver's certificate"))?
            .unzip();
        let arrivals = Arc::new(Mutex::new(ArrivalStats {
            delay,
            ..ArrivalStats::default()
        }));
        let limit = current.and_then(|limit| usize::try_from(limit).ok());
        let limit = limit.unwrap_or(Semaphore::MAX_PERMITS);
        let keep_alive_permits = Arc::new(Semaphore::new(limit - FILES_RESERVED.min(limit / 2)));
        let ports = match address.port() {
            0 => webhooks.div_ceil(WEBHOOKS_PER_PORT).max(1),
            _ => 1,
        };
        let mut listeners = Vec::new();
        for _ in 0..ports {
            let listener = listen(address).map_err(cli_error_mapper(&action))?;
            let bound = listener.local_addr().map_err(cli_error_mapper(&action))?;
            let serving = accept_loop(
                listener,
                acceptor.clone(),
                Arc::clone(&keep_alive_permits),
                Arc::clone(&arrivals),
            );
            let serving = tokio::spawn(serving);
            listeners.push((bound, AbortOnDropHandle::new(serving)));
        }
        Ok(Self {
            address: listeners[0].0,
            certificate,
            listeners,
            arrivals,
        })
    }

    /// Returns the URL of the webhook with this number and behavior. `copy` is its index among those that receive the
    /// same events.
    pub(super) fn url(&self, number: usize, copy: u32, behavior: WebhookBehavior) -> String {
        let scheme = if self.certificate.is_some() {
            "https"
        } else {
            "http"
        };
        let (address, _) = self.listeners[number / WEBHOOKS_PER_PORT % self.listeners.len()];
        format!("{scheme}://{address}{}?{copy}", behavior.path())
    }

    /// Records that an event is being published to `fan_out` webhooks with this behavior. Returns the start of the
    /// event's payload, which contains the number that identifies the event on arrival.
    pub(super) fn register_published_event(&self, behavior: WebhookBehavior, fan_out: u32) -> String {
        let is_accepted = matches!(behavior, WebhookBehavior::Instant | WebhookBehavior::Slow);
        let deliveries = if is_accepted { fan_out } else { 0 };
        let mut arrivals = lock(&self.arrivals);
        arrivals.expected += deliveries as usize;
        arrivals.published.push((Instant::now(), (1 << deliveries) - 1));
        format!("{PAYLOAD_PREFIX}{}", arrivals.published.len() - 1)
    }

    /// The number of deliveries that have arrived.
    pub(super) fn arrived_count(&self) -> usize {
        lock(&self.arrivals).latencies.len()
    }

    /// Returns the time from each event's publish call to its arrival, omitting the first `skipped` arrivals.
    pub(super) fn latencies(&self, skipped: usize) -> Vec<Duration> {
        lock(&self.arrivals).latencies[skipped..].to_vec()
    }

    /// Returns the number of TLS handshakes since the previous call, or `None` if the receiver does not use TLS.
    pub(super) fn take_tls_handshake_counts(&self) -> Option<HandshakeCounts> {
        let handshakes = std::mem::take(&mut lock(&self.arrivals).handshakes);
        self.certificate.is_some().then_some(handshakes)
    }

    /// Waits until all published events have arrived.
    pub(super) async fn wait_for_all_events(&self) -> Result<(), CliError> {
        let all = lock(&self.arrivals).expected;
        let mut arrived = self.arrived_count();
        let mut since = Instant::now();
        while arrived < all {
            tokio::time::sleep(Duration::from_millis(5)).await;
            if self.arrived_count() > arrived {
                (arrived, since) = (self.arrived_count(), Instant::now());
            } else if since.elapsed() > SILENCE_MAX {
                let message = format!(
                    "{arrived} of {all} events arrived at {}, and no more arrived for {SILENCE_MAX:?}",
                    self.address
                );
                return Err(CliError::new("receive the events", message)
                    .with_advice("--listen must be an address that all nodes can reach and that delivery.allowed_networks permits"));
            }
        }
        Ok(())
    }
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.set_nodelay(true)?;
    socket.bind(address)?;
    socket.listen(LISTEN_BACKLOG)
}

/// Returns a TLS acceptor and its self-signed certificate in PEM format.
fn self_signed_acceptor(address: SocketAddr) -> Result<(TlsAcceptor, String), Box<dyn std::error::Error>> {
    let pair = rcgen::generate_simple_self_signed([address.ip().to_string()])?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![pair.cert.der().clone()],
            pair.signing_key.serialize_der().try_into()?,
        )?;
    // Let clients resume their TLS sessions with tickets, as nginx and Go servers do by default.
    config.ticketer = Ticketer::new()?;
    Ok((Arc::new(config).into(), pair.cert.pem()))
}

/// Serves a listener's connections. A connection that gets no permit from `keep_alive_permits` is closed after one
/// request, so that the receiver does not run out of file descriptors.
async fn accept_loop(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    keep_alive_permits: Arc<Semaphore>,
    arrivals: Arc<Mutex<ArrivalStats>>,
) {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        let tls = tls.clone();
        let arrivals = Arc::clone(&arrivals);
        let permit = Arc::clone(&keep_alive_permits).try_acquire_owned().ok();
        connections.spawn(async move {
            let Some(tls) = tls else {
                return serve_connection(stream, permit, arrivals).await;
            };
            let stream = Box::new(Box::pin(tls.accept(stream)).await.ok()?);
            match stream.get_ref().1.handshake_kind() {
                Some(HandshakeKind::Resumed) => lock(&arrivals).handshakes.resumed += 1,
                _ => lock(&arrivals).handshakes.full += 1,
            }
            serve_connection(stream, permit, arrivals).await
        });
    }
}

async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    permit: Option<OwnedSemaphorePermit>,
    arrivals: Arc<Mutex<ArrivalStats>>,
) -> Option<()> {
    let service = service_fn(move |request| respond(request, Arc::clone(&arrivals)));
    let connection = http1::Builder::new()
        .keep_alive(permit.is_some())
        .serve_connection(TokioIo::new(stream), service);
    connection.await.ok()
}

async fn respond(
    request: Request<Incoming>,
    arrivals: Arc<Mutex<ArrivalStats>>,
) -> Result<Response<Empty<Bytes>>, Infallible> {
    let behavior = WebhookBehavior::ALL
        .into_iter()
        .find(|behavior| behavior.path() == request.uri().path());
    let copy = request.uri().query().and_then(|copy| copy.parse().ok());
    let bit = copy.and_then(|copy| 1_u128.checked_shl(copy)).unwrap_or(0);
    let delay = lock(&arrivals).delay;
    let body = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await;
    if let Some(number) = body.ok().and_then(|body| parse_event_number(&body.to_bytes())) {
        let mut arrivals = lock(&arrivals);
        if let Some((published, missing)) = arrivals.published.get_mut(number)
            && *missing & bit != 0
        {
            *missing ^= bit;
            let latency = published.elapsed();
            arrivals.latencies.push(latency);
        }
    }
    let mut response = Response::default();
    match behavior {
        None | Some(WebhookBehavior::Instant) => {}
        Some(WebhookBehavior::Slow) if delay.is_zero() => {}
        Some(WebhookBehavior::Slow) => tokio::time::sleep(delay).await,
        Some(WebhookBehavior::Failing) => *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE,
        Some(WebhookBehavior::Hanging) => std::future::pending().await,
    }
    Ok(response)
}

fn parse_event_number(payload: &[u8]) -> Option<usize> {
    let digits = payload
        .strip_prefix(PAYLOAD_PREFIX.as_bytes())?
        .split(|byte| *byte == b',')
        .next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}

fn lock(arrivals: &Mutex<ArrivalStats>) -> MutexGuard<'_, ArrivalStats> {
    arrivals.lock().unwrap_or_else(PoisonError::into_inner)
}
