//! `pushrail config`: checks and prints a node's configuration. It reads the same sources as `serve` and contacts
//! no node.

use std::io::{self, Write as _};
use std::path::Path;

use clap::{Args, Subcommand, ValueEnum};
use pushrail_cli::error::CliError;
use pushrail_cli::session::write_stdout;
use pushrail_cli::table::format_table;
use pushrail_core::certificates::{ExpiryWarning, NodeCertificates};
use pushrail_core::config::Config;
use pushrail_core::config::keys::EffectiveValue;
use pushrail_core::config::load::{self, NodeFlags};
use pushrail_core::config::mask::MASK;
use pushrail_core::email::smtp::Mailer;
use pushrail_core::keyring::Keyring;
use pushrail_core::sign_on;
use pushrail_core::telemetry::error_chain;
use pushrail_core::traces;
use pushrail_raft::time::clock::{Clock as _, SystemClock};
use rustix::fs::{Access, access};
use serde_json::{Value, json};

/// Check or print a node's configuration
#[derive(Debug, Args)]
pub(super) struct ConfigArgs {
    #[command(subcommand)]
    pub(super) verb: ConfigCommand,
}

/// The subcommands of `pushrail config`.
#[derive(Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Validate the configuration from flags, the environment and the file, including the keys and certificates that it
    /// refers to. Warns if a certificate expires within 14 days. Exits with 0 if the configuration is valid, and with
    /// 2 if it is not or if a certificate has expired
    #[command(after_help = "\
Examples:
  pushrail config check --config /etc/pushrail/node.toml")]
    Check {
        #[command(flatten)]
        flags: NodeFlags,
    },
    /// Print the effective value and the source of every key; secrets are masked
    Print {
        #[command(flatten)]
        flags: NodeFlags,
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: ConfigFormat,
    },
}

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum ConfigFormat {
    /// A table.
    #[default]
    Table,
    /// One JSON object.
    Json,
    /// A TOML file that `--config` accepts.
    Toml,
}

pub(super) fn run(verb: ConfigCommand) -> Result<(), CliError> {
    match verb {
        ConfigCommand::Check { flags } => {
            let (mut config, _) = load_with_sources(&flags)?;
            // A single node generates these files when it starts, so they need not exist yet.
            if config.generates_key_ring() {
                config.credentials.keys_file.take_if(|path| !path.exists());
            }
            if config.generates_certificate() {
                config.tls.certificate_file = None;
            }
            let keys = Keyring::load(&config.credentials)
                .map(drop)
                .map_err(|error| error_chain(&error));
            let egress = config
                .egress
                .load_proxy()
                .map(drop)
                .map_err(|error| error_chain(&error));
            let roots = config
                .egress
                .load_root_certificates()
                .map(drop)
                .map_err(|error| error_chain(&error));
            let certificates = check_certificates(&config);
            let sign_on = config
                .sign_on
                .as_ref()
                .map_or(Ok(()), sign_on::check_configured_files);
            if let Some(warning) = config.sign_on.as_ref().and_then(|sign_on| sign_on.warning()) {
                drop(writeln!(io::stderr().lock(), "warning: {warning}"));
            }
            let mailer = config.email.as_ref().map(Mailer::new).transpose();
            let directory = check_data_dir(&config.data_dir);
            let problems: Vec<String> = [
                directory.as_ref().map(drop).map_err(Clone::clone),
                keys,
                egress,
                roots,
                traces::check_environment().map_err(|error| error_chain(&error)),
                mailer.map(drop).map_err(|error| error_chain(&error)),
                sign_on.map_err(|error| error_chain(&error)),
                certificates,
            ]
            .into_iter()
            .filter_map(Result::err)
            .collect();
            if !problems.is_empty() {
                return Err(CliError::usage("use this configuration", problems.join("; ")));
            }
            if let Ok(Some(note)) = directory {
                drop(writeln!(io::stderr().lock(), "note: {note}"));
            }
            // Write the confirmation to stderr, because stdout is only for data. Ignore write errors, because the exit
            // code reports the result even if stderr is closed.
            drop(writeln!(
                io::stderr().lock(),
                "the configuration of node {} is valid",
                config.node_id
            ));
            Ok(())
        }
        ConfigCommand::Print { flags, output } => {
            let (_, values) = load_with_sources(&flags)?;
            let text = match output {
                ConfigFormat::Table => format_config_table(&values),
                ConfigFormat::Json => format_json(&values),
                ConfigFormat::Toml => format_toml(&values),
            };
            write_stdout(text.as_bytes())
        }
    }
}

