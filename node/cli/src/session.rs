//! The context of a running client command: its API client and its output. Data goes to stdout, and everything else to
//! stderr.

use std::cell::RefCell;
use std::io::{self, Write as _};
use std::time::Duration;

use pushrail_api::{Client, ClientError, ClientOptions, Patience, Trust};
use pushrail_model::token::ConsistencyToken;
use serde_json::Value;

use crate::connection_args::{ConnectionArgs, OutputFormat};
use crate::error::CliError;
use crate::format;
use crate::pending::PendingRequest;
use crate::resource::StateFreshness;
use crate::stdout;
use crate::times::{self, TimeFormatter};

/// A command's output in each format.
pub struct CommandOutput {
    /// The human-readable text.
    pub text: String,
    /// The JSON output.
    pub json: Value,
    /// The ids that `-o name` prints, one per line.
    pub names: Vec<String>,
}

/// The context of a running command: its API client and its output settings.
pub struct Session {
    /// The client.
    pub client: Client,
    /// The output format.
    pub(crate) format: OutputFormat,
    /// The time zone and the current time, for printing and parsing times.
    pub(crate) times: TimeFormatter,
    /// Whether `--wide` was given, so that tables show all their columns.
    pub(crate) wide: bool,
    /// The value of `--timeout`. For a list, it limits the total time of all pages.
    pub(crate) timeout: Option<Duration>,
    // The request that may still take effect. If the command ends early, its error message describes this request.
    pending: RefCell<Option<PendingRequest>>,
}

impl Session {
    /// Creates the client, which connects at its first call.
    pub(crate) fn open(connection: &ConnectionArgs) -> Result<Self, CliError> {
        let mut options = ClientOptions::default();
        if let Some(timeout) = connection.timeout {
            options.deadline = timeout;
            options.patience = Patience::Whole;
        }
        let key = connection.api_key()?;
        let trust = match &connection.ca_file {
            Some(path) => load_trust_roots(path)?,
            None => Trust::public(),
        };
        let client = Client::with_trust(&connection.server, options, &trust)
            .map_err(|error| CliError::from_client_error("connect to the cluster", &error))?
            .named(&connection.actor());
        let client = match key {
            Some(key) => client.with_api_key(&key).ok_or_else(|| {
                CliError::usage(
                    "use the API key",
                    "the key must be one line of visible ASCII characters",
                )
            })?,
            None => client,
        };
        Ok(Self {
            client,
            format: connection.output,
            times: TimeFormatter::new(connection.utc),
            wide: connection.wide,
            timeout: connection.timeout,
            pending: RefCell::default(),
        })
    }

    /// Records which request may still take effect if the command ends early. `None` means that there is no such
    /// request.
    pub(crate) fn set_pending_request(&self, pending: Option<PendingRequest>) {
        self.pending.replace(pending);
    }

    /// Records that a write is in flight. If the command ends early, its error tells the user to retry with `flag` set
    /// to `value`.
    pub(crate) fn set_pending_write(&self, flag: &'static str, value: &str) {
        let value = value.to_owned();
        self.set_pending_request(Some(PendingRequest::Write { flag, value }));
    }

    /// With `-o name`, which prints only IDs, returns advice on how to see the full result of the pending write.
    /// Returns `None` for the other output formats, or if no write is pending.
    pub(crate) fn full_result_hint(&self) -> Option<String> {
        match &*self.pending.borrow() {
            Some(PendingRequest::Write { flag, value }) if self.format == OutputFormat::Name => {
                Some(format!("the same command with {flag} {value} -o json"))
            }
            Some(_) | None => None,
        }
    }

    /// Adds a note about the pending request, if there is one, to the error of a command that ends early.
    pub(crate) fn add_pending_request_note(&self, error: CliError) -> CliError {
        match &*self.pending.borrow() {
            Some(pending) => pending.annotate_error(error),
            None => error,
        }
    }

