//! Signs in to a broker with SASL: PLAIN, SCRAM or OAUTHBEARER (RFC 7628).
//!
//! Invariant: no error contains an access token, even if the broker repeats it.

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use serde_json::{Map, Value};
use tokio::time::{Instant, timeout_at};

use crate::adapter::SendFault;
use crate::auth::oauth::{OAuthClient, TOKEN_URL};
use crate::auth::tokens;
use crate::http::redact::SecretRedactor;
use crate::net::{OutboundNetwork, SendError};
use crate::queues::kafka::connection::BrokerConnection;
use crate::queues::kafka::rules;
use crate::queues::kafka::scram::ScramClient;
use crate::settings::InvalidField;
use crate::settings::value_type::{MapFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{FieldRequirement, FieldSpec};

/// The value of the setting `sasl` that selects OAuth.
pub(super) const OAUTHBEARER: &str = "oauthbearer";
/// The maximum number of SASL extensions. Confluent Cloud needs two.
const EXTENSIONS_MAX: usize = 16;
/// The maximum length of an extension's name.
const NAME_BYTES_MAX: usize = 64;
/// The maximum length of an extension's value.
const VALUE_BYTES_MAX: usize = 1024;
/// Ends each part of an OAUTHBEARER message. On its own, it acknowledges an error.
const SEPARATOR: &[u8] = b"\x01";

pub(super) const EXTENSIONS: FieldSpec = FieldSpec {
    name: "sasl_extensions",
    form: ValueType::Map(MapFormat {
        description: "an object of up to 16 extension names and values, each value of 1 to 1,024 ASCII characters",
        check: check_extensions,
    }),
    presence: FieldRequirement::Default("{}"),
    docs: "The SASL extensions to send with the access token if `sasl` is `oauthbearer`. Confluent Cloud needs \
         `logicalCluster` and `identityPoolId`.",
    example: r#"{"logicalCluster":"lkc-ab123","identityPoolId":"pool-1234abc"}"#,
};

/// How a destination signs in.
pub(super) enum SaslLogin {
    Password(PasswordLogin),
    OAuth {
        client: Box<OAuthClient>,
        /// The extensions as they are sent, each followed by the separator.
        extensions: String,
    },
}

/// A user's credential, with the name of its SASL mechanism.
pub(super) struct PasswordLogin {
    pub(super) mechanism: String,
    pub(super) user: String,
    pub(super) password: String,
}

/// The credential for one connection.
pub(super) enum SaslCredential<'a> {
    Password(&'a PasswordLogin),
    Token {
        /// `Bearer`, followed by the access token.
        bearer: HeaderValue,
        extensions: &'a str,
    },
}

impl SaslLogin {
    /// Returns the destination's login, or `None` if it connects without one.
    pub(super) fn from_config(
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Option<Self>, Vec<InvalidField>> {
        let settings = &config.settings;
        let credential = &config.credential;
        let invalid = |name: &str, reason: &str| vec![InvalidField::new(format!("settings.{name}"), reason)];
        let extensions = settings.map(EXTENSIONS.name);
        let is_oauth = settings.text("sasl") == OAUTHBEARER;
        for (name, is_set) in [
            (TOKEN_URL.name, settings.url(TOKEN_URL.name).is_some()),
            (EXTENSIONS.name, !extensions.is_empty()),
        ] {
            if is_set && !is_oauth {
                return Err(invalid(name, "applies only if `settings.sasl` is `oauthbearer`"));
            }
        }
        if let Some(client) = OAuthClient::from_config(config, net)? {
            let extensions = extensions
                .iter()
                .map(|(name, value)| format!("{name}={}\x01", value.as_str().unwrap_or_default()));
            return Ok(Some(Self::OAuth {
                client: Box::new(client),
                extensions: extensions.collect(),
            }));
        }
        if is_oauth {
            return Err(invalid(
                TOKEN_URL.name,
                "required if `settings.sasl` is `oauthbearer`",
            ));
        }
        let user = Some(credential.text("user")).filter(|user| !user.is_empty());
        Ok(user.map(|user| {
            Self::Password(PasswordLogin {
                mechanism: settings.text("sasl").to_ascii_uppercase(),
                user: user.to_owned(),
                password: credential.text("password").to_owned(),
            })
        }))
    }

    /// Returns the credential for a new connection, and requests an access token if one is needed.
    pub(super) async fn fetch_credential(&self, until: Instant) -> Result<SaslCredential<'_>, SendError> {
        match self {
            Self::Password(password) => Ok(SaslCredential::Password(password)),
            Self::OAuth { client, extensions } => {
                let bearer = timeout_at(until, Box::pin(client.bearer_token())).await;
                let bearer = bearer.map_err(|_| tokens::timeout_error())??;
                Ok(SaslCredential::Token { bearer, extensions })
            }
        }
    }

    /// Returns whether a connection signed in with an access token that is due for renewal or has been replaced. Some
    /// brokers keep a connection open after its token has expired, but deny all of its requests.
    pub(super) fn has_outdated_token(&self, connection: &BrokerConnection) -> bool {
        let (Self::OAuth { client, .. }, Some(bearer)) = (self, &connection.bearer) else {
            return false;
        };
        !client.is_bearer_token_current(bearer)
    }

    /// Discards an access token that a broker rejected, and returns whether to sign in again with a new one.
    pub(super) fn invalidate_token(&self, proof: &SaslCredential<'_>, failed: &SendError) -> bool {
        let (Self::OAuth { client, .. }, SaslCredential::Token { bearer, .. }) = (self, proof) else {
            return false;
        };
        failed.fault == authentication_fault() && client.invalidate_bearer(Some(bearer))
    }
}

impl SaslCredential<'_> {
    /// Signs in on a new connection.
    pub(super) async fn sign_in(&self, connection: &mut BrokerConnection) -> Result<(), SendError> {
        match self {
            Self::Password(password) => sign_in_with_password(connection, password).await,
            Self::Token { bearer, extensions } => {
                connection.bearer = Some(bearer.clone());
                let result = sign_in_with_token(connection, bearer, extensions).await;
                result.map_err(|failed| {
                    let redactor = SecretRedactor::from_headers(&HeaderMap::from_iter([(
                        AUTHORIZATION,
                        bearer.clone(),
                    )]));
                    let detail = redactor.redact_body(&Bytes::from(failed.detail), true);
                    SendError {
                        fault: failed.fault,
                        detail: String::from_utf8_lossy(&detail).into_owned(),
                    }
                })
            }
        }
    }
}

