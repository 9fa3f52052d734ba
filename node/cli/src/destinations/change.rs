//! `pushrail destinations update` and `rotate`. Secrets come from a file or stdin.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use pushrail_api::v1::{
    Destination, GetDestinationRequest, RotateCredentialRequest, UpdateDestinationRequest,
};
use serde_json::{Map, Value, json};

use crate::change_args::{Version, linearizable};
use crate::connection_args::{RequestId, TenantFlag, text};
use crate::destinations::create::{credential, object, once, set};
use crate::destinations::field_args::FieldArgs;
use crate::error::CliError;
use crate::session::{Session, Trying as _};
use crate::{input, times};

/// The changes to a destination.
#[derive(Debug, Args)]
pub(crate) struct Update {
    /// ID of the destination
    #[arg(value_parser = text)]
    destination: String,
    #[command(flatten)]
    tenant: TenantFlag,
    /// New URL to deliver to. Short for --set url=URL
    #[arg(long, value_parser = text)]
    url: Option<String>,
    /// Change a setting, such as table=events. Use a dot for a nested field, such as batch.wait=5s. Can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = input::pair)]
    set: Vec<(String, String)>,
    /// File with a JSON object of the settings to change, or - for stdin. Each value replaces the whole setting, and
    /// null resets it to its default
    #[arg(long, value_name = "FILE")]
    settings_file: Option<PathBuf>,
    #[command(flatten)]
    version: Version,
    #[command(flatten)]
    request: RequestId,
    #[command(flatten)]
    fields: FieldArgs,
}

/// The new credential.
#[derive(Debug, Args)]
pub(crate) struct Rotate {
    /// ID of the destination
    #[arg(value_parser = text)]
    destination: String,
    #[command(flatten)]
    tenant: TenantFlag,
    /// File with the new credential as a JSON object, or - for stdin. Fields that you omit keep their values, except
    /// that a new signing secret is generated
    #[arg(long, value_name = "FILE")]
    credential_file: Option<PathBuf>,
    /// File that contains only the new value of the credential's `secret` field, such as whsec_…, or - for stdin. The
    /// credential's other fields keep their values
    #[arg(long, value_name = "FILE", conflicts_with = "credential_file")]
    secret_file: Option<PathBuf>,
    /// How long webhooks are signed with both the new and the previous secret, at most 7d [default: 24h]
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    overlap: Option<Duration>,
    #[command(flatten)]
    version: Version,
    #[command(flatten)]
    request: RequestId,
}

/// Updates a destination. The command reads the destination first, and the update fails if the destination's version
/// has changed since that read.
pub(super) async fn update(session: &Session, update: Update) -> Result<(), CliError> {
    let tried = format!("update destination {}", update.destination);
    // Order: read the settings, which may come from stdin, before the first API call. After that call, the command
    // handles Ctrl-C itself, so Ctrl-C could no longer interrupt a blocking read.
    let settings = update.settings()?;
    let present = present(session, &update, &tried).await?;
    let settings = update.set(settings, &present);
    let request = update.request_on(&present, settings);
    let ask = |request_id| {
        session.client.update_destination(UpdateDestinationRequest {
            request_id,
            ..request
        })
    };
    let answer = session.change(|| tried, &update.request, ask).await;
    session.show_change(answer.map_err(|error| error.of_kind(&present.kind))?)
}

async fn present(session: &Session, update: &Update, tried: &str) -> Result<Destination, CliError> {
    let request = GetDestinationRequest {
        tenant: update.tenant.tenant.clone(),
        destination: update.destination.clone(),
        consistency: linearizable(),
    };
    let answer = session.client.get_destination(request).await;
    let answer = answer.trying(|| tried.to_owned())?;
    Ok(answer.destination.unwrap_or_default())
}

impl Update {
    /// Returns the settings from `--settings-file` and `--url` as a JSON object, or `None` if neither flag was given.
    fn settings(&self) -> Result<Option<String>, CliError> {
        let mut settings = match &self.settings_file {
            Some(path) => object(&input::read_text(path)?, "settings")?,
            None if self.url.is_none() => return Ok(None),
            None => Map::new(),
        };
        if let Some(url) = &self.url {
            settings.insert("url".to_owned(), json!(url));
        }
        Ok(Some(Value::Object(settings).to_string()))
    }

