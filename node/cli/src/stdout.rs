//! The only writer of stdout.
//!
//! Invariant: a terminal gets no control character other than line feed and tab, and no bidirectional control. A pipe
//! or a file gets the bytes unchanged.

use std::io::{self, IsTerminal as _, Write as _};

use crate::error::CliError;
use crate::format;

/// Whether stdout still has a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    Reads,
    /// The reader has closed the pipe, as `head` does.
    Gone,
}

/// Writes and flushes.
pub(crate) fn write(bytes: &[u8]) -> Result<Reader, CliError> {
    let mut out = io::stdout().lock();
    let written = match out.is_terminal() {
        true => out.write_all(escaped(bytes).as_bytes()),
        false => out.write_all(bytes),
    };
    match written.and_then(|()| out.flush()) {
        Ok(()) => Ok(Reader::Reads),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Reader::Gone),
        Err(error) => Err(CliError::failed("write to stdout", error.to_string())),
    }
}

/// Returns whether stdout is a terminal.
pub(crate) fn is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// On a terminal, puts a bar before each line of a payload, so that none can pass for the command's own output.
pub(crate) fn quoted(payload: &str) -> String {
    match is_terminal() {
        true => format!("| {}", payload.replace('\n', "\n| ")),
        false => payload.to_owned(),
    }
}

/// Uses the escapes of JSON, so that JSON stays valid and keeps its value.
fn escaped(bytes: &[u8]) -> String {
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
