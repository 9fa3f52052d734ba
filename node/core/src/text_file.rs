//! Reads the text files of a node, such as its configuration and keys, in UTF-8 or UTF-16.

use std::io;
use std::path::Path;

use pushrail_model::text::decode_utf8_or_utf16;

/// Reads a UTF-8 or UTF-16 file as text. Any other content causes an `InvalidData` error.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    decode_utf8_or_utf16(std::fs::read(path)?)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
