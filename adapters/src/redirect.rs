//! Detects *redirects*: changes to a destination that send its secrets elsewhere or weaken their protection in transit.
//! The functions are pure.
//!
//! Invariant: every changed setting counts as a redirect, unless the destination type lists the setting as `neutral` or
//! this module knows that the change is harmless.

use pushrail_model::destination::DestinationSpec;
use serde_json::{Map, Value};
use url::Url;

use crate::auth::oauth::{CLIENT_SECRET, TOKEN_URL};
use crate::http::endpoint;
use crate::net::client_certificate::{CERTIFICATE, KEY};
use crate::net::trust::CA_CERTIFICATE;
use crate::registry;
use crate::settings::form::Form;
use crate::settings::{Credential, Settings};
use crate::spec::{Family, Field, Presence, Spec};

/// The options that set a database's TLS mode, each with its strictest value, which is also the default.
const TLS_MODES: [(&str, &str); 2] = [("sslmode", "verify-full"), ("ssl-mode", "VERIFY_IDENTITY")];

/// A change that affects where secrets are sent.
#[derive(Debug)]
pub struct Redirect {
    spec: &'static Spec,
    /// The names of the changed settings that affect where secrets are sent. The list includes `transform` if the
    /// transform changed and could now set the request's URL.
    pub causes: Vec<&'static str>,
}

impl Redirect {
    /// Compares a destination's settings and transform before and after a change. Returns `None` if the change
    /// redirects no secrets.
    pub fn between(before: &DestinationSpec, after: &DestinationSpec) -> Option<Self> {
        let spec = registry::adapter(&before.kind)?.spec();
        let [old, new] = [before, after].map(|one| Settings::parse(&one.settings).unwrap_or_default());
        // Invariant: a transform whose source lacks the word `handler` cannot set the request's URL. Only a `handler`
        // function can set it, and `load` in `node/scripts/src/handler.rs` rejects a program without that word.
        let has_handler = spec.kind == "webhook" && after.transform.contains("handler");
        let redirects = |field: &&Field| {
            let (old, new) = (text(field, old.object()), text(field, new.object()));
            // If there is a transform, treat every change to the URL as a redirect, because the transform can compute a
            // host from any part of the URL.
            let is_input = has_handler && field.name == "url";
            old != new && (is_input || !is_harmless(spec, field, &old, &new))
        };
        let fields = spec
            .settings
            .iter()
            .filter(|field| !spec.neutral.contains(&field.name));
        let mut causes: Vec<_> = fields.filter(redirects).map(|field| field.name).collect();
        if has_handler && after.transform != before.transform {
            causes.push("transform");
        }
        (!causes.is_empty()).then_some(Self { spec, causes })
    }

    /// Returns the fields of this credential whose secrets would be redirected.
    pub fn secrets(&self, credential: &Credential) -> Vec<&'static str> {
        let is_redirected = |field: &&Field| match field.name {
            // A signing secret is never sent.
            "secret" if self.spec.family == Family::Webhooks => false,
            name if self.causes == [TOKEN_URL.name] => {
                [CLIENT_SECRET.name, CERTIFICATE.name, KEY.name].contains(&name)
            }
            _ => matches!(field.form, Form::Secret(_) | Form::Map(_)),
        };
        let is_set = |field: &&Field| {
            let value = text(field, credential.object());
            !value.is_empty() && value != text(field, &Map::new())
        };
        let fields = self.spec.credential.iter().filter(is_redirected).filter(is_set);
        fields.map(|field| field.name).collect()
    }
}

/// Returns a field's value as text, or its default.
fn text(field: &Field, object: &Map<String, Value>) -> String {
    match (object.get(field.name), field.presence) {
        (Some(Value::String(text)), _) => text.clone(),
        (None | Some(Value::Null), Presence::Default(text)) => text.to_owned(),
        (None | Some(Value::Null), Presence::Required | Presence::Made) => String::new(),
        (Some(value), _) => value.to_string(),
    }
}

/// Returns whether a changed value still names the same server, and protects the connection at least as well.
fn is_harmless(spec: &Spec, field: &Field, old: &str, new: &str) -> bool {
    let urls = Url::parse(old).ok().zip(Url::parse(new).ok());
    match (field.name, field.form, urls) {
        (name, ..) if name == TOKEN_URL.name || name == CA_CERTIFICATE.name => new.is_empty(),
        ("tls", Form::Flag, _) => new == "true",
        (_, Form::Url, Some((old, new))) => old.origin() == new.origin(),
        (_, Form::Server { port, .. }, Some((old, new))) => is_same_server(&old, &new, port),
        (_, Form::Servers { schemes, port }, _) if spec.family == Family::Databases => {
            let [old, new] = [old, new].map(|text| endpoint::servers(text, schemes, port).ok());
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

    fn redirects(kind: &str, name: &str, old: &str, new: &str) -> bool {
        let [before, after] = [old, new].map(|value| DestinationSpec {
            kind: kind.to_owned(),
            settings: serde_json::json!({ name: value }).to_string().into(),
            ..DestinationSpec::default()
        });
        Redirect::between(&before, &after).is_some()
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

            let causes = Redirect::between(&before, &after).map(|redirect| redirect.causes);

            assert_eq!(causes, expected.then(|| vec!["transform"]), "{source}");
        }
    }

    #[test]
    fn no_type_declares_an_address_or_an_unknown_setting_neutral() {
        for spec in registry::all().iter().map(|adapter| adapter.spec()) {
            for name in spec.neutral {
                let field = spec.settings.iter().find(|field| field.name == *name);
                let form = field.unwrap_or_else(|| panic!("{}: {name}", spec.kind)).form;

                assert!(!matches!(
                    form,
                    Form::Url | Form::Server { .. } | Form::Servers { .. }
                ));
            }
        }
    }

    #[test]
    fn the_same_server_with_the_same_or_stricter_tls_is_no_redirect() {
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
            if registry::adapter(kind).is_some() {
                assert_eq!(
                    redirects(kind, name, old, new),
                    expected,
                    "{name}: {old} to {new}"
                );
            }
        }
    }
}
