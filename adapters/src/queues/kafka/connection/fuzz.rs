//! Fuzzes the parsers of a broker's responses and of the setting `brokers`.

use std::io::Cursor;

use futures::FutureExt as _;
use pushrail_fuzzer::{FuzzRng, Fuzzer};
use pushrail_model::limits;

use super::*;
use crate::queues::kafka::login::{PasswordLogin, SaslCredential};
use crate::queues::kafka::tests::{api_versions_response, metadata_response, response_frame};
use crate::queues::kafka::{BROKERS_MAX, parse_brokers};

/// Returns a connection to a broker that sends these bytes.
fn mock_connection(bytes: &[u8]) -> BrokerConnection {
    let broker = BrokerAddress {
        host: "broker".to_owned(),
        port: 9092,
    };
    let io = tokio::io::join(Cursor::new(bytes.to_vec()), tokio::io::sink());
    BrokerConnection::new(broker, Box::new(io))
}

/// Makes each kind of call to a broker that supports versions up to `max`, and returns the call's error. The broker
/// sends the same bytes each time.
fn call_every_api(bytes: &[u8], max: i16) -> [Option<SendError>; 5] {
    let broker = || BrokerConnection {
        versions: SupportedVersions::parse_response(&mut ResponseReader(&api_versions_response(max)))
            .unwrap()
            .1,
        ..mock_connection(bytes)
    };
    let login = PasswordLogin {
        mechanism: "SCRAM-SHA-256".to_owned(),
        user: "user".to_owned(),
        password: "pencil".to_owned(),
    };
    let shares = BTreeMap::from([(("orders", 0), Vec::new())]);
    let metadata = broker().fetch_metadata(&["orders"]).now_or_never().unwrap();
    if let Ok((brokers, topics)) = &metadata {
        assert!(topics.keys().all(|topic| topic == "orders"));
        assert!(brokers.values().all(|broker| broker.host.len() <= 255));
    }
    [
        metadata.err(),
        SaslCredential::Password(&login)
            .sign_in(&mut broker())
            .now_or_never()
            .unwrap()
            .err(),
        broker().sasl_authenticate(b"proof").now_or_never().unwrap().err(),
        broker().produce(&shares).now_or_never().unwrap().err(),
        mock_connection(bytes)
            .negotiate_versions(Compression::Zstd)
            .now_or_never()
            .unwrap()
            .err(),
    ]
}

fn sample_responses() -> [Vec<u8>; 5] {
    let [mut handshake, mut proof, mut produce] = <[RequestWriter; 3]>::default();
    handshake
        .put_i16(33)
        .put_count(2)
        .put_string("PLAIN")
        .put_string("GSSAPI");
    proof
        .put_i16(0)
        .put_string("welcome")
        .put_bytes(b"r=abc")
        .put_i64(i64::MAX);
    produce
        .put_count(1)
        .put_string("orders")
        .put_count(1)
        .put_i32(0)
        .put_i16(0)
        .put_i64(7)
        .put_i64(-1)
        .put_i32(0);
    [
        metadata_response("broker", 9092, 2),
        handshake.0,
        proof.0,
        produce.0,
        api_versions_response(7),
    ]
}

#[test]
fn parses_any_response_within_limits() {
    // Generates an array length that is larger than the number of zero bytes after it.
    let zeros = |random: &mut FuzzRng| {
        let mut response = random.pick(&sample_responses()).clone();
        response.truncate(random.below(response.len()));
        response.extend(i32::MAX.to_be_bytes());
        response.resize(response.len() + (1 << random.below(17)), 0);
        response
    };

    let fuzzer = Fuzzer::new(sample_responses())
        .with_generator(zeros)
        .with_cases(600);
    fuzzer
        .with_memory_limit(768 * 1024, 8)
        .run(|body| drop([4, 7].map(|max| call_every_api(&response_frame(1, body), max))));
}

#[test]
fn reads_any_frame_within_limits() {
    let samples = sample_responses().map(|body| response_frame(1, &body));

    let fuzzer = Fuzzer::new(samples)
        .with_cases(600)
        .with_memory_limit(768 * 1024, 8);
    fuzzer.run(|bytes| drop(call_every_api(bytes, 7)));
}

#[test]
fn rejects_oversized_response_before_reading() {
    let rejected = |length: i32| {
        let errors = call_every_api(&[length.to_be_bytes(), 1_i32.to_be_bytes()].concat(), 7);
        errors.map(|error| error.unwrap().detail.contains("the limit is"))
    };

    assert_eq!(rejected(1024), [false; 5]);
    assert_eq!(rejected(1024 * 1024), [false, true, true, true, true]);
    assert_eq!(rejected(8 * 1024 * 1024), [true; 5]);
}

#[test]
fn sasl_errors_never_leak_token() {
    let mut bearer = http::HeaderValue::from_static("Bearer eyJ.secret.token");
    bearer.set_sensitive(true);
    let proof = SaslCredential::Token {
        bearer,
        extensions: "",
    };
    let [mut challenge, mut failure] = <[RequestWriter; 2]>::default();
    challenge
        .put_i16(0)
        .put_string("")
        .put_bytes(br#"{"status":"eyJ.secret.token"}"#)
        .put_i64(0);
    failure
        .put_i16(58)
        .put_string("Bearer eyJ.secret.token has expired")
        .put_bytes(b"")
        .put_i64(0);

    Fuzzer::new([challenge.0, failure.0])
        .with_memory_limit(1024 * 1024, 64)
        .run(|body| {
            let mut broker = BrokerConnection {
                versions: SupportedVersions::parse_response(&mut ResponseReader(&api_versions_response(7)))
                    .unwrap()
                    .1,
                ..mock_connection(&[response_frame(1, &[0; 6]), response_frame(2, body)].concat())
            };
            if let Err(failed) = proof.sign_in(&mut broker).now_or_never().unwrap() {
                assert!(!failed.detail.contains("eyJ.secret.token"));
            }
        });
}

#[test]
fn parses_any_broker_list_within_limits() {
    let fuzzer = Fuzzer::new(["a:9093, b,10.0.0.1:1", "[2001:db8::1]:9092"]);

    fuzzer
        .with_bytes_max(limits::SETTINGS_BYTES_MAX)
        .with_memory_limit(64 * 1024, 64)
        .run_text(|text| {
            let brokers = parse_brokers(text).unwrap_or_default();
            assert!(brokers.len() <= BROKERS_MAX && brokers.iter().all(|broker| broker.port != 0));
        });
}
