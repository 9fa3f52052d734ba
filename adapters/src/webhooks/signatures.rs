//! Adds signature headers to a request. The `id`, `timestamp` and `signature` headers follow Standard Webhooks.
//! Optional extra headers imitate other webhook senders, and their signatures cover only the payload.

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
        words: "an object that maps up to 32 header names to templates containing `{hex}` or `{base64}`",
        check: |members| others(members).map(drop),
    }),
    presence: Presence::Default("{}"),
    docs: "Additional signature headers, for a receiver that expects another sender's signature format. In each \
         template, `{hex}` or `{base64}` is replaced with the HMAC-SHA256 of the payload alone. During a secret \
         rotation, these signatures use the new secret.",
    example: r#"{"x-hookdeck-signature":"{base64}"}"#,
};

/// Signs the requests of one destination.
pub(super) struct Signatures {
    /// The signing secrets, with the current secret first. A request has one signature for each secret, and a receiver
    /// accepts it if any signature is valid.
    secrets: Vec<Secret>,
    names: [HeaderName; 3],
    others: HeaderMap,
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
        Ok(Self {
            secrets: secrets.map_err(|why| vec![Invalid::new("credential.secret", why)])?,
            names: [name("id")?, name("timestamp")?, name("signature")?],
            others: others(&given.settings.map(SIGNATURE_HEADERS.name))?,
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
        for (name, form) in &self.others {
            let form = form.to_str().map_err(|_| Fault::Unsendable)?;
            headers.insert(name, header(&filled(form, &current.mac(&[body])))?);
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

fn others(members: &Map<String, Value>) -> Result<HeaderMap, Vec<Invalid>> {
    let headers = headers::read(members, Visibility::Public)?;
    let has_none = |value: &HeaderValue| {
        let form = value.to_str().unwrap_or_default();
        !form.contains("{hex}") && !form.contains("{base64}")
    };
    let wrong = headers.iter().filter(|(_, value)| has_none(value));
    let wrong = wrong.map(|(name, _)| Invalid::new(format!(".{name}"), "must contain {hex} or {base64}"));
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
        const SETTINGS: &[Field] = &[HEADER_PREFIX, SIGNATURE_HEADERS];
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
            (r#"{"header_prefix":"svix"}"#, "settings.header_prefix"),
            (r#"{"header_prefix":"a b-"}"#, "settings.header_prefix"),
        ] {
            let invalid = signed(settings, r#"{"secret":"plain:key"}"#).unwrap_err();

            assert_eq!(invalid[0].field, field);
        }
    }
}
