//! Requests OAuth 2.0 access tokens from a provider, and implements the client credentials grant.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use serde::Deserialize;
use serde_json::Value;
use url::Url;
use url::form_urlencoded::{Serializer, byte_serialize};

use crate::adapter::Fault;
use crate::auth::tokens::{self, Tokens};
use crate::http::AGENT;
use crate::http::echo::Echo;
use crate::net::{Connections, Failed, Net, Request};
use crate::settings::Invalid;
use crate::settings::form::Form;
use crate::settings::values::Given;
use crate::spec::{Field, Presence};

/// Bytes of the answer that brings a token.
const ANSWER_BYTES: usize = 16 * 1024;
/// How long a token serves of which its provider does not say it.
const LIFE_UNSAID: Duration = Duration::from_secs(3600);
const LIFE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// The settings of a client.
pub(crate) const TOKEN_URL: Field = Field {
    name: "token_url",
    form: Form::Url,
    presence: Presence::Default(""),
    docs: "Who gives tokens for the credential's `client_id` and `client_secret` (OAuth 2.0 client credentials). Each request then \
           has one in `authorization`.",
    example: "https://login.example.com/oauth2/token",
};
pub(crate) const SCOPE: Field = Field {
    name: "scope",
    form: Form::Text(Form::PHRASE),
    presence: Presence::Default(""),
    docs: "What the token is to allow: names with spaces between.",
    example: "events.write",
};
pub(crate) const AUDIENCE: Field = Field {
    name: "audience",
    form: Form::Text(Form::PHRASE),
    presence: Presence::Default(""),
    docs: "Whom the token is for, where its provider wants to hear it.",
    example: "https://api.example.com",
};
/// The credential of a client.
pub(crate) const CLIENT_ID: Field = Field {
    name: "client_id",
    form: Form::Text(Form::PHRASE),
    presence: Presence::Default(""),
    docs: "Asks for tokens at `token_url`.",
    example: "pushrail",
};
pub(crate) const CLIENT_SECRET: Field = Field {
    name: "client_secret",
    form: Form::Secret(Form::PHRASE),
    presence: Presence::Default(""),
    docs: "The client's secret.",
    example: "kq2Vr8sWbN",
};

#[derive(Deserialize)]
struct Token {
    access_token: String,
    #[serde(default, deserialize_with = "pushrail_model::json::deserialize")]
    expires_in: Value,
}

#[derive(Default, Deserialize)]
struct Refusal {
    #[serde(default)]
    error: String,
    #[serde(default)]
    error_description: String,
}

/// Asks a provider for a token: as the header that it is sent in, and how long it lives.
pub(crate) async fn token(
    connections: &Connections,
    url: &Url,
    proof: Option<HeaderValue>,
    form: String,
) -> Result<(HeaderValue, Duration), Failed> {
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
    headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/x-www-form-urlencoded"),
    );
    headers.extend(proof.map(|proof| (AUTHORIZATION, proof)));
    let echo = Echo::of(&headers);
    let request = Request {
        method: Method::POST,
        url: url.clone(),
        headers,
        body: Bytes::from(form),
    };
    let answer = connections.exchange(request, ANSWER_BYTES).await?;
    match serde_json::from_slice::<Token>(&answer.excerpt) {
        Ok(token) if answer.status.is_success() => {
            Ok((bearer(&token.access_token)?, life(&token.expires_in)))
        }
        Ok(_) | Err(_) => {
            let body = echo.without(&answer.excerpt, answer.excerpt_cut);
            let said: Refusal = serde_json::from_slice(&body).unwrap_or_default();
            let said = format!("{} {}", said.error, said.error_description);
            Err(tokens::refused(answer.status, said.trim()))
        }
    }
}

/// A token as it is sent.
pub(crate) fn bearer(token: &str) -> Result<HeaderValue, Failed> {
    secret(format!("Bearer {token}"))
}

