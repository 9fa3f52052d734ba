//! `pushrail destinations create`: builds the request from the settings and the credential.

use std::path::Path;

use clap::Args;
use pushrail_adapters::registry;
use pushrail_api::json::of;
use pushrail_api::v1::{CreateDestinationRequest, Route, Subscription};
use serde_json::{Map, Value, json};

use crate::connection_args::{RequestIdFlag, TenantFlag, parse_non_empty};
use crate::destinations::field_args::FieldArgs;
use crate::destinations::setting_args::SettingArgs;
use crate::error::CliError;
use crate::preview::FilterFlags;
use crate::resource::ChangeResponse;
use crate::session::Session;
use crate::{input, routes};

/// The new destination.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// ID of the new destination: up to 128 letters, digits, hyphens, underscores and dots [default: generated]
    #[arg(value_parser = parse_non_empty)]
    pub(super) destination: Option<String>,
    #[command(flatten)]
    pub(super) tenant: TenantFlag,
    /// Destination type. `pushrail kinds list` shows all types, and `pushrail kinds show KIND` shows a type's settings
    #[arg(long, visible_alias = "type", default_value = "webhook", value_parser = parse_non_empty)]
    pub(super) kind: String,
    #[command(flatten)]
    setting_args: SettingArgs,
    /// Send a test event with these settings, and do not create the destination
    #[arg(long)]
    pub(super) test_only: bool,
    /// Event type of the test event. Requires --test-only [default: pushrail.test]
    #[arg(long, value_name = "TYPE", requires = "test_only", value_parser = parse_non_empty)]
    pub(super) test_type: Option<String>,
    /// Use the event type's example from the catalogue as the test event's payload. Requires --test-type
    #[arg(long, requires = "test_type")]
    pub(super) example: bool,
    /// Event types to send, such as order.paid, 'order.*', or '**' for all. Repeat the flag, or separate several
    /// patterns with commas. Creates the destination's route in the same step [default: no route]
    #[arg(long, visible_alias = "event-types", value_parser = parse_non_empty)]
    pattern: Vec<String>,
    #[command(flatten)]
    filter: FilterFlags,
    /// ID of the route that --pattern creates [default: generated]
    #[arg(long, requires = "pattern", value_parser = parse_non_empty)]
    route: Option<String>,
    #[command(flatten)]
    pub(super) request: RequestIdFlag,
    #[command(flatten)]
    fields: FieldArgs,
}

impl CreateArgs {
    /// Builds the create request from the flags. The caller adds the request id.
    pub(super) fn build_request(&self) -> Result<CreateDestinationRequest, CliError> {
        let settings = self.setting_args.settings_json(&self.kind)?;
        if settings == "{}" && self.kind == "webhook" {
            return Err(CliError::usage("create a webhook", "--url is required"));
        }
        let credential = self.setting_args.credential_json()?;
        Ok(self.fields.apply_to_create(CreateDestinationRequest {
            tenant: self.tenant.tenant.clone(),
            destination: self.destination.clone().unwrap_or_default(),
            kind: self.kind.clone(),
            settings,
            credential,
            subscription: self.subscription()?,
            ..CreateDestinationRequest::default()
        }))
    }

    fn subscription(&self) -> Result<Option<Subscription>, CliError> {
        let filter = self.filter.clone().read_source_code().unwrap_or_default();
        if self.pattern.is_empty() && !filter.is_empty() {
            let reason = "a filter needs --pattern; use --pattern '**' for all event types";
            return Err(CliError::usage("create a destination", reason));
        }
        Ok((!self.pattern.is_empty()).then(|| Subscription {
            patterns: self.pattern.clone(),
            filter,
            route: self.route.clone().unwrap_or_default(),
        }))
    }
}

/// Sets one setting. A name with a dot, such as `headers.x`, selects one field of a setting that is an object. The
/// object's other fields keep their values. If the object is not set yet, they get the destination type's defaults.
pub(super) fn insert_setting(settings: &mut Map<String, Value>, kind: &str, name: &str, value: &str) {
    let Some((object, member)) = name.split_once('.') else {
        settings.insert(name.to_owned(), json!(value));
        return;
    };
    let mut members = match settings.remove(object) {
        Some(Value::Object(members)) => members,
        // The setting's current value is a string, so parse it as a JSON object.
        Some(Value::String(text)) => pushrail_model::json::parse_object(&text).unwrap_or_default(),
        None | Some(_) => registry::default_map_entries(kind, object),
    };
    members.insert(member.to_owned(), json!(value));
    settings.insert(object.to_owned(), Value::Object(members));
}

/// Sets the URL to the contents of a file, and marks it as a secret.
pub(super) fn insert_secret_url(settings: &mut Map<String, Value>, path: &Path) -> Result<(), CliError> {
    settings.insert("url".to_owned(), json!(input::read_text(path)?.trim()));
    settings.insert("secret_url".to_owned(), json!(true));
    Ok(())
}

