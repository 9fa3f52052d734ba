//! The names of objects, from a template. A batch is not frozen: a retry may hold other events. So its name has a digest of
//! the events in it, and a name that is taken means that exactly these events are there.

use crate::adapter::{Dispatch, Fault};
use crate::envelope::moment;
use crate::settings::batch;

/// Bytes of a template.
const BYTES_MAX: usize = 512;

/// What a name must tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Of {
    /// Batches.
    Batches,
    /// Single events.
    Events,
}

/// A template, checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Names(String);

impl Names {
    /// Reads a template, or says what is wrong with it.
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
                "must have at most {BYTES_MAX} letters, digits and any of -_./=, no / at its beginning, and any of {}",
                known.join(", ")
            ));
        }
        // A URL would leave them out, and lead to another bucket.
        if text.split('/').any(|part| part == "." || part == "..") {
            return Err("must have no . or .. between two /".to_owned());
        }
        if !text.contains(needed) {
            return Err(format!(
                "must have {needed}, so that no two objects get the same name"
            ));
        }
        Ok(Self(text.to_owned()))
    }

    /// The name of an object with these events. Dates are those of the first, so that a retry finds them again.
    pub(super) fn name(&self, batch: &[Dispatch<'_>]) -> Result<String, Fault> {
        let first = batch.first().ok_or(Fault::Unsendable)?;
        let time = moment(first.created)?;
        let name = self.0.replace("{date}", &time.strftime("%Y-%m-%d").to_string());
        let name = name.replace("{hour}", &time.strftime("%H").to_string());
        let name = name
            .replace("{id}", &first.event_id)
            .replace("{type}", first.event_type);
        Ok(name.replace("{digest}", &batch::digest(batch)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_tells_apart_what_it_stands_for() {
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
