//! Connects to a destination's server, stops statements that have timed out, and describes the driver's errors.

use std::sync::atomic::{AtomicBool, Ordering};

use mysql_async::prelude::Queryable as _;
use mysql_async::{ClientIdentity, Conn, DriverError, Error, IoError, OptsBuilder, Row, SslOpts};
use tokio::time::{Instant, timeout_at};
use url::Url;

use super::{PORT, rules};
use crate::adapter::SendFault;
use crate::databases;
use crate::databases::buffers::ConnectionBuffers;
use crate::net::idle::ConnectionExpiry;
use crate::net::relay::calls::RelayClient;
use crate::net::stream::{StreamConnector, TlsMode};
use crate::net::{OutboundNetwork, SendError, client_certificate, root_cause_message};
use crate::settings::InvalidField;
use crate::settings::values::FieldValues;

/// The statement that starts each session. It overrides server defaults that would lose or change values. The
/// `sql_mode` list must have no empty element, because MariaDB silently ignores all modes after an empty element.
const SESSION: &str = "SET NAMES utf8mb4, SESSION autocommit = 1, time_zone = '+00:00', \
                       sql_mode = CONCAT_WS(',', 'STRICT_ALL_TABLES', \
                       NULLIF(REPLACE(@@sql_mode, 'EMPTY_STRING_IS_NULL', 'STRICT_ALL_TABLES'), ''))";
/// A fake host name that makes the driver accept a certificate for any name.
///
/// The driver ignores a name mismatch only if the error message contains `NotValidForName`. rustls's message does not
/// use that word, but it quotes the expected host name. Expecting this fake name therefore puts the word into the
/// message. rustls checks the name last, so the issuer and dates are still verified.
const ANY_NAME: &str = "NotValidForName.invalid";
const TLS_HINT: &str = "if the server generated its own certificate, set `ca_certificate` to the contents of the server's ca.pem and \
     add `?ssl-mode=VERIFY_CA` to the URL, or add `?ssl-mode=REQUIRED` to skip certificate verification";
/// How many characters of a table's name to search for in `SHOW PROCESSLIST`, which shows only the start of a
/// statement.
const TABLE_PREFIX_CHARACTERS: usize = 40;

/// The values of `ssl-mode`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SslMode {
    VerifyIdentity,
    VerifyCa,
    Required,
    Disabled,
}

/// A destination's server, and how to log in to it.
pub(super) struct MySqlServer {
    /// Host and port, as in the URL.
    pub(super) name: String,
    host: String,
    port: u16,
    login: OptsBuilder,
    mode: SslMode,
    identity: Option<ClientIdentity>,
    /// Whether the last connection had to skip the host name check, as `VERIFY_CA` allows, because the server's
    /// certificate is for another name.
    has_name_mismatch: AtomicBool,
    streams: StreamConnector,
    relay: RelayClient,
}

/// An open connection. Dropping it closes the socket, even during a statement.
pub(super) struct Connection {
    pub(super) expiry: ConnectionExpiry,
    pub(super) client: Conn,
    pub(super) buffers: ConnectionBuffers,
    pub(super) remote: String,
}

