//! Connects to a destination's server, stops statements that have timed out, and describes the driver's errors.

use std::sync::atomic::{AtomicBool, Ordering};

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, DriverError, Error, IoError, OptsBuilder, Row, SslOpts};
use tokio::time::{Instant, timeout_at};
use url::Url;

use super::{PORT, rules};
use crate::adapter::Fault;
use crate::databases;
use crate::net::relay::calls::RelayClient;
use crate::net::stream::{Streams, Tls};
use crate::net::{Failed, Net, innermost};
use crate::settings::Invalid;
use crate::settings::values::Values;

/// Overrides the server's defaults that would lose or change values. The list of modes must have no empty element,
/// because MariaDB silently ignores what follows one.
const SESSION: &str = "SET NAMES utf8mb4, SESSION autocommit = 1, time_zone = '+00:00', \
                       sql_mode = CONCAT_WS(',', 'STRICT_ALL_TABLES', \
                       NULLIF(REPLACE(@@sql_mode, 'EMPTY_STRING_IS_NULL', 'STRICT_ALL_TABLES'), ''))";
/// The driver skips the check of the name only if the error's text contains `NotValidForName`. In rustls that text has
/// other wording, but it quotes the expected name. The name is checked last, after the issuer and the dates.
const ANY_NAME: &str = "NotValidForName.invalid";
const TLS_HINT: &str = "for a certificate that the server generated itself, set `ca_certificate` to its ca.pem and add \
                        `?ssl-mode=VERIFY_CA` to the URL; `ssl-mode=REQUIRED` skips verification";
/// Characters of a table's name to look for in `SHOW PROCESSLIST`, which shows only the start of a statement.
const TABLE_PREFIX_CHARACTERS: usize = 40;

/// The values of `ssl-mode`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    VerifyIdentity,
    VerifyCa,
    Required,
    Disabled,
}

/// A destination's server, and how to log in to it.
pub(super) struct Server {
    /// Host and port, as in the URL.
    pub(super) name: String,
    host: String,
    port: u16,
    login: OptsBuilder,
    mode: Mode,
    /// Whether the last connection needed `VERIFY_CA`, because its certificate has another name.
    has_other_name: AtomicBool,
    streams: Streams,
    relay: RelayClient,
}

/// An open connection. Dropping it closes the socket, even during a statement.
pub(super) struct Connection {
    pub(super) client: Conn,
    pub(super) remote: String,
}

impl Server {
    pub(super) fn new(url: &Url, credential: &Values, net: &Net) -> Result<Self, Invalid> {
        let mode = url
            .query_pairs()
            .find(|(name, _)| name.eq_ignore_ascii_case("ssl-mode"));
        let mode = mode.map(|(_, mode)| mode.to_ascii_uppercase().replace('-', "_"));
        let mode = match mode.as_deref() {
            None | Some("VERIFY_IDENTITY") => Mode::VerifyIdentity,
            Some("VERIFY_CA") => Mode::VerifyCa,
            Some("REQUIRED") => Mode::Required,
            Some("DISABLED") => Mode::Disabled,
            Some(_) => {
                let why = "`ssl-mode` must be VERIFY_IDENTITY, VERIFY_CA, REQUIRED or DISABLED";
                return Err(Invalid::new("settings.url", why));
            }
        };
        let database = url.path().trim_start_matches('/');
        let database = percent_encoding::percent_decode_str(database).decode_utf8_lossy();
        if database.is_empty() {
            let why = "must name a database: mysql://host:3306/database";
            return Err(Invalid::new("settings.url", why));
        }
        let (host, port) = (url.host_str().unwrap_or_default(), url.port().unwrap_or(PORT));
        Ok(Self {
            name: format!("{host}:{port}"),
            host: host.to_owned(),
            port,
            login: OptsBuilder::default()
                .prefer_socket(false)
                .user(Some(credential.text("user")))
                .pass(Some(credential.text("password")))
                .db_name(Some(database))
                .stmt_cache_size(0)
                .init(vec![SESSION]),
            mode,
            has_other_name: AtomicBool::new(false),
            streams: net.streams(),
            relay: net.relay(),
        })
    }

    /// Opens a connection. With `VERIFY_CA`, a public authority's certificate still needs the right name, because
    /// anyone can get one for another name. The driver cannot make that distinction in one handshake, so this may need
    /// two.
    pub(super) async fn connect(&self, until: Instant) -> Result<Connection, Failed> {
        if self.mode != Mode::VerifyCa || self.streams.extra_roots.is_empty() {
            return self.connect_with(self.tls(), until).await;
        }
        let tls = |any_name| {
            if any_name {
                self.tls_for_any_name()
            } else {
                self.tls()
            }
        };
        let any_name = self.has_other_name.load(Ordering::Relaxed);
        match self.connect_with(tls(any_name), until).await {
            Err(Failed {
                fault: Fault::Tls, ..
            }) => {
                self.has_other_name.store(!any_name, Ordering::Relaxed);
                self.connect_with(tls(!any_name), until).await
            }
            result => result,
        }
    }

