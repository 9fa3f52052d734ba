//! Tests which requests accept a page token, and how many store reads a page needs.

use std::cell::Cell;

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, Table};
use pushrail_model::time::Span;

use super::*;
use crate::grpc::test_state::TestState;

/// Wraps a state, and counts the scans of its events table.
struct ScanCountingStore<'a> {
    state: &'a dyn StoreReader,
    scans: Cell<usize>,
}

impl StoreReader for ScanCountingStore<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.state.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, request: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        if table == Table::Events {
            self.scans.set(self.scans.get() + 1);
        }
        self.state.scan(table, range, request)
    }
}

#[test]
fn page_resolves_time_range_once() {
    let mut state = TestState::new();
    let started_at = state.time;
    for _ in 0..300 {
        state.publish("order.paid");
    }
    let tenant = state.tenant();
    let second = |number: u64| started_at.plus(Span::from_secs(number));
    let between = deliveries::DeliveryFilter {
        since: second(21),
        until: second(271),
        ..deliveries::DeliveryFilter::default()
    };
    let count_scans = |rows: usize| {
        let view = ScanCountingStore {
            state: &state.store,
            scans: Cell::new(0),
        };
        let page = read_deliveries_page(&view, &tenant, &between, Direction::Descending, rows, None).unwrap();
        assert_eq!(page.rows.len(), rows);
        view.scans.get()
    };

    assert_eq!(count_scans(250), count_scans(1));
}

#[test]
fn page_token_binds_filter_but_not_size() {
    let mut request = ListDeliveriesRequest {
        tenant: "acme".to_owned(),
        event_type: "order.paid".to_owned(),
        ..ListDeliveriesRequest::default()
    };
    request.page_token = parse_page_request(&request).unwrap().next_token(Some(b"here"));
    let same = parse_page_request(&ListDeliveriesRequest {
        page_size: 7,
        consistency: Some(v1::Consistency::default()),
        ..request.clone()
    });
    let mut others = vec![request.clone(); 4];
    others[0].tenant = "globex".to_owned();
    others[1].event_type = String::new();
    others[2].state = v1::DeliveryState::Dead.into();
    others[3].order = v1::Order::OldestFirst.into();

    assert_eq!(same.unwrap().after.as_deref(), Some(&b"here"[..]));
    for other in others {
        assert_eq!(parse_page_request(&other), Err(ApiError::PageToken));
    }
}