impl MySqlServer {
    pub(super) fn new(
        url: &Url,
        credential: &FieldValues,
        net: &OutboundNetwork,
    ) -> Result<Self, InvalidField> {
        let mode = url
            .query_pairs()
            .find(|(name, _)| name.eq_ignore_ascii_case("ssl-mode"));
        let mode = mode.map(|(_, mode)| mode.to_ascii_uppercase().replace('-', "_"));
        let mode = match mode.as_deref() {
            None | Some("VERIFY_IDENTITY") => SslMode::VerifyIdentity,
            Some("VERIFY_CA") => SslMode::VerifyCa,
            Some("REQUIRED") => SslMode::Required,
            Some("DISABLED") => SslMode::Disabled,
            Some(_) => {
                let reason = "`ssl-mode` must be VERIFY_IDENTITY, VERIFY_CA, REQUIRED or DISABLED";
                return Err(InvalidField::new("settings.url", reason));
            }
        };
        let database = url.path().trim_start_matches('/');
        let database = percent_encoding::percent_decode_str(database).decode_utf8_lossy();
        if database.is_empty() {
            let reason = "must name a database: mysql://host:3306/database";
            return Err(InvalidField::new("settings.url", reason));
        }
        let remedy = "remove `ssl-mode=DISABLED` from `url`";
        client_certificate::require_tls(credential, mode != SslMode::Disabled, remedy)?;
        let streams = net.stream_connector();
        let pem = streams
            .client_certificate
            .as_ref()
            .map(|certificate| certificate.to_pem());
        let identity = pem
            .transpose()?
            .map(|(chain, key)| ClientIdentity::new(chain.into_bytes().into(), key.into_bytes().into()));
        let host = url.host_str().unwrap_or_default();
        let port = url.port().unwrap_or(PORT);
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
            identity,
            has_name_mismatch: AtomicBool::new(false),
            streams,
            relay: net.driver_relay_client(),
        })
    }

    /// Opens a connection. With `VERIFY_CA`, a certificate from a private authority may have any host name. A
    /// certificate from a public authority must still match the host, because anyone can get such a certificate for
    /// their own domain. The driver cannot apply both policies in one handshake, so this may need two handshakes.
    pub(super) async fn connect(&self, until: Instant) -> Result<Connection, SendError> {
        if self.mode != SslMode::VerifyCa || self.streams.extra_roots.is_empty() {
            return self.connect_with_tls(self.tls_options(), until).await;
        }
        let tls = |any_name| {
            if any_name {
                self.tls_options_without_name_check()
            } else {
                self.tls_options()
            }
        };
        let any_name = self.has_name_mismatch.load(Ordering::Relaxed);
        match self.connect_with_tls(tls(any_name), until).await {
            Err(SendError {
                fault: SendFault::Tls,
                ..
            }) => {
                self.has_name_mismatch.store(!any_name, Ordering::Relaxed);
                self.connect_with_tls(tls(!any_name), until).await
            }
            result => result,
        }
    }

    /// Stops the statement that a closed connection left running on this table.
    pub(super) async fn cancel_statement(&self, connection_id: u32, table: &str, until: Instant) {
        let Ok(Connection { mut client, .. }) = self.connect(until).await else {
            return;
        };
        // Kill the statement only if it mentions this table. Behind a load balancer, this new connection may reach
        // another server, where the same connection id belongs to an unrelated client.
        let table: String = table.chars().take(TABLE_PREFIX_CHARACTERS).collect();
        let is_ours = |process: &Row| {
            process.get_opt("Id").and_then(Result::ok) == Some(connection_id)
                && column_text(process, "Info").contains(&table)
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
    pub(super) fn convert_driver_error(&self, error: &Error) -> SendError {
        let mut message = root_cause_message(error);
        let fault = match error {
            Error::Server(error) => SendFault::Code(rules::error_code(error)),
            Error::Io(IoError::Tls(_)) | Error::Driver(DriverError::NoClientSslFlagFromServer) => {
                SendFault::Tls
            }
            Error::Io(IoError::Io(error))
                if error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>()) =>
            {
                SendFault::Tls
            }
            // The driver knows the server's `max_allowed_packet`, and returns an I/O error instead of sending a larger
            // packet.
            Error::Io(IoError::Io(_)) if message.contains("max_allowed_packet") => {
                SendFault::Code(rules::PACKET_TOO_LARGE.to_owned())
            }
            Error::Driver(
                DriverError::UnknownAuthPlugin { .. }
                | DriverError::MysqlOldPasswordDisabled
                | DriverError::CleartextPluginDisabled,
            ) => SendFault::Code(rules::UNKNOWN_LOGIN.to_owned()),
            Error::Io(IoError::Io(_)) | Error::Driver(_) | Error::Other(_) | Error::Url(_) => {
                SendFault::Broken
            }
        };
        if matches!(error, Error::Driver(DriverError::NoClientSslFlagFromServer)) {
            message =
                "the server does not offer TLS; add `?ssl-mode=DISABLED` to the URL to connect without \
                 encryption"
                    .to_owned();
        } else if fault == SendFault::Tls && message.contains("certificate") {
            message = format!("{message}; {TLS_HINT}");
        }
        SendError {
            fault,
            detail: format!("{}: {message}", self.name),
        }
    }

    async fn connect_with_tls(&self, tls: Option<SslOpts>, until: Instant) -> Result<Connection, SendError> {
        let endpoint = self
            .relay
            .open_forwarding_port(TlsMode::Off, &self.host, self.port, until)
            .await?;
        let address = endpoint.address();
        let remote = endpoint.remote;
        let options = self.login.clone().ssl_opts(tls);
        let options = options
            .ip_or_hostname(address.ip().to_string())
            .tcp_port(address.port());
        // Limit lock waits, so that a blocked statement ends even if `cancel_statement` cannot connect. Some proxies do
        // not support these variables, so a non-fatal error is ignored.
        let seconds = self.streams.total_timeout.as_secs() + 1;
        let lock_limits = format!(
            "SET SESSION lock_wait_timeout = CAST(LEAST(@@lock_wait_timeout, {seconds}) AS UNSIGNED), \
             innodb_lock_wait_timeout = CAST(LEAST(@@innodb_lock_wait_timeout, {seconds}) AS UNSIGNED)"
        );
        let login = async {
            let mut client = Conn::new(options).await?;
            match client.query_drop(lock_limits).await {
                Err(error) if error.is_fatal() => Err(error),
                Ok(()) | Err(_) => Ok(Connection {
                    expiry: ConnectionExpiry::from_now(),
                    client,
                    buffers: ConnectionBuffers::default(),
                    remote,
                }),
            }
        };
        let result = timeout_at(until, login).await;
        let result = result.map_err(|_| databases::login_timeout_error(&self.name))?;
        result.map_err(|error| match self.convert_driver_error(&error) {
            // No event has been sent during the login, so an oversized packet must have come from the server. Report it
            // as a broken connection, not as an event that is too large.
            SendError {
                fault: SendFault::Code(_),
                detail,
            } if matches!(error, Error::Io(_)) => SendError {
                fault: SendFault::Broken,
                detail,
            },
            failed => failed,
        })
    }

    fn tls_options(&self) -> Option<SslOpts> {
        let roots = self.streams.extra_roots.iter().cloned().map(Into::into);
        let tls = SslOpts::default()
            .with_root_certs(roots.collect())
            .with_client_identity(self.identity.clone())
            .with_danger_tls_hostname_override(Some(databases::tls_server_name(&self.host).to_owned()))
            .with_danger_accept_invalid_certs(self.mode == SslMode::Required);
        (self.mode != SslMode::Disabled).then_some(tls)
    }

    fn tls_options_without_name_check(&self) -> Option<SslOpts> {
        let tls = self.tls_options()?.with_disable_built_in_roots(true);
        Some(
            tls.with_danger_skip_domain_validation(true)
                .with_danger_tls_hostname_override(Some(ANY_NAME)),
        )
    }
}

/// Returns the text in a column of a row, or an empty string if the column has no text.
pub(super) fn column_text(row: &Row, column: &str) -> String {
    row.get_opt(column).and_then(Result::ok).unwrap_or_default()
}
