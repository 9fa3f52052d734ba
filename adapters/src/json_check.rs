//! Keeps invalid JSON away from a destination that reads fields of the payload. Such a payload has no fields, so it
//! would otherwise count as delivered with null columns, the wrong record key or no user.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_model::destination::DestinationSpec;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::envelope;
use crate::http::preview::RequestPreview;
use crate::registry;
use crate::settings::Settings;
use crate::settings::path::{self, PayloadPath};
use crate::settings::values::{self, FieldValues};
use crate::spec::{BatchLimits, DestinationFamily};

/// The check for a destination whose settings contain a path into the payload.
#[derive(Clone, Copy, Debug)]
pub struct JsonCheck {
    /// The name of a setting that contains a path.
    setting: &'static str,
}

impl JsonCheck {
    /// Returns the check, if the destination needs it.
    pub fn from_spec(spec: &DestinationSpec) -> Option<Self> {
        let declared = registry::find_adapter(&spec.kind)?.spec();
        if declared.family == DestinationFamily::Webhooks {
            return None;
        }
        let settings = Settings::parse(&spec.settings).ok()?;
        let settings = values::validate_fields("settings", declared.settings, settings.as_object()).ok()?;
        Self::from_settings(declared.family, &settings)
    }

    /// Describes the error in a payload that is meant as JSON. It has a position, and never quotes the payload.
    pub fn find_error(self, content_type: &str, payload: &[u8]) -> Option<String> {
        let problem = if envelope::is_json_content_type(content_type) {
            "the content type is JSON, but the payload is not valid JSON"
        } else if is_json_labeled_as_form(content_type, payload) {
            "the payload looks like JSON, but is not valid JSON"
        } else {
            return None;
        };
        let error = match path::json_text(payload) {
            Ok(json) => serde_json::from_str::<IgnoredAny>(json).err()?.to_string(),
            Err(error) => format!("not UTF-8 at byte offset {}", error.valid_up_to()),
        };
        Some(format!(
            "{problem} ({error}), so the fields in `{}` cannot be read; publish valid JSON, which has no NaN or Infinity",
            self.setting
        ))
    }

    fn from_settings(family: DestinationFamily, settings: &FieldValues) -> Option<Self> {
        let candidates: &[&'static str] = match family {
            DestinationFamily::Databases | DestinationFamily::Warehouses => &["columns", "fields"],
            DestinationFamily::Analytics => &["user", "device", "group", "groups"],
            DestinationFamily::Queues => &["key"],
            DestinationFamily::Webhooks | DestinationFamily::Storage => &[],
        };
        let has_path = |name: &&str| {
            let map = settings.map(name);
            let mut values = map
                .values()
                .filter_map(Value::as_str)
                .chain([settings.text(name)]);
            values.any(PayloadPath::looks_like_path)
        };
        candidates
            .iter()
            .copied()
            .find(has_path)
            .map(|setting| Self { setting })
    }
}

/// `curl -d` labels every body as a form, and the HTTP API corrects that only if the body is valid JSON.
fn is_json_labeled_as_form(content_type: &str, payload: &[u8]) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    let payload = payload.strip_prefix("\u{feff}".as_bytes()).unwrap_or(payload);
    media_type.eq_ignore_ascii_case("application/x-www-form-urlencoded")
        && matches!(payload.trim_ascii_start().first(), Some(b'{' | b'['))
}

/// Adds the check to a link whose settings contain a path into the payload. Any other link is returned unchanged.
pub(crate) fn wrap_if_paths_are_mapped(
    link: Arc<dyn DestinationClient>,
    family: DestinationFamily,
    settings: &FieldValues,
) -> Arc<dyn DestinationClient> {
    match JsonCheck::from_settings(family, settings) {
        Some(check) => Arc::new(JsonCheckingClient { link, check }),
        None => link,
    }
}

struct JsonCheckingClient {
    link: Arc<dyn DestinationClient>,
    check: JsonCheck,
}

impl JsonCheckingClient {
    fn find_error(&self, batch: &[OutgoingEvent<'_>]) -> Option<String> {
        batch
            .iter()
            .find_map(|event| self.check.find_error(event.content_type, &event.body))
    }
}

#[async_trait]
impl DestinationClient for JsonCheckingClient {
    fn batch_limits(&self) -> BatchLimits {
        self.link.batch_limits()
    }

    fn extra_timeout(&self) -> Duration {
        self.link.extra_timeout()
    }

    /// Fails the whole batch, because later events may have to wait behind the invalid one. The node then isolates
    /// that event with smaller batches.
    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        match self.find_error(batch) {
            Some(detail) => SendResult::from_fault(SendFault::Unsendable, &detail),
            None => self.link.send(batch).await,
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let is_valid = self.find_error(batch).is_none();
        is_valid.then(|| self.link.preview_request(batch))?
    }

    async fn probe(&self) -> SendResult {
        self.link.probe().await
    }
}
