//! Tests the contents of event pages and the rejection of invalid list requests.

use pushrail_machine::query;
use pushrail_model::limits::PAYLOAD_BYTES_HARD_MAX;

use super::*;
use crate::grpc::test_state::TestState;

fn request() -> ListEventsRequest {
    ListEventsRequest {
        tenant: "acme".to_owned(),
        event_types: vec!["order.*".to_owned()],
        order: v1::Order::OldestFirst.into(),
        ..ListEventsRequest::default()
    }
}

fn read_all_pages(state: &TestState, request: &ListEventsRequest) -> Vec<Vec<v1::Event>> {
    let tenant = state.tenant();
    let selection = parse_events_query(&tenant.id, request, 1000).unwrap();
    let mut pages = Vec::new();
    let mut after = None;
    loop {
        let EventsQueryResult { page, .. } =
            read_events_page(&state.store, &tenant, &selection, after.as_deref()).unwrap();
        pages.push(page.rows.into_iter().map(Result::unwrap).collect());
        after = page.next;
        if after.is_none() {
            return pages;
        }
    }
}

#[test]
fn requested_payloads_fit_response_limit() {
    let mut state = TestState::new();
    let whole = Bytes::from(vec![b'x'; PAYLOAD_BYTES_HARD_MAX]);
    let ids: Vec<String> = (0..5)
        .map(|_| state.publish_payload("order.paid", whole.clone()).to_string())
        .collect();
    state.publish("user.made");
    let with_payloads = ListEventsRequest {
        payloads: true,
        ..request()
    };

    let shown = read_all_pages(&state, &with_payloads);
    let bare = read_all_pages(&state, &request());

    let sizes: Vec<usize> = shown.iter().map(Vec::len).collect();
    assert_eq!(sizes, [1, 1, 1, 1, 1], "two and their framing are beyond 2 MiB");
    assert!(shown.iter().flatten().all(|event| event.payload == whole));
    assert!(bare.iter().flatten().all(|event| event.payload.is_empty()));
    for pages in [shown, bare] {
        let listed: Vec<String> = pages.into_iter().flatten().map(|event| event.event).collect();
        assert_eq!(listed, ids);
    }
}

#[test]
fn page_token_binds_filter_but_not_wait() {
    let token = parse_page_request(&request()).unwrap().next_token(Some(b"here"));
    let follows = ListEventsRequest {
        page_token: token,
        page_size: 7,
        payloads: true,
        wait: convert::length(Duration::from_secs(1)),
        ..request()
    };
    let mut others = vec![follows.clone(); 3];
    others[0].tenant = "globex".to_owned();
    others[1].event_types = Vec::new();
    others[2].order = v1::Order::NewestFirst.into();

    assert_eq!(
        parse_page_request(&follows).unwrap().after.as_deref(),
        Some(&b"here"[..])
    );
    for other in others {
        assert_eq!(parse_page_request(&other), Err(ApiError::PageToken));
    }
}

#[test]
fn wait_is_capped_and_needs_open_range() {
    let second = convert::length(Duration::from_secs(1));
    let waiting = ListEventsRequest {
        wait: second,
        ..request()
    };
    let mut invalid = vec![waiting.clone(); 3];
    invalid[0].order = 0;
    invalid[1].until = Some(prost_types::Timestamp::default());
    invalid[2].wait = Some(prost_types::Duration {
        seconds: -1,
        nanos: 0,
    });
    let long = ListEventsRequest {
        wait: convert::length(Duration::from_secs(3600)),
        ..request()
    };

    assert_eq!(parse_long_poll_timeout(&request()), Ok(Duration::ZERO));
    assert_eq!(parse_long_poll_timeout(&waiting), Ok(Duration::from_secs(1)));
    assert_eq!(parse_long_poll_timeout(&long), Ok(Duration::from_secs(30)));
    for (invalid, field) in invalid.iter().zip(["order", "until", "wait"]) {
        let rejected = parse_long_poll_timeout(invalid).unwrap_err();
        assert!(
            matches!(&rejected, ApiError::Invalid(errors) if errors[0].field == field),
            "{rejected:?}"
        );
    }
}

#[test]
fn validates_after_id_and_type_patterns() {
    let acme: TenantId = "acme".parse().unwrap();
    let id = |partition| EventId {
        partition,
        seq: EventSeq {
            index: 7,
            position: 1,
        },
    };
    let own = id(Partition::for_tenant(&acme));
    let foreign = id(Partition::for_tenant(&"globex".parse().unwrap()));

    assert_eq!(parse_after_event_id(&acme, ""), Ok(None));
    assert_eq!(parse_after_event_id(&acme, &own.to_string()), Ok(Some(own.seq)));
    assert!(parse_after_event_id(&acme, &foreign.to_string()).is_err());
    assert!(parse_after_event_id(&acme, "evt_1").is_err());
    assert!(parse_patterns(&["order.**".to_owned()]).is_ok());
    assert!(parse_patterns(&["or*er".to_owned()]).is_err());
    assert!(parse_patterns(&vec!["order.*".to_owned(); 33]).is_err());
}

#[test]
fn page_reports_search_progress() {
    let mut state = TestState::new();
    let first = state.publish("order.paid");
    state.publish("order.paid");
    let tenant = state.tenant();
    let page = |rows| {
        let selection = parse_events_query(&tenant.id, &request(), rows).unwrap();
        read_events_page(&state.store, &tenant, &selection, None).unwrap()
    };

    let accepted = query::event::event(&state.store, tenant.number, first);

    assert_eq!(page(1).reached, accepted.unwrap().map(|event| event.accepted));
    assert_eq!(page(2).reached, None);
}

#[test]
fn impossible_filter_error_names_field() {
    let field = |change: fn(&mut ListEventsRequest)| {
        let mut request = request();
        change(&mut request);
        match parse_events_query(&"acme".parse().unwrap(), &request, 1) {
            Err(ApiError::Invalid(errors)) => errors[0].field.clone(),
            Err(other) => panic!("{other:?}"),
            Ok(_) => String::new(),
        }
    };

    let attribute = field(|request| {
        request.attributes.insert("or der".to_owned(), "1".to_owned());
    });
    let key = field(|request| request.idempotency_key = "x".repeat(257));

    assert_eq!(
        (attribute.as_str(), key.as_str()),
        ("attributes.or der", "idempotency_key")
    );
}
