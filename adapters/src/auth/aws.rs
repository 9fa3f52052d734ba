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

pub(crate) mod hosts;

/// The code that [`error_code`] returns if a signature has expired or is not yet valid. S3 uses the same code.
pub(crate) const CLOCK_SKEW: &str = "RequestTimeTooSkewed";

/// The lifetime to request for the temporary keys of an IAM role. Every role allows at least one hour.
const ROLE_TIME: Duration = Duration::from_secs(3600);
/// The maximum number of bytes to read from a response of STS, Amazon's Security Token Service.
const ANSWER_BYTES: usize = 16 * 1024;
/// The maximum size of a session token. Amazon says that it is typically below 4,096 bytes, but sets no limit.
const SESSION_TOKEN_BYTES_MAX: usize = 8192;
/// The maximum size of a session token that is accepted by older nodes, which support only data format 2.
const FORMAT_2_SESSION_TOKEN_BYTES_MAX: usize = 1024;

/// The region name in the request signature. AWS-compatible services use names such as `default:eu`.
pub(crate) const REGION: Text = Text {
    words: "a region of up to 256 letters, digits, `-`, `_`, `.` and `:`",
    check: |text| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
        let fits = text.len() <= 256 && text.bytes().all(known);
        let wrong =
            || "must be up to 256 letters, digits, `-`, `_`, `.` and `:`, such as eu-central-1".to_owned();
        fits.then_some(()).ok_or_else(wrong)
    },
};

/// The `role` setting.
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
    docs: "An IAM role that Pushrail assumes with the credential's access key. The role's permissions then apply \
         instead of the key's own.",
    example: "arn:aws:iam::123456789012:role/events",
};
/// The `external_id` setting.
pub(crate) const EXTERNAL_ID: Field = Field {
    name: "external_id",
    form: Form::Text(Form::PHRASE),
    presence: Presence::Default(""),
    docs: "The external id to send when assuming `role`, if the role's trust policy requires one.",
    example: "acme-4711",
};
/// The credential's secret.
pub(crate) const SECRET_ACCESS_KEY: Field = Field {
    name: "secret_access_key",
    form: Form::Secret(Form::WORD),
    presence: Presence::Required,
    docs: "The access key's secret.",
    example: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
};

/// The credential's session token.
pub(crate) const SESSION_TOKEN: Field = Field {
    name: "session_token",
    form: Form::Secret(Text {
        words: "string, up to 8,192 bytes",
        check: |text| {
            let fits = text.len() <= SESSION_TOKEN_BYTES_MAX && !text.chars().any(char::is_control);
            let wrong =
                || format!("must have at most {SESSION_TOKEN_BYTES_MAX} bytes and no control characters");
            fits.then_some(()).ok_or_else(wrong)
        },
    }),
    presence: Presence::Default(""),
    docs: "The session token of a temporary access key. Rotate the credential before the token expires. If you set \
         `role`, Pushrail renews the role's temporary keys automatically.",
    example: "IQoJb3JpZ2luX2VjEXAMPLE",
};

/// Returns the credential field for the access key id. `docs` is the field's documentation, which names the permissions
/// that the key's user needs.
pub(crate) const fn access_key_id(docs: &'static str) -> Field {
    Field {
        name: "access_key_id",
        form: Form::Text(Form::WORD),
        presence: Presence::Required,
        docs,
        example: "AKIAIOSFODNN7EXAMPLE",
    }
}

/// Returns the domain of Amazon's services in a region, such as `eu-central-1.amazonaws.com`. Fails unless the region
/// is a single DNS label.
pub(crate) fn domain(region: &str) -> Result<String, Vec<Invalid>> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if region.is_empty() || !region.bytes().all(known) {
        let why = "must be one of Amazon's regions, such as eu-central-1";
        return Err(vec![Invalid::new("settings.region", why)]);
    }
    Ok(format!("{region}.{}", hosts::partition_domain(region)))
}

/// Returns whether a URL names Amazon's own S3 or SQS, including their VPC, FIPS and dual-stack endpoints.
pub(crate) fn is_amazons(url: &Url) -> bool {
    url.host_str().and_then(hosts::service_labels).is_some()
}

