//! Parses the database's URL and connects to it. `sslmode` and `sslrootcert` are handled here, because the driver does
//! not know the modes that verify a certificate.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use pushrail_adapters::net::trust;
use pushrail_core::telemetry::error_chain;
use tokio::sync::Notify;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres::{AsyncMessage, Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

/// The time limit for connecting to one host, unless the URL sets `connect_timeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings for connecting to the database.
pub(super) struct DatabaseConfig {
    config: Config,
    tls: MakeRustlsConnect,
}

/// An open connection. Dropping it closes the socket, which releases the advisory lock.
pub(super) struct Connection {
    pub(super) client: Client,
    /// Signalled when a notification arrives or the connection closes.
    pub(super) wake: Arc<Notify>,
    _driver: AbortOnDropHandle<()>,
}

/// A URL, divided into the driver's settings and the options that are handled here.
struct UrlParts {
    config: Config,
    /// The value of `sslmode`.
    mode: Option<String>,
    /// The value of `sslrootcert`.
    root: Option<String>,
}

impl UrlParts {
    fn parse(url: &str) -> Result<Self, String> {
        let Some(address) = url
            .strip_prefix("postgres://")
            .or(url.strip_prefix("postgresql://"))
        else {
            return Err("it must start with postgres:// or postgresql://".to_owned());
        };
        // The driver ends the password at the first `@`, wherever that is. In an ambiguous URL, a part of the password
        // could become the host or an option, and `sslmode` could be overlooked.
        let (login, _) = address.rsplit_once('@').unwrap_or_default();
        if login.contains(['@', '/', '?']) {
            return Err(
                "special characters in its user name, password and options must be percent-encoded: \
                 write @ as %40, / as %2F and ? as %3F"
                    .to_owned(),
            );
        }
        let (base, query) = url.split_once('?').unwrap_or((url, ""));
        let mut mode = None;
        let mut root = None;
        let mut others = Vec::new();
        for pair in query.split('&') {
            // In PostgreSQL's URLs, a plus sign does not stand for a space.
            let escaped = pair.replace('+', "%2B");
            let Some((name, value)) = url::form_urlencoded::parse(escaped.as_bytes()).next() else {
                continue;
            };
            match &*name {
                "sslmode" => mode = Some(value.into_owned()),
                "sslrootcert" => root = Some(value.into_owned()),
                _ => others.push(pair),
            }
        }
        let rest = format!("{base}?{}", others.join("&"));
        let config = rest.parse::<Config>().map_err(|error| error_chain(&error))?;
        if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
            return Err("the host is missing".to_owned());
        }
        Ok(Self { config, mode, root })
    }
}

impl DatabaseConfig {
    /// Parses a URL. An error never contains the URL, because it may include a password. `variable` returns
    /// the value of an environment variable. As in `psql`, two variables give the defaults of the TLS options.
    pub(super) fn parse(url: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let UrlParts {
            mut config,
            mode,
            root,
        } = UrlParts::parse(url)?;
        let default = |name| variable(name).filter(|value| !value.is_empty());
        let mode = mode
            .or_else(|| default("PGSSLMODE"))
            .unwrap_or_else(|| "prefer".to_owned());
        let root = root.or_else(|| default("PGSSLROOTCERT"));
        let roots = match &root {
            Some(path) if path != "system" => std::fs::read_to_string(path)
                .map_err(|error| error.to_string())
                .and_then(|pem| trust::parse_certificates(&pem))
                .map_err(|reason| format!("sslrootcert {path}: {reason}"))?,
            Some(_) | None => Vec::new(),
        };
        let (ssl_mode, tls) = match (mode.as_str(), root.is_some()) {
            ("disable", _) => (SslMode::Disable, trust::tls_config(roots)),
            ("prefer", false) => (
                SslMode::Prefer,
                trust::tls_config(roots).map(trust::disable_verification),
            ),
            ("require", false) => (
                SslMode::Require,
                trust::tls_config(roots).map(trust::disable_verification),
            ),
            ("prefer" | "require" | "verify-ca", _) => {
                (SslMode::Require, trust::tls_config_with_lax_name_check(roots))
            }
            ("verify-full", _) => (SslMode::Require, trust::tls_config(roots)),
            _ => {
                return Err(format!(
                    "sslmode (or PGSSLMODE) must be disable, prefer, require, verify-ca or verify-full, got `{mode}`"
                ));
            }
        };
        config.ssl_mode(ssl_mode);
        // On a read-only replica, the relay could take the lock and publish rows, but could never delete them.
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(CONNECT_TIMEOUT);
        }
        // The session sets the default name later, because PgBouncer passes this one on to clients that have none. An
        // empty name is still sent, so that the session can recognize its startup message.
        if config.get_application_name().is_none() {
            config.application_name("");
        }
        let tls = MakeRustlsConnect::new(tls.map_err(|error| error.to_string())?);
        Ok(Self { config, tls })
    }

    pub(super) fn application_name(&self) -> &str {
        self.config.get_application_name().unwrap_or_default()
    }

    pub(super) async fn connect(&self) -> Result<Connection, tokio_postgres::Error> {
        let (client, mut connection) = Box::pin(self.config.connect(self.tls.clone())).await?;
        let wake = Arc::new(Notify::new());
        let waker = Arc::clone(&wake);
        let driver = tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await {
                if matches!(message, AsyncMessage::Notification(_)) {
                    waker.notify_one();
                }
            }
            waker.notify_one();
        });
        Ok(Connection {
            client,
            wake,
            _driver: AbortOnDropHandle::new(driver),
        })
    }
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_verification_keeps_other_url_options() {
        let url = "postgres://app:secret@a:1,b:2/shop?sslmode=verify-full&application_name=outbox";

        let config = DatabaseConfig::parse(url, |_| None).unwrap().config;

        assert_eq!(config.get_ssl_mode(), SslMode::Require);
        assert_eq!(config.get_hosts().len(), 2);
        assert_eq!(config.get_application_name(), Some("outbox"));
    }

    #[test]
    fn url_sslmode_overrides_pgsslmode() {
        let variable = |name: &str| (name == "PGSSLMODE").then(|| "verify-full".to_owned());
        let mode = |url| {
            DatabaseConfig::parse(url, variable)
                .unwrap()
                .config
                .get_ssl_mode()
        };

        assert_eq!(mode("postgres://a/shop"), SslMode::Require);
        assert_eq!(mode("postgres://a/shop?sslmode=disable"), SslMode::Disable);
    }

    #[test]
    fn invalid_url_error_hides_password() {
        for (url, expected) in [
            ("mysql://app:secret@a/shop", "postgres://"),
            ("postgres://app:secret@a/shop?sslmode=on", "verify-full"),
            ("postgres://app:secret@a/shop?colour=red", "colour"),
            (
                "postgres://app:secret@a/shop?sslrootcert=%2Fmiss+ing",
                "/miss+ing",
            ),
            ("postgres://app:a?secret@a/shop?sslmode=require", "%3F"),
            ("postgres://app:a@b?secret=@a/shop", "%40"),
            ("postgres://a/shop?password=secret@b", "%40"),
        ] {
            let error = DatabaseConfig::parse(url, |_| None).err().unwrap();

            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }
}
