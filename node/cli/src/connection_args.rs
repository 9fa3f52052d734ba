//! Flags of all client commands: servers, tenant, consistency, paging and output.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use pushrail_api::v1::{Consistency, consistency};
use pushrail_model::shell_syntax;

use crate::error::{CliError, ErrorHint};
use crate::free_text::FreeTextParser;
use crate::{input, times};

// The headings that group the flags in `--help`. Each flag sets its own heading, because clap's `next_help_heading`
// would also apply to the flags that a command declares after the connection and output flags.
const CONNECTION: &str = "Connection options";
const OUTPUT: &str = "Output options";

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable text.
    #[default]
    Table,
    /// One JSON object. Commands that stream results, such as `listen`, print one object per line.
    Json,
    /// Only IDs, one per line.
    Name,
}

/// The connection and output flags.
#[derive(Clone, Debug, Args)]
pub struct ConnectionArgs {
    /// Nodes to connect to, as host:port, or https://host:port for TLS. Separate several with commas or repeat the
    /// flag. If one does not respond, the next is tried
    #[arg(
        long,
        global = true,
        value_name = "ADDRESS",
        env = "PUSHRAIL_SERVER",
        value_delimiter = ',',
        value_parser = parse_id_or_address,
        default_value = "127.0.0.1:7400",
        help_heading = CONNECTION
    )]
    pub(crate) server: Vec<String>,
    /// PEM file with the CA certificates that verify the nodes' certificates [default: the public CAs]
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        env = "PUSHRAIL_CA_FILE",
        value_parser = parse_id_or_address,
        help_heading = CONNECTION
    )]
    pub(crate) ca_file: Option<String>,
    /// Time limit for each call, including retries on other nodes [default: 10s]
    ///
    /// Without this flag, a command fails immediately if no node is reachable. With it, the command keeps trying until
    /// the limit is reached.
    ///
    /// If you set this flag, it also limits the total time of a list command, which prints the rows that it has found
    /// by then. In `listen`, it also limits each request to your receiver.
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        value_parser = times::parse_nonzero_duration,
        help_heading = CONNECTION
    )]
    pub(crate) timeout: Option<std::time::Duration>,
    /// Name under which your changes are recorded in the change log [default: user@host]
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        env = "PUSHRAIL_ACTOR",
        allow_hyphen_values = true,
        value_parser = FreeTextParser(parse_actor),
        help_heading = CONNECTION
    )]
    pub(crate) actor: Option<String>,
    /// File that contains the API key. You can also set PUSHRAIL_API_KEY, or pass `--profile NAME` to read the key and
    /// the server from ~/.config/pushrail/profiles.toml
    #[arg(long, global = true, value_name = "FILE", env = "PUSHRAIL_API_KEY_FILE", help_heading = CONNECTION)]
    pub(crate) api_key_file: Option<PathBuf>,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t, help_heading = OUTPUT)]
    pub(crate) output: OutputFormat,
    /// Print all columns of a table, even if they do not fit the terminal
    #[arg(long, global = true, help_heading = OUTPUT)]
    pub(crate) wide: bool,
    /// Use UTC instead of local time, both in the output and for times in flags
    #[arg(long, global = true, help_heading = OUTPUT)]
    pub(crate) utc: bool,
}

impl ConnectionArgs {
    /// Returns the flags for a command that contacts no node. Such a command must work after a disaster, when the files
    /// that the environment names may be gone.
    pub fn for_offline_command(self) -> Self {
        Self {
            api_key_file: None,
            ca_file: None,
            ..self
        }
    }

    /// Returns the API key, if there is one.
    pub(crate) fn api_key(&self) -> Result<Option<String>, CliError> {
        let key = match &self.api_key_file {
            Some(path) => Some(input::read_text(path)?),
            None => std::env::var("PUSHRAIL_API_KEY").ok(),
        };
        let key = key.map(|key| key.trim().to_owned());
        Ok(key.filter(|key| !key.is_empty()))
    }

    /// Returns the caller's name: the value of `--actor`, or `user@host`.
    pub(crate) fn actor(&self) -> String {
        if let Some(actor) = &self.actor {
            return actor.clone();
        }
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let user = variable("USER").or_else(|| variable("LOGNAME"));
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
        let host = host
            .map(|host| host.trim().to_owned())
            .or_else(|| variable("HOSTNAME"));
        let known = |part: Option<String>| part.unwrap_or_else(|| "unknown".to_owned());
        format!("{}@{}", known(user), known(host))
    }
}

/// The `--tenant` flag.
#[derive(Clone, Debug, Args)]
pub(crate) struct TenantFlag {
    /// ID of the tenant
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    pub(crate) tenant: String,
}

/// The `--request-id` flag, which makes a command safe to repeat.
#[derive(Clone, Debug, Args)]
pub(crate) struct RequestIdFlag {
    /// Idempotency key for this command. Repeating the command with the same ID within 24 hours has no further effect.
    /// By default, an ID is generated, and it is printed if you may need to retry
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = FreeTextParser(parse_non_empty))]
    pub(crate) request_id: Option<String>,
}

/// The `--consistency` flag of commands that read.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConsistencyFlag {
    /// Read consistency: local (may be stale), at-least:TOKEN (includes the write that returned TOKEN) or linearizable
    /// (includes all completed writes)
    #[arg(long, value_name = "HOW", default_value = "local", value_parser = parse_consistency)]
    pub(crate) consistency: Consistency,
}

