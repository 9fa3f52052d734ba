//! Compares the typed conversions with the general ones.

use pushrail_api::failure;
use pushrail_api::http::{self, Binding, Found};
use pushrail_api::v1::PublishResult;
use pushrail_fuzzer::Fuzzer;

use super::*;
use crate::http::parse_json_object;

/// An event as the Python SDK sends it, and one as the other SDKs do.
const EVENTS: [&str; 2] = [
    r#"{"tenant":"acme","event_type":"a.b","content_type":"application/json","idempotency_key":"k",
        "payload":"{\"é\":1}","attributes":{"a":"1","b":""},"ordering_key":"o","time":"2026-03-01T09:30:00.5+01:00",
        "deliver_at":"2026-03-01T09:30:00Z","expires_at":null}"#,
    r#"{"event_type":"a","payload":{"base64":"aGk="}}"#,
];

fn endpoint(path: &str) -> (&'static Binding, Vec<(&'static str, String)>) {
    let Found::Method(binding, fields) = http::find("POST", path) else {
        panic!("no endpoint at {path}");
    };
    (binding, fields)
}

/// Returns whether the typed parser accepts a body, and checks that the general one then has the same result.
fn compare<M: prost::Message + Default + PartialEq + fmt::Debug>(
    path: &str,
    key: Option<&str>,
    body: &[u8],
) -> bool {
    let (binding, mut fields) = endpoint(path);
    fields.extend(key.map(|key| ("event.idempotency_key", key.to_owned())));
    let Some(typed) = parse_request(&binding.grpc_path, body, fields.iter()) else {
        return false;
    };
    let general = binding.request(parse_json_object(body).ok().unwrap(), &[], fields);
    assert_eq!(M::decode(typed).unwrap(), M::decode(general.unwrap()).unwrap());
    true
}

fn is_typed(body: &[u8]) -> bool {
    let single = "/v1/tenants/acme/events:publish";
    compare::<PublishRequest>(single, Some("k"), body)
        | compare::<PublishRequest>(single, None, body)
        | compare::<PublishBatchRequest>("/v1/events:publish", None, body)
}

#[test]
fn fuzz_requests_match_the_general_parser() {
    let mut ordinary = EVENTS.map(|event| format!(r#"{{"event":{event}}}"#)).to_vec();
    ordinary.push(format!(r#"{{"events":[{}]}}"#, EVENTS.join(",")));
    let unusual = [
        format!("[{}]", EVENTS[1]),
        format!(r#"{{"events":[{}]}}"#, [EVENTS[1]; 501].join(",")),
        r#"{"event":{"tenant":"globex","event_type":"a","payload":""}}"#.to_owned(),
        r#"{"event":{"event_type":"a","payload":{"base64":"","text":"x"}}}"#.to_owned(),
        r#"{"event":{"event_type":"a","payload":"","ordering_key":7,"time":"soon"}}"#.to_owned(),
    ];
    assert!(ordinary.iter().all(|body| is_typed(body.as_bytes())));
    assert!(!unusual.iter().any(|body| is_typed(body.as_bytes())));

    let fuzzer = Fuzzer::new(ordinary.iter().chain(&unusual)).with_tokens(["null", "\"text\"", "\\u0000"]);
    fuzzer
        .with_memory_limit(1024 * 1024, 64)
        .run(|body| _ = is_typed(body));
}

#[test]
fn responses_match_the_general_conversion() {
    let full = Receipt {
        event: "evt_1".to_owned(),
        duplicate: true,
        deliveries: 2,
        token: "t".to_owned(),
        warnings: vec!["w".to_owned()],
    };
    let results = [
        publish_result::Result::Accepted(Receipt::default()),
        publish_result::Result::Error(failure::to_message(&tonic::Status::not_found("no tenant"))),
    ];
    let results = results
        .map(|result| PublishResult { result: Some(result) })
        .to_vec();

    for (path, encoded) in [
        (
            "/v1/tenants/a/events:publish",
            PublishResponse { receipt: Some(full) }.encode_to_vec(),
        ),
        (
            "/v1/events:publish",
            PublishBatchResponse { results }.encode_to_vec(),
        ),
    ] {
        let (binding, _) = endpoint(path);
        assert_eq!(
            response_to_json(&binding.grpc_path, &encoded),
            binding.response(&encoded)
        );
    }
}