    /// Stops the statement that a closed connection left running on this table.
    pub(super) async fn cancel(&self, connection_id: u32, table: &str, until: Instant) {
        let Ok(Connection { mut client, .. }) = self.connect(until).await else {
            return;
        };
        // Behind a load balancer this can be another server, where the id belongs to an unrelated connection.
        let table: String = table.chars().take(TABLE_PREFIX_CHARACTERS).collect();
        let is_ours = |process: &Row| {
            process.get_opt("Id").and_then(Result::ok) == Some(connection_id)
                && text(process, "Info").contains(&table)
        };
        let processes: Vec<Row> = client.query("SHOW PROCESSLIST").await.unwrap_or_default();
        if processes.iter().any(is_ours) {
            client
                .query_drop(format!("KILL QUERY {connection_id}"))
                .await
                .ok();
        }
    }

    /// Describes an error of the driver.
    pub(super) fn failed(&self, error: &Error) -> Failed {
        let mut message = innermost(error);
        let fault = match error {
            Error::Server(error) => Fault::Code(rules::code(error)),
            Error::Io(IoError::Tls(_)) | Error::Driver(DriverError::NoClientSslFlagFromServer) => Fault::Tls,
            Error::Io(IoError::Io(error))
                if error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>()) =>
            {
                Fault::Tls
            }
            // The driver knows the server's limit, and does not send a larger packet.
            Error::Io(IoError::Io(_)) if message.contains("max_allowed_packet") => {
                Fault::Code(rules::PACKET_TOO_LARGE.to_owned())
            }
            Error::Driver(
                DriverError::UnknownAuthPlugin { .. }
                | DriverError::MysqlOldPasswordDisabled
                | DriverError::CleartextPluginDisabled,
            ) => Fault::Code(rules::UNKNOWN_LOGIN.to_owned()),
            Error::Io(IoError::Io(_)) | Error::Driver(_) | Error::Other(_) | Error::Url(_) => Fault::Broken,
        };
        if matches!(error, Error::Driver(DriverError::NoClientSslFlagFromServer)) {
            message =
                "the server does not offer TLS; `?ssl-mode=DISABLED` connects without encryption".to_owned();
        } else if fault == Fault::Tls && message.contains("certificate") {
            message = format!("{message}; {TLS_HINT}");
        }
        Failed {
            fault,
            detail: format!("{}: {message}", self.name),
        }
    }

    async fn connect_with(&self, tls: Option<SslOpts>, until: Instant) -> Result<Connection, Failed> {
        let endpoint = self.relay.connect(Tls::Off, &self.host, self.port, until).await?;
        let (address, remote) = (endpoint.address(), endpoint.remote);
        let options = self.login.clone().ssl_opts(tls);
        let options = options
            .ip_or_hostname(address.ip().to_string())
            .tcp_port(address.port());
        // These limits end a wait for a lock even if `cancel` cannot connect. Some proxies do not support them.
        let seconds = self.streams.total_timeout.as_secs() + 1;
        let lock_limits = format!(
            "SET SESSION lock_wait_timeout = CAST(LEAST(@@lock_wait_timeout, {seconds}) AS UNSIGNED), \
             innodb_lock_wait_timeout = CAST(LEAST(@@innodb_lock_wait_timeout, {seconds}) AS UNSIGNED)"
        );
        let login = async {
            let mut client = Conn::new(options).await?;
            match client.query_drop(lock_limits).await {
                Err(error) if error.is_fatal() => Err(error),
                Ok(()) | Err(_) => Ok(Connection { client, remote }),
            }
        };
        let result = timeout_at(until, login).await;
        let result = result.map_err(|_| databases::login_timed_out(&self.name))?;
        result.map_err(|error| match self.failed(&error) {
            // No event has been sent, so the packet that is too large is the server's.
            Failed {
                fault: Fault::Code(_),
                detail,
            } if matches!(error, Error::Io(_)) => Failed {
                fault: Fault::Broken,
                detail,
            },
            failed => failed,
        })
    }

    fn tls(&self) -> Option<SslOpts> {
        let roots = self.streams.extra_roots.iter().cloned().map(Into::into);
        let tls = SslOpts::default()
            .with_root_certs(roots.collect())
            .with_danger_tls_hostname_override(Some(databases::tls_name(&self.host).to_owned()))
            .with_danger_accept_invalid_certs(self.mode == Mode::Required);
        (self.mode != Mode::Disabled).then_some(tls)
    }

    fn tls_for_any_name(&self) -> Option<SslOpts> {
        let tls = self.tls()?.with_disable_built_in_roots(true);
        Some(
            tls.with_danger_skip_domain_validation(true)
                .with_danger_tls_hostname_override(Some(ANY_NAME)),
        )
    }
}

/// Returns a row's text in a column, or nothing if it has none.
pub(super) fn text(row: &Row, column: &str) -> String {
    row.get_opt(column).and_then(Result::ok).unwrap_or_default()
}
