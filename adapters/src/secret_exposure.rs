//! Detects *redirects*: changes to a destination that send its secrets elsewhere or weaken their protection in transit.
//! The functions are pure.
//!
//! Invariant: every changed setting counts as a redirect, unless the destination type lists the setting as
//! `neutral_settings` or this module knows that the change is harmless.

use pushrail_model::destination::DestinationSpec;
use serde_json::{Map, Value};
use url::Url;

use crate::auth::oauth::{CLIENT_SECRET, TOKEN_URL};
use crate::http::endpoint;
use crate::net::client_certificate::{CERTIFICATE, KEY};
use crate::net::trust::CA_CERTIFICATE;
use crate::registry;
use crate::settings::value_type::ValueType;
use crate::settings::{Credential, Settings};
use crate::spec::{AdapterSpec, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::webhooks::secret_url::FULL_URL;

/// The options that set a database's TLS mode, each with its strictest value, which is also the default.
const TLS_MODES: [(&str, &str); 2] = [("sslmode", "verify-full"), ("ssl-mode", "VERIFY_IDENTITY")];

/// A change that affects where secrets are sent.
#[derive(Debug)]
pub struct SecretExposingChange {
    spec: &'static AdapterSpec,
    /// The names of the changed settings that affect where secrets are sent. The list includes `transform` if the
    /// transform changed and could now set the request's URL.
    pub causes: Vec<&'static str>,
}

impl SecretExposingChange {
    /// Compares a destination's settings and transform before and after a change. Returns `None` if the change
    /// redirects no secrets.
    pub fn from_change(before: &DestinationSpec, after: &DestinationSpec) -> Option<Self> {
        let spec = registry::find_adapter(&before.kind)?.spec();
        let [old, new] =
            [before, after].map(|version| Settings::parse(&version.settings).unwrap_or_default());
        // Invariant: a transform whose source lacks the word `handler` cannot set the request's URL. Only a `handler`
        // function can set it, and `load` in `node/scripts/src/handler.rs` rejects a program without that word.
        let has_handler = spec.kind == "webhook" && after.transform.contains("handler");
        let exposes_secrets = |field: &&FieldSpec| {
            let old = field_text(field, old.as_object());
            let new = field_text(field, new.as_object());
            // If there is a transform, treat every change to the URL as a redirect, because the transform can compute a
            // host from any part of the URL.
            let is_input = has_handler && field.name == "url";
            old != new && (is_input || !is_harmless_change(spec, field, &old, &new))
        };
        let fields = spec
            .settings
            .iter()
            .filter(|field| !spec.neutral_settings.contains(&field.name));
        let mut causes: Vec<_> = fields.filter(exposes_secrets).map(|field| field.name).collect();
        if has_handler && after.transform != before.transform {
            causes.push("transform");
        }
        (!causes.is_empty()).then_some(Self { spec, causes })
    }

    /// Returns the fields of this credential whose secrets would be redirected.
    pub fn exposed_secrets(&self, credential: &Credential) -> Vec<&'static str> {
        let is_redirected = |field: &&FieldSpec| match field.name {
            // A signing secret is never sent.
            "secret" if self.spec.family == DestinationFamily::Webhooks => false,
            // A secret URL is sent only to its own host, so only a change of the trusted certificates can expose it.
            name if name == FULL_URL.name => self.causes.contains(&CA_CERTIFICATE.name),
            name if self.causes == [TOKEN_URL.name] => {
                [CLIENT_SECRET.name, CERTIFICATE.name, KEY.name].contains(&name)
            }
            _ => matches!(field.form, ValueType::Secret(_) | ValueType::Map(_)),
        };
        let is_set = |field: &&FieldSpec| {
            let value = field_text(field, credential.as_object());
            !value.is_empty() && value != field_text(field, &Map::new())
        };
        let fields = self.spec.credential.iter().filter(is_redirected).filter(is_set);
        fields.map(|field| field.name).collect()
    }
}

/// Returns a field's value as text, or its default.
fn field_text(field: &FieldSpec, object: &Map<String, Value>) -> String {
    match (object.get(field.name), field.presence) {
        (Some(Value::String(text)), _) => text.clone(),
        (None | Some(Value::Null), FieldRequirement::Default(text)) => text.to_owned(),
        (None | Some(Value::Null), FieldRequirement::Required | FieldRequirement::Generated) => String::new(),
        (Some(value), _) => value.to_string(),
    }
}

