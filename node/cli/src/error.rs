//! Command-line errors. Each has the operation that failed, the cause, advice on what to do, and an exit code.

use std::io::{self, Write as _};
use std::process::ExitCode;

use pushrail_api::reasons::{FENCE_PENDING, FIELD_INVALID, STATE_BEHIND, TLS_REQUIRED};
use pushrail_api::{Accepted, ClientError, Lost, Try, failure};
use tonic::{Code, Status};

use crate::format;
use crate::pending::repeat;

mod help;

pub(crate) use help::Help;

/// The exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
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
    Partly = 7,
    /// The time limit was reached.
    TimeOut = 124,
    /// Interrupted by Ctrl-C.
    Interrupted = 130,
}

/// A command failed.
#[derive(Debug)]
pub struct CliError {
    tried: String,
    wrong: String,
    notes: Vec<String>,
    help: Option<Help>,
    exit: Exit,
    // True if the failed command was a write that may nevertheless have been accepted.
    open: bool,
    // Whether the node reported that the write was applied, although a later step failed.
    stands: bool,
}

const NOT_ACCEPTED: &str = "it was certainly not accepted";
const UNKNOWN: &str = "the request may or may not have been accepted";
const UNKNOWN_OF_ANOTHER: &str =
    "the request was sent more than once, and it is unknown whether another copy was accepted";

impl CliError {
    /// Creates an error that is printed as `cannot {tried}: {wrong}`.
    pub fn failed(tried: impl Into<String>, wrong: impl Into<String>) -> Self {
        Self {
            tried: tried.into(),
            wrong: wrong.into(),
            notes: Vec::new(),
            help: None,
            exit: Exit::Failed,
            open: false,
            stands: false,
        }
    }

    /// Creates an error for invalid arguments or input, with the usage exit code.
    pub fn usage(tried: impl Into<String>, wrong: impl Into<String>) -> Self {
        Self::failed(tried, wrong).exiting(Exit::Usage)
    }

    /// Creates a usage error from a message with several lines, such as a parse error in a local file. The message
    /// keeps its line breaks when it is printed, whereas other errors print line breaks in escaped form.
    pub fn usage_in_lines(tried: impl Into<String>, message: &str) -> Self {
        let mut lines = message.lines();
        let this = Self::usage(tried, lines.next().unwrap_or_default());
        this.noting(lines.map(|line| line.strip_prefix("  ").unwrap_or(line).to_owned()))
    }

    /// Creates the error for a command that was interrupted by Ctrl-C.
    pub(crate) fn interrupted() -> Self {
        Self::failed("finish the command", "interrupted").exiting(Exit::Interrupted)
    }

    /// Converts an error of the client.
    pub fn of(tried: impl Into<String>, error: &ClientError) -> Self {
        let mut this = match error {
            ClientError::NoAddress | ClientError::BadAddress { .. } => {
                return Self::usage(tried, error.to_string())
                    .helping("the same command with --server 127.0.0.1:7400");
            }
            ClientError::BadAuthorities { .. } => {
                return Self::usage(tried, error.to_string()).advising(
                    "set --ca-file or PUSHRAIL_CA_FILE to a PEM file that contains a CA certificate",
                );
            }
            ClientError::TooLarge { .. } => Self::usage(tried, error.to_string()),
            ClientError::Unreachable { tried: tries } => Self::failed(tried, "no node can be reached")
                .exiting(Exit::Unavailable)
                .helped(Help::against_silence(tries)),
            ClientError::Unanswered { lost, .. } => match lost {
                Lost::Connection => {
                    Self::failed(tried, "no response was received").exiting(Exit::Unavailable)
                }
                Lost::Time => Self::failed(tried, "the request timed out").exiting(Exit::TimeOut),
            },
            ClientError::Refused { status, .. } => Self::of_status(tried, status),
        };
        if matches!(error, ClientError::Unreachable { .. }) {
            this.notes.extend(told(error.tried()));
            return this;
        }
        this.accepted(error.accepted());
        // List the other failed tries, except those whose error is the same as the main message.
        let others: Vec<&Try> = error.tried().iter().filter(|one| one.why != this.wrong).collect();
        this.notes.extend(told(others));
        if let ClientError::Refused { address, status, .. } = error {
            if failure::reason(status).as_deref() == Some(TLS_REQUIRED.name) {
                this = this.helped(Help::use_tls(address));
            }
            this.notes.push(format!("response from {address}"));
        }
        this
    }

