//! Generates the steps that prepare a receiving system, with the customer's names filled in. The API and the portal
//! show these steps. The manual's page for each destination type is generated from them, and `tests/destinations` runs
//! the code blocks of those pages on real servers.
//!
//! Invariant: a step never contains a secret. It has a placeholder instead, and the step fails unless the user replaces
//! the placeholder.

mod aws;
mod federation;
mod queues;
mod services;
mod tables;

use serde_json::{Map, Value};

use crate::identity::FederatedPrincipal;
use crate::registry;
use crate::settings::columns::{self, EventPart};
use crate::settings::upsert_key::UpsertKey;
use crate::settings::value_type::ValueType;
use crate::settings::{Credential, InvalidField, Settings, values};
use crate::spec::{AdapterSpec, DestinationFamily, FieldSpec};

/// The placeholder for a new user's password. It is a syntax error in every language, so that nobody creates a user
/// with a publicly known password by accident.
const PASSWORD: &str = "<password in quotes>";
/// The instruction that is appended to the text of each step whose code contains [`PASSWORD`].
const CHOOSE_PASSWORD: &str =
    "Replace the placeholder with a new password, and enter the same password as the destination's password.";
/// The name of the new user, unless the credential names one.
const USER: &str = "event_writer";

/// What is known about a destination before it is created.
#[derive(Clone, Copy)]
pub struct DestinationDraft<'a> {
    /// The destination type.
    pub kind: &'a str,
    /// The settings as a JSON object, which may be incomplete.
    pub settings: &'a str,
    /// The credential as a JSON object, which may be incomplete. Only its fields that are not secret are read.
    pub credential: &'a str,
    /// The value of `{tenant}` in names.
    pub tenant: &'a str,
    /// The value of `{type}` in names.
    pub event_type: &'a str,
    /// The issuer and the tenant's subject, for keyless access. `None` while the cluster's issuer is off.
    pub principal: Option<FederatedPrincipal<'a>>,
}

/// The steps for one destination.
#[derive(Debug)]
pub struct SetupGuide {
    /// The steps, in order.
    pub steps: Vec<SetupStep>,
    /// The fields that are invalid. The steps use example values in their place.
    pub warnings: Vec<InvalidField>,
}

/// One instruction, with the code that carries it out.
#[derive(Debug)]
pub struct SetupStep {
    /// What to do. Text between backticks is code.
    pub text: String,
    /// The language of `code`, or an empty string if there is no code.
    pub language: &'static str,
    /// The statements, commands or policy to copy.
    pub code: String,
}

/// Returns the steps for a destination. Fails only if its type is unknown, or its JSON cannot be parsed.
pub fn generate_steps(draft: DestinationDraft<'_>) -> Result<SetupGuide, Vec<InvalidField>> {
    let spec = registry::require_adapter(draft.kind)?.spec();
    let (settings, credential) = registry::move_url_credentials(draft.kind, draft.settings, draft.credential)
        .unwrap_or_else(|| (draft.settings.to_owned(), draft.credential.to_owned()));
    let mut names = DraftSettingsReader {
        spec,
        settings: Settings::parse(settings.as_bytes()).map_err(|invalid| vec![invalid])?,
        credential: Credential::parse(credential.as_bytes()).map_err(|invalid| vec![invalid])?,
        tenant: draft.tenant,
        event_type: draft.event_type,
        principal: draft.principal,
        warnings: Vec::new(),
    };
    let mut steps = match spec.kind {
        "amplitude" => services::amplitude_steps(),
        "azure_blob" => federation::azure_blob_steps(&mut names),
        "bigquery" => tables::bigquery_steps(&mut names),
        "clickhouse" => tables::clickhouse_steps(&mut names),
        "cloudevents" => services::cloudevents_steps(),
        "gcs" => services::gcs_steps(&mut names),
        "kafka" => queues::kafka_steps(&mut names),
        "mixpanel" => services::mixpanel_steps(),
        "mongodb" => services::mongodb_steps(&mut names),
        "mysql" => tables::mysql_steps(&mut names),
        "nats" => queues::nats_steps(&mut names),
        "postgres" => tables::postgres_steps(&mut names),
        "rabbitmq" => queues::rabbitmq_steps(&mut names),
        "s3" => services::s3_steps(&mut names),
        "segment" => services::segment_steps(),
        "snowflake" => tables::snowflake_steps(&mut names),
        "sqs" => queues::sqs_steps(&mut names),
        "webhook" => services::webhook_steps(&mut names),
        _ => Vec::new(),
    };
    if let (DestinationFamily::Storage, Some(first)) = (spec.family, steps.first_mut()) {
        first.text.push_str(services::object_format_note(&mut names));
    }
    Ok(SetupGuide {
        steps,
        warnings: names.warnings,
    })
}

