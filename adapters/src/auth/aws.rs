//! Shared code for AWS destinations: access keys, assuming an IAM role, signing requests and parsing error codes.

use std::time::Duration;

use aws_credential_types::Credentials;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use pushrail_model::time::Timestamp;
use url::Url;
use url::form_urlencoded::Serializer;

use crate::adapter::Fault;
use crate::auth::sign::sigv4::{self, Scope};
use crate::auth::tokens::{self, Tokens};
use crate::http::AGENT;
use crate::http::endpoint;
use crate::net::{Answer, Connections, Failed, Net, Request};
use crate::settings::Invalid;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::spec::{Field, Presence};

/// How long the keys of a role are asked for: what every role allows.
const ROLE_TIME: Duration = Duration::from_secs(3600);
/// Bytes of the answer that brings them.
const ANSWER_BYTES: usize = 16 * 1024;

/// A region as it is signed. Compatible services use names such as `default:eu`.
pub(crate) const REGION: Text = Text {
    words: "a region of up to 256 letters, digits, `-`, `_`, `.` and `:`",
    check: |text| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
        let fits = text.len() <= 256 && text.bytes().all(known);
        let wrong = || "must be up to 256 letters, digits, -, _, . and :, such as eu-central-1".to_owned();
        fits.then_some(()).ok_or_else(wrong)
    },
};

/// The setting of the role.
pub(crate) const ROLE: Field = Field {
    name: "role",
    form: Form::Text(Text {
        words: "the ARN of a role",
        check: |text| match text.is_empty() || text.starts_with("arn:") && text.contains(":role/") {
            true => Ok(()),
            false => {
                Err("must be the ARN of a role, such as arn:aws:iam::123456789012:role/events".to_owned())
            }
        },
    }),
    presence: Presence::Default(""),
    docs: "Assumed with the credential's key; what it may do counts then. Left out, the key's own rights count.",
    example: "arn:aws:iam::123456789012:role/events",
};
/// The setting of the role's external id.
pub(crate) const EXTERNAL_ID: Field = Field {
    name: "external_id",
    form: Form::Text(Form::PHRASE),
    presence: Presence::Default(""),
    docs: "What the role's owner wants to hear of whoever assumes it.",
    example: "acme-4711",
};
/// The credential's secret.
pub(crate) const SECRET_ACCESS_KEY: Field = Field {
    name: "secret_access_key",
    form: Form::Secret(Form::WORD),
    presence: Presence::Required,
    docs: "The secret of that key.",
    example: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
};

/// The credential's session.
pub(crate) const SESSION_TOKEN: Field = Field {
    name: "session_token",
    form: Form::Secret(Form::PHRASE),
    presence: Presence::Default(""),
    docs: "Of a key that ends. Rotate the credential before it does, or use a `role`, whose keys are renewed.",
    example: "IQoJb3JpZ2luX2VjEXAMPLE",
};

/// The credential's key; `docs` says what its user must be allowed.
pub(crate) const fn access_key_id(docs: &'static str) -> Field {
    Field {
        name: "access_key_id",
        form: Form::Text(Form::WORD),
        presence: Presence::Required,
        docs,
        example: "AKIAIOSFODNN7EXAMPLE",
    }
}

/// Returns the domain of Amazon's services in a region. The region must be a single label of that name.
pub(crate) fn domain(region: &str) -> Result<String, Vec<Invalid>> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if region.is_empty() || !region.bytes().all(known) {
        let why = "must be one of Amazon's regions, such as eu-central-1";
        return Err(vec![Invalid::new("settings.region", why)]);
    }
    let china = if region.starts_with("cn-") { ".cn" } else { "" };
    Ok(format!("{region}.amazonaws.com{china}"))
}

/// Who signs a destination's requests.
pub(crate) struct Identity {
    keys: Credentials,
    region: String,
    role: Option<Role>,
}

struct Role {
    arn: String,
    external_id: String,
    /// Who gives its keys.
    sts: Url,
    connections: Connections,
    keys: Tokens<Credentials>,
}

impl Role {
    /// Asks for keys.
    fn question(&self) -> Bytes {
        let mut form = Serializer::new(String::new());
        form.append_pair("Action", "AssumeRole")
            .append_pair("Version", "2011-06-15")
            .append_pair("RoleArn", &self.arn)
            .append_pair("RoleSessionName", "pushrail")
            .append_pair("DurationSeconds", &ROLE_TIME.as_secs().to_string());
        if !self.external_id.is_empty() {
            form.append_pair("ExternalId", &self.external_id);
        }
        Bytes::from(form.finish())
    }
}

impl Identity {
    /// As credential and settings say. A compatible service gives the keys of roles at its own endpoint, too.
    pub(crate) fn of(
        given: &Given,
        region: &str,
        endpoint: Option<&Url>,
        net: &Net,
    ) -> Result<Self, Vec<Invalid>> {
        let (key, secret) = (
            given.credential.text("access_key_id"),
            given.credential.text("secret_access_key"),
        );
        let role = match given.settings.text("role") {
            "" => None,
            arn => {
                let sts = match endpoint {
                    Some(endpoint) => Ok(endpoint.clone()),
                    None => endpoint::parse(&format!("https://sts.{}/", domain(region)?)),
                };
                Some(Role {
                    arn: arn.to_owned(),
                    external_id: given.settings.text("external_id").to_owned(),
                    sts: sts.map_err(|why| vec![Invalid::new("settings.region", why)])?,
                    connections: net.connections(),
                    keys: Tokens::default(),
                })
            }
        };
        let session = Some(given.credential.text(SESSION_TOKEN.name)).filter(|token| !token.is_empty());
        Ok(Self {
            keys: Credentials::new(key, secret, session.map(str::to_owned), None, "pushrail"),
            region: region.to_owned(),
            role,
        })
    }