impl ConsistencyFlag {
    /// Adjusts the advice in a *not found* error. The usual advice is to retry with `--consistency linearizable`. That
    /// is useless if the read was already linearizable, so it is replaced in that case.
    pub(crate) fn adjust_not_found_hint(&self, error: CliError) -> CliError {
        let linearizable = matches!(self.consistency.level, Some(consistency::Level::Linearizable(_)));
        match error.hint() {
            Some(ErrorHint::Command(command)) if linearizable && command.contains("linearizable") => error
                .with_advice(
                    "check the ID and the tenant; the item may also have been deleted after its retention \
                     period",
                ),
            Some(_) | None => error,
        }
    }
}

/// The `--limit` and `--all` flags, which set how many rows a list command prints.
#[derive(Clone, Debug, Args)]
pub(crate) struct PagingFlags {
    /// Maximum number of rows to list
    #[arg(
        long,
        value_name = "NUMBER",
        default_value = "50",
        conflicts_with = "all",
        value_parser = range_parser(1, u32::MAX)
    )]
    pub(crate) limit: u32,
    /// List all rows
    #[arg(long)]
    pub(crate) all: bool,
}

impl PagingFlags {
    /// Returns the maximum number of rows.
    pub(crate) fn max_rows(&self) -> usize {
        if self.all {
            return usize::MAX;
        }
        usize::try_from(self.limit).unwrap_or(usize::MAX)
    }

    /// Returns the number of rows to request in the next page, given that `fetched` rows have been fetched.
    pub(crate) fn next_page_size(&self, fetched: usize) -> u32 {
        let left = self.max_rows().saturating_sub(fetched);
        u32::try_from(left).unwrap_or(u32::MAX).clamp(1, 1000)
    }
}

/// Parses a string. Rejects an empty one, which usually comes from an unset shell variable.
pub(crate) fn parse_non_empty(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("the value must not be empty".to_owned());
    }
    Ok(text.to_owned())
}

/// Parses an id or an address, and trims whitespace. Rejects a value with quotes. These usually come from an
/// environment file, because some tools that load such files do not strip the quotes.
pub(crate) fn parse_id_or_address(input: &str) -> Result<String, String> {
    let input = parse_non_empty(input.trim())?;
    match shell_syntax::describe_stray_shell_syntax(&input) {
        Some(reason) => Err(reason.to_owned()),
        None => Ok(input),
    }
}

fn parse_actor(input: &str) -> Result<String, String> {
    match shell_syntax::check_enclosing_quotes(input) {
        Some(reason) => Err(reason.to_owned()),
        None => parse_non_empty(input),
    }
}

/// Returns a parser for whole numbers from `min` to `max`, inclusive.
pub(crate) fn range_parser(
    min: u32,
    max: u32,
) -> impl Fn(&str) -> Result<u32, String> + Clone + Send + Sync + 'static {
    move |text| {
        let read = text.parse().ok().filter(|number| (min..=max).contains(number));
        read.ok_or_else(|| format!("expected a whole number from {min} to {max}"))
    }
}

fn parse_consistency(text: &str) -> Result<Consistency, String> {
    let level = match text.split_once(':') {
        None if text == "local" => consistency::Level::Local(consistency::Local {}),
        None if text == "linearizable" => consistency::Level::Linearizable(consistency::Linearizable {}),
        Some(("at-least", token)) if !token.is_empty() => consistency::Level::AtLeast(token.to_owned()),
        _ => return Err("expected `local`, `at-least:TOKEN` or `linearizable`".to_owned()),
    };
    Ok(Consistency { level: Some(level) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_errors_state_allowed_values() {
        let read = range_parser(1, 256);

        assert_eq!(read("16"), Ok(16));
        for invalid in ["0", "257", "-1", "x", ""] {
            assert_eq!(
                read(invalid).unwrap_err(),
                "expected a whole number from 1 to 256"
            );
        }
        assert_eq!(parse_non_empty("acme"), Ok("acme".to_owned()));
        assert!(parse_non_empty("").is_err() && parse_non_empty(" ").is_err());
        assert_eq!(parse_id_or_address(" acme\r"), Ok("acme".to_owned()));
        assert!(parse_id_or_address("\"acme\"").is_err() && parse_id_or_address("").is_err());
        assert_eq!(
            parse_actor("Bob \"the Builder\""),
            Ok("Bob \"the Builder\"".to_owned())
        );
        assert!(parse_actor("\"ann\"").is_err());
    }

    #[test]
    fn parses_three_consistency_levels() {
        let at_least = parse_consistency("at-least:tok_1").unwrap();

        assert_eq!(
            at_least.level,
            Some(consistency::Level::AtLeast("tok_1".to_owned()))
        );
        assert!(parse_consistency("local").is_ok());
        assert!(parse_consistency("linearizable").is_ok());
        for invalid in ["", "at-least", "at-least:", "fresh", "local:1"] {
            assert!(parse_consistency(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn linearizable_read_omits_consistency_hint() {
        let missing = || {
            CliError::new("x", "y").with_suggested_command("the same command with --consistency linearizable")
        };
        let fresh = |text: &str| ConsistencyFlag {
            consistency: parse_consistency(text).unwrap(),
        };

        assert!(
            fresh("local")
                .adjust_not_found_hint(missing())
                .render()
                .contains("try: the same")
        );
        assert!(
            fresh("linearizable")
                .adjust_not_found_hint(missing())
                .render()
                .contains("retention period")
        );
    }
}
