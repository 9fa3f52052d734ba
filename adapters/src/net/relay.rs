//! The node's relay, through which third-party drivers reach their servers. A driver connects to a loopback port, and
//! the relay forwards to the server through [`crate::net::stream`], so the address guard and the proxy apply.
//!
//! Invariant: the relay trusts neither side. It limits a tenant's connections and the size of a server's response.

pub(crate) mod calls;
mod forward;
mod socks;

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::adapter::{SendFault, SendResult, format_attempt_log_detail};
use crate::fair_share::FairSharePermit;
use crate::net::client_certificate::alerts::CLOSED_AFTER_HANDSHAKE;
use crate::net::relay::calls::{ConnectRequest, RelayEndpoint, RelayRequest, RelayResponse, RelayService};
use crate::net::relay::forward::{ConnectionEvent, RESPONSE_BYTES_MAX};
use crate::net::relay::socks::SocksCredentials;
use crate::net::shortage::Shortage;
use crate::net::stream::{AsyncStream, StreamConnector, TlsMode};
use crate::net::{SendError, records};

/// How long a driver has to connect to the loopback port that it was given, or to name its server in the SOCKS
/// handshake.
const DRIVER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of connections for a driver that discovers its servers itself, such as MongoDB's. The limit
/// leaves room for the driver's connection pools, one monitoring connection for each server, and some connections that
/// are closing.
pub(crate) const SOCKS_CONNECTIONS_MAX: usize = 256;
/// The maximum number of drivers' requests in progress, which tenants share. It is below the number at which the node
/// stops reading a driver process's messages, so that one tenant's hanging connections cannot hold up the others.
pub(super) const CALLS_MAX: usize = 768;
/// The pause after a failed `accept`, which usually means that the process has no file descriptors left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The relay of one destination. Dropping it closes all of its connections.
pub(crate) struct DriverRelay {
    inner: Arc<RelayInner>,
    socks: OnceCell<RelayEndpoint>,
    _close_on_drop: DropGuard,
}

struct RelayInner {
    streams: StreamConnector,
    tenant: String,
    closed: CancellationToken,
    on_flood: Box<dyn Fn() + Send + Sync>,
    last: Mutex<LastConnectionOutcome>,
}

/// The server address and the error, if any, of the relay's most recent connection. They are added to the driver's
/// reply, because the driver sees only that its connection was closed.
#[derive(Default)]
struct LastConnectionOutcome {
    remote: String,
    failure: Option<SendError>,
    /// When the node last lacked a resource for a connection.
    shortage_at: Option<Instant>,
}

/// A connection to a server.
struct UpstreamConnection {
    io: Box<dyn AsyncStream>,
    remote: String,
    tls: TlsMode,
    _permit: FairSharePermit,
}

impl DriverRelay {
    /// Creates a relay. It calls `on_flood` if the driver exceeds [`SOCKS_CONNECTIONS_MAX`].
    pub(crate) fn new(
        streams: StreamConnector,
        tenant: &str,
        on_flood: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let closed = CancellationToken::new();
        Self {
            _close_on_drop: closed.clone().drop_guard(),
            socks: OnceCell::new(),
            inner: Arc::new(RelayInner {
                streams,
                tenant: tenant.to_owned(),
                closed,
                on_flood: Box::new(on_flood),
                last: Mutex::default(),
            }),
        }
    }

    /// Decides whether a driver's request was interrupted by a [`Shortage`]. The driver's own report is not trusted,
    /// because it could requeue a batch forever. A driver that uses SOCKS sees only a failed connection.
    pub(crate) fn verify_interruption(&self, reply: &mut SendResult, started_at: Instant) {
        let (reported, actual) = if self.inner.lock_last_connection().shortage_at >= Some(started_at) {
            (SendFault::Connect, SendFault::Interrupted)
        } else {
            (SendFault::Interrupted, SendFault::Broken)
        };
        let by_event = reply.events.iter_mut().map(|event| &mut event.fault);
        for fault in by_event.chain([&mut reply.fault]).flatten() {
            if *fault == reported {
                fault.clone_from(&actual);
            }
        }
    }

