//! Encrypts and decrypts the objects of a backup. Each object is an ordinary age file, which the `age` program can
//! decrypt too.

#![allow(deprecated, reason = "every implementation of age supports X25519")]

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, Read, Write};
use std::path::Path;

use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, Encryptor, Identity, Recipient, x25519};
use pushrail_api::private;

use crate::backup::{BackupError, read_setting_file};

/// The maximum size of an age header. A recipient takes about 100 bytes. The time to parse a header grows with the
/// square of its size.
pub(super) const HEADER_BYTES_MAX: usize = 8 * 1024;

/// The public keys to which a backup is encrypted. There is at least one.
pub(crate) struct RecipientPublicKeys(Vec<x25519::Recipient>);

/// The private keys with which a restore decrypts. There is at least one.
pub(crate) struct DecryptionKeys(Vec<x25519::Identity>);

impl RecipientPublicKeys {
    /// Combines the recipients from the command line and from a file. Returns `None` if neither is given.
    pub(crate) fn load(inline: &[String], file: Option<&Path>) -> Result<Option<Self>, BackupError> {
        let mut all = inline.to_vec();
        if let Some(path) = file {
            let text = read_setting_file("--recipients-file", path)?;
            all.extend(key_lines(&text).map(str::to_owned));
            // An empty file must not turn encryption off.
            if all.len() == inline.len() {
                return Err(BackupError::Invalid(format!(
                    "--recipients-file {} contains no recipient; expected lines that start with `age1`",
                    path.display()
                )));
            }
        }
        let valid = private::recipients(&all)
            .map_err(|reason| BackupError::Invalid(format!("invalid recipient: {reason}")))?;
        let parsed = valid.iter().map(|text| text.parse().expect("it was validated"));
        Ok((!valid.is_empty()).then(|| Self(parsed.collect())))
    }

    pub(super) fn encrypt(&self, mut plain: impl Read, encrypted: impl Write) -> io::Result<()> {
        let mut writer = self.wrap_output(encrypted)?;
        io::copy(&mut plain, &mut writer)?;
        writer.finish().map(drop)
    }

    /// Returns a writer that encrypts into `encrypted`. The caller must finish it.
    pub(super) fn wrap_output<W: Write>(&self, encrypted: W) -> io::Result<StreamWriter<W>> {
        let recipients = self.0.iter().map(|recipient| recipient as &dyn Recipient);
        Encryptor::with_recipients(recipients)
            .map_err(io::Error::other)?
            .wrap_output(encrypted)
    }

    /// Returns a string that identifies this set of recipients, in whatever order they were given.
    pub(super) fn canonical_form(&self) -> String {
        String::from_iter(BTreeSet::from_iter(self.0.iter().map(ToString::to_string)))
    }
}

impl DecryptionKeys {
    pub(crate) fn load(path: &Path) -> Result<Self, BackupError> {
        let text = read_setting_file("--identity-file", path)?;
        let identities: Vec<x25519::Identity> =
            key_lines(&text).filter_map(|line| line.parse().ok()).collect();
        if identities.is_empty() {
            return Err(BackupError::Invalid(format!(
                "--identity-file {} contains no age identity; expected a line that starts with AGE-SECRET-KEY-1, as \
                 written by `age-keygen`",
                path.display()
            )));
        }
        Ok(Self(identities))
    }

    /// Returns a reader of the decrypted content of the object `name`. Reading fails if the content was altered.
    pub(super) fn decrypt(&self, name: &str, encrypted: File) -> Result<Box<dyn Read>, BackupError> {
        match self.open_age_file(io::BufReader::with_capacity(HEADER_BYTES_MAX, encrypted)) {
            Ok(reader) => Ok(Box::new(reader)),
            Err(DecryptError::NoMatchingKeys) => Err(BackupError::Denied(format!(
                "{name} was not encrypted for any identity in --identity-file; use the identity of a recipient that \
                 was set when the backup was taken"
            ))),
            Err(error) => Err(BackupError::Damaged(format!("{name} is damaged: {error}"))),
        }
    }

    /// Opens an age file whose header is entirely in the reader's buffer.
    fn open_age_file<R: BufRead>(
        &self,
        mut encrypted: R,
    ) -> Result<age::stream::StreamReader<R>, DecryptError> {
        let mut lines = encrypted.fill_buf()?.split_inclusive(|byte| *byte == b'\n');
        if !lines.any(|line| line.starts_with(b"---") && line.ends_with(b"\n")) {
            return Err(DecryptError::InvalidHeader);
        }
        Decryptor::new_buffered(encrypted)?.decrypt(self.0.iter().map(|identity| identity as &dyn Identity))
    }
}

fn key_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn fuzz_tampering_never_changes_plaintext() {
        let identity = x25519::Identity::generate();
        let mut sample = Vec::new();
        let recipients = RecipientPublicKeys(vec![identity.to_public()]);
        recipients.encrypt(&b"rows"[..], &mut sample).unwrap();
        let identities = DecryptionKeys(vec![identity]);
        let decrypt = |object: &[u8]| io::read_to_string(identities.open_age_file(object).ok()?).ok();
        assert_eq!(decrypt(&sample).unwrap(), "rows");

        let fuzzer = Fuzzer::new([sample]).with_cases(200).with_bytes_max(1024);
        fuzzer.with_memory_limit(1 << 20, 256).run(|object| {
            assert!(decrypt(object).is_none_or(|plain| plain == "rows"));
        });
    }
}
