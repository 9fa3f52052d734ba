//! Adds signature headers to a request. The `id`, `timestamp` and `signature` headers follow Standard Webhooks.
//! Optional extra headers imitate other webhook senders, and their signatures cover a configurable text.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::{Map, Value};

use crate::adapter::SendFault;
use crate::auth::sign::standard_webhooks::SigningSecret;
use crate::settings::InvalidField;
use crate::settings::value_type::{MapFormat, TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{FieldRequirement, FieldSpec};
use crate::webhooks::headers::{self, HeaderVisibility};

/// The default prefix of the `id`, `timestamp`, `signature` and `event-type` headers.
const PREFIX: &str = "webhook-";
/// The most characters in a custom prefix.
const PREFIX_MAX: usize = 64;
/// The maximum length of the signed text's template. Senders add only a few characters to the placeholders.
const SIGNED_TEXT_BYTES_MAX: usize = 256;

const BODY: &str = "{body}";
const ID: &str = "{id}";
const TIMESTAMP: &str = "{timestamp}";

/// The setting that changes the prefix of the `id`, `timestamp`, `signature` and `event-type` headers.
pub(super) const HEADER_PREFIX: FieldSpec = FieldSpec {
    name: "header_prefix",
    form: ValueType::Text(TextFormat {
        description: "up to 64 letters, digits and hyphens, ending with a hyphen",
        check: |text| {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
            let is_valid = text.len() <= PREFIX_MAX && text.ends_with('-') && text.bytes().all(is_allowed);
            let reason =
                || format!("must be up to {PREFIX_MAX} letters, digits and hyphens, and end with a hyphen");
            is_valid.then_some(()).ok_or_else(reason)
        },
    }),
    presence: FieldRequirement::Default(PREFIX),
    docs: "The prefix of the `id`, `timestamp`, `signature` and `event-type` headers. Change it if the receiver \
         expects other names. For example, the prefix `svix-` produces `svix-signature`.",
    example: "svix-",
};
/// The setting for signatures in other senders' formats.
pub(super) const SIGNATURE_HEADERS: FieldSpec = FieldSpec {
    name: "signature_headers",
    form: ValueType::Map(MapFormat {
        description: "an object that maps up to 32 header names to templates containing `{hex}`, `{base64}`, `{timestamp}` \
             or `{id}`",
        check: |members| parse_signature_headers(members).map(drop),
    }),
    presence: FieldRequirement::Default("{}"),
    docs: "Additional signature headers, for a receiver that expects another sender's signature format. In each \
         template, `{hex}` or `{base64}` is replaced with the HMAC-SHA256 of `signed_text`. `{timestamp}` and `{id}` \
         have the same values as in `signed_text`. During a secret rotation, these signatures use the new secret.",
    example: r#"{"x-hookdeck-signature":"{base64}"}"#,
};
/// The setting for the text that the signatures in [`SIGNATURE_HEADERS`] cover.
pub(super) const SIGNED_TEXT: FieldSpec = FieldSpec {
    name: "signed_text",
    form: ValueType::Text(TextFormat {
        description: "a template of up to 256 bytes that contains `{body}` once, and optionally `{id}` and `{timestamp}`",
        check: check_signed_content_template,
    }),
    presence: FieldRequirement::Default(BODY),
    docs: "The text that the signatures in `signature_headers` cover. `{body}` is replaced with the request body, \
         `{id}` with the event's id, and `{timestamp}` with the start of the attempt in seconds since 1970. The \
         Standard Webhooks signature is not affected.",
    example: "{timestamp}.{body}",
};

/// Signs the requests of one destination.
pub(super) struct WebhookSigner {
    /// The signing secrets, with the current secret first. A request has one signature for each secret, and a receiver
    /// accepts it if any signature is valid.
    secrets: Vec<SigningSecret>,
    names: [HeaderName; 3],
    others: HeaderMap,
    /// The parts of the signed text's template before and after `{body}`.
    around_body: [String; 2],
}

impl WebhookSigner {
    /// Reads the signing secrets and the signature settings. If a destination type has neither the `header_prefix` nor
    /// the `signature_headers` setting, its requests are signed exactly as Standard Webhooks specifies.
    pub(super) fn from_config(config: &ValidatedConfig) -> Result<Self, Vec<InvalidField>> {
        let credentials = std::iter::once(&config.credential).chain(&config.previous);
        let texts = credentials.map(|credential| credential.text("secret"));
        let secrets = texts.filter(|text| !text.is_empty()).map(SigningSecret::parse);
        let secrets = secrets.collect::<Result<_, _>>();
        let name = |end: &str| prefixed_header_name(config, end);
        let signed_text = config.settings.text(SIGNED_TEXT.name);
        let (before, after) = signed_text.split_once(BODY).unwrap_or_default();
        Ok(Self {
            secrets: secrets.map_err(|reason| vec![InvalidField::new("credential.secret", reason)])?,
            names: [name("id")?, name("timestamp")?, name("signature")?],
            others: parse_signature_headers(&config.settings.map(SIGNATURE_HEADERS.name))?,
            around_body: [before.to_owned(), after.to_owned()],
        })
    }

    /// Signs with these secrets and the default settings.
    #[cfg(test)]
    pub(super) fn from_secrets(secrets: Vec<SigningSecret>) -> Self {
        Self {
            secrets,
            ..Self::from_config(&ValidatedConfig::default()).unwrap()
        }
    }

    /// Adds the headers, unless there is no secret. `timestamp` is in seconds since 1970.
    pub(super) fn sign(
        &self,
        headers: &mut HeaderMap,
        id: &str,
        timestamp: u64,
        body: &[u8],
    ) -> Result<(), SendFault> {
        let Some(current) = self.secrets.first() else {
            return Ok(());
        };
        let header = |text: &str| HeaderValue::from_str(text).map_err(|_| SendFault::Unsendable);
        if !self.others.is_empty() {
            let seconds = timestamp.to_string();
            let expand = |template: &str| template.replace(TIMESTAMP, &seconds).replace(ID, id);
            let [before, after] = &self.around_body;
            let mac = current.hmac_sha256(&[expand(before).as_bytes(), body, expand(after).as_bytes()]);
            for (name, form) in &self.others {
                let form = form.to_str().map_err(|_| SendFault::Unsendable)?;
                headers.insert(name, header(&expand(&expand_signature_template(form, &mac)))?);
            }
        }
        let signatures = self.secrets.iter().map(|secret| secret.sign(id, timestamp, body));
        let signatures = signatures.collect::<Vec<_>>().join(" ");
        let [id_name, timestamp_name, signature_name] = &self.names;
        headers.insert(id_name, header(id)?);
        headers.insert(timestamp_name, timestamp.into());
        headers.insert(signature_name, header(&signatures)?);
        Ok(())
    }
}

/// Returns the name of one of Pushrail's own headers, with the destination's prefix.
pub(super) fn prefixed_header_name(
    config: &ValidatedConfig,
    end: &str,
) -> Result<HeaderName, Vec<InvalidField>> {
    let prefix = match config.settings.text(HEADER_PREFIX.name) {
        "" => PREFIX,
        prefix => prefix,
    };
    HeaderName::try_from(format!("{prefix}{end}")).map_err(|_| {
        vec![InvalidField::new(
            "settings.header_prefix",
            "does not form a valid header name",
        )]
    })
}

/// Returns whether a template in `signature_headers` contains `{id}` or `{timestamp}`.
pub(super) fn uses_id_or_timestamp_placeholder(config: &ValidatedConfig) -> bool {
    let members = config.settings.map(SIGNATURE_HEADERS.name);
    let mut templates = members.values().filter_map(Value::as_str);
    templates.any(|template| template.contains(ID) || template.contains(TIMESTAMP))
}

fn check_signed_content_template(text: &str) -> Result<(), String> {
    if text.len() > SIGNED_TEXT_BYTES_MAX {
        return Err(format!(
            "must have at most {SIGNED_TEXT_BYTES_MAX} bytes, not {}",
            text.len()
        ));
    }
    if text.matches(BODY).count() != 1 {
        return Err("must contain {body} exactly once".to_owned());
    }
    if text.contains(char::is_control) {
        return Err("must not contain control characters".to_owned());
    }
    let literal = text.replace(BODY, " ").replace(ID, " ").replace(TIMESTAMP, " ");
    if literal.contains(['{', '}']) {
        return Err(
            "may contain only the placeholders {body}, {id} and {timestamp}, and no other braces".to_owned(),
        );
    }
    Ok(())
}

fn parse_signature_headers(members: &Map<String, Value>) -> Result<HeaderMap, Vec<InvalidField>> {
    let headers = headers::parse(members, HeaderVisibility::Public)?;
    let has_none = |value: &HeaderValue| {
        let form = value.to_str().unwrap_or_default();
        !["{hex}", "{base64}", TIMESTAMP, ID]
            .iter()
            .any(|placeholder| form.contains(*placeholder))
    };
    let errors = headers.iter().filter(|(_, value)| has_none(value));
    let errors = errors.map(|(name, _)| {
        InvalidField::new(
            format!(".{name}"),
            "must contain {hex}, {base64}, {timestamp} or {id}",
        )
    });
    let errors: Vec<_> = errors.collect();
    if errors.is_empty() {
        Ok(headers)
    } else {
        Err(errors)
    }
}

fn expand_signature_template(form: &str, mac: &[u8]) -> String {
    let mut hex = String::new();
    for byte in mac {
        // Writing to a string cannot fail.
        write!(hex, "{byte:02x}").unwrap_or_default();
    }
    form.replace("{hex}", &hex)
        .replace("{base64}", &STANDARD.encode(mac))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::values;

    fn signed_headers(settings: &str, credential: &str) -> Result<HeaderMap, Vec<InvalidField>> {
        const SECRET: &[FieldSpec] = &[FieldSpec {
            name: "secret",
            form: ValueType::Secret(SigningSecret::FORM),
            presence: FieldRequirement::Required,
            docs: "",
            example: "",
        }];
        const SETTINGS: &[FieldSpec] = &[HEADER_PREFIX, SIGNATURE_HEADERS, SIGNED_TEXT];
        let json = |text| serde_json::from_str(text).unwrap();
        let config = ValidatedConfig {
            settings: values::validate_fields("settings", SETTINGS, &json(settings))?,
            credential: values::validate_fields("credential", SECRET, &json(credential))?,
            previous: Vec::new(),
        };
        let mut headers = HeaderMap::new();
        let signatures = WebhookSigner::from_config(&config)?;
        signatures.sign(&mut headers, "evt_1", 7, b"hello").unwrap();
        Ok(headers)
    }

    #[test]
    fn supports_third_party_signature_formats() {
        // The expected value is the output of `echo -n hello | openssl dgst -sha256 -hmac key`.
        let hex = "9307b3b915efb5171ff14d8cb55fbcc798c6c0ef1456d66ded1a6aa723a58b7b";
        let settings = r#"{"header_prefix":"svix-",
            "signature_headers":{"X-Outpost-Signature":"v0={hex}","x-hookdeck-signature":"{base64}"}}"#;

        let headers = signed_headers(settings, r#"{"secret":"plain:key"}"#).unwrap();

        assert_eq!(headers["x-outpost-signature"], format!("v0={hex}"));
        assert_eq!(
            headers["x-hookdeck-signature"],
            "kwezuRXvtRcf8U2MtV+8x5jGwO8UVtZt7RpqpyOli3s="
        );
        assert_eq!(
            (&headers["svix-id"], &headers["svix-timestamp"]),
            (&"evt_1".parse().unwrap(), &7.into())
        );
        assert!(headers["svix-signature"].to_str().unwrap().starts_with("v1,"));
        assert!(!headers.contains_key("webhook-id"));
    }

    #[test]
    fn templates_expand_id_and_timestamp() {
        // The expected value is the output of `echo -n evt_1:7:hello:7 | openssl dgst -sha256 -hmac key`.
        let hex = "007652f92642349a60925ec8c1a45f61ad0f541f970a92fae4527321c8e0ad4a";
        let settings = r#"{"signed_text":"{id}:{timestamp}:{body}:{timestamp}",
            "signature_headers":{"x-signature":"t={timestamp},v1={hex}","x-time":"{timestamp}","x-id":"{id}"}}"#;

        let headers = signed_headers(settings, r#"{"secret":"plain:key"}"#).unwrap();

        assert_eq!(headers["x-signature"], format!("t=7,v1={hex}"));
        assert_eq!(headers["x-time"], "7");
        assert_eq!(headers["x-id"], "evt_1");
        let standard = signed_headers("{}", r#"{"secret":"plain:key"}"#).unwrap();
        assert_eq!(headers["webhook-signature"], standard["webhook-signature"]);
    }

    #[test]
    fn error_names_invalid_signature_setting() {
        for (settings, field) in [
            (
                r#"{"signature_headers":{"x-a":"hex"}}"#,
                "settings.signature_headers.x-a",
            ),
            (
                r#"{"signature_headers":{"host":"{hex}"}}"#,
                "settings.signature_headers.host",
            ),
            (r#"{"signed_text":"{timestamp}"}"#, "settings.signed_text"),
            (r#"{"signed_text":"{body}{body}"}"#, "settings.signed_text"),
            (r#"{"signed_text":"{time}.{body}"}"#, "settings.signed_text"),
            (r#"{"signed_text":"\n{body}"}"#, "settings.signed_text"),
            (r#"{"header_prefix":"svix"}"#, "settings.header_prefix"),
            (r#"{"header_prefix":"a b-"}"#, "settings.header_prefix"),
        ] {
            let invalid = signed_headers(settings, r#"{"secret":"plain:key"}"#).unwrap_err();

            assert_eq!(invalid[0].field, field);
        }
    }
}
