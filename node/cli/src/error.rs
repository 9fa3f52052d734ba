//! Command-line errors. Each has the operation that failed, the cause, advice on what to do, and an exit code.

use std::io::{self, Write as _};
use std::process::ExitCode;

use pushrail_api::reasons::{FENCE_PENDING, FIELD_INVALID, STATE_BEHIND, TLS_REQUIRED};
use pushrail_api::{Accepted, ClientError, Lost, Try, failure};
use tonic::{Code, Status};

use crate::format;
use crate::pending::retry_hint;

mod help;

pub(crate) use help::ErrorHint;

/// The exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitKind {
    /// Any other failure.
    Failed = 1,
    /// The command is invalid.
    Usage = 2,
    /// The object does not exist.
    NotFound = 3,
    /// The caller is not authenticated or lacks permission.
    NotAllowed = 4,
    /// The object already exists or has changed.
    Conflict = 5,
    /// No node can currently handle the request.
    Unavailable = 6,
    /// The command succeeded only in part.
    PartialSuccess = 7,
    /// The time limit was reached.
    TimedOut = 124,
    /// Interrupted by Ctrl-C.
    Interrupted = 130,
}

/// A command failed.
#[derive(Debug)]
pub struct CliError {
    action: String,
    message: String,
    notes: Vec<String>,
    help: Option<ErrorHint>,
    exit: ExitKind,
    // True if the failed command was a write that may nevertheless have been accepted.
    open: bool,
    // Whether the node reported that the write was applied, although a later step failed.
    is_committed: bool,
}

const NOT_ACCEPTED: &str = "it was certainly not accepted";
const UNKNOWN: &str = "the request may or may not have been accepted";
const UNKNOWN_ON_OTHER_NODE: &str =
    "the request was sent more than once, and it is unknown whether another copy was accepted";

