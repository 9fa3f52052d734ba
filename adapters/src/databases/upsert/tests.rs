//! Tests of which events are written, and of the result that each event gets.

use std::sync::Mutex;

use pushrail_model::event::EventDetails;
use pushrail_model::ids::{EventId, EventSeq};
use pushrail_model::shard::Partition;

use super::*;
use crate::samples::dispatch;

/// A table that records the ids that it receives, and returns a fixed reply.
#[derive(Default)]
struct Recorder {
    received: Mutex<Vec<String>>,
    reply: Reply,
}

#[async_trait]
impl Link for Recorder {
    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        let ids = batch.iter().map(|event| event.event_id.clone());
        self.received.lock().unwrap().extend(ids);
        self.reply.clone()
    }

    async fn probe(&self) -> Reply {
        Reply::default()
    }
}

/// Sends a batch to a table that returns `reply`. Returns the ids that the table received, and the batch's reply.
async fn sent(batch: &[Dispatch<'_>], reply: Reply) -> (Vec<String>, Reply) {
    let columns = serde_json::json!({"event_id": "id", "order": "payload.id", "shop": "tenant"});
    let columns = columns::read(columns.as_object().unwrap()).unwrap();
    let key = UpsertKey::read("shop,order", &columns).unwrap().unwrap();
    let table = Arc::new(Recorder {
        reply,
        ..Recorder::default()
    });
    let reply = link(Arc::<Recorder>::clone(&table), Some(&key), &columns)
        .send(batch)
        .await;
    let received = table.received.lock().unwrap().clone();
    (received, reply)
}

#[tokio::test]
async fn only_the_latest_event_of_each_key_is_written_in_the_order_of_the_keys() {
    let batch = [
        dispatch("evt_1", br#"{"id":2}"#),
        dispatch("evt_4", br#"{"id":2}"#),
        dispatch("evt_2", br#"{"id":2}"#),
        dispatch("evt_3", br#"{"id":"2"}"#),
        dispatch("evt_5", br#"{"id":1}"#),
    ];

    let (received, reply) = sent(&batch, Reply::default()).await;

    assert_eq!(received, ["evt_5", "evt_4", "evt_3"]);
    assert_eq!(reply.events, [false, true, false, true, true].map(accepted));
}

#[tokio::test]
async fn an_event_without_a_key_fails_alone_and_names_the_column() {
    for body in [
        &b"{}"[..],
        br#"{"id":null}"#,
        br#"{"id":{"$ne":0}}"#,
        br#"{"id":[1]}"#,
        b"\xff",
    ] {
        let batch = [dispatch("evt_1", body), dispatch("evt_2", br#"{"id":""}"#)];

        let (received, reply) = sent(&batch, Reply::default()).await;

        assert_eq!(received, ["evt_2"]);
        assert_eq!(reply.events[0].fault, Some(Fault::EventCode(NO_KEY.to_owned())));
        assert!(reply.events[0].detail.contains("`order`"), "{reply:?}");
        assert_eq!(reply.events[1], accepted(true));
    }
}

#[tokio::test]
async fn no_event_overtakes_one_without_a_key_that_has_the_same_ordering_key() {
    let details = EventDetails {
        ordering_key: "order-1".to_owned(),
        ..EventDetails::default()
    };
    let batch = [dispatch("evt_1", b"{}"), dispatch("evt_2", br#"{"id":1}"#)].map(|event| Dispatch {
        details: &details,
        ..event
    });

    let (received, reply) = sent(&batch, Reply::default()).await;

    assert!(received.is_empty() && reply.events.is_empty());
    assert_eq!(reply.fault, Some(Fault::Code(NO_KEY.to_owned())));
}

#[tokio::test]
async fn an_event_is_not_superseded_by_one_that_failed() {
    let batch = [
        dispatch("evt_1", br#"{"id":1}"#),
        dispatch("evt_2", br#"{"id":1}"#),
    ];
    let whole = Reply::failed(Fault::Code("23514".to_owned()), "");
    let by_event = Reply {
        events: vec![failed("121", "")],
        ..Reply::default()
    };

    let (_, after_whole) = sent(&batch, whole.clone()).await;
    let (_, after_by_event) = sent(&batch, by_event).await;

    assert_eq!(after_whole, whole);
    assert_eq!(
        after_by_event.of(0).fault,
        Some(Fault::EventCode(LATER_FAILED.to_owned()))
    );
    assert_eq!(after_by_event.events[1], failed("121", ""));
}

#[tokio::test]
async fn a_test_event_without_a_key_passes_with_a_hint() {
    let (received, reply) = sent(&[dispatch("test_1", b"{}")], Reply::default()).await;

    assert_eq!((received.len(), reply.fault), (1, None));
    assert!(
        reply
            .observed
            .detail
            .ends_with("the key `order` is missing or null")
    );
}

#[test]
fn the_bytes_of_event_ids_sort_in_the_order_of_acceptance() {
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
