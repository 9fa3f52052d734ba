//! Connects to a host: resolves its name, checks the addresses with the guard, and opens a TCP connection to an allowed
//! address, either directly or through the proxy. Every connection to a destination of any type is opened here.
//!
//! Invariant: the guard checks the address for every new connection. No lookup or check result is cached.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use rustix::net::sockopt;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::net::lookups::ResolveError;
use crate::net::open_files;
use crate::net::proxy::{EgressProxy, TunnelError};
use crate::net::reachability::{ConnectionObserver, Reachability};
use crate::net::resolver::GuardedResolver;
use crate::net::shortage::Shortage;
use crate::net::silent::{ResponseTrackingStream, UnresponsiveAddresses};

/// The maximum number of addresses that are tried for one name. They include both IPv4 and IPv6 if the name has both.
const ADDRESSES_MAX: usize = 8;
/// A lookup waits for its tenant's share for at most this fraction of the time for connecting. After that, the request
/// is requeued, so that the wait does not use up the receiver's time.
const LOOKUP_WAIT_DIVISOR: u32 = 20;
/// How long an address has to accept a connection before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(250);
/// If no extra socket becomes available for this long, the next address is tried instead of the pending ones.
const EXTRA_SOCKET_WAIT: Duration = Duration::from_millis(750);
/// How long a TLS handshake may stall before the next address is tried as well. It needs more round trips than TCP.
const HANDSHAKE_HEAD_START: Duration = Duration::from_secs(1);
/// How long a connection is idle before TCP probes it, and how long TCP then waits for a response.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The limit on attempts allows for one socket each. Trying another address at the same time needs one of these permits.
static EXTRA_SOCKETS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(open_files::extra_sockets_max()));