impl CliError {
    /// Creates an error that is printed as `cannot {tried}: {wrong}`.
    pub fn new(action: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            action: action.into(),
            message: message.into(),
            notes: Vec::new(),
            help: None,
            exit: ExitKind::Failed,
            open: false,
            is_committed: false,
        }
    }

    /// Creates an error for invalid arguments or input, with the usage exit code.
    pub fn usage(action: impl Into<String>, message: impl Into<String>) -> Self {
        Self::new(action, message).with_exit_kind(ExitKind::Usage)
    }

    /// Creates a usage error from a message with several lines, such as a parse error in a local file. The message
    /// keeps its line breaks when it is printed, whereas other errors print line breaks in escaped form.
    pub fn multiline_usage(action: impl Into<String>, message: &str) -> Self {
        let mut lines = message.lines();
        let this = Self::usage(action, lines.next().unwrap_or_default());
        this.with_notes(lines.map(|line| line.strip_prefix("  ").unwrap_or(line).to_owned()))
    }

    /// Creates the error for a command that was interrupted by Ctrl-C.
    pub(crate) fn interrupted() -> Self {
        Self::new("finish the command", "interrupted").with_exit_kind(ExitKind::Interrupted)
    }

    /// Converts an error of the client.
    pub fn from_client_error(action: impl Into<String>, error: &ClientError) -> Self {
        let mut this = match error {
            ClientError::NoAddress | ClientError::BadAddress { .. } => {
                return Self::usage(action, error.to_string())
                    .with_suggested_command("the same command with --server 127.0.0.1:7400");
            }
            ClientError::BadAuthorities { .. } => {
                return Self::usage(action, error.to_string()).with_advice(
                    "set --ca-file or PUSHRAIL_CA_FILE to a PEM file that contains a CA certificate",
                );
            }
            ClientError::TooLarge { .. } => Self::usage(action, error.to_string()),
            ClientError::Unreachable { tried: tries } => Self::new(action, "no node can be reached")
                .with_exit_kind(ExitKind::Unavailable)
                .with_hint(ErrorHint::for_unreachable(tries)),
            ClientError::Unanswered { lost, .. } => match lost {
                Lost::Connection => {
                    Self::new(action, "no response was received").with_exit_kind(ExitKind::Unavailable)
                }
                Lost::Time => Self::new(action, "the request timed out").with_exit_kind(ExitKind::TimedOut),
            },
            ClientError::Refused { status, .. } => Self::from_status(action, status),
        };
        if matches!(error, ClientError::Unreachable { .. }) {
            this.notes.extend(summarize_failed_tries(error.tried()));
            return this;
        }
        this.note_whether_write_was_accepted(error.accepted());
        // List the other failed tries, except those whose error is the same as the main message.
        let others: Vec<&Try> = error
            .tried()
            .iter()
            .filter(|item| item.why != this.message)
            .collect();
        this.notes.extend(summarize_failed_tries(others));
        if let ClientError::Refused { address, status, .. } = error {
            if failure::reason(status).as_deref() == Some(TLS_REQUIRED.name) {
                this = this.with_hint(ErrorHint::suggest_tls(address));
            }
            this.notes.push(format!("response from {address}"));
        }
        this
    }

    /// Converts the status of a failed call.
    pub fn from_status(action: impl Into<String>, status: &Status) -> Self {
        let mut this = Self::new(action, status.message()).with_exit_kind(exit_for_grpc_code(status.code()));
        let violations = failure::violations(status);
        // List the invalid fields as notes, unless there is only one and the message already describes it.
        if violations.len() > 1
            || !violations
                .iter()
                .all(|item| status.message().contains(&item.description))
        {
            let descriptions = violations
                .iter()
                .map(|item| format!("{}: {}", item.field, item.description));
            this.notes.extend(descriptions);
        }
        let reason = failure::reason(status);
        let accepted = failure::accepted(status);
        let was_applied = [Some(FENCE_PENDING.name), Some(STATE_BEHIND.name)].contains(&reason.as_deref());
        this.is_committed = was_applied && accepted == Some(Accepted::Unknown);
        this.note_whether_write_was_accepted(accepted);
        this.help = match reason.as_deref() {
            Some(reason) if reason == FIELD_INVALID.name => ErrorHint::for_invalid_fields(&violations),
            Some(reason) => ErrorHint::for_reason(reason),
            None => None,
        };
        this
    }

    /// Adds a note that says whether the failed write was accepted, unless the error already makes that clear. Even if
    /// a node's message says "not accepted", an earlier try on another node may have been accepted.
    fn note_whether_write_was_accepted(&mut self, accepted: Option<Accepted>) {
        self.open |= accepted == Some(Accepted::Unknown);
        // If the node reported that the write was applied, its message says so, and no note is needed.
        if self.is_committed {
            return;
        }
        if accepted == Some(Accepted::Unknown) {
            self.notes.retain(|note| note != NOT_ACCEPTED);
        }
        let mentions = |phrase: &str| {
            self.message.contains(phrase) || self.notes.iter().any(|note| note.contains(phrase))
        };
        let is_uncertain = matches!(
            self.exit,
            ExitKind::Unavailable | ExitKind::TimedOut | ExitKind::Failed
        );
        let unknown = mentions("unknown whether");
        let certain = mentions("not accepted");
        match accepted {
            Some(Accepted::Unknown) if certain => self.notes.push(UNKNOWN_ON_OTHER_NODE.to_owned()),
            Some(Accepted::Unknown) if !unknown => self.notes.push(UNKNOWN.to_owned()),
            Some(Accepted::No) if !certain && is_uncertain => self.notes.push(NOT_ACCEPTED.to_owned()),
            Some(Accepted::Unknown | Accepted::No) | None => {}
        }
    }

    /// If the write may have been accepted, advises the user to retry with `flag` set to `value`, which makes the retry
    /// safe.
    #[must_use]
    pub(crate) fn with_retry_hint(self, flag: &str, value: &str) -> Self {
        if self.open {
            return self.with_suggested_command(&retry_hint(flag, value));
        }
        self
    }

    /// If the advice is `pushrail kinds show webhook`, replaces `webhook` with `kind`, the destination type that the
    /// user's command specified.
    #[must_use]
    pub(crate) fn with_kind_in_suggested_command(mut self, kind: &str) -> Self {
        if self.help == Some(ErrorHint::for_destination_kind(help::DEFAULT_KIND)) {
            self.help = Some(ErrorHint::for_destination_kind(kind));
        }
        self
    }

    /// Replaces the description of the operation that failed.
    #[must_use]
    pub(crate) fn with_failed_operation(mut self, action: String) -> Self {
        self.action = action;
        self
    }

    /// Sets the exit code.
    #[must_use]
    pub fn with_exit_kind(mut self, exit: ExitKind) -> Self {
        self.exit = exit;
        self
    }

    /// Sets a command for the user to try, which is printed after `try:`.
    #[must_use]
    pub fn with_suggested_command(self, command: &str) -> Self {
        self.with_hint(ErrorHint::Command(command.to_owned()))
    }

    /// Sets an explanation for the user, which is printed after `help:`.
    #[must_use]
    pub fn with_advice(self, advice: &str) -> Self {
        self.with_hint(ErrorHint::Advice(advice.to_owned()))
    }

    /// Sets the advice that is printed on the last line.
    #[must_use]
    pub(crate) fn with_hint(mut self, help: ErrorHint) -> Self {
        self.help = Some(help);
        self
    }

    /// Adds notes, which are printed on separate lines below the error message.
    #[must_use]
    pub(crate) fn with_notes(mut self, notes: impl Iterator<Item = String>) -> Self {
        self.notes.extend(notes);
        self
    }

    /// Returns the printed text.
    pub(crate) fn render(&self) -> String {
        let first = format!("error: cannot {}: {}", self.action, self.message);
        let others = self
            .notes
            .iter()
            .cloned()
            .chain(self.help.as_ref().map(ErrorHint::render));
        let lines = [first].into_iter().chain(others.map(|line| format!("  {line}")));
        // Escape control characters in every line, because any line may contain untrusted text.
        lines
            .map(|line| format::escape_to_one_line(&line) + "\n")
            .collect()
    }

    /// The exit code.
    pub fn exit_kind(&self) -> ExitKind {
        self.exit
    }

    /// Whether a retry may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self.exit, ExitKind::Unavailable | ExitKind::TimedOut)
    }

    /// What went wrong, in a few words.
    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// The notes that are printed below the error message.
    pub(crate) fn notes(&self) -> &[String] {
        &self.notes
    }

    /// The advice that is printed on the last line, if there is any.
    pub(crate) fn hint(&self) -> Option<&ErrorHint> {
        self.help.as_ref()
    }

    /// Prints the error to stderr.
    pub fn print_to_stderr(&self) -> ExitCode {
        // If stderr is closed, the exit code still reports the failure.
        drop(io::stderr().lock().write_all(self.render().as_bytes()));
        ExitCode::from(self.exit as u8)
    }
}

