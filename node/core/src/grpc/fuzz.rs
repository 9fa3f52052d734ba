//! Fuzzes page tokens, the ids in requests, and the list positions inside page tokens. A caller can forge such a
//! position.

use std::fmt::{Debug, Display};
use std::str::FromStr;

use pushrail_fuzzer::Fuzzer;
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::query::{
    api_keys, attempts, changes, dead_letters, deliveries, events, recorded, replays,
};
use pushrail_machine::store::Direction;
use pushrail_model::event::EventType;
use pushrail_model::ids::{DeliveryId, DestinationNo, EventId, JobId, TenantId, TenantNo};
use pushrail_model::route::Pattern;
use pushrail_model::search::SearchQuery;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;
use pushrail_model::token::ConsistencyToken;
use pushrail_model::units::{parse_duration, parse_size};

use crate::grpc::page::PageRequest;
use crate::grpc::test_state::TestState;

#[test]
fn rejects_mutated_page_token() {
    let first = PageRequest::parse(0, "", &["events"]).unwrap();

    Fuzzer::new([first.next_token(Some(b"position"))])
        .with_cases(500)
        .run_text(|token| {
            if let Ok(page) = PageRequest::parse(0, token, &["events"]) {
                assert_eq!(page.next_token(page.after.as_deref()), token);
            }
        });
}

/// Reads one row from each of a tenant's lists. Returns the number of rows that were read, and the positions at which
/// the lists continue.
fn list_all(
    state: &TestState,
    tenant_key: (Partition, TenantNo),
    from: Option<&[u8]>,
) -> (usize, Vec<Vec<u8>>) {
    let read = &state.store;
    let budget = || PageBudget { rows: 1, reads: 100 };
    let mut rows = 0;
    let mut positions = Vec::new();
    macro_rules! add {
        ($page:expr) => {
            let page = $page.unwrap();
            rows += page.rows.len();
            positions.extend(page.next);
        };
    }
    let since = Timestamp::ZERO;
    let until = Timestamp::MAX;
    for destination in [None, Some(DestinationNo(1))] {
        let deliveries_filter = deliveries::DeliveryFilter {
            destination,
            ..Default::default()
        };
        let attempts_filter = attempts::AttemptFilter {
            destination,
            ..Default::default()
        };
        let dead_letters_filter = dead_letters::DeadLetterFilter {
            destination,
            ..Default::default()
        };
        for direction in [Direction::Ascending, Direction::Descending] {
            add!(events::list(
                read,
                tenant_key,
                &Default::default(),
                direction,
                from,
                &mut budget(),
                Some
            ));
            add!(deliveries::list(
                read,
                tenant_key,
                &deliveries_filter,
                direction,
                from,
                &mut budget()
            ));
            add!(attempts::list(
                read,
                tenant_key,
                &attempts_filter,
                direction,
                from,
                &mut budget()
            ));
            add!(dead_letters::list(
                read,
                tenant_key,
                &dead_letters_filter,
                direction,
                from,
                &mut budget()
            ));
            let filter = changes::ChangeQuery {
                tenant: None,
                since,
                until,
                direction,
            };
            changes::list(read, &filter, from, |_| true, |_| true).unwrap();
        }
        add!(recorded::list_attempts_in_recording_order(
            read,
            tenant_key,
            &attempts_filter,
            from,
            &mut budget()
        ));
        add!(dead_letters::count_by_cause(
            read,
            tenant_key,
            destination,
            from,
            1
        ));
        let filter = replays::ReplaySelection {
            since,
            until,
            failed_only: false,
            include_cancelled: false,
            include_excluded: false,
            event_type: None,
        };
        positions.extend(
            replays::count_deliveries(read, tenant_key, destination, &filter, 2, from, 1)
                .unwrap()
                .next,
        );
    }
    api_keys::list_denied_requests(read, state.time, from, 1).unwrap();
    (rows, positions)
}

#[test]
fn forged_cursor_never_fails_or_leaks_rows() {
    let mut state = TestState::new();
    for _ in 0..3 {
        let event = state.publish("order.paid");
        state.deliver(event, &"order.paid".parse().unwrap());
    }
    let tenant = state.tenant();
    let own = (Partition::for_tenant(&tenant.id), tenant.number);
    let (_, positions) = list_all(&state, own, None);

    Fuzzer::new(positions)
        .with_cases(500)
        .with_memory_limit(256 * 1024, 32)
        .run(|position| {
            list_all(&state, own, Some(position));
            for other in [own.1.0 - 1, own.1.0 + 1] {
                assert_eq!(list_all(&state, (own.0, TenantNo(other)), Some(position)).0, 0);
            }
        });
}

#[test]
fn accepted_ids_round_trip() {
    fn assert_round_trip<T: FromStr + Display + PartialEq + Debug>(text: &str) {
        if let Ok(id) = text.parse::<T>() {
            assert_eq!(id.to_string().parse::<T>().ok(), Some(id));
        }
    }
    let event: EventId = "evt_00gg0000000004k7000000g".parse().unwrap();
    let ids = [
        event.to_string(),
        DeliveryId {
            event,
            destination_index: 1,
        }
        .to_string(),
    ];
    let others = [
        "order.paid",
        "order.*",
        "acme",
        "job_17",
        "tok_00000000000000000000000000000",
        "30m",
        "4MiB",
    ]
    .map(str::to_owned);

    Fuzzer::new(ids.iter().chain(&others))
        .with_memory_limit(64 * 1024, 32)
        .run_text(|text| {
            assert_round_trip::<EventId>(text);
            assert_round_trip::<DeliveryId>(text);
            assert_round_trip::<JobId>(text);
            assert_round_trip::<TenantId>(text);
            assert_round_trip::<EventType>(text);
            assert_round_trip::<Pattern>(text);
            assert_round_trip::<ConsistencyToken>(text);
            assert!(parse_duration(text).is_none() || parse_size(text).is_none());
        });
}

#[test]
fn search_never_parses_to_empty_term() {
    let seeds = ["order = 17", "key:a", "\"#17\"", "evt_00r001k3abf8knze0000000"];
    let tokens = ["=", " ", "\"", "“", "\u{200b}", "dlv_", "att_"];

    Fuzzer::new(seeds)
        .with_tokens(tokens)
        .with_cases(500)
        .run_text(|text| match SearchQuery::parse(text) {
            Some(SearchQuery::Attributes(pairs)) => {
                assert!(!pairs.is_empty());
                assert!(
                    pairs
                        .iter()
                        .all(|(name, value)| !name.is_empty() && !value.is_empty())
                );
            }
            Some(SearchQuery::Text { text, .. }) => assert!(!text.is_empty()),
            Some(SearchQuery::Event(_) | SearchQuery::IdempotencyKey(_)) | None => {}
        });
}