    /// Converts the status of a failed call.
    pub fn of_status(tried: impl Into<String>, status: &Status) -> Self {
        let mut this = Self::failed(tried, status.message()).exiting(exit(status.code()));
        let violations = failure::violations(status);
        // List the invalid fields as notes, unless there is only one and the message already describes it.
        if violations.len() > 1
            || !violations
                .iter()
                .all(|one| status.message().contains(&one.description))
        {
            let wrong = violations
                .iter()
                .map(|one| format!("{}: {}", one.field, one.description));
            this.notes.extend(wrong);
        }
        let (reason, accepted) = (failure::reason(status), failure::accepted(status));
        let carried_out = [Some(FENCE_PENDING.name), Some(STATE_BEHIND.name)].contains(&reason.as_deref());
        this.stands = carried_out && accepted == Some(Accepted::Unknown);
        this.accepted(accepted);
        this.help = match reason.as_deref() {
            Some(reason) if reason == FIELD_INVALID.name => Help::against_fields(&violations),
            Some(reason) => Help::against(reason),
            None => None,
        };
        this
    }

    /// Adds a note that says whether the failed write was accepted, unless the error already makes that clear. Even if
    /// a node's message says "not accepted", an earlier try on another node may have been accepted.
    fn accepted(&mut self, accepted: Option<Accepted>) {
        self.open |= accepted == Some(Accepted::Unknown);
        // If the node reported that the write was applied, its message says so, and no note is needed.
        if self.stands {
            return;
        }
        if accepted == Some(Accepted::Unknown) {
            self.notes.retain(|note| note != NOT_ACCEPTED);
        }
        let said =
            |what: &str| self.wrong.contains(what) || self.notes.iter().any(|note| note.contains(what));
        let doubted = matches!(self.exit, Exit::Unavailable | Exit::TimeOut | Exit::Failed);
        let (unknown, certain) = (said("unknown whether"), said("not accepted"));
        match accepted {
            Some(Accepted::Unknown) if certain => self.notes.push(UNKNOWN_OF_ANOTHER.to_owned()),
            Some(Accepted::Unknown) if !unknown => self.notes.push(UNKNOWN.to_owned()),
            Some(Accepted::No) if !certain && doubted => self.notes.push(NOT_ACCEPTED.to_owned()),
            Some(Accepted::Unknown | Accepted::No) | None => {}
        }
    }

    /// If the write may have been accepted, advises the user to retry with `flag` set to `value`, which makes the retry
    /// safe.
    #[must_use]
    pub(crate) fn repeating(self, flag: &str, value: &str) -> Self {
        if self.open {
            return self.helping(&repeat(flag, value));
        }
        self
    }

    /// If the advice is `pushrail kinds show webhook`, replaces `webhook` with `kind`, the destination type that the
    /// user's command specified.
    #[must_use]
    pub(crate) fn of_kind(mut self, kind: &str) -> Self {
        if self.help == Some(Help::kind(help::USUAL_KIND)) {
            self.help = Some(Help::kind(kind));
        }
        self
    }

    /// Replaces the description of the operation that failed.
    #[must_use]
    pub(crate) fn trying(mut self, tried: String) -> Self {
        self.tried = tried;
        self
    }

    /// Sets the exit code.
    #[must_use]
    pub fn exiting(mut self, exit: Exit) -> Self {
        self.exit = exit;
        self
    }

