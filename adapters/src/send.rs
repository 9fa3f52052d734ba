//! Sends one request through an adapter with a timeout, and catches panics. Both deliveries and destination tests use
//! this module.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt as _;
use tracing::error;

use crate::adapter::{Dispatch, Fault, Link, Reply};

/// How long a request may exceed the adapter's own time limits before it is cancelled. An adapter exceeds its limits
/// only if it has a bug.
pub const GRACE: Duration = Duration::from_secs(1);

/// Sends these events in one request. A panic of the adapter affects only this request.
pub async fn send(link: &dyn Link, batch: &[Dispatch<'_>], within: Duration) -> Reply {
    let event = batch
        .first()
        .map(|first| first.event_id.as_str())
        .unwrap_or_default();
    let within = within + link.extra_time();
    let sent = AssertUnwindSafe(link.send(batch)).catch_unwind();
    match tokio::time::timeout(within, sent).await {
        Ok(Ok(reply)) => reply,
        Ok(Err(_)) => {
            error!(%event, "adapter panicked");
            Reply::panicked()
        }
        Err(_) => {
            error!(%event, ?within, "adapter exceeded its time limit, which is a bug in Pushrail; the request was cancelled and counts \
                 as a timeout");
            Reply::failed(Fault::Timeout, "the attempt exceeded its time limit")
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

    /// A mock `Link` that misbehaves. Each variant is one way of misbehaving.
    enum Bad {
        Panics,
        Hangs,
    }

    #[async_trait]
    impl Link for Bad {
        async fn send(&self, _batch: &[Dispatch<'_>]) -> Reply {
            match self {
                Self::Panics => panic!("on purpose"),
                Self::Hangs => pending().await,
            }
        }

        async fn probe(&self) -> Reply {
            Reply::default()
        }
    }

    fn dispatch() -> Dispatch<'static> {
        let event = EventId {
            partition: Partition::default(),
            seq: EventSeq::ZERO,
        };
        Dispatch {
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

    async fn outcome(link: &dyn Link) -> Outcome {
        let reply = send(link, &[dispatch()], Duration::from_millis(20)).await;
        rules::classify(registry::adapter("webhook").unwrap().spec(), &reply)
    }

    fn transient(outcome: &Outcome) -> Option<Cause> {
        match outcome {
            Outcome::Failed(failure) if failure.class == FailureClass::Transient => Some(failure.cause),
            Outcome::Failed(_) | Outcome::Delivered => None,
        }
    }

    #[tokio::test]
    async fn a_panic_of_an_adapter_is_that_requests_alone_and_transient() {
        assert_eq!(transient(&outcome(&Bad::Panics).await), Some(Cause::Unknown));
    }

    #[tokio::test]
    async fn an_adapter_that_never_answers_is_cut_off() {
        assert_eq!(transient(&outcome(&Bad::Hangs).await), Some(Cause::Timeout));
    }
}
