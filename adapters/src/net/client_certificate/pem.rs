//! Splits PEM text into its sections. Unlike rustls's parser, this accepts a file that was damaged by copying it: its
//! lines may be indented, joined, or separated by a literal `\n`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The maximum size of a PEM file. It fits a key and four certificates with RSA keys of 4,096 bits.
const BYTES_MAX: usize = 12 * 1024;
const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";

/// The text between a BEGIN line and its END line.
pub(super) struct PemSection<'a> {
    pub(super) label: &'a str,
    body: &'a str,
}

impl PemSection<'_> {
    /// Returns whether this is a key that was encrypted as PKCS#8 or in OpenSSL's traditional format.
    pub(super) fn is_encrypted(&self) -> bool {
        self.label.starts_with("ENCRYPTED") || self.body.contains(",ENCRYPTED")
    }

    /// Decodes the section, or returns `None` if it is not base64.
    pub(super) fn to_der(&self) -> Option<Vec<u8>> {
        let mut encoded = self.body.replace("\\n", "").replace("\\r", "");
        encoded.retain(|character| !character.is_whitespace());
        STANDARD.decode(encoded).ok()
    }
}

/// Returns the sections of a PEM file. Text outside of sections is ignored.
pub(super) fn parse_sections(text: &str) -> Result<Vec<PemSection<'_>>, String> {
    if text.len() > BYTES_MAX {
        return Err(format!("must have at most {BYTES_MAX} bytes, got {}", text.len()));
    }
    let sections = text.split(BEGIN).skip(1).map(|part| {
        let (label, rest) = part.split_once(DASHES)?;
        let (body, end) = rest.split_once("-----END ")?;
        end.starts_with(label).then_some(PemSection { label, body })
    });
    let sections: Option<Vec<_>> = sections.collect();
    sections
        .ok_or_else(|| "has a BEGIN line without a matching END line; the text may be truncated".to_owned())
}

/// Encodes one section.
pub(super) fn encode_section(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("{BEGIN}{label}{DASHES}\n{lines}-----END {label}{DASHES}\n")
}
