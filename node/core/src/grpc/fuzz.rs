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
use crate::grpc::test_state::State;

#[test]
fn a_page_token_is_accepted_only_as_it_was_written() {
    let first = PageRequest::read(0, "", &["events"]).unwrap();

    Fuzzer::new([first.next(Some(b"position"))])
        .cases(500)
        .run_text(|token| {
            if let Ok(page) = PageRequest::read(0, token, &["events"]) {
                assert_eq!(page.next(page.after.as_deref()), token);
            }
        });
}

/// Reads one row from each of a tenant's lists. Returns the number of rows that were read, and the positions at which
/// the lists continue.
fn list_all(state: &State, of: (Partition, TenantNo), from: Option<&[u8]>) -> (usize, Vec<Vec<u8>>) {
    let (read, budget) = (&state.store, || PageBudget { rows: 1, reads: 100 });
    let (mut rows, mut positions) = (0, Vec::new());
    macro_rules! add {
        ($page:expr) => {
            let page = $page.unwrap();
            rows += page.rows.len();
            positions.extend(page.next);
        };
    }
    let (since, until) = (Timestamp::ZERO, Timestamp::MAX);
    for destination in [None, Some(DestinationNo(1))] {
        let of_deliveries = deliveries::DeliveryFilter {
            destination,
            ..Default::default()
        };
        let of_attempts = attempts::AttemptFilter {
            destination,
            ..Default::default()
        };
        let of_letters = dead_letters::DeadLetterFilter {
            destination,
            ..Default::default()
        };
        for direction in [Direction::Ascending, Direction::Descending] {
            add!(events::list(
                read,
                of,
                &Default::default(),
                direction,
                from,
                &mut budget(),
                Some
            ));
            add!(deliveries::list(
                read,
                of,
                &of_deliveries,
                direction,
                from,
                &mut budget()
            ));
            add!(attempts::list(
                read,
                of,
                &of_attempts,
                direction,
                from,
                &mut budget()
            ));
            add!(dead_letters::list(
                read,
                of,
                &of_letters,
                direction,
                from,
                &mut budget()
            ));
            let wanted = changes::ChangeQuery {
                tenant: None,
                since,
                until,
                direction,
            };
            changes::list(read, &wanted, from, |_| true, |_| true).unwrap();
        }
        add!(recorded::list(read, of, &of_attempts, from, &mut budget()));
        add!(dead_letters::count_by_cause(read, of, destination, from, 1));
        let wanted = replays::ReplaySelection {
            since,
            until,
            failed_only: false,
            include_cancelled: false,
            include_excluded: false,
        };
        positions.extend(
            replays::count_deliveries(read, of, destination, wanted, 2, from, 1)
                .unwrap()
                .next,
        );
    }
    api_keys::list_denied(read, state.time, from, 1).unwrap();
    (rows, positions)
}

#[test]
fn no_forged_position_fails_a_list_or_shows_rows_of_another_tenant() {
    let mut state = State::new();
    for _ in 0..3 {
        let event = state.publish("order.paid");
        state.deliver(event, &"order.paid".parse().unwrap());
    }
    let tenant = state.tenant();
    let own = (Partition::for_tenant(&tenant.id), tenant.number);
    let (_, positions) = list_all(&state, own, None);

    Fuzzer::new(positions)
        .cases(500)
        .memory(256 * 1024, 32)
        .run(|position| {
            list_all(&state, own, Some(position));
            for other in [own.1.0 - 1, own.1.0 + 1] {
                assert_eq!(list_all(&state, (own.0, TenantNo(other)), Some(position)).0, 0);
            }
        });
}

#[test]
fn any_id_that_is_accepted_is_the_same_after_printing() {
    fn check<T: FromStr + Display + PartialEq + Debug>(text: &str) {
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
        .memory(64 * 1024, 32)
        .run_text(|text| {
            check::<EventId>(text);
            check::<DeliveryId>(text);
            check::<JobId>(text);
            check::<TenantId>(text);
            check::<EventType>(text);
            check::<Pattern>(text);
            check::<ConsistencyToken>(text);
            assert!(parse_duration(text).is_none() || parse_size(text).is_none());
        });
}

#[test]
fn no_search_text_yields_an_empty_attribute_or_an_empty_text() {
    let seeds = ["order = 17", "key:a", "\"#17\"", "evt_00r001k3abf8knze0000000"];
    let tokens = ["=", " ", "\"", "“", "\u{200b}", "dlv_", "att_"];

    Fuzzer::new(seeds)
        .tokens(tokens)
        .cases(500)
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
