//! Fuzzes the parsers of a NATS server's messages and of `.creds` files.

use std::io::Cursor;

use futures::FutureExt as _;
use nkeys::KeyPair;
use pushrail_fuzzer::{Fuzzer, json_nested_in_strings};
use pushrail_model::limits;

use super::*;

const GREETING: &str = "INFO {\"max_payload\":1024,\"nonce\":\"abc\",\"connect_urls\":[\"a\"]}\r\nPING\r\nPONG\r\nINFO {\"max_payload\":512}\r\nPONG\r\n";
const STORED: &str = r#"{"stream":"events","seq":1}"#;
const REJECTED: &str = r#"{"error":{"code":400,"err_code":10054,"description":"too large"}}"#;

fn response_frame(number: usize, body: &str) -> String {
    format!("MSG _INBOX.a.{number} 1 {}\r\n{body}\r\n", body.len())
}

/// Logs in and publishes two messages. `server` contains the bytes that the mock server sends.
fn publish(server: &[u8]) -> Result<Vec<PublishResponse>, String> {
    let message = NatsMessage::new(&crate::samples::sample_event("evt_1", b"{}"), "orders", false).unwrap();
    let mut io = tokio::io::join(Cursor::new(server.to_vec()), tokio::io::sink());
    let exchange = async {
        let info = read_server_info(&mut io)
            .await
            .map_err(|error| connection_error("", &error))?;
        let mut connection =
            NatsConnection::log_in(Box::new(io), String::new(), info, &NatsCredential::None).await?;
        let mut responses = connection
            .publish(&[&message, &message], MessageIdFormat::Event)
            .await?;
        if responses[0].has_code(&[NO_RESPONDERS]) {
            responses[0] = connection.query_streams_for_subject("orders").await?;
        }
        Ok(responses)
    };
    exchange
        .now_or_never()
        .unwrap()
        .map_err(|failed: SendError| failed.detail)
}

/// Asserts that a rejection's detail is short, because a response is kept for each message of a batch.
fn assert_detail_is_short(response: &PublishResponse) {
    if let PublishResponse::Rejected { detail, .. } = response {
        assert!(detail.len() <= limits::DETAIL_BYTES_MAX);
    }
}

#[test]
fn parses_any_server_output_within_limits() {
    let no_responders = |number| format!("HMSG _INBOX.a.{number} 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n");
    let samples = [
        [
            response_frame(1, STORED),
            "+OK\r\n".to_owned(),
            response_frame(0, REJECTED),
        ]
        .concat(),
        [
            no_responders(0),
            no_responders(1),
            response_frame(2, r#"{"total":1,"streams":["a"]}"#),
        ]
        .concat(),
        "-ERR 'Permissions Violation for Publish to \"orders\"'\r\n".to_owned(),
    ];
    let samples = samples.map(|sample| format!("{GREETING}{sample}"));
    assert!(samples.iter().all(|sample| publish(sample.as_bytes()).is_ok()));

    Fuzzer::new(samples)
        .with_memory_limit(2 * 1024 * 1024, 2)
        .run(|server| {
            if let Ok(responses) = publish(server) {
                assert_eq!(responses.len(), 2);
                responses.iter().for_each(assert_detail_is_short);
            }
        });
}

#[test]
fn disconnects_server_flooding_without_acks() {
    for noise in ["\n", "PING\r\n", &response_frame(7, &"x".repeat(50_000))] {
        let flood = noise.repeat(2 * 1024 * 1024 / noise.len().max(100));

        let error = publish(format!("{GREETING}{flood}").as_bytes()).unwrap_err();

        assert!(error.contains("sent more than"), "{error}");
    }
}

#[test]
fn parses_any_ack_within_limits() {
    let deep = json_nested_in_strings(200);
    let samples = [STORED, REJECTED, r#"{"total":1,"streams":["events"]}"#, &deep];

    Fuzzer::new(samples)
        .with_cases(300)
        .with_memory_limit(1024 * 1024, 160)
        .run(|body| {
            assert_detail_is_short(&parse_ack(0, body));
            assert_detail_is_short(&diagnose_from_stream_names(0, body));
        });
}

#[test]
fn parses_any_creds_file_within_limits() {
    let seed = KeyPair::new_from_raw(nkeys::KeyPairType::User, [7; 32])
        .unwrap()
        .seed()
        .unwrap();
    let file = format!(
        "-----BEGIN NATS USER JWT-----\neyJ0eXAi.e30.sig\n------END NATS USER JWT------\n\n\
         -----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------\n"
    );

    let fuzzer = Fuzzer::new([&file, &seed]).with_bytes_max(limits::CREDENTIAL_BYTES_MAX);
    fuzzer.run_text(|text| {
        for error in [
            NatsCredential::from_creds_file(text).err(),
            NatsCredential::from_seed(text).err(),
        ]
        .iter()
        .flatten()
        {
            assert!(!error.contains(&seed));
        }
    });
}