/// Returns whether a changed value still names the same server, and protects the connection at least as well.
fn is_harmless_change(spec: &AdapterSpec, field: &FieldSpec, old: &str, new: &str) -> bool {
    let urls = Url::parse(old).ok().zip(Url::parse(new).ok());
    match (field.name, field.form, urls) {
        (name, ..) if name == TOKEN_URL.name || name == CA_CERTIFICATE.name => new.is_empty(),
        (name, ..) if name == timeout::FIELD.name => true,
        ("tls", ValueType::Flag, _) => new == "true",
        (_, ValueType::Url, Some((old, new))) => old.origin() == new.origin(),
        (_, ValueType::Server { port, .. }, Some((old, new))) => is_same_server(&old, &new, port),
        (_, ValueType::Servers { schemes, port }, _) if spec.family == DestinationFamily::Databases => {
            let [old, new] = [old, new].map(|text| endpoint::parse_server_urls(text, schemes, port).ok());
            old.zip(new).is_some_and(|(old, new)| {
                new.iter()
                    .all(|new| old.iter().any(|old| is_same_server(old, new, port)))
            })
        }
        _ => false,
    }
}

fn is_same_server(old: &Url, new: &Url, port: u16) -> bool {
    (old.scheme(), old.host()) == (new.scheme(), new.host())
        && old.port().unwrap_or(port) == new.port().unwrap_or(port)
        && (old.query() == new.query() || only_tightens_tls(old, new))
}

/// Returns whether the new URL has the strictest TLS mode, and otherwise the same options.
fn only_tightens_tls(old: &Url, new: &Url) -> bool {
    let old = old
        .query_pairs()
        .filter(|(name, _)| TLS_MODES.iter().all(|(mode, _)| name.as_ref() != *mode));
    let new = new
        .query_pairs()
        .filter(|(name, value)| !TLS_MODES.contains(&(name.as_ref(), value.as_ref())));
    old.eq(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exposes_secrets(kind: &str, name: &str, old: &str, new: &str) -> bool {
        let [before, after] = [old, new].map(|value| DestinationSpec {
            kind: kind.to_owned(),
            settings: serde_json::json!({ name: value }).to_string().into(),
            ..DestinationSpec::default()
        });
        SecretExposingChange::from_change(&before, &after).is_some()
    }

    #[test]
    fn transform_redirects_only_if_it_mentions_handler() {
        for (source, expected) in [
            ("function handler(webhook) { return webhook }", true),
            ("globalThis['hand' + 'ler'] = w => w; // handler", true),
            ("globalThis['hand' + 'ler'] = w => w;", false),
            ("({ url: 'https://b/' })", false),
        ] {
            let [before, after] = ["", source].map(|transform| DestinationSpec {
                kind: "webhook".to_owned(),
                transform: transform.to_owned(),
                ..DestinationSpec::default()
            });

            let causes = SecretExposingChange::from_change(&before, &after).map(|redirect| redirect.causes);

            assert_eq!(causes, expected.then(|| vec!["transform"]), "{source}");
        }
    }

    #[test]
    fn neutral_settings_exist_and_are_not_addresses() {
        for spec in registry::all_adapters().iter().map(|adapter| adapter.spec()) {
            for name in spec.neutral_settings {
                let field = spec.settings.iter().find(|field| field.name == *name);
                let form = field.unwrap_or_else(|| panic!("{}: {name}", spec.kind)).form;

                assert!(!matches!(
                    form,
                    ValueType::Url | ValueType::Server { .. } | ValueType::Servers { .. }
                ));
            }
        }
    }

    #[test]
    fn same_server_with_stricter_tls_is_safe() {
        for (kind, name, old, new, expected) in [
            ("webhook", "url", "https://a/x", "https://A:443/y?z", false),
            ("webhook", "url", "https://a/x", "http://a:443/x", true),
            ("webhook", "token_url", "https://a/x", "", false),
            ("webhook", "token_url", "", "https://a/x", true),
            ("webhook", "ca_certificate", "one", "", false),
            ("webhook", "ca_certificate", "one", "another", true),
            ("s3", "endpoint", "https://a", "", true),
            ("kafka", "tls", "false", "true", false),
            ("postgres", "url", "postgres://a/x", "postgres://a:5432/y", false),
            ("postgres", "url", "postgres://a,b/x", "postgres://b/x", false),
            ("postgres", "url", "postgres://a/x", "postgres://a,b/x", true),
            (
                "postgres",
                "url",
                "postgres://a,postgres://b",
                "postgres://a,postgres://c",
                true,
            ),
            (
                "postgres",
                "url",
                "postgres://a?sslmode=disable",
                "postgres://a",
                false,
            ),
            (
                "postgres",
                "url",
                "postgres://a?sslmode=require",
                "postgres://a?sslmode=verify-full",
                false,
            ),
            (
                "postgres",
                "url",
                "postgres://a",
                "postgres://a?ssl%6dode=disable",
                true,
            ),
            (
                "postgres",
                "url",
                "postgres://a?sslmode=verify-full&sslmode=disable",
                "postgres://a?sslmode=disable",
                true,
            ),
            (
                "mysql",
                "url",
                "mysql://a/x",
                "mysql://a/x?SSL-MODE=disabled",
                true,
            ),
        ] {
            if registry::find_adapter(kind).is_some() {
                assert_eq!(
                    exposes_secrets(kind, name, old, new),
                    expected,
                    "{name}: {old} to {new}"
                );
            }
        }
    }
}