/// Reads a credential from one of two files. The file at `credential_file` has the credential's full JSON object, and
/// the file at `secret` has only the secret. Returns an empty string if neither path is given.
pub(super) fn read_credential(
    credential_file: Option<&Path>,
    secret: Option<&Path>,
) -> Result<String, CliError> {
    match (credential_file, secret) {
        (Some(path), _) => match input::read_text(path)? {
            // Reject an empty file. The server would treat an empty credential as omitted, and generate a new
            // credential.
            text if text.trim().is_empty() => Err(CliError::usage(
                "read the credential",
                format!("{} is empty", path.display()),
            )),
            text => Ok(text),
        },
        (None, Some(path)) => Ok(json!({ "secret": input::read_text(path)?.trim() }).to_string()),
        (None, None) => Ok(String::new()),
    }
}

/// Parses a JSON object.
pub(super) fn parse_json_object(text: &str, label: &str) -> Result<Map<String, Value>, CliError> {
    match pushrail_model::json::parse(text) {
        Ok(Value::Object(map)) => Ok(map),
        Ok(_) => Err(CliError::usage(
            format!("read the {label}"),
            "expected a JSON object",
        )),
        Err(error) => Err(CliError::usage(format!("read the {label}"), error.to_string())),
    }
}

/// Prints a destination with its new credential. The text output shows only the credential fields that Pushrail
/// generated. The user already knows the other fields, and the terminal session might be recorded. `route` is the
/// route that was created with the destination.
pub(super) fn print_with_credential(
    session: &Session,
    response: impl ChangeResponse,
    kind: &str,
    credential: &str,
    route: Option<&Route>,
) -> Result<(), CliError> {
    let generated = registry::generated_credential_fields(kind, credential.as_bytes());
    if credential.is_empty() {
        session.warn(
            "the credential is not shown, because it has been replaced since this request was first made",
        );
    } else if generated.is_some()
        && let Some(again) = session.full_result_hint()
    {
        session.warn(&format!(
            "the credential is not shown with -o name; to see it, run this within 24 hours and before the next \
             rotation: {again}"
        ));
    }
    let text = match &generated {
        Some(generated) => String::from_utf8_lossy(generated).into_owned(),
        None if credential.is_empty() => String::new(),
        None => "as given".to_owned(),
    };
    let credential_json = pushrail_model::json::parse(credential).unwrap_or_default();
    let mut more = vec![("credential", text, credential_json)];
    if let Some(route) = route {
        more.push((
            "route",
            format!("{} ({})", route.route, routes::format_patterns(route)),
            of(route),
        ));
        routes::print_warnings(session, &route.warnings);
    }
    session.show_write_result_with_fields(response, &more)?;
    if generated.is_some() {
        session.print_note("save the credential now: it is shown only once");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use pushrail_api::v1::{ExplicitWaits, ExponentialWaits, retry_policy};

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        create: CreateArgs,
    }

    fn parse_request(line: &[&str]) -> CreateDestinationRequest {
        parse_args(line)
            .unwrap_or_else(|error| panic!("{error}"))
            .build_request()
            .unwrap()
    }

    fn parse_args(line: &[&str]) -> Result<CreateArgs, clap::Error> {
        let fixed = ["x", "--tenant", "acme", "--url", "https://example.com/h"];
        TestCli::try_parse_from(fixed.iter().chain(line)).map(|line| line.create)
    }

    #[test]
    fn parses_explicit_and_exponential_delays() {
        let explicit = parse_request(&["--retry-waits", "1s,5s"]).retry.unwrap();
        let none = parse_request(&["--retry-waits", ""]).retry.unwrap();
        let exponential = parse_request(&["--retry-first", "2s", "--retries", "0", "--retry-window", "1h"])
            .retry
            .unwrap();

        let seconds = |seconds| prost_types::Duration { seconds, nanos: 0 };
        assert_eq!(
            explicit.waits,
            Some(retry_policy::Waits::Explicit(ExplicitWaits {
                waits: vec![seconds(1), seconds(5)]
            }))
        );
        assert_eq!(
            none.waits,
            Some(retry_policy::Waits::Explicit(ExplicitWaits { waits: vec![] }))
        );
        assert_eq!(
            exponential.waits,
            Some(retry_policy::Waits::Exponential(ExponentialWaits {
                first: Some(seconds(2)),
                factor: 0,
                cap: None,
                retries: Some(0)
            }))
        );
        assert_eq!(exponential.window, Some(seconds(3600)));
    }

    #[test]
    fn reads_secret_from_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "whsec_abc\n").unwrap();

        let request = parse_request(&["--secret-file", file.path().to_str().unwrap()]);

        assert_eq!(request.credential, r#"{"secret":"whsec_abc"}"#);
        assert_eq!(request.settings, r#"{"url":"https://example.com/h"}"#);
    }

    #[test]
    fn invalid_value_error_names_flag_and_range() {
        for (line, fields) in [
            (["--concurrency", "0"], "a whole number from 1 to 256"),
            (["--retries", "51"], "a whole number from 0 to 50"),
            (["--retry-waits", "1s,,2s"], "delay 2 is ``: expected a duration"),
            (["--retry-waits", "1s,2"], "delay 2 is `2`"),
            (["--kind", ""], "must not be empty"),
        ] {
            let error = parse_args(&line).unwrap_err().to_string();
            assert!(error.contains(line[0]) && error.contains(fields), "{error}");
        }
    }
}