/// Returns the name of a field whose value needs data format 3, because older nodes would reject or misread it. Use
/// this for destination types that have the settings `endpoint` and `region`.
pub(crate) fn format_3_value(given: &Given) -> Option<&'static str> {
    let settings = &given.settings;
    let setting = match settings.url("endpoint") {
        // Older nodes, which support only data format 2, would send `AssumeRole` to this endpoint instead of to STS.
        Some(endpoint) => {
            (is_amazons(endpoint) && !settings.text("role").is_empty()).then_some("settings.role")
        }
        None => {
            let domain = hosts::partition_domain(settings.text("region"));
            (!hosts::is_in_format_2(domain)).then_some("settings.region")
        }
    };
    format_3_credential(given).or(setting)
}

/// Returns the name of a credential field that is rejected by older nodes, which support only data format 2.
pub(crate) fn format_3_credential(given: &Given) -> Option<&'static str> {
    let token = given.credential.text(SESSION_TOKEN.name);
    (token.len() > FORMAT_2_SESSION_TOKEN_BYTES_MAX).then_some("credential.session_token")
}

/// Signs a destination's requests, with its access key or with the keys of its role.
pub(crate) struct Identity {
    keys: Credentials,
    region: String,
    role: Option<Role>,
}

struct Role {
    arn: String,
    external_id: String,
    sts: Url,
    connections: Connections,
    keys: Tokens<Credentials>,
}

impl Role {
    /// Returns the body of the `AssumeRole` request.
    fn form(&self) -> Bytes {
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
    /// Reads the credential and the role. If the destination is an AWS-compatible service, such as MinIO, STS requests
    /// go to the service's own `endpoint`.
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
                let sts = match endpoint.filter(|endpoint| !is_amazons(endpoint)) {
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

    /// Signs a request for this service.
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
            detail: "the request could not be signed with the access key".to_owned(),
        })
    }

    async fn assume(&self, role: &Role, now: Timestamp) -> Result<(Credentials, Duration), Failed> {
        let body = role.form();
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
            _ => Err(refused(&answer)),
        }
    }
}

/// Classifies a failed `AssumeRole`. STS returns some transient errors with status 400 or 403.
fn refused(answer: &Answer) -> Failed {
    let code = error_code(answer).unwrap_or_default();
    let transient = [
        "Throttl",
        "ExpiredToken",
        "RequestTimeout",
        "RequestLimitExceeded",
        CLOCK_SKEW,
    ];
    let is_transient = transient.iter().any(|prefix| code.starts_with(prefix));
    let status = match is_transient || answer.status == StatusCode::REQUEST_TIMEOUT {
        true => StatusCode::SERVICE_UNAVAILABLE,
        false => answer.status,
    };
    Failed {
        detail: format!(
            "could not assume the IAM role: STS responded to AssumeRole with {}: {code}",
            answer.status
        ),
        ..tokens::refused(status, &code)
    }
}

/// Returns the lifetime of temporary keys that expire at `ends`. If `ends` is missing, returns the lifetime that was
/// requested from STS.
fn life(ends: Option<&str>, now: Timestamp) -> Duration {
    let ends = ends.and_then(|ends| ends.parse::<jiff::Timestamp>().ok());
    let micros = ends.and_then(|ends| u64::try_from(ends.as_microsecond()).ok());
    let life = micros.map(|micros| Duration::from_micros(micros.saturating_sub(now.0)));
    life.unwrap_or(ROLE_TIME).min(ROLE_TIME)
}

/// Returns the code in `<Error><Code>NoSuchBucket</Code>…`, or `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"…}`.
pub(crate) fn error_code(answer: &Answer) -> Option<String> {
    if answer.status.is_success() {
        return None;
    }
    let text = String::from_utf8_lossy(&answer.excerpt);
    let json = || {
        let (_, rest) = text.split_once("\"__type\"")?;
        let (_, rest) = rest.split_once('"')?;
        let (name, _) = rest.split_once('"')?;
        let name = name.split_once(':').map_or(name, |(name, _)| name);
        Some(name.rsplit_once('#').map_or(name, |(_, code)| code))
    };
    let code = element(&text, "Code").or_else(json)?;
    // Only the error message distinguishes an expired signature from a wrong one.
    let is_untimely = ["Signature expired", "Signature not yet current"]
        .iter()
        .any(|message| text.contains(message));
    match is_untimely || matches!(code, "RequestExpired" | "RequestInTheFuture") {
        true => Some(CLOCK_SKEW.to_owned()),
        false => Some(code.chars().take(64).collect()),
    }
}

