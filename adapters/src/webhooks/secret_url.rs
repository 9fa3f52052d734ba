//! URLs whose path and query are a secret. The full URL is stored in the credential. The settings, which are displayed,
//! recorded and passed to transforms, contain only its origin followed by `/***`.
//!
//! Invariant: the full URL is used only as a whole, so its path and query are never sent to another origin.

use serde_json::Value;
use url::Url;

use crate::http::endpoint;
use crate::registry;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::{FieldValues, ValidatedConfig};
use crate::settings::{Credential, InvalidField, Settings};
use crate::spec::{FieldRequirement, FieldSpec};
use crate::webhooks::chat::{self, ChatService};

/// The path that is displayed instead of a secret path and query.
const MASKED_PATH: &str = "/***";

/// The setting that makes the URL a secret.
pub(crate) const FIELD: FieldSpec = FieldSpec {
    name: "secret_url",
    form: ValueType::Flag,
    presence: FieldRequirement::Default("false"),
    docs: "Whether the URL contains a secret, such as a token. If so, its path and query are stored with the \
         credential and displayed as `/***`.",
    example: "true",
};

/// The credential field that holds a secret URL.
pub(crate) const FULL_URL: FieldSpec = FieldSpec {
    name: "full_url",
    form: ValueType::Secret(TextFormat {
        description: "an http or https URL of up to 2,048 bytes",
        check: |text| match text {
            "" => Ok(()),
            text => endpoint::parse_http_url(text).map(drop),
        },
    }),
    presence: FieldRequirement::Default(""),
    docs: "The complete URL, if `secret_url` is on. It is filled in from the setting `url`, so you can omit it.",
    example: "https://example.com/hooks/Zk3vT9qLw2Xr",
};

/// Rewrites a request's `settings` and `credential` so that a secret URL is only in the credential. `current` has the
/// settings that the request changes, and is empty for a new destination. Returns `None` if there is nothing to rewrite,
/// or if the input is invalid, which validation reports.
pub fn move_to_credential(
    kind: &str,
    current: &[u8],
    settings: &str,
    credential: &str,
) -> Option<(String, String)> {
    if !registry::is_webhook_type(kind) {
        return None;
    }
    let current = Settings::parse(current).ok()?;
    let mut patch = Settings::parse(settings.as_bytes()).ok()?;
    let mut credential = Credential::parse(credential.as_bytes()).ok()?;
    let patched = current.clone().apply_patch(patch.clone());
    let url = endpoint::parse_http_url(patched.text("url")).ok()?;
    if url.path().starts_with(MASKED_PATH) {
        return None;
    }
    if ChatService::from_name(patched.text(chat::FORMAT.name)).is_some() && flag(&patched).is_none() {
        patch = patch.with_field(FIELD.name, true.to_string());
    }
    if flag(&patch).or(flag(&patched)) == Some(true) {
        patch = patch.with_field("url", mask(&url));
        let supplied = credential.as_object().get(FULL_URL.name);
        if supplied.is_none_or(|value| value.is_null() || value == "") {
            credential = credential.with_field(FULL_URL.name, patched.text("url").to_owned());
        }
    } else if flag(&current) == Some(true) {
        credential = credential.with_field(FULL_URL.name, String::new());
    } else {
        return None;
    }
    Some((patch.to_json(), credential.to_json()))
}

/// Returns the settings without the path and query of their URL.
pub fn mask_in_settings(settings: &str) -> String {
    let settings = Settings::parse(settings.as_bytes()).unwrap_or_default();
    match endpoint::parse_http_url(settings.text("url")) {
        Ok(url) => settings.with_field("url", mask(&url)).to_json(),
        Err(_) => settings.to_json(),
    }
}

/// Fails if a transform has built the URL `changed` from the mask in the URL `shown`, which it was given.
pub fn check_transformed(shown: &str, changed: &str) -> Result<(), String> {
    if shown.ends_with(MASKED_PATH) && changed != shown && changed.contains("***") {
        return Err(
            "url: contains the mask `***` of a secret URL; leave the URL unchanged, or set a complete one"
                .to_owned(),
        );
    }
    Ok(())
}

/// Returns the destination's secret URL, if it has one. Fails if the settings and the credential disagree.
pub(super) fn from_config(config: &ValidatedConfig) -> Result<Option<Url>, Vec<InvalidField>> {
    let shown = config.settings.url("url").map_or("", Url::as_str);
    let (field, reason) = match (config.settings.flag(FIELD.name), full_url(&config.credential)) {
        (false, None) => return Ok(None),
        (true, Some(url)) if mask(&url) == shown => return Ok(Some(url)),
        (true, Some(_)) => (
            "settings.url",
            "does not match the secret URL in the credential; to change a secret URL, enter the complete new URL here",
        ),
        (true, None) => (
            "settings.url",
            "the credential has no `full_url`; enter the complete URL, including its secret part",
        ),
        (false, Some(_)) => (
            "settings.secret_url",
            "must be true, because the credential contains the URL; to turn it off, also enter the complete URL",
        ),
    };
    Err(vec![InvalidField::new(field, reason)])
}

/// Returns the parts of a secret URL that a receiver might repeat on their own.
pub(super) fn secret_parts(credential: &FieldValues) -> Vec<String> {
    let Some(url) = full_url(credential) else {
        return Vec::new();
    };
    let query = url.query().unwrap_or_default();
    let values = query.split('&').filter_map(|pair| pair.splitn(2, '=').last());
    let parts = [url.path(), query]
        .into_iter()
        .chain(url.path().split('/'))
        .chain(values);
    parts.map(str::to_owned).collect()
}

/// Returns the URL to display, if the real one is a secret.
pub(crate) fn masked_url(credential: &FieldValues) -> Option<String> {
    full_url(credential).as_ref().map(mask)
}

fn full_url(credential: &FieldValues) -> Option<Url> {
    Url::parse(credential.text(FULL_URL.name)).ok()
}

fn mask(url: &Url) -> String {
    format!("{}{MASKED_PATH}", url.origin().ascii_serialization())
}

/// Returns the value of `secret_url` in settings that have not been validated, or `None` if it is not set.
fn flag(settings: &Settings) -> Option<bool> {
    let value = settings.as_object().get(FIELD.name);
    let value = value.filter(|value| !value.is_null() && *value != "")?;
    Some(*value == Value::Bool(true) || settings.text(FIELD.name).eq_ignore_ascii_case("true"))
}
