//! Writes to stdout. All output of the command line goes through this module.
//!
//! Invariant: a terminal gets no control character other than line feed and tab, and no character that changes the
//! direction of text. A pipe or a file gets the bytes unchanged.

use std::io::{self, IsTerminal as _, Write as _};

use crate::error::CliError;
use crate::format;

/// Whether stdout still has a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PipeState {
    Open,
    /// The reader has closed the pipe, as `head` does.
    Closed,
}

/// Writes bytes to stdout and flushes it. Returns `PipeState::Closed` if the pipe has been closed.
pub(crate) fn write(bytes: &[u8]) -> Result<PipeState, CliError> {
    let mut out = io::stdout().lock();
    let written = if out.is_terminal() {
        out.write_all(escape_controls(bytes).as_bytes())
    } else {
        out.write_all(bytes)
    };
    match written.and_then(|()| out.flush()) {
        Ok(()) => Ok(PipeState::Open),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(PipeState::Closed),
        Err(error) => Err(CliError::new("write to stdout", error.to_string())),
    }
}

/// Returns whether stdout is a terminal.
pub(crate) fn is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// On a terminal, prefixes each line of a payload with `| `, so that a payload cannot imitate the command's own output.
pub(crate) fn prefix_lines_if_terminal(payload: &str) -> String {
    if is_terminal() {
        format!("| {}", payload.replace('\n', "\n| "))
    } else {
        payload.to_owned()
    }
}

/// Replaces control characters with `\uXXXX`. This is JSON's escape syntax, so JSON output stays valid and parses to
/// the same value.
fn escape_controls(bytes: &[u8]) -> String {
    let mut safe = String::with_capacity(bytes.len());
    for character in String::from_utf8_lossy(bytes).replace("\r\n", "\n").chars() {
        if format::is_control(character) && !matches!(character, '\n' | '\t') {
            safe.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            safe.push(character);
        }
    }
    safe
}
