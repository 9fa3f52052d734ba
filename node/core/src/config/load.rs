//! Loads the configuration: flags override the environment, which overrides the TOML file, which overrides the
//! defaults.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use pushrail_model::shell_syntax;

use crate::config::Config;
use crate::config::file;
use crate::config::keys::{ConfigKeys, EffectiveValue, ValueSource};
use crate::config::mask;
use crate::config::problem::{ConfigError, ConfigProblem};
use crate::config::single_node;
use crate::text_file;

/// The flags of a node.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct NodeFlags {
    /// Path of the TOML configuration file. deploy/config/node.toml lists every key
    #[arg(long, value_name = "PATH", env = "PUSHRAIL_CONFIG")]
    pub config: Option<PathBuf>,
    /// ID of this node: a positive integer that is unique in the cluster and never reused
    #[arg(long, value_name = "NUMBER")]
    pub node_id: Option<String>,
    /// Directory in which this node stores its data
    #[arg(long, value_name = "PATH")]
    pub data_dir: Option<String>,
    /// Run one node on its own. On an empty directory [default: ./pushrail-data], it forms a cluster and writes its
    /// first API key to secrets/first-key in that directory
    #[arg(long)]
    pub single_node: bool,
    /// Address for the gRPC API [default: 127.0.0.1:7400]
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<String>,
    /// Address for connections from other nodes [default: 127.0.0.1:7401]
    #[arg(long, value_name = "ADDRESS")]
    pub peer_listen: Option<String>,
    /// Address for the HTTP API, the console, /healthz, /readyz and /metrics [default: 127.0.0.1:7402]
    #[arg(long, value_name = "ADDRESS")]
    pub http_listen: Option<String>,
    /// Allow listening on non-loopback addresses without TLS or API keys
    #[arg(long)]
    pub insecure_listen: bool,
    /// Set any configuration key, such as delivery.concurrency=256. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
}

/// Environment variables that start with `PUSHRAIL_` but do not set a configuration key.
const OTHER_VARIABLES: [&str; 13] = [
    "PUSHRAIL_CONFIG",
    "PUSHRAIL_SERVER",
    "PUSHRAIL_TENANT",
    "PUSHRAIL_ACTOR",
    "PUSHRAIL_API_KEY",
    "PUSHRAIL_API_KEY_FILE",
    "PUSHRAIL_CA_FILE",
    "PUSHRAIL_PROFILE",
    "PUSHRAIL_URL",
    "PUSHRAIL_HTTP_SERVERS",
    // Only test builds read this variable.
    "PUSHRAIL_FAULTY_ERA_SECONDS",
    // Container images set the following variables.
    "PUSHRAIL_VERSION",
    "PUSHRAIL_HOME",
];

/// Loads the configuration from the flags, the `PUSHRAIL_…` environment variables and the file.
pub fn load(
    flags: &NodeFlags,
    environment: impl Iterator<Item = (impl Into<OsString>, impl Into<OsString>)>,
) -> Result<Config, ConfigError> {
    load_with_sources(flags, environment).map(|(config, _)| config)
}

/// Like [`load`], but also returns the effective value and source of every key.
pub fn load_with_sources(
    flags: &NodeFlags,
    environment: impl Iterator<Item = (impl Into<OsString>, impl Into<OsString>)>,
) -> Result<(Config, Vec<EffectiveValue>), ConfigError> {
    let mut keys = ConfigKeys::default();
    // Order: each later source overwrites the earlier ones.
    if let Some(path) = &flags.config {
        apply_file(&mut keys, path);
    }
    apply_environment(&mut keys, environment);
    apply_flags(&mut keys, flags);
    single_node::apply_defaults(&mut keys);
    let config = Config::read(&mut keys)?;
    let values = keys.effective_values();
    Ok((config, values))
}

