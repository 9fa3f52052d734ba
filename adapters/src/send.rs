//! Sends one request through an adapter with a timeout, and catches panics. Both deliveries and destination tests use
//! this module.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt as _;
use tracing::error;

use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};

/// How long a request may exceed the adapter's own time limits before it is cancelled. An adapter exceeds its limits
/// only if it has a bug.
pub const GRACE: Duration = Duration::from_secs(1);
/// The minimum duration of an interrupted request. Callers repeat such a request at once, so they would otherwise spin
/// for as long as a resource is in use.
const INTERRUPTED_TIME_MIN: Duration = Duration::from_millis(500);

/// Sends these events in one request. A panic of the adapter affects only this request.
pub async fn send_catching_panics(
    link: &dyn DestinationClient,
    batch: &[OutgoingEvent<'_>],
    time_limit: Duration,
) -> SendResult {
    let event = batch
        .first()
        .map(|first| first.event_id.as_str())
        .unwrap_or_default();
    let time_limit = time_limit + link.extra_timeout();
    let repeat_at = tokio::time::Instant::now() + INTERRUPTED_TIME_MIN;
    let sent = AssertUnwindSafe(link.send(batch)).catch_unwind();
    match tokio::time::timeout(time_limit, sent).await {
        Ok(Ok(reply)) => {
            let interrupted = Some(SendFault::Interrupted);
            if reply.fault == interrupted || reply.events.iter().any(|event| event.fault == interrupted) {
                tokio::time::sleep_until(repeat_at).await;
            }
            reply
        }
        Ok(Err(_)) => {
            error!(%event, "adapter panicked");
            SendResult::for_panic()
        }
        Err(_) => {
            error!(%event, within = ?time_limit, "adapter exceeded its time limit, which is a bug in Pushrail; the request was cancelled and counts \
                 as a timeout");
            SendResult::from_fault(SendFault::Timeout, "the attempt exceeded its time limit")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use crate::{registry, rules};
    use async_trait::async_trait;
    use bytes::Bytes;
    use pushrail_model::ids::{AttemptNumber, DeliveryId, EventId, EventSeq};
    use pushrail_model::outcome::{Cause, FailureClass, Outcome};
    use pushrail_model::shard::Partition;
    use pushrail_model::time::Timestamp;

    use super::*;

    /// A mock `DestinationClient` that misbehaves. Each variant is one way of misbehaving.
    enum FaultyClient {
        Panics,
        Hangs,
    }

    #[async_trait]
    impl DestinationClient for FaultyClient {
        async fn send(&self, _batch: &[OutgoingEvent<'_>]) -> SendResult {
            match self {
                Self::Panics => panic!("on purpose"),
                Self::Hangs => pending().await,
            }
        }

        async fn probe(&self) -> SendResult {
            SendResult::default()
        }
    }

    fn sample_event() -> OutgoingEvent<'static> {
        let event = EventId {
            partition: Partition::default(),
            seq: EventSeq::ZERO,
        };
        OutgoingEvent {
            event_id: event.to_string(),
            delivery: DeliveryId {
                event,
                destination_index: 0,
            },
            number: AttemptNumber(1),
            tenant: "acme",
            event_type: "order.paid",
            content_type: "application/json",
            body: Bytes::from_static(b"{}"),
            details: Box::leak(Box::default()),
            created: Timestamp(1),
            now: Timestamp(2),
            is_transformed: false,
            overrides: None,
        }
    }

    async fn send_and_classify(link: &dyn DestinationClient) -> Outcome {
        let reply = send_catching_panics(link, &[sample_event()], Duration::from_millis(20)).await;
        rules::classify_send_result(registry::find_adapter("webhook").unwrap().spec(), &reply)
    }

    fn transient_cause(outcome: &Outcome) -> Option<Cause> {
        match outcome {
            Outcome::Failed(failure) if failure.class == FailureClass::Transient => Some(failure.cause),
            Outcome::Failed(_) | Outcome::Delivered => None,
        }
    }

    #[tokio::test]
    async fn adapter_panic_is_transient_failure() {
        assert_eq!(
            transient_cause(&send_and_classify(&FaultyClient::Panics).await),
            Some(Cause::Unknown)
        );
    }

    #[tokio::test]
    async fn hanging_adapter_times_out() {
        assert_eq!(
            transient_cause(&send_and_classify(&FaultyClient::Hangs).await),
            Some(Cause::Timeout)
        );
    }
}
