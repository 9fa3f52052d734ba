//! Lists all destination types, and turns a destination's settings and credential into a `DestinationClient` (a
//! configured destination that is ready to send).

use std::sync::Arc;

use bytes::Bytes;
use pushrail_model::destination::DestinationSpec;
use serde_json::{Map, Value};

use crate::adapter::{Adapter, DestinationClient};
use crate::auth::credential_fallback::CredentialFallbackClient;
use crate::drivers::client::DriverProcessClient;
use crate::http::header_case::HeaderCase;
use crate::json_check;
use crate::masked::{self, RedactingClient};
use crate::net::OutboundNetwork;
use crate::net::advice;
use crate::net::client_certificate::{self, ClientCertificate};
use crate::net::trust;
use crate::settings::columns;
use crate::settings::value_type::ValueType;
use crate::settings::values::{self, FieldValues, ValidatedConfig};
use crate::settings::{Credential, InvalidField, Settings};
use crate::spec::{AdapterSpec, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::webhooks::chat::{self, ChatService};
use crate::webhooks::secret_url;

static ALL: &[&dyn Adapter] = &[
    &crate::webhooks::webhook::Webhook,
    &crate::webhooks::cloudevents::CloudEvents,
    #[cfg(feature = "warehouses")]
    &crate::warehouses::bigquery::BigQuery,
    #[cfg(feature = "warehouses")]
    &crate::warehouses::snowflake::Snowflake,
    #[cfg(feature = "warehouses")]
    &crate::warehouses::clickhouse::ClickHouse,
    #[cfg(feature = "queues")]
    &crate::queues::kafka::Kafka,
    #[cfg(feature = "queues")]
    &crate::queues::sqs::Sqs,
    #[cfg(feature = "queues")]
    &crate::queues::rabbitmq::RabbitMq,
    #[cfg(feature = "queues")]
    &crate::queues::nats::Nats,
    #[cfg(feature = "storage")]
    &crate::storage::s3::S3,
    #[cfg(feature = "storage")]
    &crate::storage::gcs::Gcs,
    #[cfg(feature = "storage")]
    &crate::storage::azure_blob::AzureBlob,
    #[cfg(feature = "databases")]
    &crate::databases::postgres::Postgres,
    #[cfg(feature = "databases")]
    &crate::databases::mysql::MySql,
    #[cfg(feature = "databases")]
    &crate::databases::mongodb::MongoDb,
    #[cfg(feature = "analytics")]
    &crate::analytics::segment::Segment,
    #[cfg(feature = "analytics")]
    &crate::analytics::mixpanel::Mixpanel,
    #[cfg(feature = "analytics")]
    &crate::analytics::amplitude::Amplitude,
];

/// Returns all destination types, in display order.
pub fn all_adapters() -> &'static [&'static dyn Adapter] {
    ALL
}

/// Returns the destination type with this name.
pub fn find_adapter(kind: &str) -> Option<&'static dyn Adapter> {
    ALL.iter().copied().find(|adapter| adapter.spec().kind == kind)
}

/// Returns whether this destination type sends HTTP requests to a customer's own URL.
pub fn is_webhook_type(kind: &str) -> bool {
    find_adapter(kind).is_some_and(|adapter| adapter.spec().family == DestinationFamily::Webhooks)
}

/// Returns the events per second that a destination's provider allows, or 0 if no limit is known.
pub fn default_rate_limit(spec: &DestinationSpec) -> u32 {
    if spec.kind == "webhook" && ChatService::from_settings(&spec.settings).is_some() {
        return chat::MESSAGES_PER_SECOND;
    }
    find_adapter(&spec.kind).map_or(0, |adapter| adapter.spec().rate)
}

/// Validates a destination and creates the `DestinationClient` that sends its events, without any I/O. The error lists
/// every invalid field.
pub fn open_destination_client(
    spec: &DestinationSpec,
    net: &OutboundNetwork,
) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
    open_with_previous_credentials(spec, &[], net)
}