    /// Sets a command for the user to try, which is printed after `try:`.
    #[must_use]
    pub fn helping(self, command: &str) -> Self {
        self.helped(Help::Command(command.to_owned()))
    }

    /// Sets an explanation for the user, which is printed after `help:`.
    #[must_use]
    pub fn advising(self, words: &str) -> Self {
        self.helped(Help::Words(words.to_owned()))
    }

    /// Sets the advice that is printed on the last line.
    #[must_use]
    pub(crate) fn helped(mut self, help: Help) -> Self {
        self.help = Some(help);
        self
    }

    /// Adds notes, which are printed on separate lines below the error message.
    #[must_use]
    pub(crate) fn noting(mut self, notes: impl Iterator<Item = String>) -> Self {
        self.notes.extend(notes);
        self
    }

    /// Returns the printed text.
    pub(crate) fn text(&self) -> String {
        let first = format!("error: cannot {}: {}", self.tried, self.wrong);
        let others = self
            .notes
            .iter()
            .cloned()
            .chain(self.help.as_ref().map(Help::line));
        let lines = [first].into_iter().chain(others.map(|line| format!("  {line}")));
        // Escape control characters in every line, because any line may contain untrusted text.
        lines.map(|line| format::one_line(&line) + "\n").collect()
    }

    /// The exit code.
    pub fn exit(&self) -> Exit {
        self.exit
    }

    /// Whether a retry may succeed.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(self.exit, Exit::Unavailable | Exit::TimeOut)
    }

    /// What went wrong, in a few words.
    pub(crate) fn wrong(&self) -> &str {
        &self.wrong
    }

    /// The notes that are printed below the error message.
    pub(crate) fn notes(&self) -> &[String] {
        &self.notes
    }

    /// The advice that is printed on the last line, if there is any.
    pub(crate) fn help(&self) -> Option<&Help> {
        self.help.as_ref()
    }

    /// Prints the error to stderr.
    pub fn report(&self) -> ExitCode {
        // If stderr is closed, the exit code still reports the failure.
        drop(io::stderr().lock().write_all(self.text().as_bytes()));
        ExitCode::from(self.exit as u8)
    }
}

/// Summarises a call's failed tries. Returns one line for each distinct error, with the nodes on which it occurred and
/// how often.
fn told<'a>(tries: impl IntoIterator<Item = &'a Try>) -> Vec<String> {
    let mut told: Vec<(&str, Vec<&str>, usize)> = Vec::new();
    for one in tries {
        match told.iter_mut().find(|(why, ..)| *why == one.why) {
            Some((_, nodes, times)) => {
                *times += 1;
                if !nodes.contains(&one.address.as_str()) {
                    nodes.push(&one.address);
                }
            }
            None => told.push((&one.why, vec![&one.address], 1)),
        }
    }
    let lines = told.into_iter().map(|(why, nodes, times)| {
        let often = if times > nodes.len() {
            format!(" ({times} times)")
        } else {
            String::new()
        };
        format!("{}: {why}{often}", nodes.join(", "))
    });
    lines.collect()
}

fn exit(code: Code) -> Exit {
    match code {
        Code::InvalidArgument | Code::OutOfRange => Exit::Usage,
        Code::NotFound => Exit::NotFound,
        Code::PermissionDenied | Code::Unauthenticated => Exit::NotAllowed,
        Code::AlreadyExists | Code::Aborted | Code::FailedPrecondition => Exit::Conflict,
        Code::Unavailable => Exit::Unavailable,
        Code::DeadlineExceeded | Code::Cancelled => Exit::TimeOut,
        Code::Ok
        | Code::Unknown
        | Code::ResourceExhausted
        | Code::Unimplemented
        | Code::Internal
        | Code::DataLoss => Exit::Failed,
    }
}

#[cfg(test)]
mod tests;
