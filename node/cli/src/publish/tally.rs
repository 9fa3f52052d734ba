//! Collects the results of a batch and reports each error once, with the lines or events that it concerns.

use pushrail_api::event_lines::outcome::Refusal;
use pushrail_api::{Accepted, ClientError, failure};
use tonic::Status;

use crate::error::{CliError, ErrorHint, ExitKind};
use crate::format;
use crate::pending::retry_hint;

/// The maximum number of errors to print. The JSON output includes all of them.
const ERRORS_SHOWN_MAX: usize = 10;

/// The error of one event in a batch, with the command line's advice and exit code for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EventError {
    /// The error.
    pub(super) rejection: Refusal,
    /// The advice to print with the error.
    help: Option<ErrorHint>,
    /// The exit code for this error. The command exits with it if no event was accepted and all errors have the same
    /// code.
    exit: ExitKind,
}

impl EventError {
    /// Converts the error that a node returned for the event at index `at` of a call.
    pub(super) fn from_status(status: &Status, at: usize) -> Self {
        let error = CliError::from_status("publish", status);
        Self {
            rejection: Refusal::of(status, at),
            help: error.hint().cloned(),
            exit: error.exit_kind(),
        }
    }

    /// Converts the error of a call that failed as a whole into the error that is reported for each event in that call.
    pub(super) fn from_call_error(error: &CliError, cause: &ClientError) -> Self {
        Self {
            rejection: Refusal {
                wrong: error.message().to_owned(),
                reason: cause.status().and_then(failure::reason),
                accepted: cause.accepted(),
            },
            help: error.hint().cloned(),
            exit: error.exit_kind(),
        }
    }
}

/// The results of publishing a batch file so far, with the failed events grouped by error.
#[derive(Debug, Default)]
pub(super) struct BatchTally {
    /// The word that messages use for an event's position in the file: "line" or "event".
    unit: &'static str,
    /// The number of accepted events.
    pub(super) accepted: usize,
    groups: Vec<(EventError, Vec<usize>)>,
    unsent: Vec<usize>,
    notes: Vec<String>,
}

impl BatchTally {
    /// Creates an empty tally.
    pub(super) fn new(unit: &'static str) -> Self {
        Self {
            unit,
            ..Self::default()
        }
    }

    /// Adds a rejected event.
    pub(super) fn record_rejected(&mut self, number: usize, reason: EventError) {
        match self.groups.iter_mut().find(|(existing, _)| *existing == reason) {
            Some((_, numbers)) => numbers.push(number),
            None => self.groups.push((reason, vec![number])),
        }
    }

    /// Keeps the notes of a call that failed as a whole, so that the command's final error can show them. Drops any
    /// note about whether the call was accepted, because each event's error already says so.
    pub(super) fn record_call_failure(&mut self, call_error: &CliError) {
        let notes = call_error
            .notes()
            .iter()
            .filter(|note| !note.contains("accepted"));
        self.notes.extend(notes.cloned());
    }

    /// Records the positions in the file of the events that were never sent because an earlier call failed.
    pub(super) fn record_unsent(&mut self, numbers: impl Iterator<Item = usize>) {
        self.unsent.extend(numbers);
    }

    /// Returns an error unless all events were accepted.
    pub(super) fn check_all_accepted(&self, key: &str) -> Result<(), CliError> {
        let rejected: usize = self.groups.iter().map(|(_, lines)| lines.len()).sum();
        let missing = rejected + self.unsent.len();
        if missing == 0 {
            return Ok(());
        }
        let total = missing + self.accepted;
        let action = format!(
            "publish {missing} of {}",
            format::count_with_noun(total, "event", "events")
        );
        let mut shown = self
            .groups
            .iter()
            .take(ERRORS_SHOWN_MAX)
            .map(|(reason, numbers)| format_error_group(reason, self.unit, numbers));
        let message = match self.groups.as_slice() {
            [_] => shown.next().unwrap_or_default(),
            _ => format::count_with_noun(self.groups.len(), "error", "different errors"),
        };
        let mut error = CliError::new(action, message)
            .with_exit_kind(self.exit_kind())
            .with_notes(shown);
        if self.groups.len() > ERRORS_SHOWN_MAX {
            let more = self.groups.len() - ERRORS_SHOWN_MAX;
            error = error
                .with_notes([format!("and {more} more; use -o json to see each event's error")].into_iter());
        }
        if !self.unsent.is_empty() {
            error = error.with_notes(
                [format!(
                    "{}: not sent",
                    format_number_ranges(self.unit, &self.unsent)
                )]
                .into_iter(),
            );
        }
        error = error.with_notes(self.notes.iter().cloned());
        let help = self.groups.iter().find_map(|(reason, _)| reason.help.as_ref());
        if let Some(help) = help {
            error = error.with_hint(help.clone());
        }
        let is_uncertain =
            |(rejected, _): &(EventError, _)| rejected.rejection.accepted == Some(Accepted::Unknown);
        if self.groups.iter().any(is_uncertain) || (help.is_none() && !self.unsent.is_empty()) {
            error = error.with_suggested_command(&retry_hint("--idempotency-key", key));
        }
        Err(error)
    }