/// Summarises a call's failed tries. Returns one line for each distinct error, with the nodes on which it occurred and
/// how often.
fn summarize_failed_tries<'a>(tries: impl IntoIterator<Item = &'a Try>) -> Vec<String> {
    let mut groups: Vec<(&str, Vec<&str>, usize)> = Vec::new();
    for item in tries {
        match groups.iter_mut().find(|(reason, ..)| *reason == item.why) {
            Some((_, nodes, times)) => {
                *times += 1;
                if !nodes.contains(&item.address.as_str()) {
                    nodes.push(&item.address);
                }
            }
            None => groups.push((&item.why, vec![&item.address], 1)),
        }
    }
    let lines = groups.into_iter().map(|(reason, nodes, times)| {
        let count_suffix = if times > nodes.len() {
            format!(" ({times} times)")
        } else {
            String::new()
        };
        format!("{}: {reason}{count_suffix}", nodes.join(", "))
    });
    lines.collect()
}

fn exit_for_grpc_code(code: Code) -> ExitKind {
    match code {
        Code::InvalidArgument | Code::OutOfRange => ExitKind::Usage,
        Code::NotFound => ExitKind::NotFound,
        Code::PermissionDenied | Code::Unauthenticated => ExitKind::NotAllowed,
        Code::AlreadyExists | Code::Aborted | Code::FailedPrecondition => ExitKind::Conflict,
        Code::Unavailable => ExitKind::Unavailable,
        Code::DeadlineExceeded | Code::Cancelled => ExitKind::TimedOut,
        Code::Ok
        | Code::Unknown
        | Code::ResourceExhausted
        | Code::Unimplemented
        | Code::Internal
        | Code::DataLoss => ExitKind::Failed,
    }
}

#[cfg(test)]
mod tests;
