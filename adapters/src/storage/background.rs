//! Builds an upload's request on a thread for blocking work. Encoding and hashing a full batch takes up to several
//! hundred milliseconds, which would delay every other task on a thread of the async runtime.

use std::panic::resume_unwind;

use bytes::Bytes;
use pushrail_model::event::EventDetails;
use pushrail_model::ids::{AttemptNumber, DeliveryId};
use pushrail_model::time::Timestamp;

use crate::adapter::{OutgoingEvent, SendFault};
use crate::net::HttpRequest;

/// Calls `build` with a copy of the batch on another thread. The copy shares the payloads.
pub(super) async fn build_request_on_other_thread(
    batch: &[OutgoingEvent<'_>],
    build: impl FnOnce(&[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> + Send + 'static,
) -> Result<HttpRequest, SendFault> {
    let events: Vec<OwnedEvent> = batch.iter().map(OwnedEvent::from_borrowed).collect();
    let built = tokio::task::spawn_blocking(move || {
        let batch: Vec<OutgoingEvent<'_>> = events.iter().map(OwnedEvent::as_outgoing_event).collect();
        build(&batch)
    });
    built.await.unwrap_or_else(|error| match error.try_into_panic() {
        Ok(panic) => resume_unwind(panic),
        // The runtime is shutting down.
        Err(_) => Err(SendFault::Interrupted),
    })
}

/// An [`OutgoingEvent`] that borrows nothing. It has no overrides, because they apply only to webhooks.
struct OwnedEvent {
    event_id: String,
    delivery: DeliveryId,
    number: AttemptNumber,
    tenant: String,
    event_type: String,
    content_type: String,
    body: Bytes,
    is_transformed: bool,
    details: EventDetails,
    created: Timestamp,
    now: Timestamp,
}

impl OwnedEvent {
    fn from_borrowed(dispatch: &OutgoingEvent<'_>) -> Self {
        Self {
            event_id: dispatch.event_id.clone(),
            delivery: dispatch.delivery,
            number: dispatch.number,
            tenant: dispatch.tenant.to_owned(),
            event_type: dispatch.event_type.to_owned(),
            content_type: dispatch.content_type.to_owned(),
            body: dispatch.body.clone(),
            is_transformed: dispatch.is_transformed,
            details: dispatch.details.clone(),
            created: dispatch.created,
            now: dispatch.now,
        }
    }

    fn as_outgoing_event(&self) -> OutgoingEvent<'_> {
        OutgoingEvent {
            event_id: self.event_id.clone(),
            delivery: self.delivery,
            number: self.number,
            tenant: &self.tenant,
            event_type: &self.event_type,
            content_type: &self.content_type,
            body: self.body.clone(),
            is_transformed: self.is_transformed,
            overrides: None,
            details: &self.details,
            created: self.created,
            now: self.now,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;
    use crate::samples::sample_event;

    #[tokio::test]
    async fn building_request_does_not_block_tasks() {
        let (sender, receiver) = mpsc::channel();
        let batch = [sample_event("evt_1", b"{}")];
        let building = build_request_on_other_thread(&batch, move |_| {
            let word: String = receiver.recv_timeout(Duration::from_secs(10)).unwrap_or_default();
            Err(SendFault::Code(word))
        });

        let (built, ()) = futures::join!(building, async { sender.send("ran".to_owned()).unwrap() });

        assert_eq!(built, Err(SendFault::Code("ran".to_owned())));
    }
}