impl SetupStep {
    fn from_text(text: impl Into<String>) -> Self {
        Self::with_code(text, "", String::new())
    }

    fn with_code(text: impl Into<String>, language: &'static str, code: String) -> Self {
        Self {
            text: text.into(),
            language,
            code,
        }
    }
}

/// Reads names from incomplete settings. Each field is validated on its own, and an invalid one counts as missing.
struct DraftSettingsReader<'a> {
    spec: &'static AdapterSpec,
    settings: Settings,
    credential: Credential,
    tenant: &'a str,
    event_type: &'a str,
    principal: Option<FederatedPrincipal<'a>>,
    warnings: Vec<InvalidField>,
}

impl DraftSettingsReader<'_> {
    /// Returns a string setting.
    fn setting(&mut self, name: &str) -> Option<String> {
        let value = validate_field("settings", self.spec.settings, self.settings.as_object(), name);
        self.value_or_warning(value)?.as_str().map(str::to_owned)
    }

    /// Returns a string setting, or `fallback` if it is missing.
    fn setting_or(&mut self, name: &str, fallback: &str) -> String {
        self.setting(name).unwrap_or_else(|| fallback.to_owned())
    }

    /// Returns a field of the credential that is not secret.
    fn public_credential_field(&mut self, name: &str) -> Option<String> {
        let value = validate_field(
            "credential",
            self.spec.credential,
            self.credential.as_object(),
            name,
        );
        self.value_or_warning(value)?.as_str().map(str::to_owned)
    }

    fn user(&mut self) -> String {
        self.public_credential_field("user")
            .unwrap_or_else(|| USER.to_owned())
    }

    fn value_or_warning<T>(&mut self, value: Result<Option<T>, Vec<InvalidField>>) -> Option<T> {
        for invalid in value.as_ref().err().into_iter().flatten() {
            if !self.warnings.contains(invalid) {
                self.warnings.push(invalid.clone());
            }
        }
        value.ok().flatten()
    }

    /// Returns the path and the query of the `url` setting, both still percent-encoded. The path has no leading slash.
    fn url_path_and_query(&mut self) -> (String, String) {
        let url = self.setting("url").unwrap_or_default();
        let rest = url.split_once("://").map_or("", |(_, rest)| rest);
        let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
        // Ignore the path if the URL contains an `@`. What looks like the path may then be part of a password with an
        // unescaped `/`.
        let path = location.split_once('/').filter(|_| !location.contains('@'));
        (path.map_or("", |(_, path)| path).to_owned(), query.to_owned())
    }

    /// Returns the decoded path of the setting `url`, which names a database or a virtual host.
    fn url_path(&mut self) -> Option<String> {
        let path = registry::percent_decode(&self.url_path_and_query().0);
        (!path.is_empty() && !path.contains(char::is_control)).then_some(path)
    }

    /// Returns the table's name, and a sentence to add to the step if each event type has its own table.
    fn table_name_and_note(&mut self) -> (String, &'static str) {
        self.table_and_note_from_setting("table")
    }

    /// Like [`Self::table`], for a setting with another name.
    fn table_and_note_from_setting(&mut self, setting: &str) -> (String, &'static str) {
        let template = self.setting_or(setting, "events");
        let note = if template.contains("{type}") {
            " Each event type has its own table, so repeat this for every type that you receive."
        } else {
            ""
        };
        let name = template.replace("{type}", &self.event_type.replace('.', "_"));
        (name.replace("{tenant}", self.tenant), note)
    }

    /// Expands the template of a topic or routing key.
    fn expand_template(&self, template: &str) -> String {
        template
            .replace("{type}", self.event_type)
            .replace("{tenant}", self.tenant)
    }

    /// Returns the table's columns, starting with the column that stores the event's id.
    fn columns(&mut self) -> Vec<(String, EventPart)> {
        let mut columns: Vec<_> = self.column_mapping("columns").into_iter().collect();
        columns.sort_by(|left, other| left.1.cmp(&other.1));
        columns
    }

    /// Returns the columns or fields of the upsert key. The list is empty if the destination only inserts.
    fn upsert_key(&mut self) -> Vec<String> {
        let text = self.setting_or("upsert_key", "");
        let key = match self.spec.kind {
            "mongodb" => UpsertKey::parse_for_documents(&text, &self.column_mapping("fields"))
                .map(|read| read.unzip().0),
            _ => UpsertKey::parse(&text, &self.column_mapping("columns")),
        };
        self.value_or_warning(key)
            .map(|key| key.columns)
            .unwrap_or_default()
    }

    /// Returns a setting that maps names to parts of the event.
    fn column_mapping(&mut self, name: &str) -> columns::ColumnMapping {
        let input = validate_field("settings", self.spec.settings, self.settings.as_object(), name);
        let members = match self.value_or_warning(input) {
            Some(Value::Object(members)) => members,
            Some(Value::String(text)) => pushrail_model::json::parse_object(text).unwrap_or_default(),
            Some(_) | None => registry::default_map_entries(self.spec.kind, name),
        };
        columns::parse_columns_setting(&members).unwrap_or_default()
    }
}

