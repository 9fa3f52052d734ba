//! Submits one email to the operator's SMTP server. The address guard for deliveries does not apply, because the
//! operator chose the server, which is often internal.

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{self, AsyncSmtpTransportBuilder};
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};
use pushrail_adapters::net::trust;
use pushrail_machine::query::emails::StoredEmail;
use pushrail_model::time::Timestamp;

use crate::config::email::{EmailConfig, SmtpTls, expand_link};
use crate::email::text;
use crate::text_file;

/// The time limit for one email, from connecting to the server's last response.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// How much of an error is recorded. This is enough for a response with a link to its explanation.
const ERROR_CHARS_MAX: usize = 300;

/// Email cannot be set up with the configured files.
#[derive(Debug, thiserror::Error)]
pub enum MailerError {
    /// A file is unreadable or has the wrong contents. The error does not show the contents.
    #[error("cannot use {key} {path}: {reason}")]
    File {
        /// The configuration key that names the file.
        key: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// TLS could not be set up.
    #[error("cannot use the certificates in email.ca_file")]
    Tls(#[from] smtp::Error),
}

/// Why an email was not sent.
pub(super) enum SendError {
    /// A later attempt may succeed.
    Transient(String),
    /// The server rejected this email.
    Permanent(String),
}

/// The client for the SMTP server.
pub struct Mailer {
    config: EmailConfig,
    transport: AsyncSmtpTransportBuilder,
}

impl Mailer {
    /// Reads and checks the configured files, without contacting the server.
    pub fn new(config: &EmailConfig) -> Result<Self, MailerError> {
        read_password(config)?;
        let mut parameters = TlsParameters::builder(config.host.clone());
        if let Some(path) = &config.ca_file {
            let parse = |pem: &str| {
                trust::parse_certificates(pem)
                    .ok()
                    .filter(|found| !found.is_empty())
            };
            for der in read_file("email.ca_file", path, "certificates in PEM format", parse)? {
                parameters = parameters.add_root_certificate(Certificate::from_der(der)?);
            }
        }
        let tls = match config.tls {
            SmtpTls::StartTls => Tls::Required(parameters.build_rustls()?),
            SmtpTls::Implicit => Tls::Wrapper(parameters.build_rustls()?),
            SmtpTls::Off => Tls::None,
        };
        let transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&config.host)
            .port(config.port)
            .tls(tls)
            // Some servers reject the default name, which is the loopback address.
            .hello_name(ClientId::Domain(config.from.email.domain().to_owned()));
        Ok(Self {
            config: config.clone(),
            transport,
        })
    }

    /// Sends an email over a new connection. `portal_name` is the product's name if the sender has none.
    pub(super) async fn send(&self, stored: &StoredEmail, portal_name: &str) -> Result<(), SendError> {
        let message = self.message(stored, portal_name).map_err(SendError::Permanent)?;
        let mut transport = self.transport.clone();
        if !self.config.username.is_empty() {
            // Read the file each time, so that the password can be rotated without a restart.
            let password =
                read_password(&self.config).map_err(|error| SendError::Transient(error.to_string()))?;
            transport = transport.credentials(Credentials::new(self.config.username.clone(), password));
        }
        let transport = transport.build::<Tokio1Executor>();
        match tokio::time::timeout(SEND_TIMEOUT, transport.send(message)).await {
            Ok(result) => result.map(drop).map_err(|error| classify(&error)),
            Err(_) => Err(SendError::Transient(format!(
                "the server did not respond within {} s; check email.server and email.tls",
                SEND_TIMEOUT.as_secs()
            ))),
        }
    }

    fn message(&self, stored: &StoredEmail, portal_name: &str) -> Result<Message, String> {
        let EmailConfig { from, link, .. } = &self.config;
        let domain = from.email.domain();
        let product = match from.name.as_deref().unwrap_or(portal_name) {
            "" => domain,
            name => name,
        };
        let email = &stored.email;
        let tenant = stored.tenant.id.as_str();
        let link = expand_link(link, tenant, &email.content.destination);
        let to = email
            .address
            .parse::<lettre::Address>()
            .map_err(|error| error.to_string())?;
        // This header stops out-of-office replies (RFC 3834).
        let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
        Message::builder()
            .from(Mailbox::new(Some(product.to_owned()), from.email.clone()))
            .to(Mailbox::new(None, to))
            .subject(text::subject(product, &email.content))
            .date(UNIX_EPOCH + stored.key.created.since(Timestamp::ZERO).as_duration())
            .message_id(Some(format!("<{}@{domain}>", stored.id())))
            .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
            .header(ContentType::TEXT_PLAIN)
            .body(text::body(product, tenant, &link, email))
            .map_err(|error| error.to_string())
    }
}

fn classify(error: &smtp::Error) -> SendError {
    let text: String = error
        .to_string()
        .replace(char::is_control, " ")
        .chars()
        .take(ERROR_CHARS_MAX)
        .collect();
    match error.status().map(u16::from) {
        // The operator can correct the login, and the email is then still wanted.
        Some(504 | 530..=539) => SendError::Transient(format!("login failed: {text}")),
        Some(500..) => SendError::Permanent(text),
        _ => SendError::Transient(text),
    }
}

fn read_password(config: &EmailConfig) -> Result<String, MailerError> {
    let Some(path) = &config.password_file else {
        return Ok(config.password.expose().to_owned());
    };
    read_file(
        "email.password_file",
        path,
        "one line with the password",
        |text| {
            let password = text.trim_end_matches(['\r', '\n']);
            (!password.is_empty() && !password.contains(char::is_control)).then(|| password.to_owned())
        },
    )
}

fn read_file<T>(
    key: &'static str,
    path: &Path,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<T, MailerError> {
    let file_error = |reason| MailerError::File {
        key,
        path: path.to_owned(),
        reason,
    };
    let text = text_file::read(path).map_err(|error| file_error(error.to_string()))?;
    parse(&text).ok_or_else(|| file_error(format!("expected {expected}")))
}
