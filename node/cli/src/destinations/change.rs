//! `pushrail destinations update` and `rotate`. Secrets come from a file or stdin.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use pushrail_api::v1::{
    Destination, GetDestinationRequest, RotateCredentialRequest, UpdateDestinationRequest,
};
use serde_json::{Map, Value, json};

use crate::change_args::{VersionFlag, linearizable_consistency};
use crate::connection_args::{RequestIdFlag, TenantFlag, parse_non_empty};
use crate::destinations::create::{
    insert_secret_url, insert_setting, parse_json_object, print_with_credential, read_credential,
};
use crate::destinations::field_args::FieldArgs;
use crate::error::CliError;
use crate::node_release::require_release_0_3;
use crate::session::{ErrorContext as _, Session};
use crate::{input, times};

/// The changes to a destination.
#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    /// ID of the destination
    #[arg(value_parser = parse_non_empty)]
    destination: String,
    #[command(flatten)]
    tenant: TenantFlag,
    /// New URL to deliver to. Short for --set url=URL
    #[arg(long, value_parser = parse_non_empty)]
    url: Option<String>,
    /// File with a webhook URL that contains a secret, or - for stdin. Its path and query are never shown. Short for
    /// --url URL --set secret_url=true
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    secret_url_file: Option<PathBuf>,
    /// Change a setting, such as table=events. Use a dot for a nested field, such as batch.wait=5s. Can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = input::parse_name_value)]
    set: Vec<(String, String)>,
    /// File with a JSON object of the settings to change, or - for stdin. Each value replaces the whole setting, and
    /// null resets it to its default
    #[arg(long, value_name = "FILE")]
    settings_file: Option<PathBuf>,
    #[command(flatten)]
    version: VersionFlag,
    #[command(flatten)]
    request: RequestIdFlag,
    #[command(flatten)]
    fields: FieldArgs,
}

/// The new credential.
#[derive(Debug, Args)]
pub(crate) struct RotateArgs {
    /// ID of the destination
    #[arg(value_parser = parse_non_empty)]
    destination: String,
    #[command(flatten)]
    tenant: TenantFlag,
    /// File with the new credential as a JSON object, or - for stdin. Fields that you omit keep their values, except
    /// that a new signing secret is generated unless you pass --keep-secret
    #[arg(long, value_name = "FILE")]
    credential_file: Option<PathBuf>,
    /// File that contains only the new value of the credential's `secret` field, such as whsec_…, or - for stdin. The
    /// credential's other fields keep their values
    #[arg(long, value_name = "FILE", conflicts_with = "credential_file")]
    secret_file: Option<PathBuf>,
    /// Keep the signing secret, for example when you renew a client certificate or change a secret header
    #[arg(long, conflicts_with = "secret_file")]
    keep_secret: bool,
    /// How long webhooks are signed with both the new and the previous secret, at most 7d [default: 24h]
    #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
    overlap: Option<Duration>,
    #[command(flatten)]
    version: VersionFlag,
    #[command(flatten)]
    request: RequestIdFlag,
}

/// Updates a destination. The command reads the destination first, and the update fails if the destination's version
/// has changed since that read.
pub(super) async fn update(session: &Session, update: UpdateArgs) -> Result<(), CliError> {
    let action = format!("update destination {}", update.destination);
    // Order: read the settings, which may come from stdin, before the first API call. After that call, the command
    // handles Ctrl-C itself, so Ctrl-C could no longer interrupt a blocking read.
    let settings = update.settings_json()?;
    let current = fetch_current_destination(session, &update, &action).await?;
    let settings = update.apply_set_flags(settings, &current);
    let request = update.build_request(&current, settings);
    let send = |request_id| {
        session.client.update_destination(UpdateDestinationRequest {
            request_id,
            ..request
        })
    };
    let response = session.send_write_request(|| action, &update.request, send).await;
    session.show_write_result(response.map_err(|error| error.with_kind_in_suggested_command(&current.kind))?)
}

async fn fetch_current_destination(
    session: &Session,
    update: &UpdateArgs,
    action: &str,
) -> Result<Destination, CliError> {
    let request = GetDestinationRequest {
        tenant: update.tenant.tenant.clone(),
        destination: update.destination.clone(),
        consistency: linearizable_consistency(),
    };
    let response = session.client.get_destination(request).await;
    let response = response.with_action(|| action.to_owned())?;
    Ok(response.destination.unwrap_or_default())
}

impl UpdateArgs {
    /// Returns the settings from `--settings-file` and the URL flags as a JSON object, or `None` if none was given.
    fn settings_json(&self) -> Result<Option<String>, CliError> {
        let mut settings = match &self.settings_file {
            Some(path) => parse_json_object(&input::read_text(path)?, "settings")?,
            None if self.url.is_none() && self.secret_url_file.is_none() => return Ok(None),
            None => Map::new(),
        };
        if let Some(path) = &self.secret_url_file {
            insert_secret_url(&mut settings, path)?;
        }
        if let Some(url) = &self.url {
            settings.insert("url".to_owned(), json!(url));
        }
        Ok(Some(Value::Object(settings).to_string()))
    }