    fn exit_kind(&self) -> ExitKind {
        let first = self
            .groups
            .first()
            .map_or(ExitKind::Failed, |(reason, _)| reason.exit);
        if self.accepted > 0 {
            ExitKind::PartialSuccess
        } else if self.groups.iter().all(|(reason, _)| reason.exit == first) {
            first
        } else {
            ExitKind::Failed
        }
    }
}

fn format_error_group(
    EventError {
        rejection: reason, ..
    }: &EventError,
    unit: &str,
    numbers: &[usize],
) -> String {
    let accepted = match reason.accepted {
        Some(Accepted::Unknown) if !reason.wrong.contains("accepted") => {
            if numbers.len() == 1 {
                "; the event may or may not have been accepted"
            } else {
                "; these events may or may not have been accepted"
            }
        }
        Some(Accepted::Unknown | Accepted::No) | None => "",
    };
    format!(
        "{}: {}{accepted}",
        format_number_ranges(unit, numbers),
        reason.wrong
    )
}

/// Formats numbers as ranges, such as "line 3", "lines 1-500, 503" or "event 3".
pub(super) fn format_number_ranges(unit: &str, numbers: &[usize]) -> String {
    let mut runs: Vec<(usize, usize)> = Vec::new();
    for &number in numbers {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == number => *last = number,
            _ => runs.push((number, number)),
        }
    }
    let shown: Vec<String> = runs
        .iter()
        .take(20)
        .map(|(first, last)| {
            if first == last {
                first.to_string()
            } else {
                format!("{first}-{last}")
            }
        })
        .collect();
    let more = if runs.len() > shown.len() { ", …" } else { "" };
    let plural = if numbers.len() == 1 { "" } else { "s" };
    format!("{unit}{plural} {}{more}", shown.join(", "))
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use pushrail_api::Lost;
    use tonic::Code;
    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;

    fn invalid_type_status(at: usize) -> Status {
        let field = format!("events[{at}].event_type");
        let mut details = ErrorDetails::with_bad_request_violation(&field, "an empty segment");
        let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), "no".to_owned())]);
        details.set_error_info("FIELD_INVALID", failure::DOMAIN, metadata);
        let message = format!("{field}: an empty segment");
        Status::with_error_details(Code::InvalidArgument, message, details)
    }

    #[test]
    fn shared_error_is_shown_once_with_lines() {
        let mut tally = BatchTally::new("line");
        for (at, line) in [(0, 2), (1, 3), (2, 4), (7, 11)] {
            tally.record_rejected(line, EventError::from_status(&invalid_type_status(at), at));
        }
        tally.accepted = 3;

        let error = tally.check_all_accepted("cli-1").unwrap_err();

        assert_eq!(
            error.render(),
            "error: cannot publish 4 of 7 events: lines 2-4, 11: event_type: an empty segment\n"
        );
        assert_eq!(error.exit_kind(), ExitKind::PartialSuccess);
    }

    #[test]
    fn total_failure_keeps_exit_code_and_key() {
        let mut tally = BatchTally::new("line");
        let silent = CliError::new("publish", "no response").with_exit_kind(ExitKind::Unavailable);
        let cause = ClientError::Unanswered {
            lost: Lost::Time,
            accepted: Some(Accepted::Unknown),
            tried: Vec::new(),
        };
        tally.record_rejected(1, EventError::from_call_error(&silent, &cause));
        tally.record_unsent(2..=9);

        let error = tally.check_all_accepted("cli-1").unwrap_err();

        assert_eq!(
            error.render(),
            "error: cannot publish 9 of 9 events: line 1: no response; the event may or may not have been accepted\n\
             \x20 lines 2-9: not sent\n\
             \x20 try: the same command with --idempotency-key cli-1: anything already accepted is not repeated\n"
        );
        assert_eq!(error.exit_kind(), ExitKind::Unavailable);
    }
}
