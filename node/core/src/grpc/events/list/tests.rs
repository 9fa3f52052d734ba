//! Tests the contents of event pages and the rejection of invalid list requests.

use pushrail_machine::query;
use pushrail_model::limits::PAYLOAD_BYTES_HARD_MAX;

use super::*;
use crate::grpc::test_state::State;

fn request() -> ListEventsRequest {
    ListEventsRequest {
        tenant: "acme".to_owned(),
        event_types: vec!["order.*".to_owned()],
        order: v1::Order::OldestFirst.into(),
        ..ListEventsRequest::default()
    }
}

fn pages(state: &State, request: &ListEventsRequest) -> Vec<Vec<v1::Event>> {
    let tenant = state.tenant();
    let selection = selection(&tenant.id, request, 1000).unwrap();
    let (mut pages, mut after) = (Vec::new(), None);
    loop {
        let Found { page, .. } = page(&state.store, &tenant, &selection, after.as_deref()).unwrap();
        pages.push(page.rows.into_iter().map(Result::unwrap).collect());
        after = page.next;
        if after.is_none() {
            return pages;
        }
    }
}

#[test]
fn payloads_are_shown_to_who_asks_in_pages_that_fit_into_an_answer() {
    let mut state = State::new();
    let whole = Bytes::from(vec![b'x'; PAYLOAD_BYTES_HARD_MAX]);
    let ids: Vec<String> = (0..5)
        .map(|_| state.publish_payload("order.paid", whole.clone()).to_string())
        .collect();
    state.publish("user.made");
    let with_payloads = ListEventsRequest {
        payloads: true,
        ..request()
    };

    let shown = pages(&state, &with_payloads);
    let bare = pages(&state, &request());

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
fn a_token_goes_on_whether_its_caller_waits_or_not_but_under_no_other_filter() {
    let token = page_request(&request()).unwrap().next(Some(b"here"));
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
        page_request(&follows).unwrap().after.as_deref(),
        Some(&b"here"[..])
    );
    for other in others {
        assert_eq!(page_request(&other), Err(ApiError::PageToken));
    }
}

#[test]
fn only_a_list_without_an_end_can_be_waited_for_and_never_for_long() {
    let second = convert::length(Duration::from_secs(1));
    let waiting = ListEventsRequest {
        wait: second,
        ..request()
    };
    let mut wrong = vec![waiting.clone(); 3];
    wrong[0].order = 0;
    wrong[1].until = Some(prost_types::Timestamp::default());
    wrong[2].wait = Some(prost_types::Duration {
        seconds: -1,
        nanos: 0,
    });
    let long = ListEventsRequest {
        wait: convert::length(Duration::from_secs(3600)),
        ..request()
    };

    assert_eq!(wait(&request()), Ok(Duration::ZERO));
    assert_eq!(wait(&waiting), Ok(Duration::from_secs(1)));
    assert_eq!(wait(&long), Ok(Duration::from_secs(30)));
    for (wrong, field) in wrong.iter().zip(["order", "until", "wait"]) {
        let refused = wait(wrong).unwrap_err();
        assert!(
            matches!(&refused, ApiError::Invalid(errors) if errors[0].field == field),
            "{refused:?}"
        );
    }
}

#[test]
fn a_position_is_an_event_of_the_same_tenant_and_a_type_a_pattern() {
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

    assert_eq!(after(&acme, ""), Ok(None));
    assert_eq!(after(&acme, &own.to_string()), Ok(Some(own.seq)));
    assert!(after(&acme, &foreign.to_string()).is_err());
    assert!(after(&acme, "evt_1").is_err());
    assert!(patterns(&["order.**".to_owned()]).is_ok());
    assert!(patterns(&["or*er".to_owned()]).is_err());
    assert!(patterns(&vec!["order.*".to_owned(); 33]).is_err());
}

#[test]
fn a_page_says_how_far_the_search_has_come_until_it_has_seen_all() {
    let mut state = State::new();
    let first = state.publish("order.paid");
    state.publish("order.paid");
    let tenant = state.tenant();
    let page = |rows| {
        let selection = selection(&tenant.id, &request(), rows).unwrap();
        page(&state.store, &tenant, &selection, None).unwrap()
    };

    let accepted = query::event::event(&state.store, tenant.number, first);

    assert_eq!(page(1).reached, accepted.unwrap().map(|event| event.accepted));
    assert_eq!(page(2).reached, None);
}

#[test]
fn what_no_event_can_have_is_refused_with_its_field() {
    let field = |change: fn(&mut ListEventsRequest)| {
        let mut request = request();
        change(&mut request);
        match selection(&"acme".parse().unwrap(), &request, 1) {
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
