//! Tests the messages of a batch, and the parsing of their results.

use http::{StatusCode, Version};

use super::*;
use crate::http::endpoint;
use crate::samples::{assert_golden_requests, sample_event};
use crate::settings::values;

fn test_client(queue: &str) -> SqsClient {
    let credential = serde_json::json!({ "access_key_id": "AKIA", "secret_access_key": "wJalrXUtnFEMI" });
    let config = ValidatedConfig {
        credential: values::validate_fields("credential", SPEC.credential, credential.as_object().unwrap())
            .unwrap(),
        ..ValidatedConfig::default()
    };
    let net = OutboundNetwork::new(crate::net::NetConfig::default()).unwrap();
    SqsClient {
        queue: queue.to_owned(),
        endpoint: endpoint::parse_http_url("https://sqs.eu-central-1.amazonaws.com/").unwrap(),
        signer: AwsSigner::from_config(&config, "eu-central-1", None, &net).unwrap(),
        is_fifo: queue.ends_with(".fifo"),
        is_enveloped: false,
        forwarding: TraceForwarding::default(),
        batch: BATCH,
    }
}

#[test]
fn batch_request_matches_golden_file() {
    let batch = [
        sample_event("evt_1", b"{\"a\": 1}"),
        sample_event("evt_2", b"\xff\x00"),
    ];
    let url = "https://sqs.eu-central-1.amazonaws.com/1/events";

    let plain = test_client(url).build_request(&batch).unwrap();
    let fifo = test_client(&format!("{url}.fifo"))
        .build_request(&batch[..1])
        .unwrap();

    assert_golden_requests("sqs", &[plain, fifo]);
}

#[test]
fn each_message_has_its_own_result() {
    let body = r#"{"Successful":[{"Id":"0","MessageId":"m"}],"Failed":[{"Id":"1","Code":"InternalError","Message":"x"}]}"#;
    let response = HttpResponse {
        status: StatusCode::OK,
        version: Version::HTTP_11,
        headers: HeaderMap::new(),
        excerpt: bytes::Bytes::from_static(body.as_bytes()),
        excerpt_cut: false,
        remote: String::new(),
    };

    let events = test_client("q").parse_event_results(&response, 3);

    assert_eq!(events[0].fault, None);
    assert_eq!(
        events[1].fault,
        Some(SendFault::EventCode("InternalError".to_owned()))
    );
    assert_eq!(events[2].fault, Some(SendFault::Broken), "it has no result");
}

#[test]
fn parses_region_from_queue_host() {
    for (host, region) in [
        ("sqs.eu-central-1.amazonaws.com", Some("eu-central-1")),
        ("sqs.cn-north-1.amazonaws.com.cn", Some("cn-north-1")),
        ("eu-west-1.queue.amazonaws.com", Some("eu-west-1")),
        ("queue.amazonaws.com", Some("us-east-1")),
        ("sqs.eu-west-1.api.aws", Some("eu-west-1")),
        ("vpce-0a1b-c2.sqs.eu-west-1.vpce.amazonaws.com", Some("eu-west-1")),
        ("sqs.eusc-de-east-1.amazonaws.eu", Some("eusc-de-east-1")),
        ("localhost", None),
    ] {
        assert_eq!(region_from_host(host).as_deref(), region, "{host}");
    }
}

#[test]
fn newer_aws_partition_needs_format_3() {
    let field = |settings: Value| {
        let settings =
            values::validate_fields("settings", SPEC.settings, settings.as_object().unwrap()).unwrap();
        Sqs.field_requiring_format_3(&ValidatedConfig {
            settings,
            ..ValidatedConfig::default()
        })
    };
    let url = "https://sqs.eusc-de-east-1.amazonaws.eu/1/events";
    let region = "eusc-de-east-1";
    let role = aws::ROLE.example;

    assert_eq!(field(json!({ "url": url })), Some("settings.url"));
    assert_eq!(field(json!({ "url": url, "region": region })), None);
    assert_eq!(
        field(json!({ "url": url, "region": region, "role": role })),
        Some("settings.url")
    );
    assert_eq!(
        field(json!({ "url": "https://sqs.us-east-2.api.aws/1/events", "role": role })),
        None
    );
}

#[test]
fn encodes_or_omits_values_sqs_rejects() {
    let message = |body: &'static [u8]| test_client("q").build_message(0, &sample_event("evt_1", body));

    let text = message("ä 😀\n".as_bytes()).unwrap();
    let control = message(b"\x00{}").unwrap();

    assert_eq!(text["MessageBody"], "ä 😀\n");
    assert_eq!(control["MessageBody"], "AHt9");
    assert_eq!(control["MessageAttributes"]["encoding"]["StringValue"], "base64");
    assert_eq!(message(b""), Err(SendFault::Code(rules::EMPTY.to_owned())));
    assert_eq!(message_group_id("order-17"), "order-17");
    assert_eq!(message_group_id("order 17").len(), 43);
}

#[test]
fn only_acknowledged_messages_are_delivered() {
    let response = |body: &'static str| HttpResponse {
        status: StatusCode::OK,
        version: Version::HTTP_11,
        headers: HeaderMap::new(),
        excerpt: bytes::Bytes::from_static(body.as_bytes()),
        excerpt_cut: false,
        remote: String::new(),
    };
    let events = |body| test_client("q").parse_event_results(&response(body), 1);

    assert_eq!(events(r#"{"Successful":[{"Id":"0"}]}"#), []);
    assert_eq!(
        events(r#"{"Successful":[{"Id":"7"}]}"#)[0].fault,
        Some(SendFault::Broken)
    );
    assert_eq!(events("<h1>Welcome</h1>")[0].fault, Some(SendFault::Broken));
    let long = r#"{"Failed":[{"Id":"0","Code":"InvalidParameterValue","SenderFault":true,"Message":"Message must be shorter than 1024 bytes."}]}"#;
    assert_eq!(
        events(long)[0].fault,
        Some(SendFault::EventCode(rules::TOO_LONG.to_owned()))
    );
}
