//! Flags of all client commands: servers, tenant, consistency, paging and output.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use pushrail_api::v1::{Consistency, consistency};
use pushrail_model::stray;

use crate::error::{CliError, Help};
use crate::free_text::FreeText;
use crate::{input, times};

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// A table.
    #[default]
    Table,
    /// One JSON object; for a batch of events and for `listen`, one for each event on its own line (NDJSON).
    Json,
    /// Only ids, one a line.
    Name,
}

/// The connection and output flags.
#[derive(Clone, Debug, Args)]
pub struct ConnectionArgs {
    /// Nodes to connect to, as host:port, or https://host:port for TLS; separated by commas or in several flags, and
    /// tried in turn until one answers
    #[arg(
        long,
        global = true,
        value_name = "ADDRESS",
        env = "PUSHRAIL_SERVER",
        value_delimiter = ',',
        value_parser = bare,
        default_value = "127.0.0.1:7400"
    )]
    pub(crate) server: Vec<String>,
    /// PEM file of the authorities that signed the nodes' certificates [default: the public authorities]
    #[arg(long, global = true, value_name = "PATH", env = "PUSHRAIL_CA_FILE", value_parser = bare)]
    pub(crate) ca_file: Option<String>,
    /// Time limit of each call, including repeats on other nodes, and of a whole list, which then shows what was found;
    /// if set, also waits for nodes that cannot be reached [default: 10s a call, but fails at once if no node listens]
    #[arg(long, global = true, value_name = "DURATION", value_parser = times::span_above_nothing)]
    pub(crate) timeout: Option<std::time::Duration>,
    /// Caller's name in the change log [default: user@host]
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        env = "PUSHRAIL_ACTOR",
        allow_hyphen_values = true,
        value_parser = FreeText(actor)
    )]
    pub(crate) actor: Option<String>,
    /// File with the API key; it can also be in PUSHRAIL_API_KEY. `--profile NAME` takes both, and the server, from
    /// ~/.config/pushrail/profiles.toml
    #[arg(long, global = true, value_name = "FILE", env = "PUSHRAIL_API_KEY_FILE")]
    pub(crate) api_key_file: Option<PathBuf>,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t)]
    pub(crate) output: Format,
    /// Print all columns of a table, however wide
    #[arg(long, global = true)]
    pub(crate) wide: bool,
    /// Print times in UTC instead of local time
    #[arg(long, global = true)]
    pub(crate) utc: bool,
}

impl ConnectionArgs {
    /// Returns the API key, if there is one.
    pub(crate) fn api_key(&self) -> Result<Option<String>, CliError> {
        let key = match &self.api_key_file {
            Some(path) => Some(input::read_text(path)?),
            None => std::env::var("PUSHRAIL_API_KEY").ok(),
        };
        let key = key.map(|key| key.trim().to_owned());
        Ok(key.filter(|key| !key.is_empty()))
    }

    /// Returns the caller's name: the given one, or user and host.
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

/// The tenant.
#[derive(Clone, Debug, Args)]
pub(crate) struct TenantFlag {
    /// The tenant
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = bare)]
    pub(crate) tenant: String,
}

/// The request id.
#[derive(Clone, Debug, Args)]
pub(crate) struct RequestId {
    /// Makes a repeat of this command harmless for a day [default: generated, and printed if a repeat may need it]
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = FreeText(text))]
    pub(crate) request_id: Option<String>,
}

/// The consistency of a read.
#[derive(Clone, Debug, Args)]
pub(crate) struct Fresh {
    /// Consistency of the read: local, at-least:TOKEN or linearizable
    #[arg(long, value_name = "HOW", default_value = "local", value_parser = consistency)]
    pub(crate) consistency: Consistency,
}

impl Fresh {
    /// Adjusts the help of a *not found* error: after a linearizable read, a newer state cannot help.
    pub(crate) fn found(&self, error: CliError) -> CliError {
        let linearizable = matches!(self.consistency.level, Some(consistency::Level::Linearizable(_)));
        match error.help() {
            Some(Help::Command(command)) if linearizable && command.contains("linearizable") => {
                error.advising("it is another tenant's, or its retention is over, or it never was")
            }
            Some(_) | None => error,
        }
    }
}