/// Checks that the certificates are usable and have not expired, and prints a warning for each one that is about to.
fn check_certificates(config: &Config) -> Result<(), String> {
    let certificates = NodeCertificates::load(&config.tls).map_err(|error| error_chain(&error))?;
    let mut expired = Vec::new();
    for expiring in certificates.expiry_warnings(SystemClock.wall()) {
        match expiring {
            ExpiryWarning::Soon(message) => drop(writeln!(io::stderr().lock(), "warning: {message}")),
            ExpiryWarning::Expired(message) => expired.push(message),
        }
    }
    if expired.is_empty() {
        Ok(())
    } else {
        Err(expired.join("; "))
    }
}

/// Checks that the data directory is usable, without creating anything. A lack of write access is returned as a note
/// and not as an error, because the user who runs the check is often not the user that the node runs as.
fn check_data_dir(data_dir: &Path) -> Result<Option<String>, String> {
    let here = Path::new(".");
    let ancestors = data_dir
        .ancestors()
        .map(|path| if path.as_os_str().is_empty() { here } else { path });
    let nearest = ancestors.into_iter().find(|path| path.exists()).unwrap_or(here);
    let describe = |problem: &str| {
        format!(
            "data_dir = `{}`: {} {problem}",
            data_dir.display(),
            nearest.display()
        )
    };
    if !nearest.is_dir() {
        return Err(describe("is not a directory"));
    }
    let denied = access(nearest, Access::WRITE_OK | Access::EXEC_OK).err();
    Ok(denied.map(|error| {
        describe(&format!(
            "is not writable by this user ({error}); run the node as a user with write access"
        ))
    }))
}

fn load_with_sources(flags: &NodeFlags) -> Result<(Config, Vec<EffectiveValue>), CliError> {
    load::load_with_sources(flags, std::env::vars_os())
        .map_err(|error| CliError::multiline_usage("read the configuration", &error.to_string()))
}

fn format_config_table(values: &[EffectiveValue]) -> String {
    let rows = values.iter().map(|setting| {
        vec![
            setting.key.to_owned(),
            setting.value.clone(),
            setting.source.to_string(),
        ]
    });
    format_table(&["key", "value", "from"], rows)
}

fn format_json(values: &[EffectiveValue]) -> String {
    let all: Vec<Value> = values
        .iter()
        .map(|setting| json!({ "key": setting.key, "value": setting.value, "from": setting.source.to_string() }))
        .collect();
    format!("{:#}\n", json!({ "configuration": all }))
}

/// Formats the configuration as TOML. Keys without a section come first, followed by the sections in the order in which
/// they first appear.
fn format_toml(values: &[EffectiveValue]) -> String {
    let mut sections: Vec<(&str, String)> = vec![("", String::new())];
    for setting in values {
        let (section, name) = setting.key.rsplit_once('.').unwrap_or(("", setting.key));
        let line = match setting.value.as_str() {
            MASK => format!("# {name} is a secret ({}): set it separately\n", setting.source),
            value => format!("{name} = {}  # {}\n", toml_literal(value), setting.source),
        };
        match sections.iter_mut().find(|(known, _)| *known == section) {
            Some((_, lines)) => lines.push_str(&line),
            None => sections.push((section, format!("\n[{section}]\n{line}"))),
        }
    }
    sections.into_iter().map(|(_, lines)| lines).collect()
}

/// Formats a value as a TOML literal. Integers and booleans are unquoted. All other values become strings, which the
/// loader accepts for every key.
fn toml_literal(value: &str) -> String {
    let bare = matches!(value, "true" | "false") || value.parse::<i64>().is_ok();
    if bare {
        value.to_owned()
    } else {
        toml::Value::String(value.to_owned()).to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    fn flags(config: Option<PathBuf>) -> NodeFlags {
        NodeFlags {
            config,
            node_id: Some("7".to_owned()),
            data_dir: Some("/data \"of\" seven".to_owned()),
            set: vec!["delivery.allowed_networks=10.0.0.0/8,fd00::/8".to_owned()],
            ..NodeFlags::default()
        }
    }

    #[test]
    fn toml_output_round_trips() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.toml");
        let (config, values) =
            load::load_with_sources(&flags(None), std::iter::empty::<(String, String)>()).unwrap();

        std::fs::write(&path, format_toml(&values)).unwrap();

        let only_file = NodeFlags {
            config: Some(path),
            ..NodeFlags::default()
        };
        assert_eq!(
            load::load(&only_file, std::iter::empty::<(String, String)>()).unwrap(),
            config
        );
    }

    #[test]
    fn table_and_json_show_key_value_and_source() {
        let (_, values) =
            load::load_with_sources(&flags(None), std::iter::empty::<(String, String)>()).unwrap();

        let text = format_config_table(&values);
        let json: Value = serde_json::from_str(&format_json(&values)).unwrap();

        let line = text.lines().find(|line| line.starts_with("node_id ")).unwrap();
        let columns: Vec<&str> = line.split_whitespace().collect();
        assert_eq!(columns, ["node_id", "7", "--node-id"]);
        assert_eq!(
            json["configuration"][0],
            json!({ "key": "node_id", "value": "7", "from": "--node-id" })
        );
    }
}
