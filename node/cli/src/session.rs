//! The context of a running client command: its API client and its output. Data goes to stdout, and everything else to
//! stderr.

use std::cell::RefCell;
use std::io::{self, Write as _};
use std::time::Duration;

use pushrail_api::{Client, ClientError, ClientOptions, Patience, Trust};
use pushrail_model::token::ConsistencyToken;
use serde_json::Value;

use crate::connection_args::{ConnectionArgs, Format};
use crate::error::CliError;
use crate::format;
use crate::pending::Pending;
use crate::resource::StateInfo;
use crate::stdout;
use crate::times::{self, Times};

/// A command's output in each format.
pub struct Output {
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
    pub(crate) format: Format,
    /// The time zone and the current time, for printing and parsing times.
    pub(crate) times: Times,
    /// Whether `--wide` was given, so that tables show all their columns.
    pub(crate) wide: bool,
    /// The value of `--timeout`. For a list, it limits the total time of all pages.
    pub(crate) timeout: Option<Duration>,
    // The request that may still take effect. If the command ends early, its error message describes this request.
    pending: RefCell<Option<Pending>>,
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
            Some(path) => trust(path)?,
            None => Trust::public(),
        };
        let client = Client::with_trust(&connection.server, options, &trust)
            .map_err(|error| CliError::of("connect to the cluster", &error))?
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
            times: Times::new(connection.utc),
            wide: connection.wide,
            timeout: connection.timeout,
            pending: RefCell::default(),
        })
    }

    /// Records which request may still take effect if the command ends early. `None` means that there is no such
    /// request.
    pub(crate) fn set_pending(&self, pending: Option<Pending>) {
        self.pending.replace(pending);
    }

    /// Records that a write is in flight. If the command ends early, its error tells the user to retry with `flag` set
    /// to `value`.
    pub(crate) fn set_pending_write(&self, flag: &'static str, value: &str) {
        let value = value.to_owned();
        self.set_pending(Some(Pending::Write { flag, value }));
    }

    /// With `-o name`, which prints only IDs, returns advice on how to see the full result of the pending write.
    /// Returns `None` for the other output formats, or if no write is pending.
    pub(crate) fn unseen(&self) -> Option<String> {
        match &*self.pending.borrow() {
            Some(Pending::Write { flag, value }) if self.format == Format::Name => {
                Some(format!("the same command with {flag} {value} -o json"))
            }
            Some(_) | None => None,
        }
    }

    /// Adds a note about the pending request, if there is one, to the error of a command that ends early.
    pub(crate) fn with_pending(&self, error: CliError) -> CliError {
        match &*self.pending.borrow() {
            Some(pending) => pending.tell(error),
            None => error,
        }
    }

    /// Prints a command's result to stdout, in the selected output format.
    pub fn show(&self, shown: &Output) -> Result<(), CliError> {
        match self.format {
            // Escape control characters, because the text may contain untrusted data from customers.
            Format::Table => self.write(format::harmless(&shown.text).as_bytes()),
            Format::Json => {
                let text = serde_json::to_string_pretty(&shown.json)
                    .map_err(|error| CliError::failed("print JSON", error.to_string()))?;
                self.write(format!("{text}\n").as_bytes())
            }
            Format::Name => {
                let lines: String = shown
                    .names
                    .iter()
                    .map(|name| format::one_line(name) + "\n")
                    .collect();
                self.write(lines.as_bytes())
            }
        }
    }

    /// Writes bytes to stdout. Control characters are escaped only if stdout is a terminal.
    pub fn write(&self, bytes: &[u8]) -> Result<(), CliError> {
        write(bytes).map_err(|error| self.with_pending(error))
    }

    /// Prints a note to stderr if the output format is `table`, and does nothing otherwise.
    pub fn note(&self, text: &str) {
        if self.format == Format::Table {
            self.warn(text);
        }
    }

    /// Prints a warning to stderr, on one line.
    pub fn warn(&self, text: &str) {
        // Ignore write errors, because a closed stderr must not fail the command.
        drop(writeln!(io::stderr().lock(), "{}", format::one_line(text)));
    }

    /// Reports that a list has more rows.
    pub(crate) fn more(&self, page_token: &str) {
        if !page_token.is_empty() {
            // Warn in every output format, because a script would otherwise not notice that rows are missing.
            self.warn("there are more results; use --limit NUMBER or --all to see them");
        }
    }

    /// Prints a note with the log index and the age of the state from which the node served a read.
    pub(crate) fn reflects(&self, reflected: &StateInfo) {
        self.note(&reflects(reflected));
    }
}

fn trust(path: &str) -> Result<Trust, CliError> {
    let tried = || format!("load the CA certificates from {path}");
    let pem = std::fs::read(path).map_err(|error| CliError::usage(tried(), error.to_string()))?;
    Trust::only(&pem).map_err(|error| CliError::of(tried(), &error))
}

/// Writes bytes to stdout without a `Session`, so that commands that contact no node can use it too.
pub fn write(bytes: &[u8]) -> Result<(), CliError> {
    stdout::write(bytes).map(drop)
}

/// Adds context to errors.
pub trait Trying<T> {
    /// Converts the error to a `CliError`. `tried` describes the operation that failed, such as "list tenants".
    fn trying(self, tried: impl FnOnce() -> String) -> Result<T, CliError>;
}

impl<T> Trying<T> for Result<T, ClientError> {
    fn trying(self, tried: impl FnOnce() -> String) -> Result<T, CliError> {
        self.map_err(|error| CliError::of(tried(), &error))
    }
}

fn reflects(reflected: &StateInfo) -> String {
    let applied = &reflected.applied;
    let index = applied
        .parse::<ConsistencyToken>()
        .map_or_else(|_| applied.clone(), |token| format!("index {}", token.index));
    match times::length_of(reflected.age) {
        Some(age) => format!("as of {index}, at most {} old ({applied})", times::length(age)),
        None => format!("as of {index}, of unknown age ({applied})"),
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::LogIndex;

    use super::*;

    #[test]
    fn an_answer_says_which_state_it_reflects() {
        let token = ConsistencyToken {
            group: 0,
            term: 3,
            index: LogIndex(1234),
        };
        let age = prost_types::Duration {
            seconds: 0,
            nanos: 200_000_000,
        };

        let text = reflects(&StateInfo::new(&token.to_string(), Some(age)));

        assert_eq!(text, format!("as of index 1234, at most 0.2 s old ({token})"));
    }
}