    /// The request with its signature for this service.
    pub(crate) async fn signed(
        &self,
        request: Request,
        service: &str,
        now: Timestamp,
    ) -> Result<Request, Failed> {
        match &self.role {
            None => self.sign(request, &self.keys, service, now),
            Some(role) => {
                let keys = role.keys.get(self.assume(role, now)).await?;
                self.sign(request, &keys, service, now)
            }
        }
    }

    fn sign(
        &self,
        request: Request,
        keys: &Credentials,
        service: &str,
        now: Timestamp,
    ) -> Result<Request, Failed> {
        let region = &self.region;
        sigv4::signed(request, keys, Scope { service, region }, now).ok_or_else(|| Failed {
            fault: Fault::Unsendable,
            detail: "the request cannot be signed".to_owned(),
        })
    }

    async fn assume(&self, role: &Role, now: Timestamp) -> Result<(Credentials, Duration), Failed> {
        let body = role.question();
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        let request = Request {
            method: Method::POST,
            url: role.sts.clone(),
            headers,
            body,
        };
        let request = self.sign(request, &self.keys, "sts", now)?;
        let answer = role.connections.exchange(request, ANSWER_BYTES).await?;
        let text = String::from_utf8_lossy(&answer.excerpt);
        let part = |name: &str| element(&text, name);
        let keys = (part("AccessKeyId"), part("SecretAccessKey"), part("SessionToken"));
        match keys {
            (Some(id), Some(secret), Some(token)) if answer.status.is_success() => Ok((
                Credentials::new(id, secret, Some(token.to_owned()), None, "pushrail"),
                life(part("Expiration"), now),
            )),
            _ => {
                let code = part("Code").unwrap_or_default();
                // It says so with status 400.
                let status = match code.starts_with("Throttl") {
                    true => StatusCode::TOO_MANY_REQUESTS,
                    false => answer.status,
                };
                Err(tokens::refused(status, code))
            }
        }
    }
}

/// How long keys live that end then; as long as was asked for, where nothing is said.
fn life(ends: Option<&str>, now: Timestamp) -> Duration {
    let ends = ends.and_then(|ends| ends.parse::<jiff::Timestamp>().ok());
    let micros = ends.and_then(|ends| u64::try_from(ends.as_microsecond()).ok());
    let life = micros.map(|micros| Duration::from_micros(micros.saturating_sub(now.0)));
    life.unwrap_or(ROLE_TIME).min(ROLE_TIME)
}

/// The code of an error: `<Error><Code>NoSuchBucket</Code>…`, or `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"…}`.
pub(crate) fn error_code(answer: &Answer) -> Option<String> {
    if answer.status.is_success() {
        return None;
    }
    let text = String::from_utf8_lossy(&answer.excerpt);
    let json = || {
        let (_, rest) = text.split_once("\"__type\"")?;
        let (_, rest) = rest.split_once('"')?;
        let (name, _) = rest.split_once('"')?;
        Some(name.rsplit_once('#').map_or(name, |(_, code)| code))
    };
    let code = element(&text, "Code").or_else(json)?;
    Some(code.chars().take(64).collect())
}

/// What stands in the first element of this name.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    Some(text.trim())
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use http::Version;

    use super::*;

    fn code(status: u16, body: &'static str) -> Option<String> {
        error_code(&Answer {
            status: StatusCode::from_u16(status).unwrap(),
            version: Version::HTTP_11,
            headers: HeaderMap::new(),
            excerpt: Bytes::from_static(body.as_bytes()),
            excerpt_cut: false,
            remote: String::new(),
        })
    }

    #[test]
    fn keys_live_as_long_as_their_giver_says() {
        let now = Timestamp(1_700_000_000_000_000);
        for (ends, seconds) in [
            (Some("2023-11-14T22:13:50Z"), 30),
            (Some("2023-11-14T22:13:10.000Z"), 0),
            (Some("2024-11-14T22:13:50Z"), 3600),
            (Some("soon"), 3600),
            (None, 3600),
        ] {
            assert_eq!(life(ends, now), Duration::from_secs(seconds), "{ends:?}");
        }
    }

    #[test]
    fn an_error_names_its_code_in_xml_or_json() {
        let xml = "<?xml version=\"1.0\"?><Error><Code>NoSuchBucket</Code></Error>";
        let json = r#"{"__type": "com.amazonaws.sqs#QueueDoesNotExist", "message": "no"}"#;

        assert_eq!(code(404, xml).as_deref(), Some("NoSuchBucket"));
        assert_eq!(code(400, json).as_deref(), Some("QueueDoesNotExist"));
        assert_eq!(
            code(400, r#"{"__type":"Throttling"}"#).as_deref(),
            Some("Throttling")
        );
        assert_eq!(code(500, "<p>down</p>"), None);
        assert_eq!(code(200, xml), None);
    }
}