/// A connection could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    /// The host has no allowed address.
    #[error(transparent)]
    NoAddress(#[from] ResolveError),
    /// The address did not accept the connection.
    #[error("{address}: {source}")]
    Connect {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
    /// This node could not open a socket.
    #[error(transparent)]
    Busy(Shortage),
    /// The proxy cannot be reached.
    #[error("the proxy {proxy} cannot be reached: {reason}")]
    ProxyUnreachable { proxy: String, reason: String },
    /// The proxy did not open a tunnel.
    #[error(transparent)]
    TunnelFailed(#[from] TunnelError),
    /// The time for connecting ran out during the lookup of this name.
    #[error("the DNS lookup of {0} did not answer in time")]
    LookupTimedOut(String),
    /// Name resolution, connecting and the TLS handshake together exceeded the time limit.
    #[error("could not connect within {0:?}")]
    TimedOut(Duration),
}

/// Opens TCP connections, directly or through the proxy.
#[derive(Clone)]
pub(crate) struct TcpConnector {
    pub(crate) resolver: GuardedResolver,
    pub(crate) proxy: Option<EgressProxy>,
    /// The time limit for name resolution, connecting and TLS together. [`crate::net::connector`] enforces it for HTTP.
    pub(crate) limit: Duration,
    /// A connection is closed if its peer accepts no data for this long.
    pub(crate) tcp_user_timeout: Duration,
    pub(crate) silent: UnresponsiveAddresses,
    pub(crate) observer: Option<ConnectionObserver>,
}

impl TcpConnector {
    /// Connects to a host before `deadline`, and then calls `handshake` with the connection and a description of its
    /// peer. If a handshake stalls, the host's next address is tried concurrently. The caller must limit the time for
    /// handshakes.
    pub(crate) async fn connect_and_handshake<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        host: &str,
        port: u16,
        deadline: Instant,
        handshake: impl Fn(ResponseTrackingStream, String) -> F,
    ) -> Result<Result<T, E>, ConnectError> {
        let report = |reachability| {
            if let (Some(observer), Some(reachability)) = (&self.observer, reachability) {
                observer(host, port, reachability);
            }
        };
        let found = self.resolve(host, port, deadline).await;
        let mut left = found.inspect_err(|error| report(Reachability::from_lookup_error(error)))?;
        let silent = (left.len() > 1).then_some(&self.silent);
        let first = timeout_at(deadline, self.connect_to_any_address(&mut left, silent, deadline)).await;
        let first = first.unwrap_or(Err(ConnectError::TimedOut(self.limit)));
        report(Some(Reachability::from_connection(&first)));
        let (tcp, remote) = first?;
        let mut handshakes = FuturesUnordered::new();
        handshakes.push(handshake(tcp, remote));
        let mut permits = Vec::new();
        loop {
            let has_more = !left.is_empty();
            let next = async {
                sleep(HANDSHAKE_HEAD_START.min(self.limit / 4)).await;
                let permit = EXTRA_SOCKETS.acquire().await;
                (
                    self.connect_to_any_address(&mut left, silent, deadline).await,
                    permit,
                )
            };
            tokio::select! {
                Some(done) = handshakes.next() => if done.is_ok() || handshakes.is_empty() {
                    return Ok(done);
                },
                (Ok((tcp, remote)), permit) = next, if has_more => {
                    permits.push(permit);
                    handshakes.push(handshake(tcp, remote));
                }
            }
        }
    }

    /// Connects to a host and closes the connection. The address is not recorded as silent.
    pub(crate) async fn check_reachability(&self, host: &str, port: u16) -> Option<Reachability> {
        let deadline = Instant::now() + self.limit;
        let mut addresses = match self.resolve(host, port, deadline).await {
            Ok(addresses) => addresses,
            Err(error) => return Reachability::from_lookup_error(&error),
        };
        let result = timeout_at(
            deadline,
            self.connect_to_any_address(&mut addresses, None, deadline),
        )
        .await;
        Some(
            result
                .as_ref()
                .map_or(Reachability::Unreachable, Reachability::from_connection),
        )
    }

    /// Returns a host's allowed addresses in the order in which they are tried.
    async fn resolve(
        &self,
        host: &str,
        port: u16,
        deadline: Instant,
    ) -> Result<Vec<SocketAddr>, ConnectError> {
        let wait = deadline.saturating_duration_since(Instant::now()) / LOOKUP_WAIT_DIVISOR;
        let found = timeout_at(deadline, self.resolver.resolve_allowed(host, wait)).await;
        let found = found.map_err(|_| ConnectError::LookupTimedOut(host.to_owned()))??;
        let mut addresses = interleave_address_families(&found, port);
        self.silent.sort_unresponsive_last(&mut addresses);
        Ok(addresses)
    }

    /// Connects to one of these addresses, and removes it from the list.
    async fn connect_to_any_address(
        &self,
        addresses: &mut Vec<SocketAddr>,
        silent: Option<&UnresponsiveAddresses>,
        deadline: Instant,
    ) -> Result<(ResponseTrackingStream, String), ConnectError> {
        let ((stream, address), through) = match &self.proxy {
            None => (race_connections(addresses, &EXTRA_SOCKETS).await?, String::new()),
            Some(proxy) => {
                let proxies = self.resolve_proxy(proxy, deadline).await?;
                let tunnel = tunnel_to_first_reachable(proxy, &proxies, addresses, deadline).await?;
                (tunnel, format!(" through {proxy}"))
            }
        };
        addresses.retain(|other| *other != address);
        stream.set_nodelay(true).ok();
        set_tcp_user_timeout(&stream, self.tcp_user_timeout);
        enable_keepalive(&stream).ok();
        Ok((
            ResponseTrackingStream::new(stream, address, silent),
            format!("{address}{through}"),
        ))
    }

    /// Resolves the proxy's addresses, once per connection and with the usual lookup limits. The address guard does not
    /// apply, because the proxy belongs to the operator and is usually on a private network.
    async fn resolve_proxy(
        &self,
        proxy: &EgressProxy,
        deadline: Instant,
    ) -> Result<Vec<SocketAddr>, ConnectError> {
        let (host, port) = proxy.host_and_port();
        let found = timeout_at(deadline, self.resolver.resolve_unguarded(host)).await;
        let found = found.map_err(|_| ConnectError::LookupTimedOut(format!("the proxy {host}")))?;
        let found = found.map_err(|error| proxy_unreachable_error(proxy, error.into()))?;
        Ok(interleave_address_families(&found, port))
    }
}

/// Returns the addresses in the order in which they are tried. IPv6 and IPv4 alternate, starting with the family of the
/// first address (RFC 8305), so that a broken route for one family does not block the other.
fn interleave_address_families(addresses: &[IpAddr], port: u16) -> Vec<SocketAddr> {
    let ipv6_first = addresses.first().is_some_and(IpAddr::is_ipv6);
    let by_family = |ipv6: bool| addresses.iter().filter(move |address| address.is_ipv6() == ipv6);
    let mut first = by_family(ipv6_first);
    let mut second = by_family(!ipv6_first);
    let pairs = std::iter::repeat_with(|| [first.next(), second.next()]).take(addresses.len());
    let alternating = pairs.flatten().flatten().take(ADDRESSES_MAX);
    alternating
        .map(|&address| SocketAddr::new(address, port))
        .collect()
}

/// Makes the kernel close a connection whose peer accepts no data (`TCP_USER_TIMEOUT`, RFC 5482). Data can still be
/// queued when an attempt times out, so a receiver that never reads could otherwise keep the socket open indefinitely.
fn set_tcp_user_timeout(stream: &TcpStream, after: Duration) {
    let millis = u32::try_from(after.as_millis()).unwrap_or(u32::MAX);
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(stream, millis).ok();
    #[cfg(not(target_os = "linux"))]
    let _ = (stream, millis);
}

/// Turns on TCP keepalive. Firewalls and NAT gateways can forget an idle connection without telling either side, and
/// the next request on it would time out. The probes prevent that, and close a connection that is already lost.
fn enable_keepalive(stream: &TcpStream) -> rustix::io::Result<()> {
    sockopt::set_tcp_keepidle(stream, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL)?;
    sockopt::set_socket_keepalive(stream, true)
}

/// Tries the addresses in order, and returns the first connection that succeeds. If an address has not responded within
/// `HEAD_START`, the next address is tried concurrently, with a permit from `extra_sockets`.
async fn race_connections(
    addresses: &[SocketAddr],
    extra_sockets: &Semaphore,
) -> Result<(TcpStream, SocketAddr), ConnectError> {
    let mut waiting = addresses.iter().copied();
    let mut in_flight = FuturesUnordered::new();
    let mut permits = Vec::new();
    let mut failed = None;
    loop {
        match waiting.next() {
            Some(address) => in_flight.push(connect(address)),
            None if in_flight.is_empty() => {
                return Err(failed.unwrap_or_else(|| ResolveError::Unresolved("no address".into()).into()));
            }
            None => {}
        }
        let next_turn = async {
            sleep(HEAD_START).await;
            timeout(EXTRA_SOCKET_WAIT, extra_sockets.acquire()).await
        };
        tokio::select! {
            Some(connected) = in_flight.next() => match connected {
                Ok(stream) => return Ok(stream),
                Err(error) => failed = Some(error),
            },
            permit = next_turn, if waiting.len() > 0 => match permit {
                Ok(permit) => permits.push(permit),
                Err(_) => in_flight.clear(),
            },
        }
    }
}

async fn connect(address: SocketAddr) -> Result<(TcpStream, SocketAddr), ConnectError> {
    TcpStream::connect(address)
        .await
        .map(|stream| (stream, address))
        .map_err(|source| {
            Shortage::from_io_error(&source)
                .map_or(ConnectError::Connect { address, source }, ConnectError::Busy)
        })
}

/// Requests a tunnel to each address in turn, because concurrent requests would make the proxy open several tunnels.
/// Each try gets an equal share of the remaining time, so that an unreachable address leaves time for the others. The
/// last try is limited only by the caller's timeout.
async fn tunnel_to_first_reachable(
    proxy: &EgressProxy,
    proxies: &[SocketAddr],
    addresses: &[SocketAddr],
    deadline: Instant,
) -> Result<(TcpStream, SocketAddr), ConnectError> {
    let mut failed = None;
    for (tried, &address) in addresses.iter().enumerate() {
        let trying = open_tunnel(proxy, proxies, address);
        let share = match u32::try_from(addresses.len() - tried) {
            Ok(1) | Err(_) => None,
            Ok(left) => Some((deadline - Instant::now()) / left),
        };
        let result = match share {
            None => trying.await,
            Some(share) => timeout(share, trying)
                .await
                .unwrap_or_else(|_| Err(TunnelError::TimedOut { to: address }.into())),
        };
        match result {
            Ok(stream) => return Ok((stream, address)),
            Err(error) => failed = Some(error),
        }
    }
    Err(failed.unwrap_or_else(|| ResolveError::Unresolved("no address".into()).into()))
}

async fn open_tunnel(
    proxy: &EgressProxy,
    proxies: &[SocketAddr],
    to: SocketAddr,
) -> Result<TcpStream, ConnectError> {
    let (mut stream, _) = race_connections(proxies, &EXTRA_SOCKETS)
        .await
        .map_err(|error| proxy_unreachable_error(proxy, error))?;
    proxy.open_tunnel(&mut stream, to).await?;
    Ok(stream)
}

fn proxy_unreachable_error(proxy: &EgressProxy, error: ConnectError) -> ConnectError {
    if matches!(
        error,
        ConnectError::Busy(_) | ConnectError::NoAddress(ResolveError::Busy(_))
    ) {
        return error;
    }
    ConnectError::ProxyUnreachable {
        proxy: proxy.to_string(),
        reason: error.to_string(),
    }
}

/// The peer's address, for the attempt log.
#[derive(Clone, Debug)]
pub(crate) struct RemoteAddress(pub(crate) String);

/// An open connection.
pub(crate) struct TcpConnection {
    io: TokioIo<ResponseTrackingStream>,
    remote: RemoteAddress,
}

impl TcpConnection {
    pub(crate) fn new(tcp: ResponseTrackingStream, remote: String) -> Self {
        Self {
            io: TokioIo::new(tcp),
            remote: RemoteAddress(remote),
        }
    }

    pub(crate) fn bytes_read(&self) -> usize {
        self.io.inner().bytes_read
    }
}

impl Connection for TcpConnection {
    fn connected(&self) -> Connected {
        Connected::new().extra(self.remote.clone())
    }
}

impl Read for TcpConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buffer)
    }
}