/// Like `open`, but also takes the previous credentials that are still valid, newest first.
pub fn open_with_previous_credentials(
    spec: &DestinationSpec,
    previous: &[Bytes],
    net: &OutboundNetwork,
) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
    let adapter = require_adapter(&spec.kind)?;
    let declared = adapter.spec();
    let settings = Settings::parse(&spec.settings).map_err(|invalid| vec![invalid]);
    let settings =
        settings.and_then(|input| values::validate_fields("settings", declared.settings, input.as_object()));
    let credential = validate_credential(declared, &spec.credential);
    let stored_previous = previous;
    let previous = previous
        .iter()
        .map(|credential| validate_credential(declared, credential));
    let previous = previous.collect::<Result<Vec<_>, _>>();
    match (settings, credential, previous) {
        (Ok(settings), Ok(credential), Ok(previous)) => {
            let default_timeout = net.timeout();
            let own_timeout = settings.duration(timeout::FIELD.name);
            let net = own_timeout.map_or_else(|| net.clone(), |timeout| net.with_timeout(timeout));
            let net = net.with_header_case(HeaderCase::from_settings(&settings));
            let trusted =
                trust::parse_certificates(settings.text(trust::CA_CERTIFICATE.name)).unwrap_or_default();
            let net = if trusted.is_empty() {
                net
            } else {
                net.with_trusted_certificates(trusted).map_err(|error| {
                    let field = format!("settings.{}", trust::CA_CERTIFICATE.name);
                    vec![InvalidField::new(field, error.to_string())]
                })?
            };
            let open = |credential, stored: &Bytes, previous| {
                let config = ValidatedConfig {
                    settings: settings.clone(),
                    credential,
                    previous,
                };
                let certificate = ClientCertificate::from_credential(&config.credential)
                    .map_err(|invalid| vec![invalid])?;
                let net_with_certificate =
                    certificate.map(|certificate| net.with_client_certificate(certificate));
                let net = net_with_certificate.as_ref().unwrap_or(&net);
                let link =
                    DriverProcessClient::wrap_if_driver_based(adapter.open(&config, net)?, spec, stored, net);
                Ok::<_, Vec<InvalidField>>(advice::with_advice(link, declared, &config))
            };
            let secrets = std::iter::once(&credential).chain(&previous);
            let secrets: Vec<String> = secrets
                .flat_map(|values| masked::credential_secrets(adapter, values))
                .collect();
            let masked_url = secret_url::masked_url(&credential);
            let link = if previous.is_empty() || declared.family == DestinationFamily::Webhooks {
                open(credential, &spec.credential, previous)?
            } else {
                // Skip a previous credential that does not fit the current settings. For example, the empty credential
                // of keyless access is useless after the destination has switched to a stored key.
                let previous = previous
                    .into_iter()
                    .zip(stored_previous)
                    .filter_map(|(credential, stored)| open(credential, stored, Vec::new()).ok());
                Arc::new(CredentialFallbackClient {
                    spec: declared,
                    newest: open(credential, &spec.credential, Vec::new())?,
                    previous: previous.collect(),
                })
            };
            let link = json_check::wrap_if_paths_are_mapped(link, declared.family, &settings);
            let link = timeout::extend(link, net.timeout().saturating_sub(default_timeout));
            Ok(Arc::new(RedactingClient::new(
                link, declared, &secrets, masked_url,
            )))
        }
        (settings, credential, previous) => {
            let errors = [settings.err(), credential.err(), previous.err()];
            Err(errors.into_iter().flatten().flatten().collect())
        }
    }
}

/// Returns the name of a field that needs data format 3, because older nodes would reject or misread it. `spec` must be
/// a valid destination.
pub fn field_requiring_format_3(spec: &DestinationSpec) -> Option<&'static str> {
    let adapter = find_adapter(&spec.kind)?;
    let settings = Settings::parse(&spec.settings).ok()?;
    let credential = Credential::parse(&spec.credential).ok()?;
    let is_set = |field: &&str| is_present(field, &settings, &credential);
    let fields = adapter.format_3_fields().iter().copied();
    let listed = fields.chain(["settings.forward_trace_context"]).find(is_set);
    if let Some(field) = listed.or_else(|| client_certificate::field_requiring_format_3(&credential)) {
        return Some(field);
    }
    let config = validate_config(adapter.spec(), spec)?;
    if columns::parse_columns_setting(&config.settings.map("columns"))
        .is_ok_and(|columns| columns::has_payload_fields(&columns))
    {
        return Some("settings.columns");
    }
    adapter.field_requiring_format_3(&config)
}

/// Returns the name of a field that needs data format 4, because older nodes would reject it.
pub fn field_requiring_format_4(spec: &DestinationSpec) -> Option<&'static str> {
    let settings = Settings::parse(&spec.settings).ok()?;
    let credential = Credential::parse(&spec.credential).ok()?;
    // Object stores have an older setting that is also named `format`.
    let chat = (spec.kind == "webhook").then_some("settings.format");
    let mut fields = chat.into_iter().chain([
        "settings.timeout",
        "settings.header_case",
        "settings.secret_url",
        "credential.full_url",
    ]);
    fields.find(|field| is_present(field, &settings, &credential))
}