/// Validates one field. Returns `None` if the field is missing, empty or secret.
fn validate_field(
    section: &str,
    fields: &'static [FieldSpec],
    input: &Map<String, Value>,
    name: &str,
) -> Result<Option<Value>, Vec<InvalidField>> {
    let field = fields
        .iter()
        .find(|field| field.name == name && !matches!(field.form, ValueType::Secret(_)));
    let value = input
        .get(name)
        .filter(|value| !value.is_null() && value.as_str() != Some(""));
    let (Some(field), Some(value)) = (field, value) else {
        return Ok(None);
    };
    let alone = Map::from_iter([(name.to_owned(), value.clone())]);
    values::validate_fields(section, std::slice::from_ref(field), &alone)?;
    Ok(Some(value.clone()))
}

/// Returns the email address of a Google service account, and the commands that create the account and its key file.
fn google_service_account_setup(
    names: &mut DraftSettingsReader<'_>,
    project: Option<&str>,
) -> (String, String) {
    let email = names.public_credential_field("client_email");
    let name = email.as_deref().and_then(|email| email.split('@').next());
    let name = crate::quote::shell_argument(name.unwrap_or("event-writer"));
    // The addresses of a domain-scoped project, such as `example.com:shop`, contain `shop.example.com`.
    let host = project.map(|project| match project.split_once(':') {
        Some((domain, id)) => format!("{id}.{domain}"),
        None => project.to_owned(),
    });
    let email = match (email, host) {
        (Some(email), _) => crate::quote::shell_argument(&email),
        (None, Some(host)) => crate::quote::shell_argument(&format!("{name}@{host}.iam.gserviceaccount.com")),
        (None, None) => {
            let host = r"$(gcloud config get-value project | sed -E 's/(.*):(.*)/\2.\1/')";
            format!("\"{name}@{host}.iam.gserviceaccount.com\"")
        }
    };
    let project = project.map_or_else(String::new, |project| {
        format!(" --project {}", crate::quote::shell_argument(project))
    });
    let commands = format!(
        "gcloud iam service-accounts create {name}{project}\n\
         gcloud iam service-accounts keys create key.json --iam-account {email}"
    );
    (email, commands)
}

#[cfg(test)]
mod tests;
