//! Parses the `s3://bucket/prefix` form of `--to` and `--from`.

use std::fmt;
use std::path::Path;

use object_store::path::Path as Key;

use crate::backup::BackupError;

/// The maximum length of an address. S3 allows 1,024 bytes for a key, of which a backup's own names need under 200.
const BYTES_MAX: usize = 800;

/// A bucket, and a prefix within it, which may be empty.
#[derive(Debug)]
pub(crate) struct S3Address {
    pub(super) bucket: String,
    pub(super) prefix: Key,
}

impl S3Address {
    /// Parses the value of `flag`. Returns `None` if it is a directory. Errors do not repeat the value, because a URL
    /// may contain a password.
    pub(crate) fn parse(flag: &str, value: &Path) -> Result<Option<Self>, BackupError> {
        let text = value.to_string_lossy();
        let invalid = |reason: &str| BackupError::Invalid(format!("{flag} {reason}"));
        let Some((scheme, rest)) = text.split_once("://").filter(|(scheme, _)| !scheme.contains('/')) else {
            let lower = text.to_ascii_lowercase();
            if lower.starts_with("s3:") || lower.starts_with("s3//") {
                return Err(invalid(
                    "must have the form s3://BUCKET/PREFIX; for a directory, start it with ./",
                ));
            }
            return Ok(None);
        };
        if scheme != "s3" {
            return Err(invalid(
                "must be a directory or s3://BUCKET/PREFIX; for a store other than Amazon S3, also set \
                 AWS_ENDPOINT_URL",
            ));
        }
        if text.len() > BYTES_MAX {
            return Err(invalid(&format!("is longer than {BYTES_MAX} bytes")));
        }
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        if !bucket.starts_with(|c: char| c.is_ascii_alphanumeric()) || !bucket.chars().all(is_allowed) {
            return Err(invalid(
                "has an invalid bucket name; expected letters, digits, dots and hyphens. Set the endpoint in \
                 AWS_ENDPOINT_URL, and credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ));
        }
        let prefix = Key::parse(prefix).map_err(|_| {
            invalid("has an invalid prefix; it must not contain `//`, a control character, or `.` or `..` as a folder")
        })?;
        Ok(Some(Self {
            bucket: bucket.to_owned(),
            prefix,
        }))
    }
}

impl fmt::Display for S3Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.prefix.is_root() { "" } else { "/" };
        write!(f, "s3://{}{slash}{}", self.bucket, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    fn parse(text: &str) -> Result<Option<String>, String> {
        match S3Address::parse("--to", Path::new(text)) {
            Ok(address) => Ok(address.map(|address| address.to_string())),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn url_is_never_treated_as_path_or_echoed() {
        assert_eq!(parse("s3://b/x/y/"), Ok(Some("s3://b/x/y".to_owned())));
        assert_eq!(parse("s3://b"), Ok(Some("s3://b".to_owned())));
        assert_eq!(parse("./s3://b"), Ok(None));
        for url in [
            "gs://hunter2",
            "s3://id:hunter2@b/x",
            "s3:///x",
            "s3:/hunter2/x",
            "S3:hunter2",
            "s3//hunter2",
            "s3://../x",
            "s3://b/../x",
        ] {
            assert!(!parse(url).unwrap_err().contains("hunter2"));
        }
    }

    #[test]
    fn fuzz_parsed_address_stays_in_bucket() {
        let fuzzer =
            Fuzzer::new(["s3://acme-backups/pushrail/eu"]).with_tokens(["/", "..", "://", "@", "%2e"]);
        fuzzer.run_text(|text| {
            if let Ok(Some(address)) = parse(text) {
                assert!(!address.split('/').any(|folder| folder == ".."));
                assert_eq!(parse(&address), Ok(Some(address)));
            }
        });
    }
}