/// The size of a list.
#[derive(Clone, Debug, Args)]
pub(crate) struct Pages {
    /// Largest number of rows
    #[arg(
        long,
        value_name = "NUMBER",
        default_value = "50",
        conflicts_with = "all",
        value_parser = number(1, u32::MAX)
    )]
    pub(crate) limit: u32,
    /// List all rows
    #[arg(long)]
    pub(crate) all: bool,
}

impl Pages {
    /// Returns the largest number of rows.
    pub(crate) fn wanted(&self) -> usize {
        if self.all {
            return usize::MAX;
        }
        usize::try_from(self.limit).unwrap_or(usize::MAX)
    }

    /// Returns the size of the next page, given the number of rows so far.
    pub(crate) fn next_size(&self, have: usize) -> u32 {
        let left = self.wanted().saturating_sub(have);
        u32::try_from(left).unwrap_or(u32::MAX).clamp(1, 1000)
    }
}

/// Parses a text. Refuses an empty one, which usually is an unset variable.
pub(crate) fn text(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("it must not be empty; leave it out, or give at least one letter".to_owned());
    }
    Ok(text.to_owned())
}

/// Parses an id or an address and trims spaces. Refuses quotes, which environment files keep.
pub(crate) fn bare(given: &str) -> Result<String, String> {
    let given = text(given.trim())?;
    match stray::reason(&given) {
        Some(reason) => Err(reason.to_owned()),
        None => Ok(given),
    }
}

fn actor(given: &str) -> Result<String, String> {
    match stray::enclosed(given) {
        Some(reason) => Err(reason.to_owned()),
        None => text(given),
    }
}

/// Parses a whole number within these bounds.
pub(crate) fn number(
    least: u32,
    most: u32,
) -> impl Fn(&str) -> Result<u32, String> + Clone + Send + Sync + 'static {
    move |text| {
        let read = text.parse().ok().filter(|number| (least..=most).contains(number));
        read.ok_or_else(|| format!("a whole number from {least} to {most} is needed"))
    }
}

fn consistency(text: &str) -> Result<Consistency, String> {
    let level = match text.split_once(':') {
        None if text == "local" => consistency::Level::Local(consistency::Local {}),
        None if text == "linearizable" => consistency::Level::Linearizable(consistency::Linearizable {}),
        Some(("at-least", token)) if !token.is_empty() => consistency::Level::AtLeast(token.to_owned()),
        _ => return Err("local, at-least:TOKEN or linearizable".to_owned()),
    };
    Ok(Consistency { level: Some(level) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_texts_are_refused_with_what_is_allowed() {
        let read = number(1, 256);

        assert_eq!(read("16"), Ok(16));
        for wrong in ["0", "257", "-1", "x", ""] {
            assert_eq!(read(wrong).unwrap_err(), "a whole number from 1 to 256 is needed");
        }
        assert_eq!(text("acme"), Ok("acme".to_owned()));
        assert!(text("").is_err() && text(" ").is_err());
        assert_eq!(bare(" acme\r"), Ok("acme".to_owned()));
        assert!(bare("\"acme\"").is_err() && bare("").is_err());
        assert_eq!(actor("Bob \"the Builder\""), Ok("Bob \"the Builder\"".to_owned()));
        assert!(actor("\"ann\"").is_err());
    }

    #[test]
    fn consistency_is_one_of_three() {
        let at_least = consistency("at-least:tok_1").unwrap();

        assert_eq!(
            at_least.level,
            Some(consistency::Level::AtLeast("tok_1".to_owned()))
        );
        assert!(consistency("local").is_ok());
        assert!(consistency("linearizable").is_ok());
        for wrong in ["", "at-least", "at-least:", "fresh", "local:1"] {
            assert!(consistency(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn nobody_is_told_to_ask_for_what_was_asked_already() {
        let missing =
            || CliError::failed("x", "y").helping("the same command with --consistency linearizable");
        let fresh = |text: &str| Fresh {
            consistency: consistency(text).unwrap(),
        };

        assert!(fresh("local").found(missing()).text().contains("try: the same"));
        assert!(
            fresh("linearizable")
                .found(missing())
                .text()
                .contains("retention is over")
        );
    }
}