    async fn handle_call(&self, call: RelayRequest) -> Result<RelayResponse, SendError> {
        let slot = self.inner.streams.relay_calls.try_acquire(&self.inner.tenant, 1);
        let _slot = slot.ok_or_else(|| Shortage::DriverConnections.into_send_error())?;
        match call {
            RelayRequest::Connect(connect) => self
                .open_forwarding_port(connect)
                .await
                .map(RelayResponse::Endpoint),
            RelayRequest::Socks(tls) => {
                let start = || self.start_socks(TlsMode::try_from(tls).unwrap_or(TlsMode::Verified));
                let endpoint = self.socks.get_or_try_init(start).await?;
                Ok(RelayResponse::Endpoint(endpoint.clone()))
            }
            RelayRequest::Discover(service) => {
                let _permit = self.inner.acquire_permit()?;
                let streams = &self.inner.streams;
                let found = records::look_up_srv_and_txt(&service, streams.tcp_connector.limit).await;
                found.map(RelayResponse::Records)
            }
        }
    }

    /// Connects to a server, and returns a loopback port that accepts one connection from the driver and forwards it to
    /// that server.
    async fn open_forwarding_port(&self, connect: ConnectRequest) -> Result<RelayEndpoint, SendError> {
        let time_limit = Duration::from_micros(connect.timeout_micros).min(self.inner.streams.total_timeout);
        let port = u16::try_from(connect.port).unwrap_or_default();
        let upstream = self
            .inner
            .open_upstream(connect.tls(), &connect.host, port, time_limit)
            .await?;
        let (listener, port) = listen_on_loopback().await?;
        let endpoint = RelayEndpoint {
            port,
            remote: upstream.remote.clone(),
            ..RelayEndpoint::default()
        };
        let inner = Arc::clone(&self.inner);
        self.inner.spawn(async move {
            let accepted = timeout(DRIVER_TIMEOUT, listener.accept()).await;
            drop(listener);
            if let Ok(Ok((driver, _))) = accepted {
                inner.forward(driver, upstream).await;
            }
        });
        Ok(endpoint)
    }

    /// Starts a SOCKS proxy. It needs a password, because other processes on this machine can reach it too.
    async fn start_socks(&self, tls: TlsMode) -> Result<RelayEndpoint, SendError> {
        let permit = self.inner.acquire_permit()?;
        let (listener, port) = listen_on_loopback().await?;
        let login = Arc::new(SocksCredentials::random());
        let endpoint = RelayEndpoint {
            port,
            user: login.user.clone(),
            password: login.password.clone(),
            ..RelayEndpoint::default()
        };
        let inner = Arc::clone(&self.inner);
        self.inner.spawn(async move {
            let _permit = permit;
            let slots = Arc::new(Semaphore::new(SOCKS_CONNECTIONS_MAX));
            loop {
                let Ok((driver, _)) = listener.accept().await else {
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                };
                let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else {
                    (inner.on_flood)();
                    continue;
                };
                let serving = Arc::clone(&inner);
                let login = Arc::clone(&login);
                inner.spawn(async move {
                    serving.serve_socks(driver, &login, tls).await;
                    drop(slot);
                });
            }
        });
        Ok(endpoint)
    }
}

#[async_trait]
impl RelayService for DriverRelay {
    fn add_connection_details(&self, reply: &mut SendResult) {
        let mut last = self.inner.lock_last_connection();
        if reply.observed.remote.is_empty() && !last.remote.is_empty() {
            reply.observed.remote.clone_from(&last.remote);
        }
        let explains = |failure: &mut SendError| {
            reply.fault == Some(SendFault::Connect) || reply.fault.as_ref() == Some(&failure.fault)
        };
        if let Some(SendError { fault, detail }) = last.failure.take_if(explains) {
            reply.fault = Some(fault);
            reply.observed.detail = format_attempt_log_detail(&detail);
        }
    }

    async fn call(&self, call: RelayRequest) -> Result<RelayResponse, SendError> {
        let result = self.handle_call(call).await;
        if matches!(&result, Err(failed) if failed.fault == SendFault::Interrupted) {
            self.inner.record_shortage();
        }
        result
    }
}