/// Returns whether a field such as `settings.url` is present, with any value.
fn is_present(field: &str, settings: &Settings, credential: &Credential) -> bool {
    match field.split_once('.') {
        Some(("settings", name)) => settings.as_object().contains_key(name),
        Some((_, name)) => credential.as_object().contains_key(name),
        None => false,
    }
}

/// Returns the field that makes a destination use the cluster's issuer. `spec` must be a valid destination.
pub fn field_requiring_issuer(spec: &DestinationSpec) -> Option<&'static str> {
    let adapter = find_adapter(&spec.kind)?;
    adapter.identity_field(&validate_config(adapter.spec(), spec)?)
}

fn validate_config(declared: &AdapterSpec, spec: &DestinationSpec) -> Option<ValidatedConfig> {
    let settings = Settings::parse(&spec.settings).ok()?;
    Some(ValidatedConfig {
        settings: values::validate_fields("settings", declared.settings, settings.as_object()).ok()?,
        credential: validate_credential(declared, &spec.credential).ok()?,
        previous: Vec::new(),
    })
}

fn validate_credential(declared: &AdapterSpec, credential: &[u8]) -> Result<FieldValues, Vec<InvalidField>> {
    let input = Credential::parse(credential).map_err(|invalid| vec![invalid])?;
    values::validate_fields("credential", declared.credential, input.as_object())
}

/// Moves the user name and password from a server's URL into the credential, which is never shown. Users often paste
/// URLs that include both. Returns the new settings and credential, or `None` if nothing can be moved.
pub fn move_url_credentials(kind: &str, settings: &str, credential: &str) -> Option<(String, String)> {
    let declared = find_adapter(kind)?.spec();
    let has = |fields: &[FieldSpec], name| fields.iter().any(|field| field.name == name);
    if !has(declared.settings, "url") || !has(declared.credential, "user") {
        return None;
    }
    let mut settings = Settings::parse(settings.as_bytes()).ok()?;
    let mut credential = Credential::parse(credential.as_bytes()).ok()?;
    let url = settings.as_object().get("url")?.as_str()?;
    let (scheme, rest) = url.split_once("://")?;
    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, path) = location.split_at(location.find('/').unwrap_or(location.len()));
    // An `@` in the path means that the password probably has an unescaped `/`, so moving the password would leave part
    // of it in the URL. Leave the URL unchanged, so that validation rejects it.
    if path.contains('@') {
        return None;
    }
    let (userinfo, hosts) = hosts.rsplit_once('@').unwrap_or(("", hosts));
    let (user, password) = userinfo.split_once(':').unwrap_or((userinfo, ""));
    // `psql` and other clients also accept the user and password as query options.
    let (proof, options): (Vec<_>, Vec<_>) = query
        .split('&')
        .filter(|option| !option.is_empty())
        .map(|option| option.split_once('=').unwrap_or((option, "")))
        .partition(|(name, _)| matches!(*name, "user" | "password"));
    if userinfo.is_empty() && proof.is_empty() {
        return None;
    }
    let options: Vec<String> = options
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let mark = if options.is_empty() { "" } else { "?" };
    let url = format!("{scheme}://{hosts}{path}{mark}{}", options.join("&"));
    for (name, text) in [("user", user), ("password", password)].into_iter().chain(proof) {
        let text = percent_decode(text);
        match credential.as_object().get(name) {
            _ if text.is_empty() => {}
            None | Some(Value::Null) => credential = credential.with_field(name, text),
            Some(input) if *input == text => {}
            // The URL and the credential give different values for this field. Leave the URL unchanged, so that
            // validation rejects it.
            Some(_) => return None,
        }
    }
    settings = settings.with_field("url", url);
    Some((settings.to_json(), credential.to_json()))
}

