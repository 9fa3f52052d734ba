//! Builds object names from a template. The name of a batch's object includes a digest of its content, because a retry
//! may contain different events, and a replay may have different content. If an object with that name already exists,
//! it therefore has exactly the same content.

use sha2::{Digest as _, Sha256};

use crate::adapter::{Dispatch, Fault};
use crate::envelope::moment;

/// The longest template.
const BYTES_MAX: usize = 512;
/// The length of a digest, which is long enough to rule out accidental collisions.
const DIGEST_BYTES: usize = 16;

/// Whether each object contains a batch of events or a single event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Of {
    /// A batch.
    Batches,
    /// A single event.
    Events,
}

/// A valid template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Names(String);

impl Names {
    /// Parses and validates a template.
    pub(super) fn parse(text: &str, of: Of) -> Result<Self, String> {
        let (needed, known) = match of {
            Of::Batches => ("{digest}", ["{digest}", "{type}", "{date}", "{hour}"].as_slice()),
            Of::Events => ("{id}", ["{id}", "{type}", "{date}", "{hour}"].as_slice()),
        };
        let bare = known
            .iter()
            .fold(text.to_owned(), |left, part| left.replace(part, ""));
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./=".contains(&byte);
        if text.len() > BYTES_MAX || text.starts_with('/') || !bare.bytes().all(plain) {
            return Err(format!(
                "must be at most {BYTES_MAX} letters, digits and characters from `-_./=`, must not start with \
                 `/`, and may contain the placeholders {}",
                known.join(", ")
            ));
        }
        // Reject `.` and `..`, because resolving these segments in a URL could lead to another bucket.
        if text.split('/').any(|part| part == "." || part == "..") {
            return Err("must not have `.` or `..` as a path segment".to_owned());
        }
        if !text.contains(needed) {
            return Err(format!(
                "must contain {needed}, so that no two objects get the same name"
            ));
        }
        Ok(Self(text.to_owned()))
    }

    /// Returns an object's name. The date and hour in the name come from the time when the object's first event was
    /// accepted, so a retry gets the same name.
    pub(super) fn name(&self, first: &Dispatch<'_>, digest: &str) -> Result<String, Fault> {
        let time = moment(first.created)?;
        let name = self.0.replace("{date}", &time.strftime("%Y-%m-%d").to_string());
        let name = name.replace("{hour}", &time.strftime("%H").to_string());
        let name = name
            .replace("{id}", &first.event_id)
            .replace("{type}", first.event_type);
        Ok(name.replace("{digest}", digest))
    }
}

/// Returns the first bytes of a SHA-256 hash in hexadecimal, for use in an object's name. The hash is taken from the
/// object's content before compression.
pub(super) fn digest(hash: Sha256) -> String {
    let hash = hash.finalize();
    hash.iter()
        .take(DIGEST_BYTES)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_must_give_each_object_its_own_name() {
        for (good, of) in [
            ("events/{date}/{digest}.ndjson.gz", Of::Batches),
            ("year={date}/{hour}-{digest}", Of::Batches),
            ("{type}/{digest}", Of::Batches),
            ("{type}/{id}.json", Of::Events),
        ] {
            assert!(Names::parse(good, of).is_ok(), "{good}");
        }
        for (wrong, of) in [
            ("events/{date}.gz", Of::Batches),
            ("events/{digest}", Of::Events),
            ("/{digest}", Of::Batches),
            ("{digest}{id}", Of::Batches),
            ("../events/{digest}", Of::Batches),
            ("ä{digest}", Of::Batches),
            ("a b{digest}", Of::Batches),
            ("", Of::Events),
        ] {
            assert!(Names::parse(wrong, of).is_err(), "{wrong}");
        }
    }
}