fn secret(text: String) -> Result<HeaderValue, Failed> {
    let mut value = HeaderValue::try_from(text).map_err(|_| Failed {
        fault: Fault::Unsendable,
        detail: "the token is not a header's value".to_owned(),
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Seconds, which some providers write as a text.
fn life(said: &Value) -> Duration {
    let seconds = said.as_f64().or_else(|| said.as_str()?.trim().parse().ok());
    let life = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    life.unwrap_or(LIFE_UNSAID).min(LIFE_MAX)
}

/// A client, and its present token.
pub(crate) struct Client {
    url: Url,
    id: String,
    secret: String,
    /// What it asks for.
    form: String,
    /// The provider wants id and secret in the form: not all know the header that the specification has for them.
    proves_in_form: AtomicBool,
    connections: Connections,
    tokens: Tokens<HeaderValue>,
}

impl Client {
    /// As settings and credential say; `None`: they name nobody who gives tokens.
    pub(crate) fn of(given: &Given, net: &Net) -> Result<Option<Self>, Vec<Invalid>> {
        let (settings, credential) = (&given.settings, &given.credential);
        let Some(url) = settings.url(TOKEN_URL.name) else {
            return Ok(None);
        };
        let missing = [CLIENT_ID.name, CLIENT_SECRET.name].into_iter();
        let missing = missing.filter(|name| credential.text(name).is_empty());
        let missing = missing.map(|name| {
            let why = "required with settings.token_url; `destinations rotate` changes it";
            Invalid::new(format!("credential.{name}"), why)
        });
        let missing: Vec<_> = missing.collect();
        if !missing.is_empty() {
            return Err(missing);
        }
        let mut form = Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        for name in [SCOPE.name, AUDIENCE.name] {
            if !settings.text(name).is_empty() {
                form.append_pair(name, settings.text(name));
            }
        }
        Ok(Some(Self {
            url: url.clone(),
            id: credential.text(CLIENT_ID.name).to_owned(),
            secret: credential.text(CLIENT_SECRET.name).to_owned(),
            form: form.finish(),
            proves_in_form: AtomicBool::new(false),
            connections: net.connections(),
            tokens: Tokens::default(),
        }))
    }

    /// The request with a token, where there is a client.
    pub(crate) async fn authorized(this: Option<&Self>, mut request: Request) -> Result<Request, Failed> {
        if let Some(client) = this {
            let token = client.tokens.get(client.ask()).await?;
            request.headers.insert(AUTHORIZATION, token);
        }
        Ok(request)
    }

    /// Whether a request whose token was refused can have another one.
    pub(crate) fn replaces(&self, refused: &Request) -> bool {
        self.tokens.replaces(refused.headers.get(AUTHORIZATION))
    }

    async fn ask(&self) -> Result<(HeaderValue, Duration), Failed> {
        let in_form = self.proves_in_form.load(Ordering::Relaxed);
        let refused = match self.ask_with(in_form).await {
            Err(failed) if tokens::is_refusal(&failed) => failed,
            answered => return answered,
        };
        match self.ask_with(!in_form).await {
            Ok(token) => {
                self.proves_in_form.store(!in_form, Ordering::Relaxed);
                Ok(token)
            }
            Err(_) => Err(refused),
        }
    }

    async fn ask_with(&self, in_form: bool) -> Result<(HeaderValue, Duration), Failed> {
        let (proof, form) = match in_form {
            true => {
                let proof = Serializer::new(String::new())
                    .append_pair("client_id", &self.id)
                    .append_pair("client_secret", &self.secret)
                    .finish();
                (None, format!("{}&{proof}", self.form))
            }
            false => {
                let coded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
                let pair = STANDARD.encode(format!("{}:{}", coded(&self.id), coded(&self.secret)));
                (Some(secret(format!("Basic {pair}"))?), self.form.clone())
            }
        };
        let asked = token(&self.connections, &self.url, proof, form).await;
        // Some repeat what they were asked.
        asked.map_err(|failed| Failed {
            detail: failed.detail.replace(&self.secret, "***"),
            ..failed
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_life_is_read_as_providers_write_it() {
        for (said, seconds) in [
            (json!(60), 60),
            (json!(60.0), 60),
            (json!("3599"), 3599),
            (json!(0), 0),
            (Value::Null, 3600),
            (json!(-1), 3600),
            (json!("soon"), 3600),
            (json!(31_536_000), 604_800),
        ] {
            assert_eq!(life(&said), Duration::from_secs(seconds), "{said}");
        }
    }
}
