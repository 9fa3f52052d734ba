//! Builds object names from a template. The name of a batch's object includes a digest of its content, because a retry
//! may contain different events, and a replay may have different content. If an object with that name already exists,
//! it therefore has exactly the same content.

use sha2::{Digest as _, Sha256};

use crate::adapter::{OutgoingEvent, SendFault};
use crate::envelope::to_datetime;
use crate::settings::template::escape_tenant_for_path;

/// The longest template.
const BYTES_MAX: usize = 512;
/// The length of a digest, which is long enough to rule out accidental collisions.
const DIGEST_BYTES: usize = 16;

/// Whether each object contains a batch of events or a single event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectGranularity {
    /// A batch.
    Batches,
    /// A single event.
    Events,
}

/// A valid template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectNameTemplate(String);

impl ObjectNameTemplate {
    /// Parses and validates a template.
    pub(super) fn parse(text: &str, mode: ObjectGranularity) -> Result<Self, String> {
        let (needed, known) = match mode {
            ObjectGranularity::Batches => ("{digest}", ["{digest}", "{type}", "{date}", "{hour}"].as_slice()),
            ObjectGranularity::Events => ("{id}", ["{id}", "{type}", "{date}", "{hour}"].as_slice()),
        };
        // Put a letter in place of the tenant, so that the text around it cannot join to form another placeholder.
        let bare = known
            .iter()
            .fold(text.replace("{tenant}", "t"), |left, part| left.replace(part, ""));
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./=".contains(&byte);
        if text.len() > BYTES_MAX || text.starts_with('/') || !bare.bytes().all(plain) {
            return Err(format!(
                "must be at most {BYTES_MAX} letters, digits and characters from `-_./=`, must not start with \
                 `/`, and may contain the placeholders {}, {{tenant}}",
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
    pub(super) fn expand(&self, first: &OutgoingEvent<'_>, digest: &str) -> Result<String, SendFault> {
        let time = to_datetime(first.created)?;
        let name = self.0.replace("{date}", &time.strftime("%Y-%m-%d").to_string());
        let name = name.replace("{hour}", &time.strftime("%H").to_string());
        let name = name
            .replace("{id}", &first.event_id)
            .replace("{tenant}", &escape_tenant_for_path(first.tenant))
            .replace("{type}", first.event_type);
        Ok(name.replace("{digest}", digest))
    }
}

/// Percent-encodes an object's name for the path of a URL. Of the characters that a name may contain, only `%` has a
/// meaning there.
pub(super) fn encode_for_url(name: &str) -> String {
    name.replace('%', "%25")
}

/// Returns the first bytes of a SHA-256 hash in hexadecimal, for use in an object's name.
pub(super) fn short_hex_digest(hash: Sha256) -> String {
    let hash = hash.finalize();
    hash.iter()
        .take(DIGEST_BYTES)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;
    use pushrail_model::ids::TenantId;
    use url::Url;

    use super::*;
    use crate::samples::sample_event;

    #[test]
    fn template_must_produce_unique_names() {
        for (good, mode) in [
            ("events/{date}/{digest}.ndjson.gz", ObjectGranularity::Batches),
            ("year={date}/{hour}-{digest}", ObjectGranularity::Batches),
            ("{type}/{digest}", ObjectGranularity::Batches),
            ("{type}/{id}.json", ObjectGranularity::Events),
            ("{tenant}/{digest}", ObjectGranularity::Batches),
            ("{tenant}/{id}", ObjectGranularity::Events),
        ] {
            assert!(ObjectNameTemplate::parse(good, mode).is_ok(), "{good}");
        }
        for (invalid, mode) in [
            ("events/{date}.gz", ObjectGranularity::Batches),
            ("events/{digest}", ObjectGranularity::Events),
            ("/{digest}", ObjectGranularity::Batches),
            ("{digest}{id}", ObjectGranularity::Batches),
            ("../events/{digest}", ObjectGranularity::Batches),
            ("ä{digest}", ObjectGranularity::Batches),
            ("a b{digest}", ObjectGranularity::Batches),
            ("", ObjectGranularity::Events),
            ("{tenant}", ObjectGranularity::Batches),
            ("{ty{tenant}pe}/{digest}", ObjectGranularity::Batches),
            ("{ten{type}ant}/{digest}", ObjectGranularity::Batches),
        ] {
            assert!(ObjectNameTemplate::parse(invalid, mode).is_err(), "{invalid}");
        }
    }

    #[test]
    fn tenant_id_cannot_escape_object_prefix() {
        let samples = [
            "acme {tenant}/{id}",
            "... a/.{tenant}/{tenant}./{id}",
            "_a. t={tenant}/{date}/{id}",
        ];
        let bucket = Url::parse("https://store.example/bucket/").unwrap();

        Fuzzer::new(samples).with_bytes_max(1024).run_text(|text| {
            let (tenant, template) = text.split_once(' ').unwrap_or(("acme", text));
            let (Ok(tenant), Ok(names)) = (
                tenant.parse::<TenantId>(),
                ObjectNameTemplate::parse(template, ObjectGranularity::Events),
            ) else {
                return;
            };
            let event = OutgoingEvent {
                tenant: tenant.as_str(),
                ..sample_event("evt_1", b"")
            };
            let name = names.expand(&event, "").unwrap();
            let url = bucket.join(&encode_for_url(&name)).unwrap();
            let path = percent_encoding::percent_decode_str(url.path()).decode_utf8_lossy();
            assert_eq!(path, format!("/bucket/{name}"));
        });
    }
}