/// Returns the text of the first element with this name.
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
    use serde_json::json;

    use super::*;
    use crate::settings::values;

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
    fn keys_live_until_their_expiry_time() {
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

    fn given(settings: &serde_json::Value, token_bytes: usize) -> Given {
        const SETTINGS: &[Field] = &[
            ROLE,
            Field {
                name: "region",
                ..EXTERNAL_ID
            },
            Field {
                name: "endpoint",
                form: Form::Url,
                ..EXTERNAL_ID
            },
        ];
        let credential = json!({ "session_token": "t".repeat(token_bytes) });
        Given {
            settings: values::read("settings", SETTINGS, settings.as_object().unwrap()).unwrap(),
            credential: values::read("credential", &[SESSION_TOKEN], credential.as_object().unwrap())
                .unwrap(),
            previous: Vec::new(),
        }
    }

    #[test]
    fn a_role_is_assumed_at_amazons_sts_unless_the_endpoint_is_another_service() {
        let net = Net::new(crate::net::NetConfig::default()).unwrap();
        let sts = |host: &str, region| {
            let endpoint = endpoint::parse(&format!("https://{host}/")).unwrap();
            let identity = Identity::of(
                &given(&json!({ "role": ROLE.example }), 0),
                region,
                Some(&endpoint),
                &net,
            );
            identity.unwrap().role.unwrap().sts.host_str().unwrap().to_owned()
        };

        for host in [
            "s3.us-east-2.amazonaws.com",
            "s3-us-east-2.amazonaws.com",
            "s3-fips.dualstack.us-east-2.amazonaws.com",
            "bucket.vpce-0a1b-c2.s3.us-east-2.vpce.amazonaws.com",
            "vpce-0a1b-c2.sqs.us-east-2.vpce.amazonaws.com",
            "sqs-fips.us-east-2.amazonaws.com.",
            "sqs.us-east-2.api.aws",
        ] {
            assert_eq!(sts(host, "us-east-2"), "sts.us-east-2.amazonaws.com", "{host}");
        }
        assert_eq!(
            sts("s3.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1"),
            "sts.eusc-de-east-1.amazonaws.eu"
        );
        assert_eq!(
            sts("sqs.cn-north-1.amazonaws.com.cn", "cn-north-1"),
            "sts.cn-north-1.amazonaws.com.cn"
        );
        for host in [
            "s3.example.com",
            "s3.notamazonaws.com",
            "ec2-192-0-2-1.us-east-2.compute.amazonaws.com",
            "s3-minio-0a1b.elb.us-east-2.amazonaws.com",
            "vpce-0a1b-c2.vpce-svc-3d4e.us-east-2.vpce.amazonaws.com",
        ] {
            assert_eq!(sts(host, "us-east-2"), host);
        }
    }

    #[test]
    fn only_values_that_older_nodes_reject_or_misread_need_format_3() {
        let (role, amazon) = (ROLE.example, "https://s3.us-east-2.amazonaws.com");
        for (settings, token_bytes, field) in [
            (json!({ "role": role, "region": "cn-north-1" }), 1024, None),
            (json!({}), 1025, Some("credential.session_token")),
            (json!({ "region": "eusc-de-east-1" }), 0, Some("settings.region")),
            (json!({ "endpoint": amazon }), 0, None),
            (
                json!({ "endpoint": amazon, "role": role }),
                0,
                Some("settings.role"),
            ),
            (
                json!({ "endpoint": "https://minio.example.com", "role": role }),
                0,
                None,
            ),
        ] {
            assert_eq!(
                format_3_value(&given(&settings, token_bytes)),
                field,
                "{settings}"
            );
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
