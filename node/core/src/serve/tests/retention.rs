//! Tests retention on a complete node. The clock jumps ahead by weeks, and the leader's upkeep deletes the data that
//! has expired according to the state's time.

use pushrail_machine::query::upkeep::{self, TenantRetention};

use super::*;

const DAY: Duration = Duration::from_secs(86_400);

impl TestNode {
    fn tenant_retentions(&self) -> Vec<TenantRetention> {
        upkeep::tenant_retentions(&self.running.replica().view()).unwrap()
    }

    fn attempt_count(&self) -> usize {
        let view = self.running.replica().view();
        let filter = query::attempts::AttemptFilter {
            destination: Some(self.destination.number),
            ..query::attempts::AttemptFilter::default()
        };
        let page = query::attempts::list(
            &view,
            (Partition::for_tenant(&tenant_id()), self.tenant.number),
            &filter,
            pushrail_machine::store::Direction::Ascending,
            None,
            &mut query::page::PageBudget {
                rows: 100,
                reads: 1000,
            },
        );
        page.unwrap().rows.len()
    }

    fn find_event(&self, event: EventId) -> Option<pushrail_model::event::Event> {
        let view = self.running.replica().view();
        query::event::event(&view, self.tenant.number, event).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_deletes_expired_data() {
    let dir = tempfile::tempdir().unwrap();
    let world = TestNode::new(dir.path(), retry_policy(&[])).await;
    world.receiver.set_statuses(&[200, 401]);
    let delivered = world.publish(b"delivered").await;
    world.await_final_state(delivered).await;
    let dead = world.publish(b"dead").await;
    world.await_final_state(dead).await;

    // Dead letters are kept for fourteen days.
    world.clock.advance(DAY * 15);
    eventually("the dead letter expires", || {
        let (state, _) = world.delivery_history(dead)?;
        matches!(state, DeliveryState::Expired { .. }).then_some(())
    })
    .await;
    assert!(world.find_event(delivered).is_some());

    // Events are kept for thirty days. The expired delivery stays recorded, without its payload.
    world.clock.advance(DAY * 16);
    eventually("the event goes", || {
        world.find_event(delivered).is_none().then_some(())
    })
    .await;
    eventually("the payload goes", || world.find_event(dead)?.stripped).await;
    assert_eq!(world.find_event(dead).unwrap().new.payload.bytes.len(), 0);
    assert_eq!(world.attempt_count(), 2);

    // Attempts are kept for ninety days, and so is the record of the expired delivery.
    world.clock.advance(DAY * 76);
    eventually("the attempts go", || (world.attempt_count() == 0).then_some(())).await;
    eventually("the record goes", || {
        world.find_event(dead).is_none().then_some(())
    })
    .await;

    // New events are still accepted and delivered.
    let event = world.publish(b"later").await;
    let (state, _) = world.await_final_state(event).await;
    assert!(matches!(state, DeliveryState::Delivered { .. }));
    world.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_delivery_outlives_retention() {
    let dir = tempfile::tempdir().unwrap();
    let world = TestNode::new(dir.path(), retry_policy(&[])).await;
    world.set_destination_state(DesiredState::Paused, "p").await;
    let event = world.publish(b"kept for a long time").await;

    world.clock.advance(DAY * 40);
    eventually("it is carried forward", || {
        let view = world.running.replica().view();
        let retention = world.tenant_retentions()[0];
        // Wait until retention has examined the expired event and decided to keep it, and has no other events to
        // delete.
        let expired = upkeep::events::ExpiredEventSearch::new(query::cluster_time(&view).unwrap())
            .next_step(&view, &retention)
            .unwrap()
            .map(|step| step.command);
        let retained = upkeep::retained::count_retained_events(&view, &retention).unwrap();
        (expired.is_none() && retained == 1).then_some(())
    })
    .await;
    world.set_destination_state(DesiredState::Active, "r").await;

    // Check the receiver instead of the state. The delivery's retention period has already ended, so its record is
    // deleted as soon as the event is delivered.
    let received = || world.receiver.with_state(|inner| inner.received.first().cloned());
    let (id, body, _) = eventually("it arrives", received).await;
    assert_eq!((id, &body[..]), (event.to_string(), &b"kept for a long time"[..]));
    world.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_run_handles_more_events_than_fit_into_command() {
    let dir = tempfile::tempdir().unwrap();
    let world = TestNode::new(dir.path(), retry_policy(&[])).await;
    world.set_destination_state(DesiredState::Paused, "p").await;
    let rounds = pushrail_model::limits::UPKEEP_EVENTS_MAX / 32 + 1;
    for _ in 0..rounds {
        futures::future::join_all((0..32).map(|_| world.publish(b"waiting"))).await;
    }

    world.clock.advance(DAY * 40);

    eventually("all events are retained", || {
        let view = world.running.replica().view();
        let retained = upkeep::retained::count_retained_events(&view, &world.tenant_retentions()[0]);
        (retained.unwrap() == rounds * 32).then_some(())
    })
    .await;
    world.running.stop().await;
}
