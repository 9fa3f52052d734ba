//! Adds signature headers to a request. The `id`, `timestamp` and `signature` headers follow Standard Webhooks.
//! Optional extra headers imitate other webhook senders, and their signatures cover a configurable text.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::{Map, Value};

use crate::adapter::Fault;
use crate::auth::sign::standard_webhooks::Secret;
use crate::settings::Invalid;
use crate::settings::form::{Form, Members, Text};
use crate::settings::values::Given;
use crate::spec::{Field, Presence};
use crate::webhooks::headers::{self, Visibility};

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
pub(super) const HEADER_PREFIX: Field = Field {
    name: "header_prefix",
    form: Form::Text(Text {
        words: "up to 64 letters, digits and hyphens, ending with a hyphen",
        check: |text| {
            let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
            let fits = text.len() <= PREFIX_MAX && text.ends_with('-') && text.bytes().all(known);
            let why =
                || format!("must be up to {PREFIX_MAX} letters, digits and hyphens, and end with a hyphen");
            fits.then_some(()).ok_or_else(why)
        },
    }),
    presence: Presence::Default(PREFIX),
    docs: "The prefix of the `id`, `timestamp`, `signature` and `event-type` headers. Change it if the receiver \
         expects other names. For example, the prefix `svix-` produces `svix-signature`.",
    example: "svix-",
};
/// The setting for signatures in other senders' formats.
pub(super) const SIGNATURE_HEADERS: Field = Field {
    name: "signature_headers",
    form: Form::Map(Members {
        words: "an object that maps up to 32 header names to templates containing `{hex}`, `{base64}`, `{timestamp}` \
             or `{id}`",
        check: |members| others(members).map(drop),
    }),
    presence: Presence::Default("{}"),
    docs: "Additional signature headers, for a receiver that expects another sender's signature format. In each \
         template, `{hex}` or `{base64}` is replaced with the HMAC-SHA256 of `signed_text`. `{timestamp}` and `{id}` \
         have the same values as in `signed_text`. During a secret rotation, these signatures use the new secret.",
    example: r#"{"x-hookdeck-signature":"{base64}"}"#,
};
/// The setting for the text that the signatures in [`SIGNATURE_HEADERS`] cover.
pub(super) const SIGNED_TEXT: Field = Field {
    name: "signed_text",
    form: Form::Text(Text {
        words: "a template of up to 256 bytes that contains `{body}` once, and optionally `{id}` and `{timestamp}`",
        check: check_signed_text,
    }),
    presence: Presence::Default(BODY),
    docs: "The text that the signatures in `signature_headers` cover. `{body}` is replaced with the request body, \
         `{id}` with the event's id, and `{timestamp}` with the start of the attempt in seconds since 1970. The \
         Standard Webhooks signature is not affected.",
    example: "{timestamp}.{body}",
};

/// Signs the requests of one destination.
pub(super) struct Signatures {
    /// The signing secrets, with the current secret first. A request has one signature for each secret, and a receiver
    /// accepts it if any signature is valid.
    secrets: Vec<Secret>,
    names: [HeaderName; 3],
    others: HeaderMap,
    /// The parts of the signed text's template before and after `{body}`.
    around_body: [String; 2],
}

impl Signatures {
    /// Reads the signing secrets and the signature settings. If a destination type has neither the `header_prefix` nor
    /// the `signature_headers` setting, its requests are signed exactly as Standard Webhooks specifies.
    pub(super) fn of(given: &Given) -> Result<Self, Vec<Invalid>> {
        let credentials = std::iter::once(&given.credential).chain(&given.previous);
        let texts = credentials.map(|credential| credential.text("secret"));
        let secrets = texts.filter(|text| !text.is_empty()).map(Secret::parse);
        let secrets = secrets.collect::<Result<_, _>>();
        let name = |end: &str| prefixed(given, end);
        let signed_text = given.settings.text(SIGNED_TEXT.name);
        let (before, after) = signed_text.split_once(BODY).unwrap_or_default();
        Ok(Self {
            secrets: secrets.map_err(|why| vec![Invalid::new("credential.secret", why)])?,
            names: [name("id")?, name("timestamp")?, name("signature")?],
            others: others(&given.settings.map(SIGNATURE_HEADERS.name))?,
            around_body: [before.to_owned(), after.to_owned()],
        })
    }

    /// Signs with these secrets and the default settings.
    #[cfg(test)]
    pub(super) fn by(secrets: Vec<Secret>) -> Self {
        Self {
            secrets,
            ..Self::of(&Given::default()).unwrap()
        }
    }

