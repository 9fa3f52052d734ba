//! Collects the results of a batch and reports each error once, with the lines or events that it concerns.

use pushrail_api::event_lines::outcome::Refusal;
use pushrail_api::{Accepted, ClientError, failure};
use tonic::Status;

use crate::error::{CliError, Exit, Help};
use crate::format;
use crate::pending::repeat;

/// The maximum number of errors to print. The JSON output includes all of them.
const ERRORS_SHOWN_MAX: usize = 10;

/// The error of one event in a batch, with the command line's advice and exit code for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refused {
    /// The error.
    pub(super) why: Refusal,
    /// The advice to print with the error.
    help: Option<Help>,
    /// The exit code for this error. The command exits with it if no event was accepted and all errors have the same
    /// code.
    exit: Exit,
}

impl Refused {
    /// Converts the error that a node returned for the event at index `at` of a call.
    pub(super) fn of(status: &Status, at: usize) -> Self {
        let error = CliError::of_status("publish", status);
        Self {
            why: Refusal::of(status, at),
            help: error.help().cloned(),
            exit: error.exit(),
        }
    }

    /// Converts the error of a call that failed as a whole into the error that is reported for each event in that call.
    pub(super) fn by(error: &CliError, cause: &ClientError) -> Self {
        Self {
            why: Refusal {
                wrong: error.wrong().to_owned(),
                reason: cause.status().and_then(failure::reason),
                accepted: cause.accepted(),
            },
            help: error.help().cloned(),
            exit: error.exit(),
        }
    }
}

/// The results of publishing a batch file so far, with the failed events grouped by error.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The word that messages use for an event's position in the file: "line" or "event".
    unit: &'static str,
    /// The number of accepted events.
    pub(super) accepted: usize,
    groups: Vec<(Refused, Vec<usize>)>,
    unsent: Vec<usize>,
    notes: Vec<String>,
}

impl Tally {
    /// Creates an empty tally.
    pub(super) fn new(unit: &'static str) -> Self {
        Self {
            unit,
            ..Self::default()
        }
    }

    /// Adds a rejected event.
    pub(super) fn refuse(&mut self, number: usize, why: Refused) {
        match self.groups.iter_mut().find(|(known, _)| *known == why) {
            Some((_, numbers)) => numbers.push(number),
            None => self.groups.push((why, vec![number])),
        }
    }

    /// Keeps the notes of a call that failed as a whole, so that the command's final error can show them. Drops any
    /// note about whether the call was accepted, because each event's error already says so.
    pub(super) fn stop(&mut self, whole: &CliError) {
        let notes = whole.notes().iter().filter(|note| !note.contains("accepted"));
        self.notes.extend(notes.cloned());
    }

    /// Records the positions in the file of the events that were never sent because an earlier call failed.
    pub(super) fn leave(&mut self, numbers: impl Iterator<Item = usize>) {
        self.unsent.extend(numbers);
    }

    /// Returns an error unless all events were accepted.
    pub(super) fn end(&self, key: &str) -> Result<(), CliError> {
        let refused: usize = self.groups.iter().map(|(_, lines)| lines.len()).sum();
        let missing = refused + self.unsent.len();
        if missing == 0 {
            return Ok(());
        }
        let total = missing + self.accepted;
        let tried = format!("publish {missing} of {}", format::count(total, "event", "events"));
        let mut shown = self
            .groups
            .iter()
            .take(ERRORS_SHOWN_MAX)
            .map(|(why, numbers)| told(why, self.unit, numbers));
        let wrong = match self.groups.as_slice() {
            [_] => shown.next().unwrap_or_default(),
            _ => format::count(self.groups.len(), "error", "different errors"),
        };
        let mut error = CliError::failed(tried, wrong).exiting(self.exit()).noting(shown);
        if self.groups.len() > ERRORS_SHOWN_MAX {
            let more = self.groups.len() - ERRORS_SHOWN_MAX;
            error =
                error.noting([format!("and {more} more; use -o json to see each event's error")].into_iter());
        }
        if !self.unsent.is_empty() {
            error = error.noting([format!("{}: not sent", ranges(self.unit, &self.unsent))].into_iter());
        }
        error = error.noting(self.notes.iter().cloned());
        let help = self.groups.iter().find_map(|(why, _)| why.help.as_ref());
        if let Some(help) = help {
            error = error.helped(help.clone());
        }
        let perhaps = |(refused, _): &(Refused, _)| refused.why.accepted == Some(Accepted::Unknown);
        if self.groups.iter().any(perhaps) || (help.is_none() && !self.unsent.is_empty()) {
            error = error.helping(&repeat("--idempotency-key", key));
        }
        Err(error)
    }

    fn exit(&self) -> Exit {
        let first = self.groups.first().map_or(Exit::Failed, |(why, _)| why.exit);
        if self.accepted > 0 {
            Exit::Partly
        } else if self.groups.iter().all(|(why, _)| why.exit == first) {
            first
        } else {
            Exit::Failed
        }
    }
}

fn told(Refused { why, .. }: &Refused, unit: &str, numbers: &[usize]) -> String {
    let accepted = match why.accepted {
        Some(Accepted::Unknown) if !why.wrong.contains("accepted") => {
            if numbers.len() == 1 {
                "; the event may or may not have been accepted"
            } else {
                "; these events may or may not have been accepted"
            }
        }
        Some(Accepted::Unknown | Accepted::No) | None => "",
    };
    format!("{}: {}{accepted}", ranges(unit, numbers), why.wrong)
}

/// Formats numbers as ranges, such as "line 3", "lines 1-500, 503" or "event 3".
pub(super) fn ranges(unit: &str, numbers: &[usize]) -> String {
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

    fn wrong_type(at: usize) -> Status {
        let field = format!("events[{at}].event_type");
        let mut details = ErrorDetails::with_bad_request_violation(&field, "an empty segment");
        let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), "no".to_owned())]);
        details.set_error_info("FIELD_INVALID", failure::DOMAIN, metadata);
        let message = format!("{field}: an empty segment");
        Status::with_error_details(Code::InvalidArgument, message, details)
    }

    #[test]
    fn an_error_of_many_events_is_said_once_with_their_lines() {
        let mut tally = Tally::new("line");
        for (at, line) in [(0, 2), (1, 3), (2, 4), (7, 11)] {
            tally.refuse(line, Refused::of(&wrong_type(at), at));
        }
        tally.accepted = 3;

        let error = tally.end("cli-1").unwrap_err();

        assert_eq!(
            error.text(),
            "error: cannot publish 4 of 7 events: lines 2-4, 11: event_type: an empty segment\n"
        );
        assert_eq!(error.exit(), Exit::Partly);
    }

    #[test]
    fn where_nothing_was_accepted_the_errors_own_exit_code_stands_and_the_key_is_named() {
        let mut tally = Tally::new("line");
        let silent = CliError::failed("publish", "no response").exiting(Exit::Unavailable);
        let cause = ClientError::Unanswered {
            lost: Lost::Time,
            accepted: Some(Accepted::Unknown),
            tried: Vec::new(),
        };
        tally.refuse(1, Refused::by(&silent, &cause));
        tally.leave(2..=9);

        let error = tally.end("cli-1").unwrap_err();

        assert_eq!(
            error.text(),
            "error: cannot publish 9 of 9 events: line 1: no response; the event may or may not have been accepted\n\
             \x20 lines 2-9: not sent\n\
             \x20 try: the same command with --idempotency-key cli-1: anything already accepted is not repeated\n"
        );
        assert_eq!(error.exit(), Exit::Unavailable);
    }
}