    /// Adds the values of `--set` to `settings`. If `--set` changes one field of an object, such as `headers.x`, the
    /// object's other fields are copied from the current destination, `present`.
    fn set(&self, settings: Option<String>, present: &Destination) -> Option<String> {
        if self.set.is_empty() {
            return settings;
        }
        let read = |text: &str| pushrail_model::json::parse_object(text).unwrap_or_default();
        let mut changed = read(settings.as_deref().unwrap_or_default());
        let stands = read(&present.settings);
        for (name, value) in &self.set {
            let object = name.split('.').next().unwrap_or_default();
            if object != name && !changed.contains_key(object) {
                changed.extend(
                    stands
                        .get(object)
                        .map(|members| (object.to_owned(), members.clone())),
                );
            }
            set(&mut changed, &present.kind, name, value);
        }
        Some(Value::Object(changed).to_string())
    }

    /// Builds the update request, without a request id. Unless `--version` was given, the request expects the version
    /// of `present`, the destination as it was just read.
    fn request_on(&self, present: &Destination, settings: Option<String>) -> UpdateDestinationRequest {
        let request = UpdateDestinationRequest {
            tenant: self.tenant.tenant.clone(),
            destination: self.destination.clone(),
            version: self.version.version.unwrap_or(present.version),
            settings,
            ..UpdateDestinationRequest::default()
        };
        self.fields.update(request, present)
    }
}

/// Rotates a credential and prints the new one.
pub(super) async fn rotate(session: &Session, rotate: Rotate) -> Result<(), CliError> {
    let request = RotateCredentialRequest {
        tenant: rotate.tenant.tenant.clone(),
        destination: rotate.destination.clone(),
        credential: credential(rotate.credential_file.as_deref(), rotate.secret_file.as_deref())?,
        overlap: rotate.overlap.map(times::duration),
        version: rotate.version.version.unwrap_or_default(),
        request_id: String::new(),
    };
    let tried = || format!("rotate the credential of destination {}", rotate.destination);
    let ask = |request_id| {
        session.client.rotate_credential(RotateCredentialRequest {
            request_id,
            ..request
        })
    };
    let answer = session.change(tried, &rotate.request, ask).await?;
    let credential = answer.credential.clone();
    let kind = answer.destination.as_ref();
    let kind = kind
        .map(|destination| destination.kind.clone())
        .unwrap_or_default();
    once(session, answer, &kind, &credential, None)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use pushrail_api::v1::retry_policy::Waits;
    use pushrail_api::v1::{ExponentialWaits, RetryPolicy};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        update: Update,
    }

    fn request(line: &[&str]) -> UpdateDestinationRequest {
        let fixed = ["x", "--tenant", "acme", "hook"];
        let given = Line::try_parse_from(fixed.iter().chain(line)).unwrap_or_else(|error| panic!("{error}"));
        let present = Destination {
            kind: "postgres".to_owned(),
            settings: r#"{"headers":{"x-a":"b"},"note":"{\"a\":\"b\"}","url":"https://old.example/"}"#
                .to_owned(),
            version: 7,
            ..Destination::default()
        };
        let settings = given.update.settings().unwrap();
        let settings = given.update.set(settings, &present);
        given.update.request_on(&present, settings)
    }

    #[test]
    fn an_update_has_only_the_given_fields_and_the_version_that_was_read() {
        let url = request(&["--url", "https://new.example/"]);
        let concurrency = request(&["--concurrency", "3", "--version", "5"]);
        let retry = request(&["--retries", "2"]);
        let header = request(&["--set", "headers.x-c=d"]);
        let of_text = request(&["--set", "note.c=d"]);
        let of_default = request(&["--set", "columns.shop=tenant"]);

        let headers = r#"{"headers":{"x-a":"b","x-c":"d"}}"#;
        assert_eq!(header.settings.as_deref(), Some(headers));
        assert_eq!(of_text.settings.as_deref(), Some(r#"{"note":{"a":"b","c":"d"}}"#));
        let columns = r#"{"columns":{"accepted_at":"accepted","event_id":"id","event_type":"type","payload":"payload","shop":"tenant"}}"#;
        assert_eq!(of_default.settings.as_deref(), Some(columns));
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
