//! Connects to the first of a destination's hosts that accepts writes, and describes the driver's errors.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use pushrail_model::outcome::{FailureClass, Outcome};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Error};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::sync::{CancellationToken, DropGuard};
use url::Url;

use super::cancel::{AwaitCloseStream, AwaitCloseTlsConnector};
use super::table::SchemaCache;
use super::{PORT, SPEC, rules};
use crate::adapter::{SendFault, SendResult};
use crate::databases;
use crate::databases::buffers::ConnectionBuffers;
use crate::net::idle::ConnectionExpiry;
use crate::net::relay::calls::{RelayClient, loopback_error};
use crate::net::stream::TlsMode;
use crate::net::{OutboundNetwork, SendError, client_certificate, root_cause_message, trust};
use crate::settings::InvalidField;
use crate::settings::values::FieldValues;

/// How long to wait for a host before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(500);
/// How long a dropped connection has to close in an orderly way.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A destination's hosts, and how to log in to them.
pub(super) struct PostgresHosts {
    addresses: Vec<(String, u16)>,
    /// The index of the host to try first.
    preferred: AtomicUsize,
    config: Config,
    tls: MakeRustlsConnect,
    relay: RelayClient,
}

/// An open connection. Dropping it closes the socket, even during a statement.
pub(super) struct Connection {
    pub(super) expiry: ConnectionExpiry,
    pub(super) client: Client,
    pub(super) schemas: SchemaCache,
    pub(super) buffers: ConnectionBuffers,
    /// Host and port, as in the URL.
    pub(super) server: String,
    pub(super) remote: String,
    host: usize,
    _close_on_drop: DropGuard,
}

impl PostgresHosts {
    /// Creates the host list from `all`, which has one URL per host. All hosts use the database and options of `url`.
    pub(super) fn new(
        url: &Url,
        all: &[Url],
        credential: &FieldValues,
        net: &OutboundNetwork,
    ) -> Result<Self, InvalidField> {
        let invalid = |reason: &str| InvalidField::new("settings.url", reason);
        let option = |name: &str| {
            let found = url.query_pairs().find(|(key, _)| key == name);
            found.map(|(_, value)| value.into_owned())
        };
        let streams = net.stream_connector();
        let (mode, tls) = match option("sslmode").as_deref() {
            None | Some("verify-full") => (SslMode::Require, streams.tls),
            Some("verify-ca") => {
                let tls = trust::tls_config_with_lax_name_check(streams.extra_roots)
                    .map_err(|error| invalid(&error.to_string()))?;
                match streams.client_certificate {
                    Some(certificate) => (SslMode::Require, certificate.add_to_tls_config(tls)),
                    None => (SslMode::Require, tls),
                }
            }
            Some("require") => (SslMode::Require, trust::disable_verification(streams.tls)),
            Some("prefer" | "allow") => (SslMode::Prefer, trust::disable_verification(streams.tls)),
            Some("disable") => (SslMode::Disable, streams.tls),
            Some(_) => {
                return Err(invalid(
                    "`sslmode` must be verify-full, verify-ca, require, prefer, allow or disable",
                ));
            }
        };
        let remedy = "set `sslmode` in `url` to verify-full, verify-ca or require";
        client_certificate::require_tls(credential, mode == SslMode::Require, remedy)?;
        let attributes = option("target_session_attrs");
        if all.len() > 1
            && !matches!(
                attributes.as_deref(),
                None | Some("any" | "read-write" | "primary")
            )
        {
            return Err(invalid(
                "`target_session_attrs` must be read-write, primary or any, because Pushrail needs a server \
                 that accepts writes",
            ));
        }
        let mut config = Config::new();
        config
            .user(credential.text("user"))
            .password(credential.text("password"))
            .application_name("pushrail")
            .ssl_mode(mode);
        let database = url.path().trim_start_matches('/');
        if !database.is_empty() {
            config.dbname(percent_encoding::percent_decode_str(database).decode_utf8_lossy());
        }
        if let Some(options) = option("options") {
            config.options(options);
        }
        let address = |url: &Url| {
            (
                url.host_str().unwrap_or_default().to_owned(),
                url.port().unwrap_or(PORT),
            )
        };
        Ok(Self {
            addresses: all.iter().map(address).collect(),
            preferred: AtomicUsize::new(0),
            config,
            tls: MakeRustlsConnect::new(tls),
            relay: net.driver_relay_client(),
        })
    }

    /// Tries the hosts in order, and returns the first usable connection. If a host is slow to respond, the next host
    /// is tried concurrently.
    pub(super) async fn connect(&self, until: Instant) -> Result<Connection, SendError> {
        let count = self.addresses.len();
        let first = self.preferred.load(Ordering::Relaxed);
        let share = (until - Instant::now()) / u32::try_from(count + 1).unwrap_or(u32::MAX);
        let mut untried = (first..first + count).map(|index| index % count);
        let mut connecting = FuturesUnordered::new();
        let mut failures = Vec::new();
        loop {
            connecting.extend(untried.next().map(|host| self.connect_to_host(host, until)));
            match timeout(HEAD_START.min(share), connecting.next()).await {
                Ok(Some(Ok(connection))) => {
                    self.preferred.store(connection.host, Ordering::Relaxed);
                    return Ok(connection);
                }
                Ok(Some(Err(failed))) => failures.push(failed),
                Ok(None) => return Err(combine_errors(failures)),
                Err(_) => {}
            }
        }
    }