impl RelayInner {
    async fn serve_socks(&self, mut driver: TcpStream, login: &SocksCredentials, tls: TlsMode) {
        let Ok(Ok(Some((host, port)))) =
            timeout(DRIVER_TIMEOUT, socks::accept_connect_request(&mut driver, login)).await
        else {
            return;
        };
        let upstream = match self
            .open_upstream(tls, &host, port, self.streams.total_timeout)
            .await
        {
            Ok(upstream) => {
                let mut last = self.lock_last_connection();
                last.remote.clone_from(&upstream.remote);
                // Connecting works again. A connection may still break in the same way as the previous one.
                last.failure.take_if(|failure| failure.fault != SendFault::Broken);
                Some(upstream)
            }
            Err(failed) if failed.fault == SendFault::Interrupted => {
                self.record_shortage();
                None
            }
            Err(failed) => {
                self.lock_last_connection().failure = Some(failed);
                None
            }
        };
        let confirmed = socks::send_connect_reply(&mut driver, upstream.is_some()).await;
        if let (Some(upstream), Ok(())) = (upstream, confirmed) {
            self.forward(driver, upstream).await;
        }
    }

    async fn open_upstream(
        &self,
        tls: TlsMode,
        host: &str,
        port: u16,
        time_limit: Duration,
    ) -> Result<UpstreamConnection, SendError> {
        let permit = self.acquire_permit()?;
        let (io, remote) = self
            .streams
            .open_with_tls_mode(tls, host, port, Instant::now() + time_limit)
            .await?;
        Ok(UpstreamConnection {
            io,
            remote,
            tls,
            _permit: permit,
        })
    }

    async fn forward(&self, driver: TcpStream, mut upstream: UpstreamConnection) {
        let remote = &upstream.remote;
        let tls = upstream.tls;
        let observe = |observation: ConnectionEvent<'_>| {
            let detail = match observation {
                // An earlier failure no longer explains anything once a server responds.
                ConnectionEvent::Responded => None,
                ConnectionEvent::TooLarge => Some(format!(
                    "{remote} sent a response of more than {RESPONSE_BYTES_MAX} bytes"
                )),
                ConnectionEvent::TlsFailed(error) => Some(format!("{remote}: {error}")),
                ConnectionEvent::ClosedSilently if tls == TlsMode::Off => return,
                ConnectionEvent::ClosedSilently => Some(format!("{remote} {CLOSED_AFTER_HANDSHAKE}")),
            };
            self.lock_last_connection().failure = detail.map(|detail| SendError {
                fault: SendFault::Broken,
                detail,
            });
        };
        forward::copy_bidirectional(driver, &mut upstream.io, observe).await;
    }

    fn acquire_permit(&self) -> Result<FairSharePermit, SendError> {
        self.streams
            .relayed
            .try_acquire(&self.tenant, 1)
            .ok_or_else(|| Shortage::DriverConnections.into_send_error())
    }

    fn record_shortage(&self) {
        self.lock_last_connection().shortage_at = Some(Instant::now());
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(self.closed.clone().run_until_cancelled_owned(task));
    }

    fn lock_last_connection(&self) -> MutexGuard<'_, LastConnectionOutcome> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn listen_on_loopback() -> Result<(TcpListener, u32), SendError> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
    let listener = listener.map_err(|error| {
        Shortage::from_io_error(&error)
            .map_or_else(|| calls::loopback_error(error), Shortage::into_send_error)
    })?;
    let port = listener.local_addr().map_err(calls::loopback_error)?.port();
    Ok((listener, port.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fair_share::FairShareLimiter;
    use crate::net::{NetConfig, OutboundNetwork};

    #[tokio::test]
    async fn only_real_shortage_interrupts_request() {
        let mut streams = OutboundNetwork::new(NetConfig::default())
            .unwrap()
            .stream_connector();
        streams.relayed = FairShareLimiter::new(0);
        let relay = DriverRelay::new(streams, "acme", || {});
        let started_at = Instant::now();
        let verify = |fault| {
            let mut reply = SendResult::from_fault(fault, "");
            relay.verify_interruption(&mut reply, started_at);
            reply.fault.unwrap()
        };
        assert_eq!(verify(SendFault::Interrupted), SendFault::Broken);
        assert_eq!(verify(SendFault::Connect), SendFault::Connect);

        let failed = relay.call(RelayRequest::Socks(0)).await.unwrap_err();

        assert_eq!(verify(failed.fault), SendFault::Interrupted);
        assert_eq!(verify(SendFault::Connect), SendFault::Interrupted);
        assert_eq!(verify(SendFault::Timeout), SendFault::Timeout);
    }
}
