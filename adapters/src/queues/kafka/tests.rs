//! Tests the record of an event, the setting `brokers`, and the limits on the resources that a broker can make the
//! client use.

use std::sync::atomic::{AtomicUsize, Ordering};

use pushrail_model::outcome::{FailureClass, Outcome};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::net::NetConfig;
use crate::queues::kafka::producer::CONCURRENT_LEADERS_MAX;
use crate::queues::kafka::wire::RequestWriter;
use crate::registry;
use crate::samples::{assert_golden, sample_event};

#[tokio::test]
async fn record_matches_golden_file() {
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "kafka".to_owned(),
        settings: br#"{"brokers":"kafka-1.example.com:9093","topic":"shop.{type}","key":"payload.a"}"#
            .to_vec()
            .into(),
        ..pushrail_model::destination::DestinationSpec::default()
    };
    let link = registry::open_destination_client(
        &spec,
        &OutboundNetwork::new(crate::net::NetConfig::default()).unwrap(),
    )
    .unwrap();
    let event = sample_event("evt_1", b"{\"a\": 1}");

    let preview = link.preview_request(std::slice::from_ref(&event)).unwrap();
    let record = KafkaRecord {
        time: 1_614_265_330_999,
        key: "k".to_owned(),
        value: Bytes::from_static(b"v"),
        headers: vec![("event-id".to_owned(), "evt_1".to_owned())],
    };

    let headers = preview
        .headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}\n"));
    let bytes = records::encode_batch(&[&record, &record], Compression::None)
        .await
        .unwrap();
    let bytes = bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let actual = format!(
        "{} {}\n{}\n{}\n\n{bytes}\n",
        preview.method,
        preview.url,
        headers.collect::<String>(),
        String::from_utf8_lossy(&preview.body)
    );
    assert_golden("kafka", &actual);
}

#[test]
fn parses_broker_list_like_kafka_tools() {
    let named = |text: &str| {
        let brokers = parse_brokers(text)?.into_iter();
        let brokers = brokers.map(|broker| format!("{}:{}", broker.host, broker.port));
        Ok::<_, String>(brokers.collect::<Vec<_>>().join(" "))
    };

    for (good, read) in [
        ("a:9093,b", "a:9093 b:9092"),
        (" a , b:1 ,", "a:9092 b:1"),
        ("10.0.0.1:9092", "10.0.0.1:9092"),
        ("[2001:db8::1]:9092", "[2001:db8::1]:9092"),
    ] {
        assert_eq!(named(good).as_deref(), Ok(read), "{good}");
    }
    for invalid in ["", "a:0", "a:x", "a b:9092", "kafka://a:9092"] {
        assert!(named(invalid).is_err(), "{invalid}");
    }
}