    /// Adds the headers, unless there is no secret. `timestamp` is in seconds since 1970.
    pub(super) fn sign(
        &self,
        headers: &mut HeaderMap,
        id: &str,
        timestamp: u64,
        body: &[u8],
    ) -> Result<(), Fault> {
        let Some(current) = self.secrets.first() else {
            return Ok(());
        };
        let header = |text: &str| HeaderValue::from_str(text).map_err(|_| Fault::Unsendable);
        if !self.others.is_empty() {
            let seconds = timestamp.to_string();
            let expand = |template: &str| template.replace(TIMESTAMP, &seconds).replace(ID, id);
            let [before, after] = &self.around_body;
            let mac = current.mac(&[expand(before).as_bytes(), body, expand(after).as_bytes()]);
            for (name, form) in &self.others {
                let form = form.to_str().map_err(|_| Fault::Unsendable)?;
                headers.insert(name, header(&expand(&filled(form, &mac)))?);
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
pub(super) fn prefixed(given: &Given, end: &str) -> Result<HeaderName, Vec<Invalid>> {
    let prefix = match given.settings.text(HEADER_PREFIX.name) {
        "" => PREFIX,
        prefix => prefix,
    };
    HeaderName::try_from(format!("{prefix}{end}")).map_err(|_| {
        vec![Invalid::new(
            "settings.header_prefix",
            "does not form a valid header name",
        )]
    })
}

/// Returns whether a template in `signature_headers` contains `{id}` or `{timestamp}`.
pub(super) fn has_id_or_timestamp(given: &Given) -> bool {
    let members = given.settings.map(SIGNATURE_HEADERS.name);
    let mut templates = members.values().filter_map(Value::as_str);
    templates.any(|template| template.contains(ID) || template.contains(TIMESTAMP))
}

fn check_signed_text(text: &str) -> Result<(), String> {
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

fn others(members: &Map<String, Value>) -> Result<HeaderMap, Vec<Invalid>> {
    let headers = headers::read(members, Visibility::Public)?;
    let has_none = |value: &HeaderValue| {
        let form = value.to_str().unwrap_or_default();
        !["{hex}", "{base64}", TIMESTAMP, ID]
            .iter()
            .any(|placeholder| form.contains(*placeholder))
    };
    let wrong = headers.iter().filter(|(_, value)| has_none(value));
    let wrong = wrong.map(|(name, _)| {
        Invalid::new(
            format!(".{name}"),
            "must contain {hex}, {base64}, {timestamp} or {id}",
        )
    });
    let wrong: Vec<_> = wrong.collect();
    if wrong.is_empty() { Ok(headers) } else { Err(wrong) }
}

fn filled(form: &str, mac: &[u8]) -> String {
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

    fn signed(settings: &str, credential: &str) -> Result<HeaderMap, Vec<Invalid>> {
        const SECRET: &[Field] = &[Field {
            name: "secret",
            form: Form::Secret(Secret::FORM),
            presence: Presence::Required,
            docs: "",
            example: "",
        }];
        const SETTINGS: &[Field] = &[HEADER_PREFIX, SIGNATURE_HEADERS, SIGNED_TEXT];
        let json = |text| serde_json::from_str(text).unwrap();
        let given = Given {
            settings: values::read("settings", SETTINGS, &json(settings))?,
            credential: values::read("credential", SECRET, &json(credential))?,
            previous: Vec::new(),
        };
        let mut headers = HeaderMap::new();
        let signatures = Signatures::of(&given)?;
        signatures.sign(&mut headers, "evt_1", 7, b"hello").unwrap();
        Ok(headers)
    }

    #[test]
    fn a_receiver_of_another_sender_finds_the_signature_that_it_verifies() {
        // The expected value is the output of `echo -n hello | openssl dgst -sha256 -hmac key`.
        let hex = "9307b3b915efb5171ff14d8cb55fbcc798c6c0ef1456d66ded1a6aa723a58b7b";
        let settings = r#"{"header_prefix":"svix-",
            "signature_headers":{"X-Outpost-Signature":"v0={hex}","x-hookdeck-signature":"{base64}"}}"#;

        let headers = signed(settings, r#"{"secret":"plain:key"}"#).unwrap();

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
    fn the_signed_text_and_the_headers_can_contain_the_id_and_the_timestamp() {
        // The expected value is the output of `echo -n evt_1:7:hello:7 | openssl dgst -sha256 -hmac key`.
        let hex = "007652f92642349a60925ec8c1a45f61ad0f541f970a92fae4527321c8e0ad4a";
        let settings = r#"{"signed_text":"{id}:{timestamp}:{body}:{timestamp}",
            "signature_headers":{"x-signature":"t={timestamp},v1={hex}","x-time":"{timestamp}","x-id":"{id}"}}"#;

        let headers = signed(settings, r#"{"secret":"plain:key"}"#).unwrap();

        assert_eq!(headers["x-signature"], format!("t=7,v1={hex}"));
        assert_eq!(headers["x-time"], "7");
        assert_eq!(headers["x-id"], "evt_1");
        let standard = signed("{}", r#"{"secret":"plain:key"}"#).unwrap();
        assert_eq!(headers["webhook-signature"], standard["webhook-signature"]);
    }

    #[test]
    fn an_invalid_signature_setting_is_rejected_by_name() {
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
            let invalid = signed(settings, r#"{"secret":"plain:key"}"#).unwrap_err();

            assert_eq!(invalid[0].field, field);
        }
    }
}
