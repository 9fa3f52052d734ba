//! Tests of which events are written, and of the result that each event gets.

use std::sync::Mutex;

use pushrail_model::event::EventDetails;
use pushrail_model::ids::{EventId, EventSeq};
use pushrail_model::shard::Partition;

use super::*;
use crate::samples::sample_event;

/// A table that records the ids that it receives, and returns a fixed reply.
#[derive(Default)]
struct RecordingTable {
    received: Mutex<Vec<String>>,
    reply: SendResult,
}

#[async_trait]
impl DestinationClient for RecordingTable {
    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let ids = batch.iter().map(|event| event.event_id.clone());
        self.received.lock().unwrap().extend(ids);
        self.reply.clone()
    }

    async fn probe(&self) -> SendResult {
        SendResult::default()
    }
}

/// Sends a batch to a table that returns `reply`. Returns the ids that the table received, and the batch's reply.
async fn send_batch(batch: &[OutgoingEvent<'_>], reply: SendResult) -> (Vec<String>, SendResult) {
    let columns = serde_json::json!({"event_id": "id", "order": "payload.id", "shop": "tenant"});
    let columns = columns::parse_columns_setting(columns.as_object().unwrap()).unwrap();
    let key = UpsertKey::parse("shop,order", &columns).unwrap().unwrap();
    let table = Arc::new(RecordingTable {
        reply,
        ..RecordingTable::default()
    });
    let reply = wrap_in_upsert_client(Arc::<RecordingTable>::clone(&table), Some(&key), &columns)
        .send(batch)
        .await;
    let received = table.received.lock().unwrap().clone();
    (received, reply)
}

#[tokio::test]
async fn writes_latest_event_per_key_in_key_order() {
    let batch = [
        sample_event("evt_1", br#"{"id":2}"#),
        sample_event("evt_4", br#"{"id":2}"#),
        sample_event("evt_2", br#"{"id":2}"#),
        sample_event("evt_3", br#"{"id":"2"}"#),
        sample_event("evt_5", br#"{"id":1}"#),
    ];

    let (received, reply) = send_batch(&batch, SendResult::default()).await;

    assert_eq!(received, ["evt_5", "evt_4", "evt_3"]);
    assert_eq!(
        reply.events,
        [false, true, false, true, true].map(stored_or_superseded_result)
    );
}

#[tokio::test]
async fn event_without_key_fails_alone() {
    for body in [
        &b"{}"[..],
        br#"{"id":null}"#,
        br#"{"id":{"$ne":0}}"#,
        br#"{"id":[1]}"#,
        b"\xff",
    ] {
        let batch = [
            sample_event("evt_1", body),
            sample_event("evt_2", br#"{"id":""}"#),
        ];

        let (received, reply) = send_batch(&batch, SendResult::default()).await;

        assert_eq!(received, ["evt_2"]);
        assert_eq!(
            reply.events[0].fault,
            Some(SendFault::EventCode(NO_KEY.to_owned()))
        );
        assert!(reply.events[0].detail.contains("`order`"), "{reply:?}");
        assert_eq!(reply.events[1], stored_or_superseded_result(true));
    }
}

#[tokio::test]
async fn keyless_event_blocks_its_ordering_key() {
    let details = EventDetails {
        ordering_key: "order-1".to_owned(),
        ..EventDetails::default()
    };
    let batch = [
        sample_event("evt_1", b"{}"),
        sample_event("evt_2", br#"{"id":1}"#),
    ]
    .map(|event| OutgoingEvent {
        details: &details,
        ..event
    });

    let (received, reply) = send_batch(&batch, SendResult::default()).await;

    assert!(received.is_empty() && reply.events.is_empty());
    assert_eq!(reply.fault, Some(SendFault::Code(NO_KEY.to_owned())));
}

#[tokio::test]
async fn failed_event_does_not_supersede_others() {
    let batch = [
        sample_event("evt_1", br#"{"id":1}"#),
        sample_event("evt_2", br#"{"id":1}"#),
    ];
    let whole = SendResult::from_fault(SendFault::Code("23514".to_owned()), "");
    let by_event = SendResult {
        events: vec![failed_result("121", "")],
        ..SendResult::default()
    };

    let (_, after_whole) = send_batch(&batch, whole.clone()).await;
    let (_, after_by_event) = send_batch(&batch, by_event).await;

    assert_eq!(after_whole, whole);
    assert_eq!(
        after_by_event.for_event_at_index(0).fault,
        Some(SendFault::EventCode(LATER_FAILED.to_owned()))
    );
    assert_eq!(after_by_event.events[1], failed_result("121", ""));
}

#[tokio::test]
async fn test_event_without_key_passes_with_hint() {
    let (received, reply) = send_batch(&[sample_event("test_1", b"{}")], SendResult::default()).await;

    assert_eq!((received.len(), reply.fault), (1, None));
    assert!(
        reply
            .observed
            .detail
            .ends_with("the key `order` is missing or null")
    );
}

#[test]
fn event_ids_sort_in_acceptance_order() {
    let indexes = (0..100).chain((7..64).map(|bit| 1_u64 << bit));
    let seqs =
        indexes.flat_map(|index| [0, 1, 31, 32, u32::MAX].map(|position| EventSeq { index, position }));

    let partition = Partition::default();
    let ids: Vec<String> = seqs.map(|seq| EventId { partition, seq }.to_string()).collect();

    assert!(ids.is_sorted());
    // MongoDB compares ids in upper case, which keeps their order.
    assert!(ids.iter().map(|id| id.to_uppercase()).is_sorted());
    assert!(ids.iter().all(|id| id.starts_with(EVENT_ID_PREFIX)));
}
