//! Fuzzes the parsers of a broker's responses and of the setting `brokers`.

use std::io::Cursor;

use futures::FutureExt as _;
use pushrail_fuzzer::{Fuzzer, Random};
use pushrail_model::limits;

use super::*;
use crate::queues::kafka::tests::{frame, metadata};
use crate::queues::kafka::{BROKERS_MAX, brokers};

/// Returns a connection to a broker that sends these bytes.
fn connection(bytes: Vec<u8>) -> Connection {
    Connection {
        broker: Broker {
            host: "broker".to_owned(),
            port: 9092,
        },
        io: Box::new(tokio::io::join(Cursor::new(bytes), tokio::io::sink())),
        count: 0,
    }
}

/// Makes each kind of call, and returns its error. The broker sends the same bytes each time.
fn call_all(bytes: &[u8]) -> [Option<Failed>; 4] {
    let broker = || connection(bytes.to_vec());
    let login = Login {
        mechanism: "SCRAM-SHA-256".to_owned(),
        user: "user".to_owned(),
        password: "pencil".to_owned(),
    };
    let shares = BTreeMap::from([(("orders", 0), Vec::new())]);
    let metadata = broker().metadata(&["orders"]).now_or_never().unwrap();
    if let Ok((brokers, topics)) = &metadata {
        assert!(topics.keys().all(|topic| topic == "orders"));
        assert!(brokers.values().all(|broker| broker.host.len() <= 255));
    }
    [
        metadata.err(),
        broker().sign_in(&login).now_or_never().unwrap().err(),
        broker().prove(b"proof").now_or_never().unwrap().err(),
        broker().produce(&shares).now_or_never().unwrap().err(),
    ]
}

fn responses() -> [Vec<u8>; 4] {
    let [mut handshake, mut proof, mut produce] = <[Writer; 3]>::default();
    handshake.i16(33).count(2).string("PLAIN").string("GSSAPI");
    proof.i16(0).string("welcome").bytes(b"r=abc");
    produce
        .count(1)
        .string("orders")
        .count(1)
        .i32(0)
        .i16(0)
        .i64(7)
        .i64(-1)
        .i32(0);
    [metadata("broker", 9092, 2), handshake.0, proof.0, produce.0]
}

#[test]
fn any_response_is_parsed_within_limits() {
    // Generates an array length that is larger than the number of zero bytes after it.
    let zeros = |random: &mut Random| {
        let mut response = random.pick(&responses()).clone();
        response.truncate(random.below(response.len()));
        response.extend(i32::MAX.to_be_bytes());
        response.resize(response.len() + (1 << random.below(17)), 0);
        response
    };

    let fuzzer = Fuzzer::new(responses()).generator(zeros).cases(600);
    fuzzer
        .memory(768 * 1024, 8)
        .run(|body| drop(call_all(&frame(1, body))));
}

#[test]
fn any_frame_is_read_within_limits() {
    let samples = responses().map(|body| frame(1, &body));

    let fuzzer = Fuzzer::new(samples).cases(600).memory(768 * 1024, 8);
    fuzzer.run(|bytes| drop(call_all(bytes)));
}

#[test]
fn a_response_larger_than_its_request_can_need_is_rejected_before_it_is_read() {
    let rejected = |length: i32| {
        let errors = call_all(&[length.to_be_bytes(), 1_i32.to_be_bytes()].concat());
        errors.map(|error| error.unwrap().detail.contains("the limit is"))
    };

    assert_eq!(rejected(1024), [false; 4]);
    assert_eq!(rejected(1024 * 1024), [false, true, true, true]);
    assert_eq!(rejected(8 * 1024 * 1024), [true; 4]);
}

#[test]
fn any_list_of_brokers_is_parsed_within_limits() {
    let fuzzer = Fuzzer::new(["a:9093, b,10.0.0.1:1", "[2001:db8::1]:9092"]);

    fuzzer
        .bytes_max(limits::SETTINGS_BYTES_MAX)
        .memory(64 * 1024, 64)
        .run_text(|text| {
            let brokers = brokers(text).unwrap_or_default();
            assert!(brokers.len() <= BROKERS_MAX && brokers.iter().all(|broker| broker.port != 0));
        });
}