/// Rejects a URL whose query still contains a password after [`move_url_credentials`] has run. Anyone who can view the
/// destination could read such a password.
pub fn check_url_has_no_password(kind: &str, settings: &str) -> Result<(), Vec<InvalidField>> {
    let fields = find_adapter(kind).map_or(&[][..], |adapter| adapter.spec().credential);
    let settings = Settings::parse(settings.as_bytes()).unwrap_or_default();
    let url = settings.as_object().get("url").and_then(Value::as_str);
    let (before, query) = url.and_then(|url| url.split_once('?')).unwrap_or_default();
    if !fields.iter().any(|field| field.name == "password") {
        return Ok(());
    }
    let is_password = |name: &str| {
        ["password", "passwd", "pwd"]
            .iter()
            .any(|word| name.to_lowercase().ends_with(word))
    };
    let mut options = url::form_urlencoded::parse(query.as_bytes());
    // An unescaped `?` in a password ends the URL's host part, so the rest of the password and its `@` end up in the
    // query. Detect that by an `@` in the query of a URL that has no path.
    let has_path = before
        .split_once("://")
        .is_some_and(|(_, rest)| rest.contains('/'));
    let reason = if options.any(|(name, value)| is_password(&name) && !value.is_empty()) {
        "must not have a password among its options; put the password only in the credential"
    } else if !has_path && query.contains('@') {
        "has an `@` after the host; if the URL contains a password, encode the password's `/`, `?`, `#` and `@` \
         as %2F, %3F, %23 and %40"
    } else {
        return Ok(());
    };
    Err(vec![InvalidField::new("settings.url", reason)])
}

/// Returns only those fields of a credential that Pushrail can generate, such as a signing secret. The other fields are
/// omitted, because the caller supplied them and already knows them.
pub fn generated_credential_fields(kind: &str, credential: &[u8]) -> Option<Bytes> {
    let fields = find_adapter(kind)?.spec().credential.iter();
    let generated = fields.filter(|field| field.presence == FieldRequirement::Generated);
    let input = Credential::parse(credential).ok()?;
    let mut kept = Credential::parse(b"").ok()?;
    for field in generated {
        if let Some(text) = input.as_object().get(field.name).and_then(|value| value.as_str()) {
            kept = kept.with_field(field.name, text.to_owned());
        }
    }
    let is_empty = kept.as_object().is_empty();
    (!is_empty).then(|| kept.to_json().into())
}

pub(crate) fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text)
        .decode_utf8_lossy()
        .into_owned()
}

/// Returns the default entries of a map setting, such as the columns of a table.
pub fn default_map_entries(kind: &str, setting: &str) -> Map<String, Value> {
    let fields = find_adapter(kind).map_or(&[][..], |adapter| adapter.spec().settings);
    let field = fields.iter().find(|field| field.name == setting);
    match field.map(|field| (&field.form, field.presence)) {
        Some((ValueType::Map(_), FieldRequirement::Default(members))) => {
            serde_json::from_str(members).unwrap_or_default()
        }
        _ => Map::new(),
    }
}

/// Adds the fields that Pushrail generates, such as a signing secret, and keeps the values that the caller gave. The
/// API calls this once, before it proposes a new destination.
pub fn add_generated_credential_fields(kind: &str, credential: &[u8]) -> Result<Bytes, Vec<InvalidField>> {
    Ok(parse_and_fill_credential(require_adapter(kind)?, credential)?
        .to_json()
        .into())
}

/// Builds the credential that replaces `before` in a rotation. It has the fields that the caller gave, the fields that
/// Pushrail generates, and the previous values of all other fields.
pub fn build_rotated_credential(kind: &str, input: &[u8], before: &[u8]) -> Result<Bytes, Vec<InvalidField>> {
    let rotated = parse_and_fill_credential(require_adapter(kind)?, input)?;
    let before = Credential::parse(before).map_err(|invalid| vec![invalid])?;
    Ok(rotated.inherit_missing_from(before).to_json().into())
}

/// Returns the optional credential fields that `input` omits, which a rotation therefore leaves unchanged. Each field's
/// name is paired with its default value, which means "not set".
pub fn fields_kept_by_rotation(
    kind: &str,
    input: &[u8],
) -> Result<Vec<(&'static str, &'static str)>, Vec<InvalidField>> {
    let adapter = require_adapter(kind)?;
    let input = parse_and_fill_credential(adapter, input)?;
    let fields = adapter.spec().credential.iter();
    // The settings show whether there is a secret URL, so validation rejects a rotation that would lose it.
    let fields = fields.filter(|field| field.name != secret_url::FULL_URL.name);
    let kept = fields.filter_map(|field| match field.presence {
        FieldRequirement::Default(none) if !input.has_field(field.name) => Some((field.name, none)),
        FieldRequirement::Default(_) | FieldRequirement::Generated | FieldRequirement::Required => None,
    });
    Ok(kept.collect())
}