    /// Prints a command's result to stdout, in the selected output format.
    pub fn print_output(&self, output: &CommandOutput) -> Result<(), CliError> {
        match self.format {
            // Escape control characters, because the text may contain untrusted data from customers.
            OutputFormat::Table => self.write_stdout(format::escape_controls(&output.text).as_bytes()),
            OutputFormat::Json => {
                let text = serde_json::to_string_pretty(&output.json)
                    .map_err(|error| CliError::new("print JSON", error.to_string()))?;
                self.write_stdout(format!("{text}\n").as_bytes())
            }
            OutputFormat::Name => {
                let lines: String = output
                    .names
                    .iter()
                    .map(|name| format::escape_to_one_line(name) + "\n")
                    .collect();
                self.write_stdout(lines.as_bytes())
            }
        }
    }

    /// Writes bytes to stdout. Control characters are escaped only if stdout is a terminal.
    pub fn write_stdout(&self, bytes: &[u8]) -> Result<(), CliError> {
        write_stdout(bytes).map_err(|error| self.add_pending_request_note(error))
    }

    /// Prints a note to stderr if the output format is `table`, and does nothing otherwise.
    pub fn print_note(&self, text: &str) {
        if self.format == OutputFormat::Table {
            self.warn(text);
        }
    }

    /// Prints a warning to stderr, on one line.
    pub fn warn(&self, text: &str) {
        // Ignore write errors, because a closed stderr must not fail the command.
        drop(writeln!(
            io::stderr().lock(),
            "{}",
            format::escape_to_one_line(text)
        ));
    }

    /// Reports that a list has more rows.
    pub(crate) fn note_more_rows(&self, page_token: &str) {
        if !page_token.is_empty() {
            // Warn in every output format, because a script would otherwise not notice that rows are missing.
            self.warn("there are more results; use --limit NUMBER or --all to see them");
        }
    }

    /// Prints a note with the log index and the age of the state from which the node served a read.
    pub(crate) fn print_state_freshness(&self, state_info: &StateFreshness) {
        self.print_note(&format_state_freshness(state_info));
    }
}

fn load_trust_roots(path: &str) -> Result<Trust, CliError> {
    let action = || format!("load the CA certificates from {path}");
    let pem = std::fs::read(path).map_err(|error| CliError::usage(action(), error.to_string()))?;
    Trust::only(&pem).map_err(|error| CliError::from_client_error(action(), &error))
}

/// Writes bytes to stdout without a `Session`, so that commands that contact no node can use it too.
pub fn write_stdout(bytes: &[u8]) -> Result<(), CliError> {
    stdout::write(bytes).map(drop)
}

/// Adds context to errors.
pub trait ErrorContext<T> {
    /// Converts the error to a `CliError`. `action` describes the operation that failed, such as "list tenants".
    fn with_action(self, action: impl FnOnce() -> String) -> Result<T, CliError>;
}

impl<T> ErrorContext<T> for Result<T, ClientError> {
    fn with_action(self, action: impl FnOnce() -> String) -> Result<T, CliError> {
        self.map_err(|error| CliError::from_client_error(action(), &error))
    }
}

fn format_state_freshness(state_info: &StateFreshness) -> String {
    let applied = &state_info.applied;
    let index = applied
        .parse::<ConsistencyToken>()
        .map_or_else(|_| applied.clone(), |token| format!("index {}", token.index));
    match times::duration_from_proto(state_info.age) {
        Some(age) => format!(
            "as of {index}, at most {} old ({applied})",
            times::format_duration(age)
        ),
        None => format!("as of {index}, of unknown age ({applied})"),
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::LogIndex;

    use super::*;

    #[test]
    fn state_note_shows_index_and_age() {
        let token = ConsistencyToken {
            group: 0,
            term: 3,
            index: LogIndex(1234),
        };
        let age = prost_types::Duration {
            seconds: 0,
            nanos: 200_000_000,
        };

        let text = format_state_freshness(&StateFreshness::new(&token.to_string(), Some(age)));

        assert_eq!(text, format!("as of index 1234, at most 0.2 s old ({token})"));
    }
}
