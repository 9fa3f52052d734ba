//! Tests the format of messages and the parsing of credentials.

use super::*;
use crate::registry;
use crate::samples::{assert_golden, sample_event};

fn open_client(credential: &str) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "nats".to_owned(),
        settings: br#"{"url":"tls://nats.example.com","subject":"shop.{type}"}"#
            .to_vec()
            .into(),
        credential: credential.to_owned().into(),
        ..pushrail_model::destination::DestinationSpec::default()
    };
    registry::open_destination_client(
        &spec,
        &OutboundNetwork::new(crate::net::NetConfig::default()).unwrap(),
    )
}

#[test]
fn message_matches_golden_file() {
    let preview = open_client("{}")
        .unwrap()
        .preview_request(&[sample_event("evt_1", b"{\"a\": 1}")])
        .unwrap();

    let headers = preview
        .headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}\n"));
    let body = String::from_utf8_lossy(&preview.body);
    assert_golden(
        "nats",
        &format!(
            "{} {}\n{}\n{body}\n",
            preview.method,
            preview.url,
            headers.collect::<String>()
        ),
    );
}

#[test]
fn parses_creds_file_without_leaking_it() {
    let seed = nkeys::KeyPair::new_user().seed().unwrap();
    let file = format!(
        "-----BEGIN NATS USER JWT-----\neyJ0eXAi.e30.sig\n------END NATS USER JWT------\n\n\
         ************************* IMPORTANT *************************\n\n\
         -----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------\n"
    );
    let credential = |name: &str, text: &str| serde_json::json!({ name: text }).to_string();

    assert!(open_client(&credential("creds", &file)).is_ok());
    assert!(open_client(&credential("creds", &file.replace('\n', "\r\n"))).is_ok());
    assert!(open_client(&credential("seed", &seed)).is_ok());
    for (name, invalid) in [("creds", "hunter2"), ("seed", "SUhunter2")] {
        let invalid = open_client(&credential(name, invalid)).err().unwrap();
        assert_eq!(invalid[0].field, format!("credential.{name}"));
        assert!(!invalid[0].reason.contains("hunter2"), "{invalid:?}");
    }
}