/// Returns the part of the stored credential `kept` that the caller may see: the fields that the caller supplied in
/// `input`, and the fields that Pushrail generates. The other fields are omitted, because they may be secrets that
/// someone else set. Returns `None` if a field in `input` has a different value in `kept`.
pub fn credential_visible_to_caller(
    kind: &str,
    input: &[u8],
    kept: &[u8],
) -> Result<Option<Bytes>, Vec<InvalidField>> {
    let adapter = require_adapter(kind)?;
    let input = Credential::parse(input).map_err(|invalid| vec![invalid])?;
    let kept = Credential::parse(kept).map_err(|invalid| vec![invalid])?;
    let supplied = adapter.fill_credential(input.clone());
    let same = kept.contains_all(&input.without_generated_nulls(&supplied));
    Ok(same.then(|| kept.retain_fields_in(&supplied).to_json().into()))
}

fn parse_and_fill_credential(
    adapter: &dyn Adapter,
    credential: &[u8],
) -> Result<Credential, Vec<InvalidField>> {
    let credential = Credential::parse(credential).map_err(|invalid| vec![invalid])?;
    Ok(adapter.fill_credential(credential))
}

pub(crate) fn require_adapter(kind: &str) -> Result<&'static dyn Adapter, Vec<InvalidField>> {
    find_adapter(kind).ok_or_else(|| {
        let kinds: Vec<&str> = ALL.iter().map(|adapter| adapter.spec().kind).collect();
        vec![InvalidField {
            field: "kind".to_owned(),
            reason: format!("unknown destination type; valid types: {}", kinds.join(", ")),
        }]
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &[u8] = br#"{"secret":"whsec_old","headers":{"authorization":"Bearer 3f0a"}}"#;

    fn parse_credential(credential: &Bytes) -> serde_json::Value {
        serde_json::from_slice(credential).unwrap()
    }

    #[test]
    fn rotation_keeps_omitted_fields() {
        let generated = parse_credential(&build_rotated_credential("webhook", b"", BEFORE).unwrap());
        let input = parse_credential(
            &build_rotated_credential("webhook", br#"{"secret":"whsec_new"}"#, BEFORE).unwrap(),
        );
        let without =
            parse_credential(&build_rotated_credential("webhook", br#"{"headers":{}}"#, BEFORE).unwrap());

        assert_ne!(generated["secret"], "whsec_old", "the secret is what is rotated");
        assert_eq!(generated["headers"]["authorization"], "Bearer 3f0a");
        assert_eq!(input["secret"], "whsec_new");
        assert_eq!(input["headers"]["authorization"], "Bearer 3f0a");
        assert_eq!(without["headers"], serde_json::json!({}));
    }

    #[test]
    #[cfg(feature = "databases")]
    fn password_never_stays_in_url() {
        let check =
            |url: &str| check_url_has_no_password("postgres", &format!(r#"{{"url":"postgres://{url}"}}"#));

        for url in ["a/x?sslpassword=s", "a/x?PWD=s", "u:123?s@a/x", "u:123?s=t@a"] {
            assert!(check(url).is_err(), "{url}");
        }
        assert_eq!(check("a/x?application_name=me@shop&sslmode=require"), Ok(()));
    }

    #[test]
    fn lists_omitted_fields_as_kept() {
        let kept = |input: &[u8]| fields_kept_by_rotation("webhook", input).unwrap();

        let client =
            ["client_id", "client_secret", "client_certificate", "client_key"].map(|name| (name, ""));
        assert_eq!(kept(b""), [&[("headers", "{}")][..], &client].concat());
        assert_eq!(kept(br#"{"headers":{}}"#), client);
    }

    #[test]
    fn caller_cannot_see_headers_set_by_others() {
        let kept = br#"{"secret":"whsec_new","headers":{"authorization":"Bearer 3f0a"}}"#;

        let generated = credential_visible_to_caller("webhook", b"", kept).unwrap();
        let input = credential_visible_to_caller("webhook", br#"{"secret":"whsec_new"}"#, kept).unwrap();

        for supplied in [generated, input] {
            let supplied = parse_credential(&supplied.unwrap());
            assert_eq!(supplied, serde_json::json!({ "secret": "whsec_new" }));
        }
    }

    #[test]
    fn mismatched_credential_reveals_nothing() {
        let kept = br#"{"secret":"whsec_new","headers":{"authorization":"Bearer 3f0a"}}"#;

        for input in [
            r#"{"secret":"whsec_other"}"#,
            r#"{"headers":{}}"#,
            r#"{"headers":null}"#,
        ] {
            let supplied = credential_visible_to_caller("webhook", input.as_bytes(), kept).unwrap();

            assert_eq!(supplied, None, "{input}");
        }
        for same in [&kept[..], br#"{"secret":null}"#] {
            assert!(
                credential_visible_to_caller("webhook", same, kept)
                    .unwrap()
                    .is_some()
            );
        }
    }
}