impl Write for TcpConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, slices)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn silent_addresses_are_replaced_when_no_extra_socket_is_left() {
        // A listener whose queue is full ignores further connections.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let full = socket.listen(0).unwrap();
        let silent = full.local_addr().unwrap();
        let _queued = TcpStream::connect(silent).await.unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();
        let extra_sockets = Semaphore::new(1);

        let started_at = Instant::now();
        let connected = race_connections(&[silent, silent, working], &extra_sockets).await;

        assert_eq!(connected.unwrap().1, working);
        assert!(started_at.elapsed() >= 2 * HEAD_START + EXTRA_SOCKET_WAIT);
        assert_eq!(extra_sockets.available_permits(), 1);

        let addresses = [silent; 3];
        let mut racing = std::pin::pin!(race_connections(&addresses, &extra_sockets));
        assert!(
            timeout(2 * (HEAD_START + EXTRA_SOCKET_WAIT), &mut racing)
                .await
                .is_err()
        );
        // The state 02 is SYN_SENT.
        let connecting = format!(":{:04X} 02 ", silent.port());
        let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
        assert!(table.matches(&connecting).count() <= 2, "{table}");
    }

    #[test]
    fn interleaves_address_families_in_order() {
        for (found, tried) in [
            (
                "fd00::1 fd00::2 fd00::3 10.0.0.1 10.0.0.2",
                "fd00::1 10.0.0.1 fd00::2 10.0.0.2 fd00::3",
            ),
            (
                "10.0.0.1 10.0.0.2 10.0.0.3 fd00::1",
                "10.0.0.1 fd00::1 10.0.0.2 10.0.0.3",
            ),
            ("10.0.0.2 10.0.0.1", "10.0.0.2 10.0.0.1"),
            ("", ""),
        ] {
            let found: Vec<IpAddr> = found.split_whitespace().map(|a| a.parse().unwrap()).collect();

            let order = interleave_address_families(&found, 443);

            let order: Vec<String> = order.iter().map(|address| address.ip().to_string()).collect();
            assert_eq!(order.join(" "), tried);
        }
    }
}
