//! The flags that specify the settings and the credential of a destination that does not exist yet.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Map, Value, json};

use crate::connection_args::parse_non_empty;
use crate::destinations::create::{insert_secret_url, insert_setting, parse_json_object, read_credential};
use crate::error::CliError;
use crate::input;

/// The settings and the credential of a new destination.
#[derive(Debug, Args)]
pub(crate) struct SettingArgs {
    /// URL to deliver to. Short for --set url=URL
    #[arg(long, value_parser = parse_non_empty)]
    url: Option<String>,
    /// File with a webhook URL that contains a secret, or - for stdin. Its path and query are never shown. Short for
    /// --url URL --set secret_url=true
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    secret_url_file: Option<PathBuf>,
    /// A setting of the destination type, such as table=events or batch.wait=5s. Can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = input::parse_name_value)]
    set: Vec<(String, String)>,
    /// File with the settings as a JSON object, or - for stdin
    #[arg(long, value_name = "FILE")]
    settings_file: Option<PathBuf>,
    /// File with the credential as a JSON object, or - for stdin [default: generated, if the type supports that]
    #[arg(long, value_name = "FILE")]
    credential_file: Option<PathBuf>,
    /// File that contains only the value of the credential's `secret` field, such as whsec_…, or - for stdin
    #[arg(long, value_name = "FILE", conflicts_with = "credential_file")]
    secret_file: Option<PathBuf>,
}

impl SettingArgs {
    /// Returns the settings as a JSON object.
    pub(crate) fn settings_json(&self, kind: &str) -> Result<String, CliError> {
        let mut settings = match &self.settings_file {
            Some(path) => parse_json_object(&input::read_text(path)?, "settings")?,
            None => Map::new(),
        };
        if let Some(path) = &self.secret_url_file {
            insert_secret_url(&mut settings, path)?;
        }
        if let Some(url) = &self.url {
            settings.insert("url".to_owned(), json!(url));
        }
        for (name, value) in &self.set {
            insert_setting(&mut settings, kind, name, value);
        }
        Ok(Value::Object(settings).to_string())
    }

    /// Returns the credential as a JSON object, or an empty string if none is given.
    pub(crate) fn credential_json(&self) -> Result<String, CliError> {
        read_credential(self.credential_file.as_deref(), self.secret_file.as_deref())
    }
}