    /// Adds the values of `--set` to `settings`. If `--set` changes one field of an object, such as `headers.x`, the
    /// object's other fields are copied from the current destination, `current`.
    fn apply_set_flags(&self, settings: Option<String>, current: &Destination) -> Option<String> {
        if self.set.is_empty() {
            return settings;
        }
        let read = |text: &str| pushrail_model::json::parse_object(text).unwrap_or_default();
        let mut changed = read(settings.as_deref().unwrap_or_default());
        let stored = read(&current.settings);
        for (name, value) in &self.set {
            let object = name.split('.').next().unwrap_or_default();
            if object != name && !changed.contains_key(object) {
                changed.extend(
                    stored
                        .get(object)
                        .map(|members| (object.to_owned(), members.clone())),
                );
            }
            insert_setting(&mut changed, &current.kind, name, value);
        }
        Some(Value::Object(changed).to_string())
    }

    /// Builds the update request, without a request id. Unless `--version` was given, the request expects the version
    /// of `current`, the destination as it was just read.
    fn build_request(&self, current: &Destination, settings: Option<String>) -> UpdateDestinationRequest {
        let request = UpdateDestinationRequest {
            tenant: self.tenant.tenant.clone(),
            destination: self.destination.clone(),
            version: self.version.version.unwrap_or(current.version),
            settings,
            ..UpdateDestinationRequest::default()
        };
        self.fields.apply_to_update(request, current)
    }
}

/// Rotates a credential and prints the new one.
pub(super) async fn rotate_credential(session: &Session, rotate: RotateArgs) -> Result<(), CliError> {
    let request = RotateCredentialRequest {
        tenant: rotate.tenant.tenant.clone(),
        destination: rotate.destination.clone(),
        credential: read_credential(rotate.credential_file.as_deref(), rotate.secret_file.as_deref())?,
        overlap: rotate.overlap.map(times::duration_to_proto),
        keep_secret: rotate.keep_secret,
        version: rotate.version.version.unwrap_or_default(),
        request_id: String::new(),
    };
    // An older node would ignore the flag and replace the signing secret.
    let client = if rotate.keep_secret {
        require_release_0_3(session, &request.tenant, "--keep-secret").await?;
        session.client.pinned()
    } else {
        session.client.clone()
    };
    let action = || format!("rotate the credential of destination {}", rotate.destination);
    let send = |request_id| {
        client.rotate_credential(RotateCredentialRequest {
            request_id,
            ..request
        })
    };
    let response = session.send_write_request(action, &rotate.request, send).await?;
    let credential = response.credential.clone();
    let kind = response.destination.as_ref();
    let kind = kind
        .map(|destination| destination.kind.clone())
        .unwrap_or_default();
    print_with_credential(session, response, &kind, &credential, None)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use pushrail_api::v1::retry_policy::Waits;
    use pushrail_api::v1::{ExponentialWaits, RetryPolicy};

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        update: UpdateArgs,
    }

    fn parse_request(line: &[&str]) -> UpdateDestinationRequest {
        let fixed = ["x", "--tenant", "acme", "hook"];
        let parsed =
            TestCli::try_parse_from(fixed.iter().chain(line)).unwrap_or_else(|error| panic!("{error}"));
        let current = Destination {
            kind: "postgres".to_owned(),
            settings: r#"{"headers":{"x-a":"b"},"note":"{\"a\":\"b\"}","url":"https://old.example/"}"#
                .to_owned(),
            version: 7,
            ..Destination::default()
        };
        let settings = parsed.update.settings_json().unwrap();
        let settings = parsed.update.apply_set_flags(settings, &current);
        parsed.update.build_request(&current, settings)
    }

    #[test]
    fn update_sends_set_fields_and_version() {
        let url = parse_request(&["--url", "https://new.example/"]);
        let concurrency = parse_request(&["--concurrency", "3", "--version", "5"]);
        let retry = parse_request(&["--retries", "2"]);
        let header = parse_request(&["--set", "headers.x-c=d"]);
        let from_text = parse_request(&["--set", "note.c=d"]);
        let from_default = parse_request(&["--set", "columns.shop=tenant"]);

        let headers = r#"{"headers":{"x-a":"b","x-c":"d"}}"#;
        assert_eq!(header.settings.as_deref(), Some(headers));
        assert_eq!(
            from_text.settings.as_deref(),
            Some(r#"{"note":{"a":"b","c":"d"}}"#)
        );
        let columns = r#"{"columns":{"accepted_at":"accepted","event_id":"id","event_type":"type","payload":"payload","shop":"tenant"}}"#;
        assert_eq!(from_default.settings.as_deref(), Some(columns));
        assert_eq!(url.settings.as_deref(), Some(r#"{"url":"https://new.example/"}"#));
        assert_eq!((url.version, url.retry, url.concurrency), (7, None, None));
        assert_eq!(
            (concurrency.version, concurrency.settings, concurrency.concurrency),
            (5, None, Some(3))
        );
        assert_eq!((retry.version, retry.description), (7, None));
        assert_eq!(
            retry.retry,
            Some(RetryPolicy {
                waits: Some(Waits::Exponential(ExponentialWaits {
                    retries: Some(2),
                    ..ExponentialWaits::default()
                })),
                window: None,
                floor: None,
            })
        );
    }
}
