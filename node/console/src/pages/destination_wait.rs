//! Finds out what holds back a destination's deliveries, such as its rate limit or its concurrency.

use pushrail_api::v1::next_step::Step;
use pushrail_api::v1::{
    DeliveryState, Destination, DestinationState, ExplainEventRequest, ListDeliveriesRequest,
};

use crate::request::ConsoleRequest;

/// Returns a phrase that follows "waiting for". It describes the newest waiting delivery, which is behind all others.
/// Errors are ignored, because the event may have been deleted meanwhile, and the page is useful without the phrase.
pub(super) async fn describe(request: &ConsoleRequest, destination: &Destination) -> Option<&'static str> {
    if destination.state() != DestinationState::Active || destination.counts?.scheduled == 0 {
        return None;
    }
    let list = ListDeliveriesRequest {
        destination: destination.destination.clone(),
        state: DeliveryState::Scheduled.into(),
        page_size: 1,
        ..Default::default()
    };
    let newest = request.call_api(list).await.ok()?.deliveries.pop()?;
    let explain = ExplainEventRequest {
        event: newest.event,
        ..Default::default()
    };
    let deliveries = request.call_api(explain).await.ok()?.deliveries;
    let explained = deliveries.into_iter().find(|explained| {
        let delivery = explained.delivery.as_ref();
        delivery.is_some_and(|delivery| delivery.delivery == newest.delivery)
    })?;
    let Step::Attempt(next) = explained.next?.step? else {
        return None;
    };
    next.waits_for().description()
}
