//! Decodes text files in UTF-8 or UTF-16. A byte-order mark is optional for UTF-8, and required for UTF-16. This is
//! used for files of configuration, keys, secrets and batches, but never for payloads.

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The bytes are not valid UTF-8, and are not valid UTF-16 with a byte-order mark either.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not UTF-8 text: save the file as UTF-8")]
pub struct InvalidEncoding {
    /// The number of the first invalid line, counted from 1. The error does not quote the line, because it may contain
    /// a secret.
    pub line: usize,
}

/// Decodes text and removes byte-order marks.
pub fn decode_utf8_or_utf16(bytes: Vec<u8>) -> Result<String, InvalidEncoding> {
    let text = match bytes.as_slice() {
        [0xff, 0xfe, units @ ..] => decode_utf16(units, u16::from_le_bytes)?,
        [0xfe, 0xff, units @ ..] => decode_utf16(units, u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = error.as_bytes().iter().take(error.utf8_error().valid_up_to());
            InvalidEncoding {
                line: 1 + valid.filter(|byte| **byte == b'\n').count(),
            }
        })?,
    };
    // UTF-16 without a byte-order mark decodes as UTF-8 that contains zero bytes, so reject zero bytes.
    if let Some((before, _)) = text.split_once('\0') {
        return Err(encoding_error_after_prefix(before));
    }
    if !text.contains(BYTE_ORDER_MARK) {
        return Ok(text);
    }
    // If several files were concatenated, each part may start with its own byte-order mark. Remove them all.
    let text = text.trim_start_matches(BYTE_ORDER_MARK);
    Ok(text.replace(&format!("\n{BYTE_ORDER_MARK}"), "\n"))
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, InvalidEncoding> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        text.push(character.map_err(|_| encoding_error_after_prefix(&text))?);
    }
    match rest {
        [] => Ok(text),
        _ => Err(encoding_error_after_prefix(&text)),
    }
}

fn encoding_error_after_prefix(valid: &str) -> InvalidEncoding {
    InvalidEncoding {
        line: 1 + valid.matches('\n').count(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode_utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn decodes_utf8_and_utf16_identically() {
        let text = "größe = 1\nb = \"→ 😀\"\n";
        let marked = format!("\u{feff}{text}");

        for saved in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            text.replace('\n', "\n\u{feff}").into_bytes(),
            encode_utf16(&marked, u16::to_le_bytes),
            encode_utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode_utf8_or_utf16(saved).as_deref(), Ok(text));
        }
        assert_eq!(decode_utf8_or_utf16(b"\xef\xbb\xbf".to_vec()).as_deref(), Ok(""));
    }

    #[test]
    fn invalid_bytes_report_line_number() {
        let mut odd = encode_utf16("\u{feff}a\nb", u16::to_le_bytes);
        odd.pop();
        for (bytes, line) in [
            (b"a\n\xe9t\xe9".to_vec(), 2),
            (encode_utf16("a\nb", u16::to_le_bytes), 1),
            (odd, 2),
            (vec![0xff, 0xfe, 0x00, 0xd8], 1),
            (b"a\n\nb\0".to_vec(), 3),
        ] {
            assert_eq!(decode_utf8_or_utf16(bytes), Err(InvalidEncoding { line }));
        }
    }
}