async fn sign_in_with_password(
    connection: &mut BrokerConnection,
    login: &PasswordLogin,
) -> Result<(), SendError> {
    connection.sasl_handshake(&login.mechanism).await?;
    if login.mechanism == "PLAIN" {
        let proof = format!("\0{}\0{}", login.user, login.password);
        return connection.sasl_authenticate(proof.as_bytes()).await.map(drop);
    }
    let rejected = |reason: String| SendError {
        fault: authentication_fault(),
        detail: reason,
    };
    let mut scram = ScramClient::new(&login.mechanism, &login.user, &login.password);
    let first = connection
        .sasl_authenticate(scram.client_first_message().as_bytes())
        .await?;
    let last = scram.client_final_message(&first).map_err(rejected)?;
    let signed = connection.sasl_authenticate(last.as_bytes()).await?;
    scram.verify_server_signature(&signed).map_err(rejected)
}

async fn sign_in_with_token(
    connection: &mut BrokerConnection,
    bearer: &HeaderValue,
    extensions: &str,
) -> Result<(), SendError> {
    connection.sasl_handshake("OAUTHBEARER").await?;
    // Neither a header value nor a valid extension can contain the separator.
    let message: [&[u8]; 5] = [
        b"n,,\x01auth=",
        bearer.as_bytes(),
        SEPARATOR,
        extensions.as_bytes(),
        SEPARATOR,
    ];
    let error = connection.sasl_authenticate(&message.concat()).await?;
    if error.is_empty() {
        return Ok(());
    }
    // A broker rejects a token with a challenge that describes the error. The client must acknowledge it, and the
    // broker then fails the login. The token counts as rejected whatever the broker does next.
    drop(connection.sasl_authenticate(SEPARATOR).await);
    Err(SendError {
        fault: authentication_fault(),
        detail: format!(
            "{} rejected the access token: {}",
            connection.broker,
            String::from_utf8_lossy(&error)
        ),
    })
}

fn authentication_fault() -> SendFault {
    SendFault::Code(rules::error_name(rules::NOT_AUTHENTICATED))
}

fn check_extensions(extensions: &Map<String, Value>) -> Result<(), Vec<InvalidField>> {
    if extensions.len() > EXTENSIONS_MAX {
        let count = extensions.len();
        let reason = format!("has {count} extensions, and the limit is {EXTENSIONS_MAX}");
        return Err(vec![InvalidField::new("", reason)]);
    }
    let errors = extensions.iter().filter_map(|(name, value)| {
        let reason = check_extension(name, value.as_str().unwrap_or_default()).err()?;
        let name: String = name.chars().take(NAME_BYTES_MAX).collect();
        Some(InvalidField::new(format!(".{}", name.escape_debug()), reason))
    });
    let errors: Vec<InvalidField> = errors.collect();
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

fn check_extension(name: &str, value: &str) -> Result<(), String> {
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(|byte| byte.is_ascii_alphabetic()) {
        return Err(format!("the name must be 1 to {NAME_BYTES_MAX} ASCII letters"));
    }
    if name.eq_ignore_ascii_case("auth") {
        return Err("is reserved for the access token".to_owned());
    }
    let is_printable = value.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
    if (1..=VALUE_BYTES_MAX).contains(&value.len()) && is_printable {
        Ok(())
    } else {
        Err(format!(
            "must be a string of 1 to {VALUE_BYTES_MAX} printable ASCII characters"
        ))
    }
}