fn apply_file(keys: &mut ConfigKeys, path: &Path) {
    let text = match text_file::read(path) {
        Ok(text) => text,
        Err(error) => {
            let reason = match shell_syntax::describe_stray_shell_syntax(&path.to_string_lossy()) {
                Some(reason) => format!("{error}; {reason}"),
                None => error.to_string(),
            };
            keys.add_problem(ConfigProblem::Unreadable {
                path: path.to_owned(),
                reason,
            });
            return;
        }
    };
    let (entries, faults) = file::parse(&text);
    for fault in faults {
        keys.add_problem(ConfigProblem::Syntax {
            path: path.to_owned(),
            line: fault.line,
            reason: fault.message,
        });
    }
    for entry in entries {
        keys.set(
            &entry.key,
            &entry.value,
            ValueSource::File(path.to_owned(), entry.line),
        );
    }
}

fn apply_environment(
    keys: &mut ConfigKeys,
    environment: impl Iterator<Item = (impl Into<OsString>, impl Into<OsString>)>,
) {
    for (name, value) in environment {
        // Unrelated variables may have names that are not UTF-8.
        let Ok(name) = name.into().into_string() else {
            continue;
        };
        if OTHER_VARIABLES.contains(&name.as_str()) {
            continue;
        }
        let Some(path) = name.strip_prefix("PUSHRAIL_") else {
            continue;
        };
        let value = value.into();
        if is_kubernetes_service_link(path, &value) {
            continue;
        }
        let key = path.to_ascii_lowercase().replace("__", ".");
        match value.into_string() {
            Ok(value) => keys.set(&key, &value, ValueSource::Environment(name)),
            Err(_) => keys.add_problem(ConfigProblem::NotUtf8 { name }),
        }
    }
}

/// Whether Kubernetes set this environment variable. Kubernetes gives every container variables that describe the
/// services in its namespace. A service called `pushrail` leads to names like `PUSHRAIL_SERVICE_HOST`, `PUSHRAIL_PORT`
/// and `PUSHRAIL_PORT_7400_TCP`.
fn is_kubernetes_service_link(path: &str, value: &OsStr) -> bool {
    let url = || value.to_str().is_some_and(|value| value.contains("://"));
    let is_port_suffix = |rest: &str| match rest.strip_prefix('_') {
        Some(number) => number.starts_with(|first: char| first.is_ascii_digit()),
        None => rest.is_empty() && url(),
    };
    let name = format!("_{path}");
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.split("_PORT").skip(1).any(is_port_suffix)
}

fn apply_flags(keys: &mut ConfigKeys, flags: &NodeFlags) {
    for (at, assignment) in flags.set.iter().enumerate() {
        let pair = assignment
            .split_once('=')
            .map(|(key, value)| (key.trim(), value.trim()));
        match pair.filter(|(key, _)| mask::looks_like_config_key(key)) {
            Some((key, value)) => {
                if mask::is_secret_config_key(key) {
                    keys.add_problem(ConfigProblem::ExposedSecret { key: key.to_owned() });
                }
                keys.set(key, value, ValueSource::Flag("--set".to_owned()));
            }
            None => keys.add_problem(ConfigProblem::MalformedSet { position: at + 1 }),
        }
    }
    let named_flags = [
        ("node_id", "--node-id", &flags.node_id),
        ("data_dir", "--data-dir", &flags.data_dir),
        ("listen", "--listen", &flags.listen),
        ("peer_listen", "--peer-listen", &flags.peer_listen),
        ("http_listen", "--http-listen", &flags.http_listen),
    ];
    for (key, flag, value) in named_flags {
        if let Some(value) = value {
            keys.set(key, value, ValueSource::Flag(flag.to_owned()));
        }
    }
    if flags.single_node {
        keys.set(
            "single_node",
            "true",
            ValueSource::Flag("--single-node".to_owned()),
        );
    }
    if flags.insecure_listen {
        keys.set(
            "insecure_listen",
            "true",
            ValueSource::Flag("--insecure-listen".to_owned()),
        );
    }
}

#[cfg(test)]
mod tests;
