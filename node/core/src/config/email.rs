//! The configuration of email: the SMTP server, the sender and the link in each message.

use std::path::PathBuf;

use lettre::message::Mailbox;
use rustls::pki_types::ServerName;
use url::Url;

use crate::config::SecretString;
use crate::config::keys::ConfigKeys;
use crate::config::parsers::{self, ValueRule, new_rule};

/// The maximum length of the sender and of the link, which keeps them within one line of a message.
const VALUE_BYTES_MAX: usize = 512;

/// The configuration of email.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmailConfig {
    /// The SMTP server's host name or IP address.
    pub host: String,
    /// The SMTP server's port.
    pub port: u16,
    /// How the connection is encrypted.
    pub tls: SmtpTls,
    /// The user name, or empty if the server needs no login.
    pub username: String,
    /// The password, unless it is in a file.
    pub password: SecretString,
    /// The file with the password.
    pub password_file: Option<PathBuf>,
    /// A PEM file of certificates that are trusted in addition to the public authorities.
    pub ca_file: Option<PathBuf>,
    /// The sender.
    pub from: Mailbox,
    /// The template of the link in each message.
    pub link: String,
}

/// How the connection to the SMTP server is encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SmtpTls {
    /// The connection is upgraded with STARTTLS, which the server must support.
    #[default]
    StartTls,
    /// The connection starts with a TLS handshake.
    Implicit,
    /// The connection is not encrypted.
    Off,
}

impl EmailConfig {
    /// Reads the configuration keys of the `email` section. Returns `None` if email is off.
    pub(super) fn read(keys: &mut ConfigKeys) -> Option<Self> {
        let server = optional_rule("a host and a port, such as smtp.example.com:587", parse_server);
        let server = keys.read_or_default("email.server", "", server);
        let tls = parsers::parse_one_of(&[
            ("starttls", SmtpTls::StartTls),
            ("implicit", SmtpTls::Implicit),
            ("off", SmtpTls::Off),
        ]);
        let tls = keys.read_or_default("email.tls", "starttls", tls);
        let username = keys.read_or_default("email.username", "", parsers::unquoted_string());
        let password = keys.read_or_default("email.password", "", parsers::unquoted_string());
        let password_file = keys.read_or_default("email.password_file", "", parsers::path_or_empty());
        let ca_file = keys.read_or_default("email.ca_file", "", parsers::path_or_empty());
        let from = optional_rule(
            "a sender with an ASCII address, such as Acme <webhooks@example.com>",
            |text| {
                text.parse::<Mailbox>()
                    .ok()
                    .filter(|from| from.email.to_string().is_ascii())
            },
        );
        let from = keys.read_or_default("email.from", "", from);
        let link = optional_rule(
            "an http:// or https:// URL without a login, whose only placeholders are {tenant} and {destination}",
            parse_link,
        );
        let link = keys.read_or_default("email.link", "", link);

        let (host, port) = server?;
        let has_user = !username.is_empty();
        let passwords = usize::from(!password.is_empty()) + usize::from(password_file.is_some());
        let mut require = |is_valid: bool, key, expected| {
            if !is_valid {
                keys.add_value_error(key, expected);
            }
        };
        require(
            from.is_some(),
            "email.from",
            "a sender, because email.server is set",
        );
        require(link.is_some(), "email.link", "a URL, because email.server is set");
        if has_user {
            require(
                passwords == 1,
                "email.password_file",
                "either this file or email.password, because email.username is set",
            );
            require(
                tls != SmtpTls::Off,
                "email.tls",
                "starttls or implicit, because a password is never sent unencrypted",
            );
        } else {
            require(
                passwords == 0,
                "email.username",
                "a user name, because a password is set",
            );
        }
        Some(Self {
            host,
            port,
            tls,
            username,
            password: SecretString::new(password),
            password_file,
            ca_file,
            from: from?,
            link: link?,
        })
    }
}

/// Fills in the link's template. Ids contain no characters that need escaping in a URL.
pub(crate) fn expand_link(template: &str, tenant: &str, destination: &str) -> String {
    template
        .replace("{tenant}", tenant)
        .replace("{destination}", destination)
}

fn optional_rule<T: 'static>(allowed: &str, parse: fn(&str) -> Option<T>) -> ValueRule<Option<T>> {
    new_rule(
        format!("{allowed}, of up to {VALUE_BYTES_MAX} bytes"),
        move |text| match text {
            "" => Some(None),
            _ if text.len() > VALUE_BYTES_MAX || text.contains(char::is_control) => None,
            _ => parse(text).map(Some),
        },
    )
}

fn parse_server(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    ServerName::try_from(host).ok()?;
    Some((host.to_owned(), port.parse().ok().filter(|port| *port != 0)?))
}

fn parse_link(template: &str) -> Option<String> {
    let example = expand_link(template, "acme", "orders");
    let url = Url::parse(&example).ok()?;
    let is_valid = matches!(url.scheme(), "http" | "https")
        && !url.authority().contains('@')
        && !example.contains(['{', '}', ' ']);
    is_valid.then(|| template.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::keys::ValueSource;

    #[test]
    fn reports_missing_or_unsafe_setting() {
        let valid = [
            ("email.server", "[2001:db8::1]:587"),
            ("email.username", "mailer"),
            ("email.password_file", "/password"),
            ("email.from", "\"Acme, Inc.\" <hooks@acme.example>"),
            ("email.link", "https://{tenant}.acme.example/{destination}"),
        ];
        for invalid in [
            ("email.server", "smtp.example.com"),
            ("email.server", "smtp://smtp.example.com:25"),
            ("email.tls", "off"),
            ("email.username", ""),
            ("email.password_file", ""),
            ("email.from", ""),
            ("email.from", "Acme\r\nBcc: b <a@acme.example>"),
            ("email.link", ""),
            ("email.link", "https://acme.example/{token}"),
        ] {
            let mut keys = ConfigKeys::default();
            for (key, value) in valid.into_iter().chain([invalid]) {
                keys.set(key, value, ValueSource::Program);
            }

            EmailConfig::read(&mut keys);

            assert!(keys.has_error(invalid.0), "{invalid:?}");
            assert_eq!(keys.take_errors().unwrap_err().problems.len(), 1, "{invalid:?}");
        }
    }
}
