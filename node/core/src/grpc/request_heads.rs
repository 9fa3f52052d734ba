//! Reconstructs the URL, method and headers of recorded attempts. They are derived from the version of the
//! destination's settings that the attempt used, and from the stored result of the transform.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use prost::Message as _;
use pushrail_adapters::rules;
use pushrail_adapters::webhooks::request_template::{EventHeaderValues, RequestTemplate};
use pushrail_api::v1::RequestHead;
use pushrail_api::v1::request_head::Gap;
use pushrail_machine::query::delivery;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::attempt::{Attempt, AttemptRecord, RequestProvenance};
use pushrail_model::delivery::{AttemptMark, DeliveryKey};
use pushrail_model::event::Event;
use pushrail_model::ids::DestinationNo;

use crate::convert;
use crate::transform::{TransformedRequest, WEBHOOK};

/// The maximum total size of the requests in one response, which must stay below the message size limit of gRPC.
const SHOWN_BYTES_MAX: usize = 384 * 1024;
/// The maximum total size of the transform results that are read for one response.
const READ_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Reconstructs the requests of the attempts that one API response lists. All attempts must belong to one tenant.
pub(super) struct RequestReconstructor<'v> {
    view: &'v dyn StoreReader,
    targets: HashMap<(DestinationNo, u64), Option<RequestTarget>>,
    /// The transform result that was read last. Consecutive attempts of a delivery usually share it.
    last: Option<(DeliveryKey, AttemptMark, Result<TransformedRequest, Gap>)>,
    shown_bytes: usize,
    read_bytes: usize,
}

/// Where one version of a destination sends its requests.
enum RequestTarget {
    Webhook(Box<RequestTemplate>),
    /// The `url` setting of another destination type.
    Url(String),
}

impl<'v> RequestReconstructor<'v> {
    pub(super) fn new(view: &'v dyn StoreReader) -> Self {
        Self {
            view,
            targets: HashMap::new(),
            last: None,
            shown_bytes: 0,
            read_bytes: 0,
        }
    }

    /// Returns the request of each of a delivery's attempts, with headers. If the size limit is reached, the newest
    /// attempts have priority.
    pub(super) fn for_delivery(
        &mut self,
        records: &[AttemptRecord],
        event: &Event,
    ) -> Result<Vec<Option<RequestHead>>, StoreError> {
        let heads = records
            .iter()
            .rev()
            .map(|record| self.for_attempt(&record.attempt, Some(event)));
        let mut heads = heads.collect::<Result<Vec<_>, _>>()?;
        heads.reverse();
        Ok(heads)
    }

    /// Returns an attempt's request, if it was recorded. The headers are included only if `event` is given.
    pub(super) fn for_attempt(
        &mut self,
        attempt: &Attempt,
        event: Option<&Event>,
    ) -> Result<Option<RequestHead>, StoreError> {
        let has_request = attempt.was_sent() && !rules::is_token_failure(&attempt.outcome);
        let Some(sent) = attempt.sent.filter(|_| has_request) else {
            return Ok(None);
        };
        if self.shown_bytes >= SHOWN_BYTES_MAX {
            return Ok(Some(RequestHead {
                gap: Gap::TooLarge.into(),
                ..RequestHead::default()
            }));
        }
        let key = attempt.delivery;
        if let Some(by) = attempt.transformed_by
            && (event.is_some() || sent.url_changed || sent.method_changed)
            && self
                .last
                .as_ref()
                .is_none_or(|last| (last.0, last.1) != (key, by))
        {
            self.last = Some((key, by, self.read_transformed_request(&key, &by)?));
        }
        let last = self.last.as_ref();
        let last = last.filter(|last| last.0 == key && Some(last.1) == attempt.transformed_by);
        let target = match self.targets.entry((key.destination, sent.destination_version)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => {
                let found =
                    delivery::destination_settings_at_version(self.view, &key, sent.destination_version)?;
                vacant
                    .insert(found.and_then(|(kind, settings)| RequestTarget::from_settings(&kind, &settings)))
            }
        };
        let head = target.as_ref().map(|target| match target {
            RequestTarget::Webhook(outline) => {
                build_webhook_request(outline, sent, last.map(|last| &last.2), event)
            }
            RequestTarget::Url(url) => RequestHead {
                url: url.clone(),
                ..RequestHead::default()
            },
        });
        self.shown_bytes += head.as_ref().map_or(0, |head| head.encoded_len());
        Ok(head)
    }

    fn read_transformed_request(
        &mut self,
        key: &DeliveryKey,
        by: &AttemptMark,
    ) -> Result<Result<TransformedRequest, Gap>, StoreError> {
        if self.read_bytes >= READ_BYTES_MAX {
            return Ok(Err(Gap::TooLarge));
        }
        let Some(stored) = delivery::transform_result(self.view, key, by)? else {
            return Ok(Err(Gap::Erased));
        };
        self.read_bytes += stored.body.bytes.len() + stored.request.bytes.len();
        if stored.request.is_encrypted() {
            return Ok(Err(Gap::Sealed));
        }
        let request = convert::payload_for_response(&stored.request)
            .and_then(|json| serde_json::from_slice(&json).ok());
        Ok(request.ok_or(Gap::Erased))
    }
}

impl RequestTarget {
    fn from_settings(kind: &str, settings: &[u8]) -> Option<Self> {
        if kind == WEBHOOK {
            return RequestTemplate::from_settings(settings).map(|outline| Self::Webhook(Box::new(outline)));
        }
        let settings = pushrail_model::json::parse(settings).ok()?;
        Some(Self::Url(settings["url"].as_str()?.to_owned()))
    }
}

/// Builds a webhook's request. `transformed` is the result of its transform, or why that result cannot be read.
fn build_webhook_request(
    outline: &RequestTemplate,
    sent: RequestProvenance,
    transformed: Option<&Result<TransformedRequest, Gap>>,
    event: Option<&Event>,
) -> RequestHead {
    let overrides = transformed.and_then(|result| result.as_ref().ok()?.overrides(WEBHOOK).ok()?);
    let (method, url) = outline.method_and_url(overrides.as_ref());
    let mut head = RequestHead {
        url: url.to_string(),
        method: method.to_string(),
        ..RequestHead::default()
    };
    let is_changed = sent.url_changed || sent.method_changed || (sent.headers_changed && event.is_some());
    if let Some(Err(gap)) = transformed
        && is_changed
    {
        head.set_gap(*gap);
        if sent.url_changed {
            head.url.clear();
        }
        if sent.method_changed {
            head.method.clear();
        }
    } else if let Some(event) = event {
        let about = EventHeaderValues {
            id: &event.id.to_string(),
            event_type: event.new.event_type.as_str(),
            content_type: match transformed {
                None => event.new.content_type.as_str(),
                Some(Ok(request)) => request.content_type.as_str(),
                Some(Err(_)) => "",
            },
            attributes: &event.new.details.attributes,
            trace: event.new.details.trace.as_deref(),
        };
        head.headers = outline.preview_headers(about, overrides.as_ref());
    }
    head
}