#[test]
fn ordered_events_batch_only_within_partition() {
    let keeps_order = |topic: &str, key: &str| {
        let spec = pushrail_model::destination::DestinationSpec {
            kind: "kafka".to_owned(),
            settings: format!(r#"{{"brokers":"kafka","topic":"{topic}","key":"{key}"}}"#).into(),
            ..pushrail_model::destination::DestinationSpec::default()
        };
        let link =
            registry::open_destination_client(&spec, &OutboundNetwork::new(NetConfig::default()).unwrap());
        link.unwrap().batch_limits().keeps_order
    };

    assert!(keeps_order("orders.{tenant}", ""));
    assert!(!keeps_order("orders.{type}", ""));
    assert!(!keeps_order("orders", "payload.id"));
}

#[test]
fn error_names_invalid_oauth_setting() {
    let oauth = r#""sasl":"oauthbearer","token_url":"https://login.example.com""#;
    let extensions = |json: &str| format!(r#"{oauth},"sasl_extensions":{json}"#);
    let many: Vec<String> = (1..=17)
        .map(|length| format!(r#""{}":"x""#, "a".repeat(length)))
        .collect();

    for (settings, expected) in [
        (oauth.to_owned(), "credential.client_id: required"),
        (
            r#""sasl":"oauthbearer""#.to_owned(),
            "settings.token_url: required",
        ),
        (
            r#""token_url":"https://a""#.to_owned(),
            "settings.token_url: applies only",
        ),
        (
            r#""sasl_extensions":{"a":"b"}"#.to_owned(),
            "settings.sasl_extensions: applies only",
        ),
        (
            r#""token_parameters":{"a":"b"}"#.to_owned(),
            "settings.token_parameters: applies only",
        ),
        (
            extensions(r#"{"auth":"x"}"#),
            "settings.sasl_extensions.auth: is reserved",
        ),
        (
            extensions(r#"{"a=b":"x"}"#),
            "settings.sasl_extensions.a=b: the name",
        ),
        (
            extensions(r#"{"a":"x\u0001auth=y"}"#),
            "settings.sasl_extensions.a: must be",
        ),
        (
            extensions(&format!("{{{}}}", many.join(","))),
            "settings.sasl_extensions: has 17",
        ),
    ] {
        let spec = pushrail_model::destination::DestinationSpec {
            kind: "kafka".to_owned(),
            settings: format!(r#"{{"brokers":"kafka","topic":"orders",{settings}}}"#).into(),
            ..pushrail_model::destination::DestinationSpec::default()
        };

        let invalid =
            registry::open_destination_client(&spec, &OutboundNetwork::new(NetConfig::default()).unwrap());

        let error = invalid.err().unwrap()[0].to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn retriable_and_unknown_codes_are_transient() {
    let retriable = [
        2, 5, 6, 7, 9, 13, 14, 15, 16, 19, 20, 41, 51, 56, 70, 71, 72, 74, 75, 78, 80, 83, 84, 88, 89, 100,
    ];
    let exceptions = [8, 44, 55];

    for code in (-2..200).filter(|code| *code != 0) {
        let reply = SendResult::from_fault(SendFault::EventCode(rules::error_name(code)), "");
        let Outcome::Failed(failure) = crate::rules::classify_send_result(&SPEC, &reply) else {
            panic!("{code} counts as delivered");
        };

        let is_transient =
            retriable.contains(&code) || exceptions.contains(&code) || !(1..=100).contains(&code);
        assert_eq!(failure.class == FailureClass::Transient, is_transient, "{code}");
    }
}

/// Returns a response with its length and correlation id.
pub(super) fn response_frame(id: i32, body: &[u8]) -> Vec<u8> {
    let mut frame = RequestWriter::default();
    frame.put_count(4 + body.len()).put_i32(id).put_raw(body);
    frame.0
}

/// Returns the `ApiVersions` response of a broker that supports every request up to this version.
pub(super) fn api_versions_response(max: i16) -> Vec<u8> {
    let mut body = RequestWriter::default();
    body.put_i16(0).put_count(4);
    for key in [0, 3, 17, 36] {
        body.put_i16(key).put_i16(0).put_i16(max);
    }
    body.0
}

/// Returns a version 4 metadata response that lists `brokers` brokers, all at the same address. Each broker leads one
/// partition of the topic `orders`.
pub(super) fn metadata_response(host: &str, port: u16, brokers: i32) -> Vec<u8> {
    let mut body = RequestWriter::default();
    body.put_i32(0).put_i32(brokers);
    for id in 0..brokers {
        body.put_i32(id)
            .put_string(host)
            .put_i32(port.into())
            .put_string("");
    }
    body.put_string("cluster").put_i32(0).put_count(1);
    body.put_i16(0).put_string("orders").put_i8(0).put_i32(brokers);
    for id in 0..brokers {
        body.put_i16(0)
            .put_i32(id)
            .put_i32(id)
            .put_count(1)
            .put_i32(id)
            .put_count(1)
            .put_i32(id);
    }
    body.0
}

async fn listener_and_client(total_timeout: Duration) -> (TcpListener, Arc<dyn DestinationClient>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "kafka".to_owned(),
        settings: format!(r#"{{"brokers":"{address}","topic":"orders","tls":false}}"#).into(),
        ..pushrail_model::destination::DestinationSpec::default()
    };
    let config = NetConfig {
        allowed_networks: vec!["127.0.0.0/8".parse().unwrap()],
        total_timeout,
        ..NetConfig::default()
    };
    (
        listener,
        registry::open_destination_client(&spec, &OutboundNetwork::new(config).unwrap()).unwrap(),
    )
}

/// Acts as a cluster that reports 100 brokers and accepts all records.
async fn serve_mock_cluster(mut stream: TcpStream) -> std::io::Result<()> {
    let mut accepted = RequestWriter::default();
    accepted.put_count(1).put_string("orders").put_count(100);
    for partition in 0..100 {
        accepted.put_i32(partition).put_i16(0).put_i64(0).put_i64(0);
    }
    let metadata = metadata_response("127.0.0.1", stream.local_addr()?.port(), 100);
    let versions = api_versions_response(4);
    loop {
        let mut request = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut request).await?;
        let id = i32::from_be_bytes(request[4..8].try_into().unwrap());
        let body = match request[1] {
            3 => &metadata,
            18 => &versions,
            _ => &accepted.0,
        };
        stream.write_all(&response_frame(id, body)).await?;
    }
}

#[tokio::test]
async fn limits_concurrent_leader_connections() {
    let (listener, link) = listener_and_client(Duration::from_secs(60)).await;
    let connections = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&connections);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            counted.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(serve_mock_cluster(stream));
        }
    });
    let events: Vec<_> = (0..200)
        .map(|number| sample_event(&format!("evt_{number}"), b"{}"))
        .collect();

    let reply = link.send(&events).await;

    assert_eq!((reply.fault, reply.events), (None, Vec::new()));
    assert!(connections.load(Ordering::Relaxed) <= CONCURRENT_LEADERS_MAX);
}

#[tokio::test]
async fn probe_of_silent_broker_times_out() {
    let (_listener, link) = listener_and_client(Duration::from_millis(100)).await;

    let reply = tokio::time::timeout(Duration::from_secs(20), link.probe()).await;

    assert!(matches!(
        reply.unwrap().fault,
        Some(SendFault::Timeout | SendFault::ConnectTimeout)
    ));
}
