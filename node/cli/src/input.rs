//! Reads settings, secrets and payloads from files and stdin. Secrets are never taken from command-line arguments,
//! because every process on the machine can read those.

use std::fs;
use std::io::{self, Read as _};
use std::path::Path;

use pushrail_model::text;

use crate::error::CliError;

/// Returns the exact bytes of a file, or of stdin if `path` is `-`.
pub(crate) fn read_file_or_stdin(path: &Path) -> Result<Vec<u8>, CliError> {
    let action = || format!("read {}", path.display());
    if path == Path::new("-") {
        let mut bytes = Vec::new();
        io::stdin()
            .lock()
            .read_to_end(&mut bytes)
            .map_err(|error| CliError::new("read stdin", error.to_string()))?;
        return Ok(bytes);
    }
    fs::read(path).map_err(|error| CliError::new(action(), error.to_string()))
}

/// Reads a text file and removes any byte-order mark.
pub(crate) fn read_text(path: &Path) -> Result<String, CliError> {
    text::decode_utf8_or_utf16(read_file_or_stdin(path)?)
        .map_err(|error| CliError::usage(format!("read {}", path.display()), error.to_string()))
}

/// Parses an argument of the form `NAME=VALUE`.
pub(crate) fn parse_name_value(text: &str) -> Result<(String, String), String> {
    let (name, value) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bom_is_stripped_from_text_not_payloads() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let saved = "\u{feff}whsec_abc\n";
        fs::write(file.path(), saved).unwrap();

        assert_eq!(read_text(file.path()).unwrap(), "whsec_abc\n");
        assert_eq!(read_file_or_stdin(file.path()).unwrap(), saved.as_bytes());
    }
}
