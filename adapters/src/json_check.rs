//! Keeps invalid JSON away from a destination that reads fields of the payload. Such a payload has no fields, so it
//! would otherwise count as delivered with null columns, the wrong record key or no user.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::envelope;
use crate::http::preview::RequestPreview;
use crate::settings::path::{self, PayloadPath};
use crate::settings::values::FieldValues;
use crate::spec::{BatchLimits, DestinationFamily};

/// Adds the check to a link whose settings contain a path into the payload. Any other link is returned unchanged.
pub(crate) fn wrap_if_paths_are_mapped(
    link: Arc<dyn DestinationClient>,
    family: DestinationFamily,
    settings: &FieldValues,
) -> Arc<dyn DestinationClient> {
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
    match candidates.iter().copied().find(has_path) {
        Some(setting) => Arc::new(JsonCheckingClient { link, setting }),
        None => link,
    }
}

struct JsonCheckingClient {
    link: Arc<dyn DestinationClient>,
    /// The name of a setting that contains a path.
    setting: &'static str,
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
        let Some(error) = batch.iter().find_map(find_syntax_error) else {
            return self.link.send(batch).await;
        };
        let detail = format!(
            "the content type is JSON, but the payload is not valid JSON ({error}), so the fields in `{}` cannot be \
             read; publish valid JSON, which has no NaN or Infinity, or set another content type",
            self.setting
        );
        SendResult::from_fault(SendFault::Unsendable, &detail)
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let is_valid = batch.iter().find_map(find_syntax_error).is_none();
        is_valid.then(|| self.link.preview_request(batch))?
    }

    async fn probe(&self) -> SendResult {
        self.link.probe().await
    }
}

/// Returns the error in a payload that is declared as JSON. It has a position, and never quotes the payload.
fn find_syntax_error(event: &OutgoingEvent<'_>) -> Option<String> {
    if !envelope::is_json_content_type(event.content_type) {
        return None;
    }
    match path::json_text(&event.body) {
        Ok(json) => Some(serde_json::from_str::<IgnoredAny>(json).err()?.to_string()),
        Err(error) => Some(format!("not UTF-8 at byte offset {}", error.valid_up_to())),
    }
}