    /// Cancels a connection's statement on the server, and closes the connection. The next `connect` starts with the
    /// following host.
    pub(super) async fn cancel_statement(&self, connection: Connection, until: Instant) {
        self.preferred.store(connection.host + 1, Ordering::Relaxed);
        let Ok((stream, _)) = self.open_stream(connection.host, until).await else {
            return;
        };
        let token = connection.client.cancel_token();
        let tls = AwaitCloseTlsConnector(self.tls_connector(connection.host));
        token.cancel_query_raw(AwaitCloseStream(stream), tls).await.ok();
    }

    async fn connect_to_host(&self, host: usize, until: Instant) -> Result<Connection, SendError> {
        let (name, port) = &self.addresses[host];
        let server = format!("{name}:{port}");
        let (stream, remote) = self.open_stream(host, until).await?;
        let login = async {
            let connected = self.config.connect_raw(stream, self.tls_connector(host)).await;
            let (client, socket) = connected.map_err(|error| convert_driver_error(&server, &error))?;
            let closed = CancellationToken::new();
            let connection = Connection {
                expiry: ConnectionExpiry::from_now(),
                client,
                schemas: SchemaCache::default(),
                buffers: ConnectionBuffers::default(),
                server: server.clone(),
                remote,
                host,
                _close_on_drop: closed.clone().drop_guard(),
            };
            // Close the socket shortly after the `Connection` is dropped. The driver would otherwise keep it open for
            // as long as a response is outstanding.
            tokio::spawn(async move {
                tokio::select! {
                    _ = socket => {}
                    () = async { closed.cancelled().await; sleep(CLOSE_TIMEOUT).await } => {}
                }
            });
            if self.addresses.len() > 1 {
                connection.check_writable().await?;
            }
            Ok(connection)
        };
        let late = |_| Err(databases::login_timeout_error(&server));
        timeout_at(until, login).await.unwrap_or_else(late)
    }

    async fn open_stream(&self, host: usize, until: Instant) -> Result<(TcpStream, String), SendError> {
        let (name, port) = &self.addresses[host];
        let endpoint = self
            .relay
            .open_forwarding_port(TlsMode::Off, name, *port, until)
            .await?;
        let stream = TcpStream::connect(endpoint.address()).await;
        let stream = stream.map_err(loopback_error)?;
        stream.set_nodelay(true).ok();
        Ok((stream, endpoint.remote))
    }

    fn tls_connector(&self, host: usize) -> <MakeRustlsConnect as MakeTlsConnect<TcpStream>>::TlsConnect {
        let name = databases::tls_server_name(&self.addresses[host].0);
        let Ok(tls) = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut self.tls.clone(), name);
        tls
    }
}

impl Connection {
    async fn check_writable(&self) -> Result<(), SendError> {
        let row = self
            .client
            .query_typed_one("SHOW transaction_read_only", &[])
            .await;
        match row.and_then(|row| row.try_get::<_, String>(0)) {
            Ok(value) if value == "on" => Err(SendError {
                fault: SendFault::Code(rules::READ_ONLY.to_owned()),
                detail: format!("{} is read-only", self.server),
            }),
            Ok(_) => Ok(()),
            Err(error) => Err(convert_driver_error(&self.server, &error)),
        }
    }
}

/// Describes an error of the driver.
pub(super) fn convert_driver_error(server: &str, error: &Error) -> SendError {
    let message = root_cause_message(error);
    let fault = match error.as_db_error() {
        Some(error) => SendFault::Code(rules::error_code(error)),
        None if message.contains("certificate") || error.to_string().contains("TLS") => SendFault::Tls,
        None => SendFault::Broken,
    };
    let hint = if message.contains("does not support TLS") {
        "; to connect without TLS, add `?sslmode=disable` to the URL, which leaves the password and events \
             unencrypted"
    } else {
        error.as_db_error().map_or("", rules::nul_hint)
    };
    SendError {
        fault,
        detail: format!("{server}: {message}{hint}"),
    }
}

/// Combines the failures of all hosts into one, and reports the fault that ranks highest. A wrong password comes first,
/// because all servers of a cluster have the same passwords. A transient failure comes next, because that host may be
/// the primary and a retry may succeed.
fn combine_errors(mut failures: Vec<SendError>) -> SendError {
    failures.sort_by_cached_key(|SendError { fault, .. }| {
        let outcome = crate::rules::classify_send_result(&SPEC, &SendResult::from_fault(fault.clone(), ""));
        match (fault, outcome) {
            (SendFault::Code(code), _) if rules::WRONG_PASSWORD.contains(&code.as_str()) => 0,
            // This host was not tried, so the request is repeated without using an attempt.
            (SendFault::Interrupted, _) => 1,
            (_, Outcome::Failed(failure)) if failure.class == FailureClass::Transient => 2,
            _ => 3,
        }
    });
    let details: Vec<&str> = failures.iter().map(|failed| failed.detail.as_str()).collect();
    SendError {
        fault: failures
            .first()
            .map_or(SendFault::Connect, |first| first.fault.clone()),
        detail: details.join("; "),
    }
}
