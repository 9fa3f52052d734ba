//! Tests which requests accept a page token, and how many store reads a page needs.

use std::cell::Cell;

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, Table};
use pushrail_model::time::Span;

use super::*;
use crate::grpc::test_state::State;

/// Wraps a state, and counts the scans of its events table.
struct Counting<'a> {
    state: &'a dyn StoreReader,
    looks: Cell<usize>,
}

impl StoreReader for Counting<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.state.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visit: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        if table == Table::Events {
            self.looks.set(self.looks.get() + 1);
        }
        self.state.scan(table, range, visit)
    }
}

#[test]
fn a_page_finds_its_span_of_time_once_however_many_rows_it_has() {
    let mut state = State::new();
    let begun = state.time;
    for _ in 0..300 {
        state.publish("order.paid");
    }
    let tenant = state.tenant();
    let second = |number: u64| begun.plus(Span::from_secs(number));
    let between = deliveries::DeliveryFilter {
        since: second(21),
        until: second(271),
        ..deliveries::DeliveryFilter::default()
    };
    let looked = |rows: usize| {
        let view = Counting {
            state: &state.store,
            looks: Cell::new(0),
        };
        let page = page(&view, &tenant, &between, Direction::Descending, rows, None).unwrap();
        assert_eq!(page.rows.len(), rows);
        view.looks.get()
    };

    assert_eq!(looked(250), looked(1));
}

#[test]
fn a_token_of_another_filter_is_refused_and_of_another_size_is_not() {
    let mut request = ListDeliveriesRequest {
        tenant: "acme".to_owned(),
        event_type: "order.paid".to_owned(),
        ..ListDeliveriesRequest::default()
    };
    request.page_token = page_request(&request).unwrap().next(Some(b"here"));
    let same = page_request(&ListDeliveriesRequest {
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
        assert_eq!(page_request(&other), Err(ApiError::PageToken));
    }
}
